"""Reads and writes ACL znodes. There is one for each resource, with content such as
{"version":1,"acls":[{"principal":"User:alice","permissionType":"Allow","operation":"Read","host":"*"}]}.

    /kafka-acl/Topic/NAME                        the ACLs of the topic NAME; the name * stands for all topics
    /kafka-acl-extended/prefixed/Topic/NAME      the ACLs of all topics whose names begin with NAME

Counterpart: ZkAclStore, ResourceZNode (KIP-290).
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping
from enum import IntEnum
from typing import Final

from broker.metadata.image import Acl
from protocol.acls import Operation, PatternType, Permission, ResourceType
from zookeeper.migration.tree import Tree
from zookeeper.migration.znodes.content import read_object, text, unreadable, write_object

LITERAL: Final = "/kafka-acl"
PREFIXED: Final = "/kafka-acl-extended/prefixed"
ROOTS: Final = {PatternType.LITERAL: LITERAL, PatternType.PREFIXED: PREFIXED}


def _words[E: IntEnum](values: Iterable[E]) -> dict[str, E]:
    """Maps the names that ACL znodes use to the enum values.

    For example, "DescribeConfigs" maps to DESCRIBE_CONFIGS.
    """
    return {value.name.title().replace("_", ""): value for value in values}


RESOURCE_TYPES: Final = _words(ResourceType)
KINDS: Final = [f"{root}/{name}" for root in ROOTS.values() for name in RESOURCE_TYPES]
"""The paths under which ACL znodes are stored, such as /kafka-acl/Topic. There is one path for each combination of
pattern type and resource type.

A ZooKeeper-mode broker creates these paths for all resource types that its release supports.
"""
_OPERATIONS: Final = _words(Operation)
_PERMISSIONS: Final = _words(Permission)


def read_acls(tree: Tree) -> Iterator[Acl]:
    for pattern, root in ROOTS.items():
        for kind in tree.children(root):
            for path, node in tree.below(f"{root}/{kind}"):
                if node.data:
                    resource = path.removeprefix(f"{root}/{kind}/")
                    yield from _acls_in(tree, path, _look_up(path, RESOURCE_TYPES, kind), resource, pattern)


def _acls_in(tree: Tree, path: str, kind: ResourceType, resource: str, pattern: PatternType) -> Iterator[Acl]:
    entries = read_object(tree, path).get("acls", [])
    if not isinstance(entries, list) or not all(isinstance(entry, dict) for entry in entries):
        raise unreadable(path, "it has no list of ACLs")
    for entry in entries:
        yield Acl(
            resource_type=kind,
            resource_name=resource,
            pattern_type=pattern,
            principal=text(path, entry, "principal"),
            host=text(path, entry, "host", "*"),
            operation=_look_up(path, _OPERATIONS, text(path, entry, "operation")),
            permission_type=_look_up(path, _PERMISSIONS, text(path, entry, "permissionType")),
        )


def _look_up[E: IntEnum](path: str, words: Mapping[str, E], word: str) -> E:
    for name, value in words.items():
        if name.lower() == word.replace("_", "").lower():
            return value
    raise unreadable(path, f"{word} is not known")


def acl_nodes(acls: Iterable[Acl]) -> Iterator[tuple[str, bytes]]:
    entries: dict[str, list[dict[str, str]]] = {}
    for acl in acls:
        path = f"{ROOTS[PatternType(acl.pattern_type)]}/{_word(ResourceType(acl.resource_type))}/{acl.resource_name}"
        entries.setdefault(path, []).append(
            {
                "principal": acl.principal,
                "permissionType": _word(Permission(acl.permission_type)),
                "operation": _word(Operation(acl.operation)),
                "host": acl.host,
            }
        )
    for path, of_resource in entries.items():
        yield path, write_object({"version": 1, "acls": of_resource})


def _word(value: IntEnum) -> str:
    return value.name.title().replace("_", "")
