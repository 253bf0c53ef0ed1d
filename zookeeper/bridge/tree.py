"""The bridge's in-memory copy of its znodes, and helpers that compute changes to them.

Paths are relative to the chroot, as Kafka's tools see them.
"""

from __future__ import annotations

import json
from collections.abc import Iterable, Iterator, Mapping
from typing import Any, Final, NamedTuple

from zookeeper.migration.kazoo_client import Change

BRIDGE: Final = "/barnabas/bridge"
"""The znode that marks the cluster's ZooKeeper chroot as maintained by a bridge. It contains the cluster id."""
ACTIVE: Final = f"{BRIDGE}/active"
"""The ephemeral znode of the active bridge."""
SEEN: Final = f"{BRIDGE}/seen"
"""The znode under which the bridge keeps copies of the znodes that it has processed, to detect later edits by tools."""


class Node(NamedTuple):
    data: bytes = b""
    version: int = 0
    """The znode's data version, which ZooKeeper increments at each write."""
    owner: int = 0
    """The id of the ZooKeeper session that owns an ephemeral znode; 0 for a persistent znode."""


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
        """Returns the names of a znode's children."""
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
        """Updates this in-memory copy after `change` was made in ZooKeeper.

        `owner` is the session that made the change.
        """
        if change.data is None:
            self.remove(change.path)
        elif change.version is None:
            self.put(change.path, Node(change.data, 0, owner if change.is_ephemeral else 0))
        else:
            node = self._nodes[change.path]
            self.put(change.path, node._replace(data=change.data, version=change.version + 1))


def ancestors(path: str) -> Iterator[str]:
    """Yields the paths of a znode's ancestors, from the top down, excluding the root."""
    end = path.find("/", 1)
    while end > 0:
        yield path[:end]
        end = path.find("/", end + 1)


def write_if_changed(tree: Tree, path: str, data: bytes, *, is_ephemeral: bool = False) -> Iterator[Change]:
    """Yields the change that creates or updates a znode with `data`. Yields nothing if the znode is up to date."""
    node = tree.get(path)
    if node is None:
        yield Change(path, data, None, is_ephemeral)
    elif node.data != data:
        yield Change(path, data, node.version)


def create_if_missing(tree: Tree, path: str) -> Iterator[Change]:
    """Yields the change that creates an empty znode, unless the znode exists."""
    if path not in tree:
        yield Change(path, b"")


def remove_recursively(tree: Tree, path: str) -> Iterator[Change]:
    """Yields the changes that delete a znode and its subtree, children first.

    Yields nothing if the znode is missing.
    """
    for name in tree.children(path):
        yield from remove_recursively(tree, f"{path}/{name}")
    node = tree.get(path)
    if node is not None:
        yield Change(path, None, node.version)


def content(data: bytes) -> dict[str, Any]:
    """Parses a znode's data as a JSON object. Anything else gives an empty dict, because tools may write anything."""
    try:
        value = json.loads(data)
    except ValueError, RecursionError:
        return {}
    return value if isinstance(value, dict) else {}
