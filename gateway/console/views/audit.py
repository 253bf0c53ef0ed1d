"""The page of the cluster's administrative changes."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any, Final

from admin.audit import describe_fields, read_audit
from client.errors import ClientError, RefusedError
from gateway.console.problems import text_of
from gateway.console.request_context import RequestContext
from gateway.console.typed_times import parse_time
from gateway.console.views.lists import ListPage, paginate
from protocol.extensions.audit_call import ReadAudit

CHANGES_MAX: Final = 1000
FILTER_CHARACTERS_MAX: Final = 2000


def changes(context: RequestContext) -> Mapping[str, Any]:
    fields = context.fields
    try:
        since_ms, until_ms = (
            parse_time(fields[name], fields[f"{name}_zone"]) if fields[name] else None for name in ("since", "until")
        )
    except ClientError as error:
        return {"found": ListPage((), 0, 1, 1, ""), "audit": None, "mistake": str(error)}
    user, topic = (fields[name].strip()[:FILTER_CHARACTERS_MAX] or None for name in ("user", "topic"))
    call = ReadAudit(
        count=CHANGES_MAX,
        since_ms=since_ms,
        until_ms=until_ms,
        user=user,
        topic=topic,
        with_routine=bool(fields["routine"]),
    )
    try:
        audit = read_audit(context.client, call)
    except RefusedError as error:  # The other tabs may still be allowed.
        return {"found": None, "why": text_of(error, context.user_context.user)}
    page = paginate(range(len(audit.changes)), {"time": int}, "-time", {"page": fields["page"]})
    rows = [audit.changes[each].to_row() for each in page.rows]
    return {"found": ListPage(rows, *page[1:]), "audit": audit, "describe_fields": describe_fields}
