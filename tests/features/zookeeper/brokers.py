"""Nodes that have the settings of brokers with ZooKeeper, as processes on loopback."""

from __future__ import annotations

import re
import shutil
from collections.abc import Sequence
from pathlib import Path

from confluent_kafka.cimpl import NewTopic

from client.addresses import parse_addresses
from client.client import Client
from client.cluster import describe_quorum
from client.errors import ClientError
from client.settings import Settings
from config.property_writer import as_properties
from protocol.ids import Uuid
from storage.checkpoints import MetaProperties
from storage.files import DiskFiles
from storage.identity import read_meta_properties
from tests.support.launcher import BARNABAS, ServerProcess
from tests.support.librdkafka import admin, produce, read_all
from tests.support.node import BarnabasNode
from tests.support.waiting import DEADLINE_S, wait_until

TOPIC = "orders"
RECORDS = [str(number).encode() for number in range(30)]
DELAY = "barnabas.zookeeper.founding.delay.ms"


class OldBroker(BarnabasNode):
    # It may have to wait for other nodes.
    deadline_s = 240.0
    poll_s = 0.2
    is_ready = ServerProcess.is_ready

    def __init__(self, directory: Path, connect: str, broker_id: int | None) -> None:
        super().__init__(directory)
        self.properties |= {
            "zookeeper.connect": connect,
            "broker.id": str(-1 if broker_id is None else broker_id),
            "listeners": f"PLAINTEXT://{self.bootstrap}",
            "log.dirs": str(self.data),
        }

    def command(self) -> list[str]:
        self.properties_file.write_text(as_properties(self.properties))
        return [*BARNABAS, "serve", "--no-durable", str(self.properties_file)]

    @property
    def identity(self) -> MetaProperties:
        found = read_meta_properties(DiskFiles(), str(self.data))
        assert found is not None
        return found

    def lose_disk(self) -> None:
        self.kill()
        shutil.rmtree(self.data)

    def says(self, text: str) -> None:
        wait_until(lambda: text in self.log_text(), f"the log has: {text}")

    def refusal(self) -> str:
        """Waits for the end of the process, and returns its last line."""
        process = self.process
        assert process is not None
        wait_until(lambda: process.poll() is not None, "the node has ended")
        assert self.kill() == 1, self.log_text()
        return self.log_text().splitlines()[-1]

    def advised(self) -> dict[str, str]:
        """Returns the settings without ZooKeeper, as the last line of the log about that has them."""
        self.says("needs no ZooKeeper")
        line = re.findall(r"needs no ZooKeeper.* and broker\.id: (.*)", self.log_text())[-1]
        kept = {key: text for key, text in self.properties.items() if key not in ("zookeeper.connect", "broker.id")}
        return kept | dict(each.split("=", 1) for each in line.split())


def start_together(nodes: Sequence[OldBroker]) -> None:
    for node in nodes:
        node.spawn()
    for node in nodes:
        node.await_ready()


def voters_at(bootstrap: str) -> dict[int, Uuid]:
    """Returns the directory of each voter; none while the quorum does not answer."""
    try:
        with Client(parse_addresses(bootstrap), Settings(api_timeout_s=5, contact_timeout_s=5)) as client:
            quorum, _ = describe_quorum(client, of_controllers=False)
    except ClientError:
        return {}
    return {each.replica_id: each.replica_directory_id for each in quorum.current_voters}


def until_voters(nodes: Sequence[OldBroker], count: int = 3, deadline_s: float = 60) -> list[OldBroker]:
    """Waits until so many of the nodes vote with their present disks, and no other does. Returns these."""
    disks = {(node.identity.node_id, node.identity.directory_id): node for node in nodes}
    assert len({node.identity.cluster_id for node in nodes}) == 1

    def seated() -> list[OldBroker] | None:
        found = voters_at(nodes[0].bootstrap).items()
        return [disks[each] for each in found] if len(found) == count and all(each in disks for each in found) else None

    return wait_until(seated, f"{count} of the nodes vote", deadline_s)


def write(node: BarnabasNode, replicas: int) -> None:
    client = admin(node.bootstrap)
    client.create_topics([NewTopic(TOPIC, 3, replicas)])[TOPIC].result(DEADLINE_S)
    produce(node.bootstrap, TOPIC, RECORDS)


def assert_has_records(bootstrap: str) -> None:
    assert sorted(each.value for each in read_all(bootstrap, TOPIC, 3)) == sorted(RECORDS)
