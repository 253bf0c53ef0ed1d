"""A node begins where a broker of Kafka 2.8 has stopped, and leaves the directory so that the broker can come back."""

from __future__ import annotations

from pathlib import Path

import pytest

from storage.files import DiskFiles
from tests.kafka.oracle.directories import history, zookeeper_era
from tests.support.archives import unpack
from tests.support.files_check import assert_sound
from tests.support.librdkafka import create_topic, produce, read_topics
from tests.support.node import NodeWithFile
from tests.support.ports import free_ports
from zookeeper.migration.bundle import properties_file, write_bundle
from zookeeper.migration.plan import MigrationOptions, make_plan
from zookeeper.migration.properties import read_broker
from zookeeper.migration.tree import Tree, Znode
from zookeeper.migration.znodes.content import write_object

pytestmark = pytest.mark.extended

TOPICS = {f"{zookeeper_era.PREFIX}{topic}": partitions for topic, partitions in history.WRITTEN.items()}
OLD = "#\n#Thu Mar 07 10:11:12 UTC 2024\nversion=0\nbroker.id=1\n"


def tree() -> Tree:
    """As before 2.8: the topics have no ids."""
    nodes = {"/cluster/id": write_object({"version": "1", "id": "4L6g3nShT-eMCtK--X86sw"}), "/controller_epoch": b"3"}
    state = {"controller_epoch": 3, "leader": 1, "version": 1, "leader_epoch": 4, "isr": [1]}
    for topic, partitions in TOPICS.items():
        content = {"version": 1, "partitions": {str(number): [1] for number in range(partitions)}}
        nodes[f"/brokers/topics/{topic}"] = write_object(content)
        for number in range(partitions):
            nodes[f"/brokers/topics/{topic}/partitions/{number}/state"] = write_object(state)
    return Tree({path: Znode(data) for path, data in nodes.items()})


def test_a_brokers_directory_is_served_and_can_go_back(tmp_path: Path) -> None:
    data, file, (port, controller_port) = tmp_path / "data", tmp_path / "server.properties", free_ports(2)
    unpack(zookeeper_era.KEPT, data)
    (data / "meta.properties").write_text(OLD)
    (data / "gone-0").mkdir()
    (data / "gone-0" / "00000000000000000000.log").touch()
    file.write_text(
        f"broker.id=1\nzookeeper.connect=zk\nlog.dirs={data}\nlisteners=PLAINTEXT://127.0.0.1:{port}\n"
        "offsets.topic.replication.factor=1\nmetrics.port=-1\n"
    )
    plan = make_plan(tree(), [read_broker(file)], MigrationOptions([f"1@127.0.0.1:{controller_port}"]))
    out = tmp_path / "new"
    write_bundle(DiskFiles(), str(out), plan.snapshot_id, plan.cluster.image, plan.properties, 0)
    node = NodeWithFile(tmp_path / "node", out / properties_file(1))
    try:
        node.start()
        found = read_topics(node.bootstrap, TOPICS, "read_committed")
        assert all(found.values())
        create_topic(node.bootstrap, "new")
        produce(node.bootstrap, "new", [b"from us"])
        assert node.stop() == 0
        assert "ERROR" not in node.log_text()
        assert (data / "meta.properties").read_text() == OLD
        assert_sound(data)
        (stray,) = data.glob("gone-0.*")
        assert stray.name.endswith("-stray-0"), "old brokers do not start on other names"
        for snapshot in out.glob("*.checkpoint"):
            snapshot.unlink()
        node.start()
        assert read_topics(node.bootstrap, TOPICS, "read_committed") == found
        assert node.stop() == 0
    finally:
        node.kill()
