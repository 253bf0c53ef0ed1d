"""The page of the applications that are connected."""

from __future__ import annotations

from collections.abc import Mapping
from contextlib import suppress
from typing import Any, Final

from admin.address_filter import AddressFilter
from admin.connections import (
    Application,
    ClientConnection,
    choose_scope,
    format_age,
    group_applications,
    list_connections,
)
from client.errors import ClientError, RefusedError
from gateway.console.problems import text_of
from gateway.console.request_context import RequestContext
from gateway.console.views.lists import Columns, paginate

_COLUMNS: Final[Columns[Application | ClientConnection]] = {
    "name": lambda row: f"{row.user} {row.client_id} {row.library} {row.version} {row.address}",
    "address": lambda row: row.address,
    "connections": lambda row: row.connections if isinstance(row, Application) else 1,
    "connected": lambda row: -row.since_ms,
    "idle": lambda row: -row.last_request_ms,
}


def applications(context: RequestContext) -> Mapping[str, Any]:
    fields = context.fields
    scope = choose_scope(wants_all=bool(fields["all"]), names_user=bool(fields["user"]))
    try:
        found = list_connections(context.client, scope)
    except RefusedError as error:  # The other tabs may still be allowed.
        return {"found": None, "why": text_of(error, context.user_context.user)}
    chosen = [each for each in found.connections if fields["user"] in ("", each.user)]
    query: Mapping[str, str] = fields
    if "/" in fields["q"]:
        with suppress(ClientError):  # A client id may have a slash too.
            network = AddressFilter([fields["q"]])
            chosen = [each for each in chosen if network.matches(each.address)]
            query = {**fields, "q": ""}
    rows = chosen if fields["each"] else group_applications(chosen)
    return {"found": paginate(rows, _COLUMNS, "name", query), "gaps": found.gaps, "format_age": format_age}
