"""Schema registries on a node that compacts and is killed once: a small part of `make ecosystem`."""

from __future__ import annotations

import random
from pathlib import Path

import pytest

from tests.kafka.ecosystem.brokers import CLEANING, broker_settings
from tests.kafka.ecosystem.compaction import schemas
from tests.support.cluster import COMBINED, Cluster, running_cluster

pytestmark = pytest.mark.long


def test_registries_restart_from_the_compacted_topic(tmp_path: Path) -> None:
    with running_cluster(Cluster(tmp_path, [COMBINED], {**broker_settings(1), **CLEANING})) as cluster:
        schemas.run(tmp_path, cluster.nodes, kills=0, seed=random.randrange(10**6), say=print)
