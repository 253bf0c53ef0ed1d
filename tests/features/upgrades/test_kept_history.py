"""The files of 0.5.0's `keep-history`, and its `barnabas-groups.json`, keep their meaning."""

import pytest

from protocol.extensions.files import HISTORY_CHOICE, KEPT_METADATA
from tests.features.upgrades.kept_history import ARCHIVE, BOTH, NEW, OLD, READ, history_cluster, read_stored, start
from tests.support.archives import unpack
from tests.support.kafka_commands import Commands
from tests.support.librdkafka import read_all
from tests.support.waiting import wait_until

pytestmark = pytest.mark.extended


def test_the_cluster_continues_the_kept_history_and_remembers_its_stopped_group(tmp_path):
    unpack(ARCHIVE, tmp_path)
    with history_cluster(tmp_path) as cluster:
        first, _, kept = cluster.brokers
        assert (first.data / HISTORY_CHOICE).exists() and (kept.data / KEPT_METADATA).exists()
        start(*cluster.brokers)
        assert [each.value for each in read_all(cluster.bootstrap, "orders")] == [READ, BOTH, OLD]
        wait_until(lambda: OLD in read_stored(first, "orders-0/*.log"))
        assert NEW in read_stored(first, "orders-0.*-stray/*.log")
        # A group without members is watched only because the file says that it was steady.
        wait_until(lambda: "group-stopped" in Commands(cluster.bootstrap).run("doctor --json").out)
