"""The page of the cluster's administrative changes."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any, Final

from admin.audit import describe_fields, read_audit
from admin.audit_filter import AuditFilter
from admin.settings import parse_unit
from client.errors import ClientError, RefusedError
from gateway.console.problems import text_of
from gateway.console.request_context import Fields, RequestContext
from gateway.console.typed_times import parse_time
from gateway.console.views.lists import ListPage, paginate
from gateway.console.views.settings import reading_of

CHANGES_MAX: Final = 1000
FILTER_CHARACTERS_MAX: Final = 2000


def changes(context: RequestContext) -> Mapping[str, Any]:
    fields = context.fields
    try:
        wanted = _read_filter(fields)
    except ClientError as error:
        return {"found": ListPage((), 0, 1, 1, ""), "audit": None, "mistake": str(error)}
    try:
        audit = read_audit(context.client, wanted, CHANGES_MAX)
    except RefusedError as error:  # The other tabs may still be allowed.
        return {"found": None, "why": text_of(error, context.user_context.user)}
    page = paginate(range(len(audit.changes)), {"time": int}, "-time", {"page": fields["page"]})
    rows = [audit.changes[each].to_row() for each in page.rows]
    hints = wanted.list_hints([each.entry for each in audit.changes])
    return {"found": ListPage(rows, *page[1:]), "audit": audit, "hints": hints, "describe_fields": _describe_fields}


def _describe_fields(fields: Mapping[str, str]) -> list[str]:
    return describe_fields({name: _with_unit(name, value) for name, value in fields.items()})


def _with_unit(field: str, value: str) -> str:
    """Returns the value of a field such as `set:retention.ms` as `7d`, unless that would round it."""
    key = field.partition(":")[2]
    reading = reading_of(key, value)
    return reading if reading and parse_unit(key, reading) == value else value


def _read_filter(fields: Fields) -> AuditFilter:
    def read_time(name: str) -> int | None:
        text = fields[name].strip()
        return parse_time(text, fields[f"{name}_zone"]) if text else None

    def read_values(name: str) -> list[str]:
        text = fields[name].strip()[:FILTER_CHARACTERS_MAX]
        return [text] if text else []

    return AuditFilter(
        since_ms=read_time("since"),
        until_ms=read_time("until"),
        users=read_values("user"),
        topics=read_values("topic"),
        groups=read_values("group"),
        addresses=read_values("address"),
        with_routine=bool(fields["routine"]),
    )
