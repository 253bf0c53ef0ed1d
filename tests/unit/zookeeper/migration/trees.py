"""The znodes of Apache Kafka clusters, as recorded by tests/features/zookeeper/record.py."""

from __future__ import annotations

import json
from collections.abc import Iterable
from pathlib import Path
from typing import Final

from zookeeper.migration.kazoo_client import Change
from zookeeper.migration.properties import OldBroker, broker_of
from zookeeper.migration.tree import Tree, Znode

KEPT: Final = Path(__file__).parent / "trees"
VERSIONS: Final = sorted(path.stem.removeprefix("kafka-") for path in KEPT.glob("*.json"))


def recorded(version: str) -> Tree:
    nodes = json.loads((KEPT / f"kafka-{version}.json").read_text())
    return Tree({path: Znode(data.encode(), *rest) for path, (data, *rest) in nodes.items()})


def changed(tree: Tree, changes: Iterable[Change]) -> Tree:
    """Returns the tree after the changes, each of which must be valid in ZooKeeper."""
    nodes = dict(tree.nodes)
    for change in changes:
        parent = change.path.rpartition("/")[0]
        if change.data is None:
            assert not any(path.startswith(f"{change.path}/") for path in nodes), f"{change.path} has children"
            del nodes[change.path]
        elif change.version is None:
            assert change.path not in nodes and (parent in nodes or parent.count("/") <= 1), change.path
            nodes[change.path] = Znode(change.data)
        else:
            there = nodes[change.path]
            nodes[change.path] = there._replace(data=change.data, version=there.version + 1)
    return Tree(nodes)


def with_nodes(tree: Tree, **nodes: str) -> Tree:
    """Returns the tree with other nodes; two underscores in a name are a slash."""
    return Tree({**tree.nodes, **{f"/{name.replace('__', '/')}": Znode(text.encode()) for name, text in nodes.items()}})


def old_broker(broker_id: int, **settings: str) -> OldBroker:
    """A broker whose file has these settings; an underscore in a name is a dot."""
    written = {
        "broker.id": str(broker_id),
        "zookeeper.connect": "zk:2181",
        "listeners": f"PLAINTEXT://host{broker_id}:9092",
        "log.dirs": "/data",
        "password.encoder.secret": "secret of the passwords",
        **{name.replace("_", "."): value for name, value in settings.items()},
    }
    text = "".join(f"{key}={value}\n" for key, value in written.items())
    return broker_of(f"broker-{broker_id}.properties", text, written)
