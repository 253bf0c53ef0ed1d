"""Runs the admin commands of `tests/unit/commands/client/test_administration.py` against Apache Kafka, with the same
expectations. ACLs are left out, because this cluster has none."""

from __future__ import annotations

import pytest

from tests.kafka.conformance.brokers import Pair
from tests.kafka.conformance.client import Client
from tests.support.administration import CLUSTER, CONFIGS, QUOTAS, TOPICS, USERS, prepare
from tests.support.lines import problems

pytestmark = pytest.mark.extended


def test_every_action_does_what_it_says(pair: Pair) -> None:
    bootstrap = f"127.0.0.1:{pair.kafka.broker}"
    client = Client(pair.kafka.broker, "administration")
    prepare(bootstrap)
    found = problems((*TOPICS, *CONFIGS, *CLUSTER, *USERS, *QUOTAS), bootstrap, client.settle)
    client.close()
    assert not found, "\n".join(found)
