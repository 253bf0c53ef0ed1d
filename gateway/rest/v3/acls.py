"""The API v3 calls that search, create and delete ACLs."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from enum import IntEnum
from typing import Final
from urllib.parse import urlencode

from client.acls import Entry, Pattern, create_acls, delete_acls, describe_acls
from gateway.http.api import ApiError, Response
from gateway.rest.callers import Body, Call
from gateway.rest.errors import BAD_REQUEST
from gateway.rest.v3.resources import Cluster, Handler, Resource, listed
from protocol.acls import ANY, Operation, PatternType, Permission, ResourceType

CREATED: Final = Response(201)
_WORDS: Final = ("resource_type", "pattern_type", "operation", "permission")
_NAMES: Final = ("resource_name", "principal", "host")


class _Batch(Body):
    data: list[dict[str, str]]


def _word[E: IntEnum](kind: type[E], fields: Mapping[str, str], name: str) -> E:
    text = fields.get(name, "ANY").upper()
    if text not in kind.__members__:
        raise ApiError(BAD_REQUEST, f"{name} must be one of {', '.join(kind.__members__)}")
    return kind[text]


def _parse_acl(fields: Mapping[str, str]) -> tuple[Pattern, Entry]:
    """Parses an ACL or ACL filter.

    A missing principal or host becomes empty, and a missing resource name becomes None.
    """
    resource_type, pattern_type = (
        _word(ResourceType, fields, "resource_type"),
        _word(PatternType, fields, "pattern_type"),
    )
    operation, permission = _word(Operation, fields, "operation"), _word(Permission, fields, "permission")
    return (
        Pattern(resource_type, fields.get("resource_name"), pattern_type),
        Entry(fields.get("principal", ""), fields.get("host", ""), operation, permission),
    )


def _require(fields: Mapping[str, str], names: tuple[str, ...]) -> None:
    for name in names:
        if not fields.get(name):
            raise ApiError(BAD_REQUEST, f"{name} must be given")


def _query(call: Call) -> dict[str, str]:
    return {name: text for name in (*_WORDS, *_NAMES) if (text := call.request.text(name))}


def _find_matching(call: Call) -> Iterator[tuple[Pattern, Entry]]:
    pattern, wanted = _parse_acl(_query(call))
    for found, entries in sorted(describe_acls(call.client, pattern).items()):
        for entry in sorted(entries):
            if all(asked in ("", ANY, given) for asked, given in zip(wanted, entry, strict=True)):
                yield found, entry


def _acl(cluster: Cluster, pattern: Pattern, entry: Entry) -> Resource:
    fields = {
        "resource_type": pattern.type.name,
        "resource_name": pattern.name,
        "pattern_type": pattern.pattern.name,
        "principal": entry.principal,
        "host": entry.host,
        "operation": entry.operation.name,
        "permission": entry.permission.name,
    }
    metadata = {"self": f"{cluster.url('acls')}?{urlencode(fields, safe='*')}"}
    return cluster.resource("Acl", (), **fields) | {"metadata": metadata}


def _search(call: Call, cluster: Cluster) -> Iterator[Resource]:
    return (_acl(cluster, *each) for each in _find_matching(call))


def _create(call: Call, acls: list[dict[str, str]]) -> Response:
    for fields in acls:
        _require(fields, (*_WORDS, *_NAMES))
    parsed = list(map(_parse_acl, acls))
    for pattern, entry in parsed:
        if ANY in (pattern.type, pattern.pattern, *entry) or pattern.pattern is PatternType.MATCH:
            raise ApiError(BAD_REQUEST, "ANY and MATCH are for searches, and no ACL can have them")
    for pattern, entry in parsed:
        create_acls(call.client, pattern, [entry])
    return CREATED


def _delete(call: Call, cluster: Cluster) -> Resource:
    _require(_query(call), _WORDS)  # A forgotten query must not delete all ACLs.
    found = list(_find_matching(call))
    call.client.map_by_key(lambda acl: delete_acls(call.client, acl[0], [acl[1]]), found)
    return {"data": [_acl(cluster, *each) for each in found]}


CALLS: Final[tuple[tuple[str, str, Handler], ...]] = (
    ("GET", "/acls", listed("Acl", _search)),
    ("POST", "/acls", lambda call, cluster: _create(call, [call.json(dict[str, str])])),
    ("POST", "/acls:batch", lambda call, cluster: _create(call, call.json(_Batch).data)),
    ("DELETE", "/acls", _delete),
)
