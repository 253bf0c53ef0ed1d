"""A snapshot of ZooKeeper's znodes, with paths relative to the chroot."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from typing import NamedTuple


class Znode(NamedTuple):
    data: bytes = b""
    version: int = 0
    """The znode's data version, which ZooKeeper increments at each write."""
    ephemeral_owner: int = 0
    """The id of the ZooKeeper session that owns an ephemeral znode; 0 for a persistent znode."""
    created_zxid: int = 0
    modified_ms: int = 0


class Tree:
    def __init__(self, nodes: Mapping[str, Znode]) -> None:
        self.nodes = dict(nodes)
        self._children: dict[str, list[str]] = {}
        for path in sorted(self.nodes):
            parent, _, name = path.rpartition("/")
            self._children.setdefault(parent or "/", []).append(name)

    def __contains__(self, path: str) -> bool:
        return path in self.nodes

    def get(self, path: str) -> Znode | None:
        return self.nodes.get(path)

    def children(self, path: str) -> list[str]:
        """Returns the sorted names of a znode's children; an empty list if the znode is missing."""
        return self._children.get(path, [])

    def below(self, path: str) -> Iterator[tuple[str, Znode]]:
        """Yields (path, znode) for all descendants of a znode, each after its parent."""
        for name in self.children(path):
            child = f"{path}/{name}"
            yield child, self.nodes[child]
            yield from self.below(child)
