"""Three generated nodes on their own hosts, with the topics, groups, users and schemas that the rows need."""

from __future__ import annotations

import json
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, contextmanager, suppress
from pathlib import Path
from typing import Final

from bench.client import Client as JavaClient
from bench.distance.sites import use_usual_tcp
from bench.stall_hosts import is_in_sync, set_up_hosts, start_kafka
from client.elections import elect_leaders, find_led_by_others
from client.groups import commit
from client.reassignments import reassign
from client.topics import NewTopic, all_topics, create_topic
from commands.setup.cluster_key import read_key
from commands.setup.members import connect_with_key
from protocol.ids import TopicPartition
from tests.features.setup.network_hosts import network_hosts
from tests.features.setup.nodes import FolderNode
from tests.support.apache_kafka import MEASURED
from tests.support.host_faults import REPLICATION_PORT
from tests.support.waiting import wait_until

APPLICATION: Final = "far"
LONG, WIDE, WRITTEN, LIVE, SPREAD = "far.long", "far.wide", "far.written", "far.live", "far.spread"
REPLICAS: Final = {
    LONG: [[1]],
    WIDE: [[1]] * 24,
    WRITTEN: [[1]],
    LIVE: [[1, 2, 3]],
    SPREAD: [[1, 2, 3], [2, 3, 1], [3, 1, 2]],
}
MEGABYTES: Final = {LONG: 300, WIDE: 120}
GROUPS: Final = 20
WARM_UP_S: Final = 6


class Cluster:
    def __init__(self, directory: Path, stack: ExitStack) -> None:
        self._directory = directory
        self._hosts = hosts = stack.enter_context(network_hosts(directory))
        self.network = hosts[0].network
        use_usual_tcp(self.network)
        set_up_hosts(hosts, APPLICATION)
        addresses = [f"{each.address}:{REPLICATION_PORT}" for each in hosts]
        self._admin = stack.enter_context(connect_with_key(read_key(hosts[0].key), addresses))
        self.laptop = FolderNode(hosts[0].folder)
        """Its commands run on the clients' host."""
        self._java = JavaClient(directory, "DistantClient")
        stack.callback(self._java.close)
        self._kafkas = stack.enter_context(ExitStack())
        self._fill()

    def _fill(self) -> None:
        for topic, replicas in REPLICAS.items():
            create_topic(self._admin, NewTopic(topic, assignment=replicas, configs={"file.delete.delay.ms": "0"}))
        for topic, megabytes in MEGABYTES.items():
            self.run_java("fill", topic, megabytes)
        names = [f"app{number}" for number in range(GROUPS)]
        for name in names:
            commit(self._admin, name, dict.fromkeys(_partitions(SPREAD), 0))
        schemas = {name: json.dumps({"type": "enum", "name": name, "symbols": ["A"]}) for name in names}
        (self._directory / "password").write_text("only for this benchmark")
        declared = {
            "topics": {name: {"partitions": 1, "value-schema": {"text": schemas[name]}} for name in names},
            "users": {name: {"password-file": "password"} for name in names[:10]},
            "acls": [{"allow": f"User:{name} produce topic {name}"} for name in names[:10]],
        }
        (self._directory / "cluster.yaml").write_text(json.dumps(declared))
        self.laptop.run("apply", "cluster.yaml")

    def run_java(self, job: str, topic: str, amount: float = 0) -> float:
        return self._java.do(job, str(self._directory / APPLICATION / "java.properties"), topic, amount)["value"]

    def switch_to_kafka(self, settings: str) -> None:
        """Apache Kafka starts on the nodes' files, and does not sync."""
        with ThreadPoolExecutor() as pool:
            list(pool.map(lambda each: each.run("service", "stop"), self._hosts))
        self._kafkas.close()
        for host in self._hosts:
            kept = [each for each in host.file.read_text().splitlines() if not each.startswith("log.flush")]
            host.file.write_text("\n".join([*kept, settings, ""]))
        start_kafka(self._hosts, [*MEASURED, "-Xmx512m"], self._kafkas)

    def warm_up(self) -> None:
        self.settle()
        with self.copying(LONG):
            self.run_java("transactions", SPREAD, WARM_UP_S)
            self.run_java("read", WIDE, 1)
            self.run_java("fill", WRITTEN, 50)

    def settle(self) -> None:
        def is_settled() -> bool:
            if displaced := find_led_by_others(self._admin, [each.name for each in all_topics(self._admin)]):
                elect_leaders(self._admin, displaced)
            return not displaced and is_in_sync(self._admin)

        wait_until(is_settled, "all replicas are in sync, and the preferred ones lead")

    @contextmanager
    def copying(self, topic: str) -> Iterator[None]:
        """Node 3 has a new replica of each partition meanwhile."""
        wait_until(lambda: not self.copied_bytes(topic), "the last copy is deleted")
        assert not reassign(self._admin, dict.fromkeys(_partitions(topic), (1, 3)))
        wait_until(lambda: self.copied_bytes(topic), "the copy begins")
        yield
        # Unless an unfinished copy is cancelled first, Apache Kafka keeps that replica's folder.
        reassign(self._admin, dict.fromkeys(_partitions(topic)))
        assert not reassign(self._admin, dict.fromkeys(_partitions(topic), (1,)))

    def copied_bytes(self, topic: str) -> int:
        size = 0
        for partition in _partitions(topic):
            with suppress(FileNotFoundError):
                size += sum(each.stat().st_size for each in self._hosts[2].disk.path.glob(f"data/{partition}/*.log"))
        return size


def _partitions(topic: str) -> list[TopicPartition]:
    return [TopicPartition(topic, number) for number in range(len(REPLICAS[topic]))]
