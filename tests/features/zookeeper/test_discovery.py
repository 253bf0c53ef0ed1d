"""Nodes find one another in a real ZooKeeper, despite lost disks and sessions. `make discovery` runs this."""

from __future__ import annotations

import os
import shutil
import signal
import subprocess
import sys
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from pathlib import Path

import pytest
from confluent_kafka.admin import AdminClient
from kazoo.client import KazooClient

from tests.features.zookeeper.brokers import (
    DELAY,
    TOPIC,
    OldBroker,
    assert_has_records,
    start_together,
    until_voters,
    voters_at,
    write,
)
from tests.support.apache_kafka import ApacheKafka
from tests.support.certificates import Authority
from tests.support.launcher import BARNABAS
from tests.support.librdkafka import cluster_of, create_topic
from tests.support.node import ROOT, BarnabasNode
from tests.support.ports import free_ports
from tests.support.waiting import wait_until
from tests.support.zookeeper import ZooKeeperServer, running_zookeeper

pytestmark = pytest.mark.long

DOUBLE_STARTS = int(os.environ.get("DOUBLE_STARTS", "100"))
Brokers = Callable[..., list[OldBroker]]


@pytest.fixture(scope="module")
def zookeeper(tmp_path_factory: pytest.TempPathFactory) -> Iterator[ZooKeeperServer]:
    with running_zookeeper(tmp_path_factory.mktemp("zookeeper")) as server:
        yield server


@pytest.fixture
def connect(zookeeper: ZooKeeperServer, tmp_path: Path) -> str:
    return f"{zookeeper.address}/deep/{tmp_path.name}"


@pytest.fixture
def brokers(connect: str, tmp_path: Path) -> Iterator[Brokers]:
    made: list[OldBroker] = []

    def make(*ids: int | None, address: str = connect) -> list[OldBroker]:
        for each in ids:
            made.append(OldBroker(tmp_path / f"node-{len(made)}", address, each))
        return made[-len(ids) :]

    yield make
    for node in made:
        node.kill()
    assert not [node for node in made if "Traceback" in node.log_text()]


def empty(zookeeper: ZooKeeperServer) -> None:
    zookeeper.kill()
    shutil.rmtree(zookeeper.directory / "data")
    zookeeper.start()


def tool(*words: str) -> str:
    return subprocess.run(
        [sys.executable, "-m", "barnabas", *words], cwd=ROOT, check=True, capture_output=True, text=True
    ).stdout


def test_two_brokers_have_one_voter_and_four_have_three(brokers: Brokers, connect: str) -> None:
    nodes = brokers(0, None, None, 7)
    start_together(nodes[:2])
    nodes[1].says("needs no ZooKeeper")
    until_voters(nodes[:2], 1)
    start_together(nodes[2:])
    until_voters(nodes)
    assert [node.identity.node_id for node in nodes] == [0, 1001, 1002, 7]
    tool("kafka-topics", "--zookeeper", connect, "--create", "--topic", "old", "--replication-factor", "4")
    assert tool("kafka-topics", f"--zookeeper={connect}", "--list") == "old\n"
    tool("cub", "kafka-ready", "-z", connect, "4", "60")


def test_an_absent_voter_is_replaced_by_another_node(brokers: Brokers) -> None:
    nodes = brokers(1, 2, 3, 4)
    start_together(nodes)
    gone = until_voters(nodes)[0]
    gone.kill()
    until_voters([node for node in nodes if node is not gone], deadline_s=180)
    gone.start()
    assert gone not in until_voters(nodes)


@pytest.mark.parametrize("lost", [1, 2])
def test_some_voters_with_empty_disks_join_again(brokers: Brokers, lost: int, tmp_path: Path) -> None:
    nodes = brokers(1, 2, 3)
    start_together(nodes)
    until_voters(nodes)
    write(nodes[0], 3)
    cluster_id = nodes[0].identity.cluster_id
    for node in nodes[:lost]:
        node.kill()
    nodes[0].data.rename(tmp_path / "old-disk")
    for node in nodes[1:lost]:
        node.lose_disk()
    start_together(nodes[:lost])
    until_voters(nodes)
    assert nodes[0].identity.cluster_id == cluster_id
    assert_has_records(nodes[0].bootstrap)
    assert ("continues as the only voter" in nodes[2].log_text()) == (lost == 2)
    if lost == 2:
        assert_kafka_opens(nodes, tmp_path)
        shutil.rmtree(nodes[0].data)
        (tmp_path / "old-disk").rename(nodes[0].data)
        nodes[0].spawn()
        assert "this disk was removed from the quorum" in nodes[0].refusal()


def test_a_broker_that_is_ahead_of_the_last_voter_stops_until_a_history_is_chosen(brokers: Brokers) -> None:
    nodes = brokers(1, 2, 3, 4)
    start_together(nodes)
    behind, *lost = until_voters(nodes)
    (ahead,) = (node for node in nodes if node not in (behind, *lost))
    write(ahead, 4)
    assert behind.stop() == 0
    create_topic(ahead.bootstrap, "forgotten")
    wait_until(lambda: "forgotten" in tool("kafka-topics", "--bootstrap-server", ahead.bootstrap, "--list"))
    for node in lost:
        node.lose_disk()
    start_together([behind, *lost])
    ahead.refusal()
    assert "lacks committed metadata" in ahead.log_text()
    ahead.spawn()
    assert "keep-history" in ahead.refusal()
    for node in (behind, *lost):
        node.stop()
    for node in nodes:
        chosen = str(behind.identity.node_id)
        subprocess.run([*BARNABAS, "keep-history", chosen, node.data, "--yes"], check=True)
    start_together(nodes)
    assert tool("kafka-topics", "--bootstrap-server", ahead.bootstrap, "--list") == f"{TOPIC}\n"


def test_controllers_speak_tls_if_brokers_do(brokers: Brokers) -> None:
    authority, nodes = Authority(), brokers(1, 2)
    for node in nodes:
        node.properties |= {**authority.trust, **authority.identity(), "security.inter.broker.protocol": "SSL"}
        node.properties["listeners"] += f",SSL://127.0.0.1:{free_ports(1)[0]}"
    start_together(nodes)
    assert nodes[1].advised()["listener.security.protocol.map"].endswith("CONTROLLER:SSL")
    wait_until(lambda: any("ZooKeeper shows the cluster" in node.log_text() for node in nodes), "the bridge works")


def test_a_new_cluster_begins_if_all_voters_come_back_empty(brokers: Brokers, connect: str) -> None:
    *nodes, kept = brokers(1, None, 3, 4)
    start_together(nodes)
    until_voters(nodes)
    kept.start()
    write(nodes[0], 3)
    assert tool("kafka-topics", "--zookeeper", connect, "--list") == f"{TOPIC}\n"
    old_id = kept.identity.cluster_id
    for node in nodes:
        node.lose_disk()
    for node in nodes:
        node.spawn()
    nodes[0].says("waits for node 4 to stop.")
    kept.kill()
    for node in nodes:
        node.await_ready()
    until_voters(nodes)
    assert sum(f"all voters of cluster {old_id} have come back with empty" in node.log_text() for node in nodes) == 1
    assert tool("kafka-topics", "--zookeeper", connect, "--list").strip() == ""
    kept.spawn()
    assert f"has replaced cluster {old_id}" in kept.refusal()
    assert kept.identity.cluster_id == old_id


def test_an_empty_node_joins_the_running_cluster_that_zookeeper_has_lost(
    brokers: Brokers, zookeeper: ZooKeeperServer, connect: str
) -> None:
    first, second = brokers(None, None)
    first.start()
    write(first, 1)
    zookeeper.kill()
    second.spawn()
    second.says("waits for ZooKeeper")
    empty(zookeeper)
    second.await_ready()
    assert (second.identity.cluster_id, second.identity.node_id) == (first.identity.cluster_id, 1002)
    assert tool("kafka-topics", "--zookeeper", connect, "--list") == f"{TOPIC}\n"


def test_a_cluster_that_was_founded_by_mistake_gives_way(brokers: Brokers, zookeeper: ZooKeeperServer) -> None:
    first, second = brokers(1, 2)
    first.start()
    first.says("ZooKeeper shows the cluster")
    write(first, 1)
    os.kill(first.pid, signal.SIGSTOP)
    empty(zookeeper)
    second.start()
    os.kill(first.pid, signal.SIGCONT)
    second.refusal()
    assert f"cluster {first.identity.cluster_id} has replaced" in second.log_text()
    second.lose_disk()
    second.start()
    assert_has_records(second.bootstrap)


def test_a_restart_without_zookeeper_uses_the_last_addresses(brokers: Brokers, zookeeper: ZooKeeperServer) -> None:
    nodes = brokers(1, 2, 3, 4)
    start_together(nodes)
    until_voters(nodes)
    write(nodes[0], 3)
    zookeeper.kill()
    try:
        for node in nodes:
            node.kill()
        start_together(nodes)
        assert_has_records(nodes[3].bootstrap)
        assert [node.stop() for node in nodes] == [0] * 4
    finally:
        zookeeper.start()


def test_other_clusters_and_taken_ids_are_refused(brokers: Brokers, connect: str) -> None:
    first, namesake, other = *brokers(1, 1), *brokers(2, address=f"{connect}-other")
    start_together([first, other])
    namesake.spawn()
    assert "another process is running as node 1" in namesake.refusal()
    assert not list(namesake.data.iterdir())
    assert other.stop() == 0
    other.properties["zookeeper.connect"] = connect
    other.spawn()
    assert "a chroot of its own" in other.refusal()


def test_a_cluster_of_apache_kafka_is_left_alone(brokers: Brokers, zookeeper: ZooKeeperServer, tmp_path: Path) -> None:
    address = f"{zookeeper.address}/real"
    kafka = ApacheKafka(tmp_path / "kafka", version="3.6.2")
    kafka.use_zookeeper(address)
    client = KazooClient(zookeeper.address)
    (node,) = brokers(2, address=address)
    with ExitStack() as stack:
        stack.callback(kafka.kill)
        kafka.start().await_broker()
        for is_stopped in (False, True):
            if is_stopped:
                kafka.stop()
            node.spawn()
            assert "barnabas migrate zookeeper" in node.refusal()
        client.start()
        stack.callback(client.stop)
        assert not client.exists("/real/barnabas")
    (node,) = brokers(1)
    node.properties["log.dirs"] = str(kafka.data)
    node.spawn()
    assert "barnabas migrate zookeeper" in node.refusal()


def test_a_single_node_keeps_its_data_when_it_gets_a_zookeeper(brokers: Brokers) -> None:
    node, *others = brokers(None, 2, 3)
    single = BarnabasNode(node.directory)
    single.checkout = Path(os.environ.get("RELEASED_CHECKOUT", ROOT))
    try:
        write(single.start(), 1)
    finally:
        single.stop()
    start_together([node, *others])
    until_voters([node, *others])
    assert_has_records(others[0].bootstrap)


def test_the_advice_in_the_log_leads_out_of_zookeeper(brokers: Brokers, tmp_path: Path) -> None:
    nodes = brokers(1, 2, None)
    start_together(nodes)
    until_voters(nodes)
    write(nodes[0], 3)
    for node in nodes:
        node.properties = node.advised()
        node.restart()
    for node in nodes:
        node.kill()
    start_together(nodes)
    until_voters(nodes)
    assert_has_records(nodes[0].bootstrap)
    assert_kafka_opens(nodes, tmp_path)


def assert_kafka_opens(nodes: list[OldBroker], tmp_path: Path) -> None:
    settings = [node.advised() for node in nodes]
    assert [node.stop() for node in nodes] == [0] * len(nodes)
    with ExitStack() as stack:
        kafkas = []
        for number, (node, own) in enumerate(zip(nodes, settings, strict=True)):
            node.check_files()
            kafka = ApacheKafka(tmp_path / f"kafka-{number}", properties=own, heap="256m")
            kafka.port = node.port
            stack.callback(kafka.kill)
            kafka.spawn()
            kafkas.append(kafka)
        for kafka in kafkas:
            kafka.await_ready().await_broker()
        assert_has_records(kafkas[0].bootstrap)
        assert len(voters_at(kafkas[0].bootstrap)) == 3


@pytest.mark.timeout(3600)
def test_two_first_nodes_make_one_cluster(brokers: Brokers, connect: str) -> None:
    """Nodes with ids have no delay, so the conditional write alone decides. The others need theirs: without it, they
    replace a founder as soon as a busy machine lets its session end."""

    def race(nodes: list[OldBroker]) -> None:
        for node in nodes:
            if node.properties["broker.id"] != "-1":
                node.properties[DELAY] = "0"
        start_together(nodes)
        client = AdminClient({"bootstrap.servers": nodes[0].bootstrap, "log_level": 0})
        wait_until(lambda: len(cluster_of(client).brokers) == 2, "both are brokers of one cluster")
        assert len({node.identity.cluster_id for node in nodes}) == 1
        assert sum("creates cluster" in node.log_text() for node in nodes) == 1
        for node in nodes:
            node.kill()
            shutil.rmtree(node.data)

    ids = ((1, 2), (None, None))
    pairs = [brokers(*ids[number % 2], address=f"{connect}/{number}") for number in range(DOUBLE_STARTS)]
    with ThreadPoolExecutor(2) as pool:
        list(pool.map(race, pairs))
