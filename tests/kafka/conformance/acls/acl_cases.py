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
from tests.kafka.conformance.test_shapes import REQUESTS

ADMINISTRATOR: Final = "127.0.0.1"
KINDS: Final = (ResourceType.TOPIC, ResourceType.GROUP, ResourceType.CLUSTER, ResourceType.TRANSACTIONAL_ID)


class Grant(NamedTuple):
    operation: Operation
    resource: ResourceType
    name: str = "*"
    pattern: PatternType = PatternType.LITERAL
    permission: Permission = Permission.ALLOW


class Visit(NamedTuple):
    api: str
    listener: ListenerKind
    permissions: tuple[Grant, ...]
    host: str

    @property
    def id(self) -> str:
        permissions = "-and-".join(f"{each.operation.name}-{each.resource.name}".lower() for each in self.permissions)
        return f"{self.api}-{self.listener.value}-{permissions or 'nothing'}"


def acl(host: str, grant: Grant) -> dict[str, Any]:
    """Returns the ACL in the format of CreateAcls."""
    return {
        "resource_type": grant.resource,
        "resource_name": CLUSTER_NAME if grant.resource is ResourceType.CLUSTER else grant.name,
        "resource_pattern_type": grant.pattern,
        "principal": "User:*",
        "host": host,
        "operation": grant.operation,
        "permission_type": grant.permission,
    }


def of_administrator() -> list[dict[str, Any]]:
    return [acl(ADMINISTRATOR, Grant(Operation.ALL, kind)) for kind in KINDS]


def _combinations(needs: tuple[RequiredAcl, ...]) -> Iterator[tuple[Grant, ...]]:
    permissions = tuple(dict.fromkeys(Grant(need.operation, need.resource) for need in needs))
    permissions += tuple(Grant(need.instead, need.resource) for need in needs if need.instead is not None)
    chosen = [
        (),
        *((each,) for each in permissions),
        *itertools.combinations(permissions, len(permissions) - 1 if permissions else 0),
    ]
    yield from dict.fromkeys([*chosen, permissions])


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
            for permissions in _combinations(needed.whole + needed.each):
                number += 1
                yield Visit(name, listener, permissions, f"127.1.{number // 200}.{number % 200 + 1}")


VISITS: Final = tuple(_visits())
