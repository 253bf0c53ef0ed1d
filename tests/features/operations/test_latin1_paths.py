"""Folders whose names are not UTF-8, as on an old disk, work wherever their paths are sent or stored."""

import os

import pytest

from protocol.errors import ErrorCode
from protocol.messages.alter_replica_log_dirs import AlterReplicaLogDirsRequest, AlterReplicaLogDirsResponse
from protocol.messages.describe_log_dirs import DescribeLogDirsRequest, DescribeLogDirsResponse
from tests.support import wire
from tests.support.kafka_commands import Commands, command
from tests.support.librdkafka import create_topic, produce, read_all
from tests.support.needs import needs_linux
from tests.support.node import running_node
from tests.support.waiting import wait_until


def move(node, topic, path):
    topics = [AlterReplicaLogDirsRequest.AlterReplicaLogDirTopic(name=topic, partitions=[0])]
    request = AlterReplicaLogDirsRequest(dirs=[AlterReplicaLogDirsRequest.AlterReplicaLogDir(path=path, topics=topics)])
    return wire.ask(node.bootstrap, request, 2, AlterReplicaLogDirsResponse).results[0].partitions[0].error_code


@pytest.mark.extended
def test_a_node_serves_moves_reports_and_restores(tmp_path):
    needs_linux("other systems refuse such names")
    first, second, backup, fork, restored = (tmp_path / os.fsdecode(b"d\xe4t%d" % number) for number in range(5))
    shown = [str(each).encode(errors="backslashreplace").decode() for each in (first, second)]
    backup.mkdir()
    fork.mkdir()
    settings = {"log.dirs": f"{first},{second}", "barnabas.backup.url": f"file://{backup}"}
    with running_node(tmp_path / "node", settings) as node:
        commands = Commands(node.bootstrap)
        create_topic(node.bootstrap, "orders")
        produce(node.bootstrap, "orders", [b"a", b"b"])
        described = wire.ask(node.bootstrap, DescribeLogDirsRequest(topics=None), 4, DescribeLogDirsResponse)
        assert [each.log_dir for each in described.results] == shown

        target = int((first / "orders-0").exists())
        assert move(node, "orders", shown[target]) == ErrorCode.NONE
        wait_until(((first, second)[target] / "orders-0").exists, "the partition has moved")
        commands.text(f"config set broker 1 cordoned.log.dirs={shown[target]}")
        wait_until(lambda: move(node, "orders", shown[target]) == ErrorCode.INVALID_REPLICA_ASSIGNMENT, "cordoned")
        assert shown[0] in commands.text("kafka-configs --describe --all --broker 1").replace("\\\\", "\\")

        wait_until(lambda: commands.run("backup status").code == 0, "the backup has a point")
        assert commands.rows("doctor") == []
        assert node.stop() == 0
        assert "Traceback" not in node.log_text()
    done = command(f"restore {backup.as_uri()} --data {restored} --fork file://{fork}")
    assert done.code == 0, done
    with running_node(tmp_path / "restored", {"log.dirs": str(restored)}) as node:
        assert [each.value for each in read_all(node.bootstrap, "orders")] == [b"a", b"b"]
