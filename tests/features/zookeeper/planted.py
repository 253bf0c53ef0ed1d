"""Loads the recorded znodes of an Apache Kafka cluster into another ZooKeeper, so that no broker has to run."""

from __future__ import annotations

from collections.abc import Sequence
from itertools import islice

from kazoo.client import KazooClient
from kazoo.security import ACL

from zookeeper.migration.tree import Tree

AT_ONCE = 500


def plant(address: str, tree: Tree, *, acl: Sequence[ACL] | None = None, **login: object) -> None:
    """`address` is HOST:PORT/CHROOT. All znodes get `acl`, if given. `login` is for the client."""
    hosts, _, chroot = address.partition("/")
    client = KazooClient(hosts, default_acl=acl, **login)
    client.start(30)
    try:
        client.ensure_path(f"/{chroot}")
        client.chroot = f"/{chroot}" if chroot else ""
        rest = iter(
            sorted(
                {**dict.fromkeys(_parents(tree), b""), **{path: node.data for path, node in tree.nodes.items()}}.items()
            )
        )
        while part := list(islice(rest, AT_ONCE)):
            transaction = client.transaction()
            for path, data in part:
                transaction.create(path, data)
            for result in transaction.commit():
                assert isinstance(result, str), result
    finally:
        client.stop()
        client.close()


def _parents(tree: Tree) -> set[str]:
    found = set()
    for path in tree.nodes:
        while (path := path.rpartition("/")[0]) and path not in tree:
            found.add(path)
    return found
