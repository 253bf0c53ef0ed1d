"""Kafka's commands on three nodes: each request goes to the right node, and none waits for a dead one."""

from __future__ import annotations

from pathlib import Path

import pytest

from tests.support.cluster import COMBINED, Cluster, running_cluster
from tests.support.kafka_commands import command, output

pytestmark = pytest.mark.long

GROUPS = ("a", "b", "c", "d")
"""With three partitions of offsets they have several coordinators."""


def test_commands_find_leaders_and_coordinators(tmp_path: Path) -> None:
    properties = {"offsets.topic.num.partitions": "3", "offsets.topic.replication.factor": "3"}
    cluster = Cluster(tmp_path, [COMBINED] * 3, properties)
    with running_cluster(cluster):
        nodes = list(cluster.nodes.values())
        server = f"--bootstrap-server {','.join(f'127.0.0.1:{node.port}' for node in nodes)}"
        create = f"kafka-topics {server} --create --topic t --partitions 6 --replication-factor 3"
        assert command(create).out == "Created topic t.\n"
        properties_of_keys = "--property parse.key=true --property key.separator=:"
        lines = b"".join(b"%d:x\n" % number for number in range(60))
        output(f"kafka-console-producer {server} --topic t {properties_of_keys}", lines)
        for group in GROUPS:
            reset = f"kafka-consumer-groups {server} --reset-offsets --group {group} --topic t --to-earliest --execute"
            assert len(command(reset).out.splitlines()) == 1 + 1 + 6
        assert sum(offsets(server)) == 60

        nodes[0].kill()
        assert sum(offsets(server)) == 60
        assert command(f"kafka-consumer-groups {server} --list").out.splitlines() == list(GROUPS)
        for group in GROUPS:
            rows = command(f"kafka-consumer-groups {server} --describe --group {group}").out.splitlines()[2:]
            assert sum(int(row.split()[5]) for row in rows) == 60, "the lag"
        described = command(f"kafka-topics {server} --describe --topic t --under-replicated-partitions").out
        assert len(described.splitlines()) == 6


def offsets(server: str) -> list[int]:
    lines = command(f"kafka-get-offsets {server} --topic t").out.splitlines()
    assert len(lines) == 6
    return [int(line.split(":")[2]) for line in lines]
