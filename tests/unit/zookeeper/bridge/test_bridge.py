"""The bridge between a cluster and a ZooKeeper in memory: the znodes that tools read, and the effect of their
writes."""

from __future__ import annotations

import json
from threading import Event

import pytest

from client.addresses import Address
from client.client import Node
from protocol.ids import TopicPartition, uuid_to_string
from protocol.messages.delete_topics import DeleteTopicsRequest
from tests.support.zookeeper_in_memory import MemoryClient, MemoryZooKeeper
from tests.unit.zookeeper.bridge.model import CLUSTER_ID, TOPIC, ModelCluster, Tool
from zookeeper.bridge.bridge import Bridge
from zookeeper.bridge.brokers import plan_brokers
from zookeeper.bridge.configs import noted_path
from zookeeper.bridge.errors import BridgeError, DisconnectedError, VersionConflictError
from zookeeper.bridge.plan import Snapshot
from zookeeper.bridge.session import Session
from zookeeper.bridge.tree import Tree


class World:
    def __init__(self) -> None:
        self.cluster = ModelCluster()
        self.server = MemoryZooKeeper()
        self.tool = Tool(self.server)
        self.said: list[str] = []
        self.now_s = 0.0
        self.begin()

    def begin(self) -> None:
        """Another bridge begins."""
        self.client: MemoryClient = self.server.client()
        self.bridge = Bridge(
            Session(self.client, lambda: None), self.cluster, Event(), "PLAINTEXT", self.said.append, lambda: self.now_s
        )

    def look(self) -> None:
        """Lets the bridge poll until it has nothing more to do."""
        for _ in range(10):
            if self.bridge.sync():
                return
        raise AssertionError(f"no end: {self.said}")


@pytest.fixture
def world() -> World:
    world = World()
    world.cluster.create("orders", [[1, 2], [2, 3]])
    world.cluster.configs[TOPIC, "orders"] = {"retention.ms": "5"}
    world.look()
    return world


def test_tools_find_the_znodes_that_old_brokers_wrote(world: World) -> None:
    tool = world.tool
    assert tool.read("/cluster/id") == {"version": "1", "id": CLUSTER_ID}
    assert tool.names("/brokers/ids") == ["1", "2", "3"]
    broker = tool.read("/brokers/ids/2")
    assert (broker["host"], broker["port"], broker["endpoints"]) == ("host", 9002, ["PLAINTEXT://host:9002"])
    assert tool.read("/controller")["brokerid"] == 1
    assert tool.read("/controller_epoch") == 1
    assert tool.read("/brokers/topics/orders") == {
        "version": 3,
        "topic_id": uuid_to_string(world.cluster.topics["orders"].id),
        "partitions": {"0": [1, 2], "1": [2, 3]},
        "adding_replicas": {},
        "removing_replicas": {},
    }
    assert tool.read("/brokers/topics/orders/partitions/1/state") == {
        "version": 1,
        "controller_epoch": 1,
        "leader": 2,
        "leader_epoch": 0,
        "isr": [2, 3],
    }
    assert tool.read("/config/topics/orders") == {"version": 1, "config": {"retention.ms": "5"}}


def test_nothing_is_written_while_nothing_changes(world: World) -> None:
    before, nodes = world.client.commits, dict(world.server.nodes)
    world.look()
    assert (world.client.commits, world.server.nodes) == (before, nodes)


def test_cluster_changes_appear_in_zookeeper(world: World) -> None:
    world.cluster.elect("orders", 0, leader=2)
    world.cluster.create("payments", [[3]])
    world.cluster.configs[TOPIC, "orders"] = {"retention.ms": "6"}
    del world.cluster.brokers[1]
    world.look()
    state = world.tool.read("/brokers/topics/orders/partitions/0/state")
    assert (state["leader"], state["leader_epoch"]) == (2, 1)
    assert world.tool.read("/config/topics/orders")["config"] == {"retention.ms": "6"}
    assert world.tool.names("/brokers/topics") == ["orders", "payments"]
    assert world.tool.names("/brokers/ids") == ["2", "3"]
    assert world.tool.read("/controller")["brokerid"] == 2
    world.cluster.delete("orders")
    world.look()
    assert world.tool.names("/brokers/topics") == world.tool.names("/config/topics") == ["payments"]
    assert world.tool.names("/barnabas/bridge/seen") == []


def test_a_tool_creates_a_topic(world: World) -> None:
    world.tool.create_topic("new", [[3, 1], [1, 2]], {"cleanup.policy": "compact"})
    world.look()
    assert world.cluster.topics["new"].replicas == [[3, 1], [1, 2]]
    assert world.cluster.configs[TOPIC, "new"] == {"cleanup.policy": "compact"}
    assert world.tool.read("/brokers/topics/new/partitions/0/state")["leader"] == 3
    assert len(world.cluster.asked) == 1


@pytest.mark.parametrize("replicas", [[[7]], [[]], ["x"]])
def test_an_invalid_topic_is_removed_again(world: World, replicas: list[list[int]]) -> None:
    world.tool.create_topic("new", replicas, {"retention.ms": "1"})
    world.look()
    assert world.tool.names("/brokers/topics") == world.tool.names("/config/topics") == ["orders"]
    assert any("refused: create topic new" in line for line in world.said)


def test_settings_that_wait_for_their_topic_stay(world: World) -> None:
    world.tool.write("/config/topics/new", {"version": 1, "config": {"retention.ms": "1"}})
    world.look()
    world.tool.write("/brokers/topics/new", {"version": 1, "partitions": {"0": [1]}})
    world.look()
    assert world.cluster.configs[TOPIC, "new"] == {"retention.ms": "1"}


def test_a_tool_gives_a_topic_more_partitions(world: World) -> None:
    world.tool.add_partitions("orders", [[3, 1]])
    world.look()
    assert world.cluster.topics["orders"].replicas == [[1, 2], [2, 3], [3, 1]]
    assert world.tool.read("/brokers/topics/orders/partitions/2/state")["leader"] == 3


def test_a_tool_deletes_a_topic(world: World) -> None:
    world.tool.delete_topic("orders")
    world.tool.delete_topic("none")
    world.look()
    assert not world.cluster.topics
    assert world.tool.names("/admin/delete_topics") == world.tool.names("/brokers/topics") == []


def test_a_topic_that_took_the_name_of_a_deleted_one_stays(world: World) -> None:
    world.tool.delete_topic("orders")
    world.cluster.delete("orders")
    world.cluster.create("orders", [[3]])
    world.begin()
    world.server.end(world.client.client_id[0] - 1)  # type: ignore[index]
    world.look()
    assert world.cluster.topics["orders"].replicas == [[3]]
    assert world.tool.names("/admin/delete_topics") == []
    assert world.tool.names("/brokers/topics/orders/partitions") == ["0"]
    assert not [each for each in world.cluster.asked if isinstance(each, DeleteTopicsRequest)]


def test_a_tool_alters_settings_and_the_others_stay_as_the_cluster_has_them(world: World) -> None:
    world.cluster.configs[TOPIC, "orders"]["segment.bytes"] = "9"
    world.tool.alter("topics/orders", {"cleanup.policy": "compact"}, ["retention.ms"])
    world.look()
    assert world.cluster.configs[TOPIC, "orders"] == {"segment.bytes": "9", "cleanup.policy": "compact"}
    assert world.tool.read("/config/topics/orders")["config"] == world.cluster.configs[TOPIC, "orders"]
    assert world.tool.names("/config/changes") == []


def test_settings_that_are_refused_give_way_to_those_of_the_cluster(world: World) -> None:
    world.tool.alter("topics/orders", {"retention.ms": "invalid"})
    world.look()
    assert world.tool.read("/config/topics/orders")["config"] == {"retention.ms": "5"}
    assert len(world.cluster.asked) == 1


@pytest.mark.parametrize(
    ("entity", "expected"),
    [
        ("users/al%2Fice", {("user", "al/ice")}),
        ("users/<default>", {("user", None)}),
        ("users/alice/clients/app", {("user", "alice"), ("client-id", "app")}),
        ("clients/<default>", {("client-id", None)}),
        ("ips/127.0.0.1", {("ip", "127.0.0.1")}),
    ],
)
def test_a_tool_sets_quotas(world: World, entity: str, expected: set[tuple[str, str | None]]) -> None:
    if "/clients/" in entity:
        world.tool.write("/config/users/alice", None)
        world.tool.write("/config/users/alice/clients", None)
    world.tool.alter(entity, {"producer_byte_rate": "1000"})
    world.look()
    assert world.cluster.quotas[frozenset(expected)] == {"producer_byte_rate": 1000}
    world.cluster.quotas[frozenset(expected)] = {"producer_byte_rate": 1000.5}
    world.look()
    assert world.tool.read(f"/config/{entity}")["config"] == {"producer_byte_rate": "1000.5"}
    world.cluster.quotas.clear()
    world.look()
    assert world.tool.read(f"/config/{entity}")["config"] == {}


def test_quotas_of_clients_of_a_user_have_their_folders(world: World) -> None:
    for client in ("one", "two", None):
        world.cluster.quotas[frozenset({("user", "alice"), ("client-id", client)})] = {"request_percentage": 10}
    world.look()
    assert world.tool.names("/config/users/alice/clients") == ["<default>", "one", "two"]


def test_a_password_from_zookeeper_is_refused(world: World) -> None:
    world.tool.alter("users/alice", {"SCRAM-SHA-256": "salt=...", "producer_byte_rate": "7"})
    world.look()
    assert world.tool.read("/config/users/alice")["config"] == {"producer_byte_rate": "7"}
    assert any("SCRAM-SHA-256" in line and "salt" not in line for line in world.said)


def test_settings_of_a_broker_that_is_away_wait_for_it(world: World) -> None:
    away = world.cluster.brokers.pop(2)
    world.tool.alter("brokers/2", {"log.cleaner.threads": "2"})
    world.look()
    assert not world.cluster.asked
    world.cluster.brokers[2] = away
    world.look()
    assert world.cluster.configs[4, "2"] == {"log.cleaner.threads": "2"}


def test_a_reassignment_is_over_when_its_node_is_gone(world: World) -> None:
    world.tool.reassign({("orders", 0): [3, 1], ("orders", 1): [7], ("none", 0): [1]})
    world.look()
    assert world.cluster.moves == {TopicPartition("orders", 0): [3, 1]}
    assert [each["topic"] for each in world.tool.read("/admin/reassign_partitions")["partitions"]] == ["orders"]
    world.cluster.finish_moves()
    world.look()
    assert not world.tool.exists("/admin/reassign_partitions")
    assert world.tool.read("/brokers/topics/orders")["partitions"]["0"] == [3, 1]


def test_a_reassignment_that_is_cancelled_is_not_begun_again(world: World) -> None:
    world.tool.reassign({("orders", 0): [3, 1]})
    world.look()
    world.cluster.moves.clear()
    world.look()
    assert not world.tool.exists("/admin/reassign_partitions")
    assert len(world.cluster.asked) == 1


def test_a_tool_has_preferred_leaders_elected(world: World) -> None:
    world.cluster.elect("orders", 0, leader=2)
    world.tool.elect(("orders", 0), ("orders", 9))
    world.look()
    assert world.tool.read("/brokers/topics/orders/partitions/0/state")["leader"] == 1
    assert not world.tool.exists("/admin/preferred_replica_election")


def test_a_second_bridge_takes_over_when_the_first_one_ends(world: World) -> None:
    first, first_client = world.bridge, world.client
    world.begin()
    world.tool.delete_topic("orders")
    assert world.bridge.sync()
    assert "orders" in world.cluster.topics
    first_client.expire()
    world.look()
    assert "orders" not in world.cluster.topics
    assert world.tool.read("/controller_epoch") == 2
    assert first.sync()
    assert "another bridge is active; waiting for it to stop" in world.said


def test_a_replaced_bridge_writes_nothing(world: World) -> None:
    world.tool.write("/controller_epoch", 2)
    world.cluster.create("new", [[1]])
    with pytest.raises(VersionConflictError):
        world.look()
    assert world.tool.names("/brokers/topics") == ["orders"]


def test_a_lost_connection_and_a_lost_session_cost_nothing(world: World) -> None:
    world.client.lose()
    world.tool.create_topic("one", [[1]])
    with pytest.raises(DisconnectedError):
        world.look()
    world.client.back()
    world.look()
    world.tool.create_topic("two", [[1]])
    world.client.expire()
    assert world.tool.names("/brokers/ids") == []
    world.look()
    assert world.tool.names("/brokers/ids") == ["1", "2", "3"]
    assert {*world.cluster.topics} == {"orders", "one", "two"}


@pytest.mark.parametrize(
    ("nodes", "reason"),
    [
        ({"/cluster": None, "/cluster/id": {"version": "1", "id": "other"}}, "another cluster: other"),
        ({"/brokers": None, "/brokers/ids": None, "/brokers/ids/4": {}}, "broker 4 of Apache Kafka is registered"),
        ({"/controller": {"brokerid": 1}}, "a controller of Apache Kafka"),
        ({"/cluster": None, "/cluster/id": {"version": "1", "id": CLUSTER_ID}}, "not written by a bridge"),
        ({"/brokers": None, "/brokers/topics": None, "/brokers/topics/old": {}}, "not written by a bridge"),
    ],
)
def test_the_zookeeper_of_others_stays_as_it_is(nodes: dict[str, object], reason: str) -> None:
    world = World()
    for path, value in nodes.items():
        world.tool.write(path, value)
    before = dict(world.server.nodes)
    with pytest.raises(BridgeError, match=reason):
        world.look()
    assert world.server.nodes == before


def test_a_broker_of_apache_kafka_that_comes_later_is_not_removed(world: World) -> None:
    world.tool.write("/brokers/ids/4", {})
    with pytest.raises(BridgeError, match="broker 4"):
        world.look()
    assert world.tool.exists("/brokers/ids/4")


def test_tools_see_no_brokers_while_the_cluster_is_away(world: World) -> None:
    world.cluster.is_away = True
    assert world.bridge.step() > 0
    assert world.tool.names("/brokers/ids") == ["1", "2", "3"]
    world.now_s += 20
    world.bridge.step()
    assert world.tool.names("/brokers/ids") == []
    assert not world.tool.exists("/controller")
    assert world.tool.names("/brokers/topics") == ["orders"]
    world.tool.create_topic("new", [[1]])
    world.tool.alter("users/alice", {"producer_byte_rate": "7"})
    world.tool.delete_topic("orders")
    world.bridge.step()
    world.cluster.is_away = False
    world.look()
    assert world.tool.names("/brokers/ids") == ["1", "2", "3"]
    assert {*world.cluster.topics} == {"new"}
    assert [*world.cluster.quotas.values()] == [{"producer_byte_rate": 7}]


def test_a_bridge_waits_for_a_zookeeper_that_is_away_and_looks_again_where_others_were_quicker(world: World) -> None:
    world.client.lose()
    assert world.bridge.step() >= 1
    assert world.said[-1] == "ZooKeeper is not responding; waiting"
    world.client.back()
    assert world.bridge.step() >= 1
    world.tool.write("/controller_epoch", 7)
    world.cluster.create("new", [[1]])
    assert world.bridge.step() < 1
    assert world.bridge.step() >= 1
    assert world.tool.names("/brokers/topics") == ["new", "orders"]


def test_brokers_that_require_authentication_are_listed_with_their_protocol() -> None:
    cluster = Snapshot(CLUSTER_ID, {7: Node(7, Address("host", 9093), "rack")}, None, {})
    broker = next(each for each in plan_brokers(cluster, Tree(), "SASL_SSL", 5) if each.path == "/brokers/ids/7")
    assert broker.is_ephemeral
    assert json.loads(broker.data or b"") == {
        "listener_security_protocol_map": {"SASL_SSL": "SASL_SSL"},
        "endpoints": ["SASL_SSL://host:9093"],
        "jmx_port": -1,
        "rack": "rack",
        "host": None,
        "port": -1,
        "version": 4,
        "timestamp": "5",
    }


@pytest.mark.parametrize(
    ("note", "path"),
    [
        ({"version": 2, "entity_path": "users/a%2Fb/clients/<default>"}, "/config/users/a%2Fb/clients/<default>"),
        ({"version": 1, "entity_type": "topics", "entity_name": "a"}, "/config/topics/a"),
        ("a", "/config/topics/a"),
        ({"version": 2, "entity_path": "topics/../../controller"}, None),
        ({"version": 2, "entity_path": "acls/a"}, None),
        ({"version": 2, "entity_path": 5}, None),
        ([], None),
    ],
)
def test_notes_of_tools_old_and_new(note: object, path: str | None) -> None:
    assert noted_path(json.dumps(note).encode()) == path
