"""`barnabas cluster audit`: shows the administrative changes of the whole cluster, oldest first."""

from __future__ import annotations

import argparse
from typing import Final

from admin.audit import describe_fields, read_audit
from admin.audit_filter import AuditFilter
from client.errors import ClientError
from commands.arguments import client_of, output_format, usage_error
from commands.terminal.rows import Column, Row, cell_text, note, show, warn
from common.exits import FAILED, OK
from common.times import time_text
from protocol.extensions.audit_call import COUNT_MAX


def _describe_details(row: Row) -> str:
    fields = row["fields"]
    assert isinstance(fields, dict)
    return cell_text(" ".join(describe_fields(fields)) or None)


_COLUMNS: Final = (
    Column("time"),
    Column("principal", "user", text=lambda value: cell_text(str(value).removeprefix("User:"))),
    Column("claimed_name", "claim"),
    Column("address", drop_order=1),
    Column("action"),
    Column("fields", "details", of_row=_describe_details, is_message=True),
)


def run(options: argparse.Namespace) -> int:
    if options.num < 1:
        usage_error(options, "--num must be at least 1")
    try:
        wanted = AuditFilter(
            since_ms=options.since,
            until_ms=options.until,
            users=options.user,
            topics=options.topic,
            groups=options.group,
            addresses=options.address,
            with_routine=options.routine,
        )
    except ClientError as error:
        usage_error(options, str(error))
    with client_of(options) as client:
        found = read_audit(client, wanted, COUNT_MAX if options.all else min(options.num, COUNT_MAX))
    form = output_format(options)
    hints = wanted.list_hints([each.entry for each in found.changes])
    if found.changes:
        show((each.to_row() for each in found.changes), _COLUMNS, form)
    elif found.complete:
        note("No change matches the filter as it is written." if hints else "No matching change was found.", form)
    if found.has_more:
        note("There are older changes; --all shows them.", form)
    if found.hidden_routine:
        note(f"{found.describe_routine()}; --routine shows them.", form)
    if (gap := found.last_gap) is not None:
        note(f"{found.scope} is complete since {time_text(gap[0])}, when {gap[1]}.", form)
    warn(*hints, *found.gaps)
    return FAILED if found.gaps else OK
