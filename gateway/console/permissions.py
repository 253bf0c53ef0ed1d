"""Decides which actions a page offers: those that the login may perform, as the cluster or the registry reports it.

If they do not say, the action is offered. This only spares users a refusal: the cluster checks every change itself.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping
from typing import Final, NamedTuple
from urllib.parse import parse_qsl, unquote, urlsplit

from starlette.routing import compile_path

from admin.acl_syntax import KINDS
from client.errors import ClientError
from client.permissions import has_permission
from client.schemas.registry import Registry
from gateway.http.clients import ClientPool
from protocol.acls import CLUSTER_NAME, Operation
from protocol.extensions.permission_call import CheckPermission

TIMEOUT_S: Final = 1.0
"""How long a silent broker delays a page."""


class NeededPermission(NamedTuple):
    """A permission that is enough for an action."""

    operation: Operation
    kind: str
    """A type of resource in the words of `barnabas acl`, or `schemas` for the registry."""
    name: str | None = None
    """The resource's name; None for any resource. In `NEEDS`, the parameter of the action's URL that has the name."""


_SCHEMAS: Final = (NeededPermission(Operation.WRITE, "schemas"),)
_ALTER_CLUSTER: Final = (NeededPermission(Operation.ALTER, "cluster"),)
_CONFIGURE_CLUSTER: Final = (NeededPermission(Operation.ALTER_CONFIGS, "cluster"),)
NEEDS: Final[Mapping[str, tuple[NeededPermission, ...]]] = {
    "/new-topic": (NeededPermission(Operation.CREATE, "topic"), NeededPermission(Operation.CREATE, "cluster")),
    "/topics/{topic}/delete": (
        NeededPermission(Operation.DELETE, "topic", "topic"),
        NeededPermission(Operation.DELETE, "cluster"),
    ),
    "/topics/{topic}/empty": (NeededPermission(Operation.DELETE, "topic", "topic"),),
    "/topics/{topic}/extend": (NeededPermission(Operation.ALTER, "topic", "topic"),),
    "/topics/{topic}/setting": (NeededPermission(Operation.ALTER_CONFIGS, "topic", "topic"),),
    "/topics/{topic}/produce": (NeededPermission(Operation.WRITE, "topic", "topic"),),
    "/group/offsets": (NeededPermission(Operation.READ, "group", "id"),),
    "/group/delete-offsets": (NeededPermission(Operation.DELETE, "group", "id"),),
    "/group/replay": (NeededPermission(Operation.WRITE, "topic"),),
    "/group/delete": (NeededPermission(Operation.DELETE, "group", "id"),),
    "/schemas/new": _SCHEMAS,
    "/schemas/level": _SCHEMAS,
    "/schema/delete": _SCHEMAS,
    "/transaction/abort": (NeededPermission(Operation.WRITE, "transactional-id", "id"),),
    "/transactions/hanging/abort": (*_ALTER_CLUSTER, NeededPermission(Operation.CLUSTER_ACTION, "cluster")),
    "/access/users/new": _ALTER_CLUSTER,
    "/access/users/password": _ALTER_CLUSTER,
    "/access/users/delete": _ALTER_CLUSTER,
    "/access/acls/new": _ALTER_CLUSTER,
    "/access/acls/delete": _ALTER_CLUSTER,
    "/access/quotas/set": _CONFIGURE_CLUSTER,
    "/access/quotas/delete": _CONFIGURE_CLUSTER,
}
"""The permissions for each row of `changes/table.py`. One of them is enough."""
_ROUTES: Final = [(compile_path(path)[0], needs) for path, needs in NEEDS.items()]

PermissionCheck = Callable[[NeededPermission], bool | None]
"""Whether one login has a permission, or None if that is unknown. Raises ClientError."""


def check_need(clients: ClientPool, registry: Registry | None, need: NeededPermission) -> bool | None:
    if need in _SCHEMAS:
        return None if registry is None else registry.may_change()
    name = CLUSTER_NAME if need.kind == "cluster" else need.name
    with clients.lend() as client, client.timeout(TIMEOUT_S):
        return has_permission(client, CheckPermission(need.operation, KINDS[need.kind], name))


class Offers:
    """The actions that one page offers. Each permission is looked up once, when a link needs it."""

    def __init__(self, check: PermissionCheck) -> None:
        self._check = check
        self._known: dict[NeededPermission, bool | None] = {}
        self._has_failed = False

    def __call__(self, url: str) -> bool:
        """Whether to show a link to the form at `url`."""
        return any(self._has(each) is not False for each in list_needs(url))

    def _has(self, need: NeededPermission) -> bool | None:
        if need not in self._known and not self._has_failed:
            try:
                self._known[need] = self._check(need)
            except ClientError:
                self._has_failed = True  # The page does not wait again.
        return self._known.get(need)


def list_needs(url: str) -> list[NeededPermission]:
    """Returns the permissions for the form at `url`, with the names that the URL gives."""
    parts = urlsplit(url)
    ((found, needs),) = ((found, needs) for route, needs in _ROUTES if (found := route.match(parts.path)))
    names = {key: unquote(value) for key, value in found.groupdict().items()}
    names = dict(parse_qsl(parts.query, keep_blank_values=True)) | names
    if "like" in names:
        names.pop("topic", None)  # The copy of a record may be sent to another topic.
    return [each._replace(name=each.name and names.get(each.name)) for each in needs]
