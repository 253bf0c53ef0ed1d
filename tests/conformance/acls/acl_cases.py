"""Requests of every API, each from an address with a subset of the ACLs that the table of APIs requires: none, only
one, all but one, or all."""

from __future__ import annotations

import itertools
from collections.abc import Iterator
from typing import Any, Final, NamedTuple

from broker.api.api import ListenerKind, served_on
from broker.security.required_acls import RequiredAcl
from protocol.acls import CLUSTER_NAME, Operation, PatternType, Permission, ResourceType
from protocol.apis import APIS
from tests.conformance.test_shapes import REQUESTS

ADMINISTRATOR: Final = "127.0.0.1"
KINDS: Final = (ResourceType.TOPIC, ResourceType.GROUP, ResourceType.CLUSTER, ResourceType.TRANSACTIONAL_ID)


class Right(NamedTuple):
    operation: Operation
    resource: ResourceType
    name: str = "*"
    pattern: PatternType = PatternType.LITERAL
    permission: Permission = Permission.ALLOW


class Visit(NamedTuple):
    api: str
    listener: ListenerKind
    rights: tuple[Right, ...]
    host: str

    @property
    def id(self) -> str:
        rights = "-and-".join(f"{each.operation.name}-{each.resource.name}".lower() for each in self.rights)
        return f"{self.api}-{self.listener.value}-{rights or 'nothing'}"


def acl(host: str, right: Right) -> dict[str, Any]:
    """Returns the ACL in the format of CreateAcls."""
    return {
        "resource_type": right.resource,
        "resource_name": CLUSTER_NAME if right.resource is ResourceType.CLUSTER else right.name,
        "resource_pattern_type": right.pattern,
        "principal": "User:*",
        "host": host,
        "operation": right.operation,
        "permission_type": right.permission,
    }


def of_administrator() -> list[dict[str, Any]]:
    return [acl(ADMINISTRATOR, Right(Operation.ALL, kind)) for kind in KINDS]


def _combinations(needs: tuple[RequiredAcl, ...]) -> Iterator[tuple[Right, ...]]:
    rights = tuple(dict.fromkeys(Right(need.operation, need.resource) for need in needs))
    rights += tuple(Right(need.instead, need.resource) for need in needs if need.instead is not None)
    chosen = [(), *((each,) for each in rights), *itertools.combinations(rights, len(rights) - 1 if rights else 0)]
    yield from dict.fromkeys([*chosen, rights])


def _visits() -> Iterator[Visit]:
    number = 0
    for listener in ListenerKind:
        for key, api in served_on(listener).items():
            name = APIS[key].name
            if name not in REQUESTS:
                continue
            needed = api.required_acls(listener)
            if needed.is_left_to_controller:
                needed = api.required_acls(ListenerKind.CONTROLLER)
            for rights in _combinations(needed.whole + needed.each):
                number += 1
                yield Visit(name, listener, rights, f"127.1.{number // 200}.{number % 200 + 1}")


VISITS: Final = tuple(_visits())
