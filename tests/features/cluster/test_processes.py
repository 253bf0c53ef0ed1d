"""`barnabas serve --processes`: several nodes on one host, started again where one dies, and stopped together."""

from __future__ import annotations

import os
import re
import signal
import socket
import subprocess
import sys
import urllib.request
from collections.abc import Iterator, Mapping
from contextlib import contextmanager, suppress
from pathlib import Path

import psutil
import pytest
from confluent_kafka import Consumer, KafkaError, Producer
from confluent_kafka.admin import AdminClient, TopicMetadata  # type: ignore[attr-defined]
from confluent_kafka.cimpl import NewTopic

from config.processes import PORTS_APART
from tests.support.apache_kafka import CLUSTER_ID
from tests.support.cluster import CLUSTER_PROPERTIES
from tests.support.librdkafka import cluster_of
from tests.support.node import ROOT
from tests.support.ports import free_range
from tests.support.waiting import DEADLINE_S, Deadline, wait_until

pytestmark = pytest.mark.long

PROCESSES = 4
IDS = {7, 1007, 2007, 3007}


class Host:
    """The nodes that `serve FILE --processes N` runs on one host, which is identified by its address."""

    def __init__(
        self, directory: Path, count: int = PROCESSES, *, address: str = "127.0.0.1", node_id: int = 7
    ) -> None:
        self.directory = directory
        directory.mkdir(exist_ok=True)
        self.address = address
        self.node_id = node_id
        self.log_file = directory / "log"
        self.file = directory / "server.properties"
        self.port, self.metrics_port, controller_port, *_ = free_range(PROCESSES * PORTS_APART, address)
        self.controller = f"{address}:{controller_port}"
        self.count = count
        self.environment = {**os.environ}
        self.flags: tuple[str, ...] = ("--no-environment",)
        self.write({"controller.quorum.bootstrap.servers": self.controller})

    def write(self, quorum: Mapping[str, str]) -> None:
        settings = {
            "process.roles": "broker,controller",
            "node.id": str(self.node_id),
            "listeners": f"PLAINTEXT://{self.address}:{self.port},CONTROLLER://{self.controller}",
            "controller.listener.names": "CONTROLLER",
            **quorum,
            "log.dirs": str(self.directory / "data"),
            "metrics.host": self.address,
            "metrics.port": str(self.metrics_port),
            "offsets.topic.replication.factor": "3",
            **CLUSTER_PROPERTIES,
        }
        self.file.write_text("".join(f"{key}={value}\n" for key, value in settings.items()))

    def start(self) -> None:
        with self.log_file.open("ab") as log:
            line = [sys.executable, "-m", "barnabas", "serve", *self.flags, str(self.file)]
            self.process = psutil.Popen(
                [*line, "--processes", str(self.count)],
                cwd=ROOT,
                env=self.environment,
                stdin=subprocess.DEVNULL,
                stdout=log,
                stderr=subprocess.STDOUT,
                start_new_session=True,
            )

    def stopped_cleanly(self) -> int:
        """Returns the number of nodes that stopped cleanly."""
        return len(list(self.directory.glob("data/*/.kafka_cleanshutdown")))

    def log_text(self) -> str:
        return self.log_file.read_text() if self.log_file.exists() else ""

    def nodes(self) -> list[psutil.Process]:
        return [child for child in self.process.children() if "serve" in child.cmdline()]

    def node(self, node_id: int) -> psutil.Process:
        [found] = [child for child in self.nodes() if f"--derived=node.id={node_id}" in child.cmdline()]
        return found

    def bootstrap(self) -> str:
        return ",".join(f"{self.address}:{self.port + PORTS_APART * number}" for number in range(self.count))

    def brokers(self) -> set[int]:
        return set(cluster_of(AdminClient({"bootstrap.servers": self.bootstrap()})).brokers)

    def is_ready(self, number: int) -> bool:
        url = f"http://{self.address}:{self.metrics_port + PORTS_APART * number}/readyz"
        try:
            with urllib.request.urlopen(url, timeout=DEADLINE_S) as answer:
                return bool(answer.status == 200)
        except OSError:
            return False

    def await_ready(self) -> None:
        def all_ready() -> bool:
            assert self.process.poll() is None, self.log_text()[-4000:]
            return all(self.is_ready(number) for number in range(self.count))

        wait_until(all_ready, "all nodes are ready")


@contextmanager
def running(*hosts: Host) -> Iterator[Host]:
    """Yields the first."""
    for host in hosts:
        host.start()
    nodes: list[psutil.Process] = []
    try:
        for host in hosts:
            host.await_ready()
            nodes += host.nodes()
        yield hosts[0]
    finally:
        for host in hosts:
            with suppress(psutil.Error):
                nodes += host.nodes()
        # Kill the supervisors first, or they would restart the killed nodes.
        for process in (*(host.process for host in hosts), *nodes):
            with suppress(psutil.Error):
                process.kill()
        for host in hosts:
            host.process.wait(DEADLINE_S)


def known_topics(admin: AdminClient, names: set[str]) -> dict[str, TopicMetadata]:
    """Returns nothing if the queried broker does not know all the topics yet."""
    found = cluster_of(admin).topics
    return found if names <= set(found) else {}


def test_no_two_replicas_of_a_partition_are_on_one_of_three_hosts(tmp_path: Path) -> None:
    """Three addresses stand for three hosts.

    All have this machine's name as their rack, so that cannot separate them.
    """
    hosts = [Host(tmp_path / f"h{number}", 2, address=f"127.0.0.{number}", node_id=number) for number in (1, 2, 3)]
    for host in hosts:
        host.write({"controller.quorum.voters": ",".join(f"{each.node_id}@{each.controller}" for each in hosts)})
        # With the cluster's id, each formats itself, as in a container.
        host.environment = {"PATH": os.environ["PATH"], "CLUSTER_ID": CLUSTER_ID}
        host.flags = ()
    with running(*hosts) as first:
        wait_until(lambda: first.brokers() == {1, 2, 3, 1001, 1002, 1003}, "all brokers are there")
        admin = AdminClient({"bootstrap.servers": first.bootstrap()})
        for future in admin.create_topics([NewTopic("t", 24, 3), NewTopic("u", 24, 2)]).values():
            future.result(DEADLINE_S)
        found = wait_until(lambda: known_topics(admin, {"t", "u"}), "the topics are there")
        for name, replication in (("t", 3), ("u", 2)):
            placed = [partition.replicas for partition in found[name].partitions.values()]
            assert [replicas for replicas in placed if len({each % 1000 for each in replicas}) < replication] == []
            assert {each for replicas in placed for each in replicas} == {1, 2, 3, 1001, 1002, 1003}, "all take part"


def produced(host: Host, count: int) -> None:
    failed: list[KafkaError] = []

    def delivered(error: KafkaError | None, _: object) -> None:
        if error is not None:
            failed.append(error)

    producer = Producer({"bootstrap.servers": host.bootstrap(), "acks": "all", "enable.idempotence": True})
    for number in range(count):
        producer.produce("t", str(number).encode(), on_delivery=delivered)
    assert producer.flush(DEADLINE_S) == 0
    assert failed == []


def consumed(host: Host, count: int, group: str) -> int:
    consumer = Consumer({"bootstrap.servers": host.bootstrap(), "group.id": group, "auto.offset.reset": "earliest"})
    consumer.subscribe(["t"])
    found = 0
    deadline = Deadline()
    while found < count and not deadline.has_passed:
        found += sum(message.error() is None for message in consumer.consume(100, 0.5))
    consumer.close()
    return found


def test_a_killed_node_is_restarted_and_a_signal_stops_all(tmp_path: Path) -> None:
    with running(Host(tmp_path)) as host:
        wait_until(lambda: host.brokers() == IDS, "each knows all")
        admin = AdminClient({"bootstrap.servers": host.bootstrap()})
        for future in admin.create_topics([NewTopic("t", 8, 3)]).values():
            future.result(DEADLINE_S)
        produced(host, 100)
        victim = host.node(2007)
        victim.kill()
        wait_until(lambda: "node 2007  was killed by SIGKILL; it is restarted at once" in host.log_text(), "it is seen")
        produced(host, 100)
        wait_until(lambda: host.is_ready(2), "the node is back")
        assert host.node(2007).pid != victim.pid
        wait_until(lambda: host.brokers() == IDS, "the cluster knows it")
        assert consumed(host, 200, "before") == 200
        nodes = host.nodes()
        assert len(nodes) == 4
        host.process.terminate()
        assert host.process.wait(DEADLINE_S) == 0
        assert [node for node in nodes if node.is_running()] == []
        for node_id in IDS:
            assert re.search(rf"^node {node_id}  .* stopped$", host.log_text(), re.MULTILINE)
    # Each has directories of its own, of one cluster; the first alone votes.
    written = {path.parent.name: path.read_text() for path in tmp_path.glob("data/*/meta.properties")}
    assert set(written) == {f"node{node_id}" for node_id in IDS}
    assert len({re.search("cluster.id=(.*)", text)[1] for text in written.values()}) == 1  # type: ignore[index]
    with running(host):
        assert consumed(host, 200, "after the restart") == 200
        wait_until(lambda: host.brokers() == IDS, "each knows all")


def test_nodes_stop_when_their_supervisor_is_killed(tmp_path: Path) -> None:
    with running(Host(tmp_path, 2)) as host:
        nodes = host.nodes()
        assert len(nodes) == 2
        host.process.send_signal(signal.SIGKILL)
        _, left = psutil.wait_procs(nodes, DEADLINE_S)
        assert left == []
        assert host.stopped_cleanly() == 2


def test_a_signal_to_every_process_of_a_service_counts_as_one_stop_request(tmp_path: Path) -> None:
    """As systemd sends it."""
    with running(Host(tmp_path, 2)) as host:
        for process in (host.process, *host.nodes()):
            with suppress(psutil.NoSuchProcess):  # On a busy machine, the first process may have stopped it already.
                process.send_signal(signal.SIGTERM)
        assert host.process.wait(DEADLINE_S) == 0
        assert host.stopped_cleanly() == 2


def test_a_node_that_cannot_start_stops_all(tmp_path: Path) -> None:
    host = Host(tmp_path, 2)
    with socket.socket() as taken:
        taken.bind(("127.0.0.1", host.port + PORTS_APART))
        taken.listen()
        host.start()
        assert host.process.wait(DEADLINE_S) == 1
    assert "node 1007  has ended with 1 and has never served: all nodes are stopped" in host.log_text()
    assert "cannot start" in host.log_text()
