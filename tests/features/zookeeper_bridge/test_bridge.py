"""Tests the bridge with a real ZooKeeper and real tools. `make bridge` runs this."""

from __future__ import annotations

import json
import re
import signal
import subprocess
import sys
from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager
from pathlib import Path
from typing import Any

import pytest
from kazoo.client import KazooClient
from kazoo.security import make_digest_acl

from client.addresses import parse_addresses
from client.client import Client
from client.quotas import describe_quotas
from client.topics import NewTopic, all_topics, create_topic, delete_topics
from tests.features.zookeeper_bridge.curator import curator_tool
from tests.support.certificates import Authority
from tests.support.cluster import Cluster, running_cluster
from tests.support.kafka_tools import LINGERING, KafkaTools
from tests.support.key_stores import PASSWORD, key_store, trust_store
from tests.support.ports import free_ports
from tests.support.waiting import DEADLINE_S, wait_until
from tests.support.zookeeper import ZooKeeperServer, running_zookeeper
from tests.support.zookeeper_in_memory import MemoryZooKeeper, outcomes

pytestmark = pytest.mark.long

KAFKA = "2.8.2"
CHROOT = "/tools"


class BridgeProcess:
    def __init__(self, directory: Path, address: str, bootstrap: str, options: Sequence[str] = ()) -> None:
        self._log = directory / f"bridge-{len([*directory.glob('bridge-*')])}.log"
        with self._log.open("wb") as log:
            line = [sys.executable, "-m", "barnabas", "bridge", "zookeeper", address, "-b", bootstrap, *options]
            self.process = subprocess.Popen(line, stdout=log, stderr=log, start_new_session=True)

    def said(self, what: str) -> bool:
        return what in self._log.read_text()

    def await_saying(self, what: str) -> None:
        wait_until(lambda: self.said(what) or self.process.poll() is not None, what)
        assert self.said(what), self._log.read_text()

    def end(self, number: signal.Signals = signal.SIGTERM) -> int:
        self.process.send_signal(number)
        return self.process.wait(timeout=DEADLINE_S)


@contextmanager
def bridge(directory: Path, address: str, bootstrap: str, *options: str) -> Iterator[BridgeProcess]:
    running = BridgeProcess(directory, address, bootstrap, options)
    try:
        running.await_saying("ZooKeeper shows the cluster")
        yield running
    finally:
        running.process.kill()
        running.process.wait()


@pytest.fixture(scope="module")
def zookeeper(tmp_path_factory: pytest.TempPathFactory) -> Iterator[ZooKeeperServer]:
    with running_zookeeper(tmp_path_factory.mktemp("zookeeper")) as server:
        yield server


@pytest.fixture(scope="module")
def cluster(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Cluster]:
    with running_cluster(Cluster(tmp_path_factory.mktemp("cluster"))) as running:
        yield running


@pytest.fixture
def client(cluster: Cluster) -> Iterator[Client]:
    with Client(parse_addresses(cluster.bootstrap)) as client:
        for topic in all_topics(client):
            delete_topics(client, [topic.name])
        yield client


class OldTools:
    """Kafka 2.8's tools, run with --zookeeper."""

    def __init__(self, address: str) -> None:
        self._address = address
        self._tools = KafkaTools(KAFKA)

    def run(self, command: str, *arguments: str) -> str:
        words = ["--zookeeper", self._address, *arguments]
        # They need a class loader for all packages, because kafka.zk uses the classes of kafka.admin.
        printed = self._tools.run(f"kafka.admin.{command}", words, mode=LINGERING)
        assert printed.code == 0, printed.text
        return printed.out

    def kill(self) -> None:
        self._tools.kill()


@pytest.fixture
def old_tools(zookeeper: ZooKeeperServer) -> Iterator[OldTools]:
    tools = OldTools(zookeeper.address + CHROOT)
    yield tools
    tools.kill()


def topics(client: Client) -> dict[str, list[list[int]]]:
    return {topic.name: [partition.replicas for partition in topic.partitions] for topic in all_topics(client)}


def test_the_in_memory_zookeeper_responds_like_a_real_one(zookeeper: ZooKeeperServer) -> None:
    def connect() -> KazooClient:
        client = KazooClient(zookeeper.address)
        client.start()
        return client

    assert [*outcomes(connect)] == [*outcomes(MemoryZooKeeper().client)]


def test_the_tools_of_kafka_2_work_through_the_bridge(
    tmp_path: Path, zookeeper: ZooKeeperServer, cluster: Cluster, client: Client, old_tools: OldTools
) -> None:
    run = old_tools.run
    with bridge(tmp_path, zookeeper.address + CHROOT, cluster.bootstrap):
        run("TopicCommand", "--create", "--topic", "a", "--replica-assignment", "1:2,2:3", "--config", "retention.ms=9")
        wait_until(lambda: topics(client) == {"a": [[1, 2], [2, 3]]}, "the topic is there")
        described = wait_until(lambda: found if "Leader: 2" in (found := _topic(old_tools)) else None, "it has leaders")
        assert "Configs: retention.ms=9" in described
        assert re.search(r"Partition: 1\tLeader: 2\tReplicas: 2,3\tIsr: 2,3", described)

        run("TopicCommand", "--alter", "--topic", "a", "--partitions", "3", "--replica-assignment", "1:2,2:3,3:1")
        wait_until(lambda: topics(client) == {"a": [[1, 2], [2, 3], [3, 1]]}, "it has more partitions")

        plan = tmp_path / "plan.json"
        entry = {"topic": "a", "partition": 0, "replicas": [3, 2]}
        plan.write_text(json.dumps({"version": 1, "partitions": [entry]}))
        file = ("--reassignment-json-file", str(plan))
        assert "Successfully started" in run("ReassignPartitionsCommand", *file, "--execute", "--throttle", "1000000")
        wait_until(lambda: "is complete" in run("ReassignPartitionsCommand", *file, "--verify"), "it is reassigned")
        assert topics(client)["a"][0] == [3, 2]
        wait_until(lambda: "throttled" not in _topic(old_tools), "the throttle is off")

        cluster.nodes[3].kill()
        wait_until(lambda: "Partition: 2\tLeader: 1" in _topic(old_tools), "another broker leads")
        assert "Partition: 2" in run("TopicCommand", "--describe", "--under-replicated-partitions")
        cluster.nodes[3].start()
        wait_until(
            lambda: not run("TopicCommand", "--describe", "--under-replicated-partitions").strip(), "all in sync"
        )
        run("PreferredReplicaLeaderElectionCommand")
        wait_until(lambda: "Partition: 2\tLeader: 3" in _topic(old_tools), "the preferred broker leads")

        run(
            "ConfigCommand",
            "--alter",
            "--entity-type",
            "users",
            "--entity-name",
            "al/ice",
            "--add-config",
            "producer_byte_rate=7",
        )
        wait_until(lambda: describe_quotas(client, {}, is_strict=False), "the quota is there")
        assert describe_quotas(client, {}, is_strict=False) == [({"user": "al/ice"}, {"producer_byte_rate": 7.0})]

        run("TopicCommand", "--delete", "--topic", "a")
        wait_until(lambda: not topics(client), "the topic is deleted")
        wait_until(lambda: not run("TopicCommand", "--list").strip(), "its nodes are gone")


def _topic(tools: OldTools) -> str:
    return tools.run("TopicCommand", "--describe", "--topic", "a")


def test_cmaks_operations_work_through_the_bridge(
    tmp_path: Path, zookeeper: ZooKeeperServer, cluster: Cluster, client: Client
) -> None:
    address = f"{zookeeper.address}/cmak"
    create_topic(client, NewTopic("there", assignment=[[1, 2]]))
    with bridge(tmp_path, address, cluster.bootstrap), curator_tool(address) as tool:
        wait_until(lambda: tool.names("/brokers/topics") == ["there"], "the cache has the topic")
        assert tool.names("/brokers/ids") == ["1", "2", "3"]
        assert tool.data("/brokers/ids/1")["endpoints"] == [f"PLAINTEXT://{cluster.nodes[1].bootstrap}"]
        wait_until(lambda: tool.data("/brokers/topics/there/partitions/0/state"), "and its state")
        assert tool.data("/brokers/topics/there/partitions/0/state")["leader"] == 1

        tool.write("create", "/config/topics/new", {"version": 1, "config": {"retention.ms": "9"}})
        tool.write("create", "/brokers/topics/new", _partitions([2, 3]))
        wait_until(lambda: tool.data("/brokers/topics/new/partitions/0/state"), "the new topic has a state")
        assert topics(client)["new"] == [[2, 3]]

        tool.write("update", "/brokers/topics/new", _partitions([2, 3], [3, 1]))
        wait_until(lambda: tool.names("/brokers/topics/new/partitions") == ["0", "1"], "it has another partition")

        tool.write("update", "/config/topics/new", {"version": 1, "config": {"retention.ms": "8"}})
        note = {"version": 1, "entity_type": "topics", "entity_name": "new"}
        tool.write("note", "/config/changes/config_change_", note)
        wait_until(lambda: _retention(client, "new") == "8", "its settings are others")

        entry = {"topic": "new", "partition": 0, "replicas": [1, 2]}
        tool.write("create", "/admin/reassign_partitions", {"version": 1, "partitions": [entry]})
        wait_until(lambda: topics(client)["new"][0] == [1, 2], "it has other replicas")
        wait_until(lambda: "reassign_partitions" not in tool.names("/admin"), "the tool knows")
        election = {"version": 1, "partitions": [{"topic": "new", "partition": 0}]}
        tool.write("create", "/admin/preferred_replica_election", election)
        wait_until(lambda: tool.data("/brokers/topics/new/partitions/0/state")["leader"] == 1, "its leader is another")

        tool.write("mark", "/admin/delete_topics/new")
        wait_until(lambda: tool.names("/brokers/topics") == ["there"], "the topic is gone")
        wait_until(lambda: tool.names("/admin/delete_topics") == [], "the tool knows")


def _partitions(*replicas: Sequence[int]) -> Mapping[str, Any]:
    return {"version": 1, "partitions": {str(number): each for number, each in enumerate(replicas)}}


def _retention(client: Client, topic: str) -> str | None:
    from client.configs import TOPIC, Resource, describe_configs

    resource = Resource(TOPIC, topic)
    (entry,) = describe_configs(client, [resource], keys=["retention.ms"])[resource]
    return entry.value


def test_the_bridge_recovers_from_the_death_of_any_process(tmp_path: Path, cluster: Cluster, client: Client) -> None:
    server = ZooKeeperServer(tmp_path / "zookeeper").start()
    address = f"{server.address}/kafka"
    first = BridgeProcess(tmp_path, address, cluster.bootstrap)
    second = None
    try:
        first.await_saying("ZooKeeper shows the cluster")
        second = BridgeProcess(tmp_path, address, cluster.bootstrap)
        second.await_saying("another bridge is active")

        server.kill()
        first.await_saying("ZooKeeper is not responding")
        create_topic(client, NewTopic("meanwhile", assignment=[[1]]))
        server.start()
        tool = KazooClient(address)
        tool.start()
        wait_until(lambda: tool.exists("/brokers/topics/meanwhile/partitions/0/state"), "what came meanwhile is there")

        first.end(signal.SIGKILL)
        tool.create("/brokers/topics/wanted", json.dumps(_partitions([1])).encode())
        second.await_saying("done: create topic wanted")
        assert {*topics(client)} == {"meanwhile", "wanted"}
        wait_until(lambda: tool.get_children("/brokers/ids") == ["1", "2", "3"], "the brokers are there")
        assert second.end() == 0
        assert tool.get_children("/brokers/ids") == []
        tool.stop()
        tool.close()
    finally:
        for each in (first, second):
            if each is not None:
                each.process.kill()
                each.process.wait()
        server.kill()


def test_the_bridge_works_with_zookeeper_tls_and_acls(tmp_path: Path, cluster: Cluster) -> None:
    authority, (port,) = Authority(), free_ports(1)
    for name in ("server", "client"):
        (tmp_path / f"{name}.p12").write_bytes(key_store(authority.issue("localhost", common_name=name)))
    (tmp_path / "trusted.p12").write_bytes(trust_store(authority.certificate))
    own = {"ssl.trustStore.location": str(tmp_path / "trusted.p12"), "ssl.trustStore.password": PASSWORD}
    server = ZooKeeperServer(
        tmp_path / "zookeeper",
        settings={
            **own,
            "serverCnxnFactory": "org.apache.zookeeper.server.NettyServerCnxnFactory",
            "secureClientPort": str(port),
            "ssl.keyStore.location": str(tmp_path / "server.p12"),
            "ssl.keyStore.password": PASSWORD,
        },
    )
    (tmp_path / "digest").write_text("kafka:secret\n")
    tls = tmp_path / "tls.properties"
    tls.write_text(
        f"""zookeeper.ssl.client.enable=true
zookeeper.ssl.truststore.location={tmp_path / "trusted.p12"}
zookeeper.ssl.truststore.password={PASSWORD}
zookeeper.ssl.keystore.location={tmp_path / "client.p12"}
zookeeper.ssl.keystore.password={PASSWORD}
"""
    )
    tool = KazooClient(server.address, auth_data=[("digest", "kafka:secret")])
    try:
        server.start()
        tool.start()
        acls = [make_digest_acl("kafka", "secret", all=True)]
        tool.create("/kafka", acl=acls)
        options = ("--digest", str(tmp_path / "digest"), "--zk-tls-config-file", str(tls))
        with bridge(tmp_path, f"localhost:{port}/kafka", cluster.bootstrap, *options):
            assert tool.get_children("/kafka/brokers/ids") == ["1", "2", "3"]
            assert tool.get_acls("/kafka/brokers/ids/1")[0] == acls
        unauthorized = BridgeProcess(tmp_path, f"{server.address}/kafka", cluster.bootstrap)
        assert unauthorized.process.wait(timeout=DEADLINE_S) == 1
        assert unauthorized.said("denied access to this user")
    finally:
        tool.stop()
        tool.close()
        server.kill()
