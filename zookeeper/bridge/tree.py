"""The bridge's in-memory copy of its znodes, and helpers that compute changes to them.

Paths are relative to the chroot, as Kafka's tools see them.
"""

from __future__ import annotations

import json
from collections.abc import Iterable, Iterator, Mapping
from typing import Any, Final, NamedTuple

from zookeeper.migration.kazoo_client import Change

BRIDGE: Final = "/barnabas/bridge"
"""Marks the tree as maintained by a bridge, and names the cluster."""
ACTIVE: Final = f"{BRIDGE}/active"
"""The ephemeral znode of the active bridge."""
SEEN: Final = f"{BRIDGE}/seen"
"""The parent of the copies of znodes that the bridge has processed."""


class Node(NamedTuple):
    data: bytes = b""
    version: int = 0
    """The data version."""
    owner: int = 0
    """The owning session of an ephemeral znode; 0 for a persistent one."""


class Tree:
    def __init__(self, nodes: Mapping[str, Node] | None = None) -> None:
        self._nodes: dict[str, Node] = {}
        self._children: dict[str, dict[str, None]] = {}
        for path, node in (nodes or {}).items():
            self.put(path, node)

    def __contains__(self, path: str) -> bool:
        return path in self._nodes

    def get(self, path: str) -> Node | None:
        return self._nodes.get(path)

    def children(self, path: str) -> Iterable[str]:
        """Returns the names of a node's children."""
        return self._children.get(path, {})

    def put(self, path: str, node: Node) -> None:
        if path not in self._nodes:
            parent, _, name = path.rpartition("/")
            self._children.setdefault(parent, {})[name] = None
        self._nodes[path] = node

    def remove(self, path: str) -> None:
        """Removes a znode, if it exists, with its subtree."""
        for name in [*self.children(path)]:
            self.remove(f"{path}/{name}")
        if self._nodes.pop(path, None) is not None:
            parent, _, name = path.rpartition("/")
            del self._children[parent][name]

    def take(self, change: Change, owner: int) -> None:
        """Applies a change that was made in ZooKeeper, by the session `owner`."""
        if change.data is None:
            self.remove(change.path)
        elif change.version is None:
            self.put(change.path, Node(change.data, 0, owner if change.is_ephemeral else 0))
        else:
            node = self._nodes[change.path]
            self.put(change.path, node._replace(data=change.data, version=change.version + 1))


def ancestors(path: str) -> Iterator[str]:
    """Yields the paths of all nodes above one, from the top."""
    end = path.find("/", 1)
    while end > 0:
        yield path[:end]
        end = path.find("/", end + 1)


def write_if_changed(tree: Tree, path: str, data: bytes, *, is_ephemeral: bool = False) -> Iterator[Change]:
    """Yields the change that gives a node this data, if it has other data."""
    node = tree.get(path)
    if node is None:
        yield Change(path, data, None, is_ephemeral)
    elif node.data != data:
        yield Change(path, data, node.version)


def create_if_missing(tree: Tree, path: str) -> Iterator[Change]:
    """Yields the change that makes a node without data, if it is not there."""
    if path not in tree:
        yield Change(path, b"")


def remove_recursively(tree: Tree, path: str) -> Iterator[Change]:
    """Yields the deletions of a znode, if it exists, children first."""
    for name in tree.children(path):
        yield from remove_recursively(tree, f"{path}/{name}")
    node = tree.get(path)
    if node is not None:
        yield Change(path, None, node.version)


def content(data: bytes) -> dict[str, Any]:
    """Returns the JSON object in a node; an empty one where there is none. Tools may write anything."""
    try:
        value = json.loads(data)
    except (ValueError, RecursionError):
        return {}
    return value if isinstance(value, dict) else {}
