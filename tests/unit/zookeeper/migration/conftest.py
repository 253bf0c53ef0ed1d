"""A ZooKeeper in memory with the znodes that a cluster left there."""

from __future__ import annotations

import pytest

from tests.support.zookeeper_in_memory import MemoryZooKeeper, Stat
from tests.unit.zookeeper.migration.breaking_client import Client
from tests.unit.zookeeper.migration.trees import recorded
from zookeeper.migration import kazoo_client


@pytest.fixture
def server(monkeypatch: pytest.MonkeyPatch) -> MemoryZooKeeper:
    server, tree = MemoryZooKeeper(), recorded("3.6.2")
    for path in sorted({above for each in tree.nodes for above in parents(each)} | tree.nodes.keys()):
        node = tree.get(path)
        server.nodes[path] = (b"" if node is None else node.data, Stat(0 if node is None else node.version, 0))
    monkeypatch.setattr(kazoo_client, "KazooClient", lambda **_: Client(server))
    return server


def parents(path: str) -> list[str]:
    parts = path.split("/")
    return ["/".join(parts[:end]) for end in range(2, len(parts))]
