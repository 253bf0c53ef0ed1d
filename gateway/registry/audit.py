"""Writes an audit log line for each change to the schema registry. Only the registry instance that is the leader writes
these lines. A registry that runs in a node also passes the change on to that node's history."""

from __future__ import annotations

from typing import Final
from urllib.parse import unquote_to_bytes

import msgspec

from common.audit import decode_claimed_name, format_fields, logger
from gateway.http.api import Request
from protocol.extensions.audit_call import CLAIMED_NAME_HEADER

_VERBS: Final = {"POST": "register", "PUT": "set", "DELETE": "delete"}
_NOUNS: Final = {"subjects": "schema", "config": "schema-config", "mode": "schema-mode", "contexts": "schema-context"}
_RESULTS: Final = ("id", "version", "compatibility", "mode")
"""The response fields that go into the audit log. The remaining fields are long, or may hold secrets."""


def read_claimed_name(request: Request) -> str:
    return decode_claimed_name(unquote_to_bytes(request.header(CLAIMED_NAME_HEADER)))


def log_change(request: Request, user: str, response: object) -> None:
    fields: dict[str, object] = {
        "principal": f"User:{user}",
        "address": (request.scope.get("client") or [""])[0].removeprefix("::ffff:"),
        "client_id": request.header("user-agent"),
        "action": f"{_VERBS[request.method]}-{_NOUNS[request.path[0]]}",
        **request.names,
    }
    if request.method != "DELETE":
        result = msgspec.to_builtins(response)
        fields |= {key: result[key] for key in _RESULTS if result.get(key) is not None}
    elif request.path[0] == "subjects":
        fields["version"] = ",".join(map(str, response if isinstance(response, list) else [response]))
        fields["permanent"] = str(request.flag("permanent")).lower()
    if claimed_name := read_claimed_name(request):
        fields["claimed_name"] = claimed_name
    pairs = [(name, "" if value is None else str(value)) for name, value in fields.items()]
    logger.info("%s", format_fields(pairs), extra={"change": pairs})
