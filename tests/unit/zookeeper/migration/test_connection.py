"""Reading a cluster out of ZooKeeper and changing it, over connections that are lost in between."""

from __future__ import annotations

import pytest
from kazoo.exceptions import ConnectionLoss

from tests.support.zookeeper_in_memory import MemoryZooKeeper, Stat
from tests.unit.zookeeper.migration.breaking_client import Client
from tests.unit.zookeeper.migration.trees import old_broker, recorded
from zookeeper.migration.connection import ZooKeeper
from zookeeper.migration.errors import MigrationError
from zookeeper.migration.old_cluster import read_cluster, secrets_of
from zookeeper.migration.rollback import plan_rollback
from zookeeper.migration.state import check_stopped, claim, is_claimed
from zookeeper.migration.tree import Tree

BROKERS = [old_broker(1), old_broker(2)]
CLAIM = claim("7-4.checkpoint")


def contents(tree: Tree) -> dict[str, bytes]:
    return {path: node.data for path, node in tree.nodes.items()}


def read() -> Tree:
    with ZooKeeper("zk:2181/kafka") as zookeeper:
        return zookeeper.read()


def test_all_of_a_cluster_is_read_whenever_the_connection_breaks(
    server: MemoryZooKeeper, monkeypatch: pytest.MonkeyPatch
) -> None:
    expected = contents(recorded("3.6.2"))
    assert contents(read()) == expected
    for call in range(1, 200, 7):
        monkeypatch.setattr(Client, "breaks_at", call)
        assert contents(read()) == expected


def test_a_cluster_is_claimed_once_and_by_nobody_else(server: MemoryZooKeeper) -> None:
    with ZooKeeper("zk:2181") as zookeeper:
        version = zookeeper.read().nodes["/controller_epoch"].version
        assert not zookeeper.claim(CLAIM, version + 1), "a controller was there meanwhile"
        assert zookeeper.claim(CLAIM, version)
        assert zookeeper.claim(CLAIM, version), "the answer may have been lost, and not the request"
        assert not zookeeper.claim(claim("another"), version)
        assert is_claimed(zookeeper.read_standing())
        check_stopped(zookeeper.read_standing())


def test_changes_are_made_whenever_the_connection_breaks(
    server: MemoryZooKeeper, monkeypatch: pytest.MonkeyPatch
) -> None:
    server.nodes["/controller"] = (CLAIM, Stat(0, 0))
    tree = read()
    image = read_cluster(tree, BROKERS).image
    changes = plan_rollback(tree, image, 40, secrets_of(BROKERS)).changes
    before, found = dict(server.nodes), []
    for call in (-1, 1, 2, 5):
        monkeypatch.setattr(Client, "breaks_at", call)
        server.nodes = dict(before)
        with ZooKeeper("zk:2181") as zookeeper:
            zookeeper.apply(changes)
        monkeypatch.setattr(Client, "breaks_at", -1)
        found.append(contents(read()))
    assert all(each == found[0] for each in found) and "/controller" not in found[0]


def test_a_timeout_is_reported_with_the_address(server: MemoryZooKeeper, monkeypatch: pytest.MonkeyPatch) -> None:
    def start(self: Client, timeout: float) -> None:
        raise ConnectionLoss

    monkeypatch.setattr(Client, "start", start)
    with pytest.raises(MigrationError, match="zk:2181: no response"):
        ZooKeeper("zk:2181")
