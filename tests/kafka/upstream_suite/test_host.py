"""The host forms the cluster that a test asks for, with its properties, and leaves no process behind."""

from __future__ import annotations

import os
from collections.abc import Iterator
from pathlib import Path

import pytest
from confluent_kafka.admin import AdminClient, ConfigResource, NewTopic  # type: ignore[attr-defined]

from tests.kafka.upstream_suite.host import Host, Properties

pytestmark = pytest.mark.extended


@pytest.fixture
def host(tmp_path: Path) -> Iterator[Host]:
    host = Host(tmp_path / "nodes")
    yield host
    host.end()


@pytest.mark.ignored_settings
def test_a_cluster_has_the_requested_nodes_and_properties(host: Host, tmp_path: Path) -> None:
    of_first = {"listeners": "PLAINTEXT://localhost:0", "log.dir": str(tmp_path / "first"), "num.io.threads": "3"}
    of_controller = {"num.partitions": "7"}
    formed: dict[int, Properties] = host.form({"1000": of_controller}, {}, {"transaction.version": 1}, is_static=True)
    assert formed[1000]["process.roles"] == "controller"
    first = host.add(0, of_first)[0]
    host.start([1000])
    host.start([0])
    assert first["log.dirs"] == str(tmp_path / "first")

    admin = AdminClient({"bootstrap.servers": first["listeners"].removeprefix("PLAINTEXT://")})
    admin.create_topics([NewTopic("t")])["t"].result(60)
    host.add(1, {"listeners": "PLAINTEXT://localhost:0"})
    host.start([1])
    host.stop(0)
    host.start([0])
    described = admin.list_topics(timeout=60)
    assert (sorted(described.brokers), len(described.topics["t"].partitions)) == ([0, 1], 7)
    broker = ConfigResource(ConfigResource.Type.BROKER, "0")
    assert admin.describe_configs([broker])[broker].result(60)["num.io.threads"].value == "3"

    pids = [node.pid for node in host.cluster.nodes.values()]
    host.end()
    assert [pid for pid in pids if os.path.exists(f"/proc/{pid}/exe")] == []


def test_an_impossible_request_returns_an_error(host: Host) -> None:
    wrong = {"0": {"num.partitions": "none"}}
    answer = host.answer({"do": "form", "controllers": wrong, "brokers": {}, "features": {}, "is_static": True})
    assert "num.partitions" in str(answer)
    assert host.answer({"do": "end"}) == {}
