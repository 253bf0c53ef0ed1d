"""Random changes on both sides, and bridges that are killed at any point: eventually both sides agree."""

from __future__ import annotations

import random
from collections.abc import Callable
from threading import Event
from typing import Any

import pytest

from client.errors import UnreachableError
from protocol.messages.create_topics import CreateTopicsRequest
from protocol.messages.delete_topics import DeleteTopicsRequest
from protocol.schema import Message
from tests.support.zookeeper_in_memory import MemoryClient, MemoryZooKeeper
from tests.unit.zookeeper.bridge.model import TOPIC, ModelCluster, Tool
from zookeeper.bridge.bridge import Bridge
from zookeeper.bridge.errors import VersionConflictError
from zookeeper.bridge.session import Session

NAMES = ("a", "b", "c")
STEPS = 60
SEEDS = 10
LOOKS_MAX = 20


class BridgeKilledError(BaseException):
    pass


class Mortal:
    """Kills a bridge after this many changes on either side."""

    left = 1 << 30

    def spend(self) -> None:
        self.left -= 1
        if self.left < 0:
            raise BridgeKilledError


class MortalClient(MemoryClient):
    mortal: Mortal
    meanwhile: Callable[[], None]

    def commit(self, operations: Any) -> list[Any]:
        self.mortal.spend()
        self.meanwhile()
        return super().commit(operations)


class Cluster(ModelCluster):
    """May kill a bridge after a request was served, but before its response arrives."""

    def __init__(self, mortal: Mortal) -> None:
        super().__init__()
        self.mortal = mortal
        self.fails: Callable[[], bool] = lambda: False

    def ask(self, request: Message, response_type: type[Any], to: int = 0, **options: object) -> Any:
        before = len(self.asked)
        if self.fails():
            raise UnreachableError("lost on its way there")
        response = super().ask(request, response_type, to, **options)
        if self.fails():
            raise UnreachableError("lost on its way back")
        if len(self.asked) > before:
            self.mortal.spend()
        return response


class World:
    def __init__(self, seed: int) -> None:
        self.random = random.Random(seed)
        self.mortal = Mortal()
        self.cluster = Cluster(self.mortal)
        self.server = MemoryZooKeeper()
        self.tool = Tool(self.server)
        self.is_busy = False
        """Whether things happen even while the bridge writes."""
        self.cluster.fails = lambda: self.is_busy and self.random.random() < 0.01
        self.created = self.deleted = 0
        """How many topics tools have asked for, and how many to delete."""
        self.begin()
        self.bridge.sync()

    def begin(self) -> None:
        self.mortal.left = 1 << 30
        self.client = MortalClient(self.server)
        self.client.mortal = self.mortal
        self.client.meanwhile = self.meanwhile
        self.bridge = Bridge(Session(self.client, lambda: None), self.cluster, Event(), "PLAINTEXT")

    def look(self) -> None:
        for _ in range(LOOKS_MAX):
            try:
                if self.bridge.sync():
                    return
            except VersionConflictError, UnreachableError:
                continue
            except BridgeKilledError:
                self.client.stop()
                self.begin()
        assert self.is_busy

    def meanwhile(self) -> None:
        if self.is_busy and self.random.random() < 0.2:
            self.random.choice([self.in_cluster, self.by_tool])()

    def replicas(self) -> list[int]:
        return self.random.sample(range(1, 4), 2)

    def in_cluster(self) -> None:
        name = self.random.choice(NAMES)
        topic = self.cluster.topics.get(name)
        kind = self.random.randrange(6)
        if topic is None:
            self.cluster.create(name, [self.replicas() for _ in range(self.random.randrange(1, 4))])
        elif kind == 0:
            self.cluster.delete(name)
        elif kind == 1:
            self.cluster.elect(name, 0, self.random.choice(topic.replicas[0]))
        elif kind == 2:
            self.cluster.finish_moves()
        elif kind == 3:
            self.cluster.moves.clear()
        else:
            config = self.cluster.configs.setdefault((TOPIC, name), {})
            config["in.cluster"] = str(self.random.random())

    def by_tool(self) -> None:
        name = self.random.choice(NAMES)
        kind = self.random.randrange(6)
        if not self.tool.exists(f"/brokers/topics/{name}"):
            self.tool.create_topic(name, [self.replicas()], {"by.tool": "new"})
            self.created += 1
        elif kind == 0 and not self.tool.exists(f"/admin/delete_topics/{name}"):
            self.tool.delete_topic(name)
            self.deleted += 1
        elif kind == 1:
            self.tool.add_partitions(name, [self.replicas()])
        elif kind == 2 and not self.tool.exists("/admin/reassign_partitions"):
            self.tool.reassign({(name, 0): self.replicas()})
        elif kind == 3 and not self.tool.exists("/admin/preferred_replica_election"):
            self.tool.elect((name, 0))
        else:
            self.tool.alter(f"topics/{name}", {"by.tool": str(self.random.random())})


def kafka_nodes(server: MemoryZooKeeper) -> dict[str, object]:
    tool = Tool(server)
    nodes = {}
    for path in server.nodes:
        if path != "/" and not path.startswith(("/barnabas", "/controller_epoch")):
            value = tool.read(path)
            if isinstance(value, dict):
                value = {key: each for key, each in value.items() if key not in ("timestamp", "controller_epoch")}
            nodes[path] = value
    return nodes


@pytest.mark.parametrize("seed", range(SEEDS))
def test_both_sides_eventually_agree(seed: int) -> None:
    world = World(seed)
    world.is_busy = bool(seed % 2)
    for _ in range(STEPS):
        act = world.random.choice([world.in_cluster, world.by_tool, world.by_tool, world.look, world.look])
        act()
        if act == world.look and world.random.random() < 0.5:
            world.mortal.left = world.random.randrange(4)
    world.mortal.left = 1 << 30
    world.is_busy = False
    world.look()
    world.cluster.finish_moves()
    world.look()
    fresh = MemoryZooKeeper()
    Bridge(Session(fresh.client(), lambda: None), world.cluster, Event(), "PLAINTEXT").sync()
    assert kafka_nodes(world.server) == kafka_nodes(fresh)
    creations = [each for each in world.cluster.asked if isinstance(each, CreateTopicsRequest)]
    deletions = [each for each in world.cluster.asked if isinstance(each, DeleteTopicsRequest)]
    assert len(creations) <= world.created
    assert len(deletions) <= world.deleted
