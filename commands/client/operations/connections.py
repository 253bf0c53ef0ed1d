"""`barnabas cluster connections`: lists the applications that are connected, or their single connections."""

from __future__ import annotations

import argparse
from collections.abc import Collection, Sequence
from fnmatch import fnmatchcase
from typing import Final

from admin.address_filter import AddressFilter
from admin.connections import choose_scope, format_age, group_applications, list_connections
from admin.name_hints import describe_misreading
from client.errors import ClientError
from commands.arguments import client_of, output_format, usage_error
from commands.terminal.rows import NOTHING, Column, cell_text, note, show, warn
from common.exits import FAILED, OK

_CLIENT: Final = (
    Column("user"),
    Column("client_id", text=lambda value: cell_text(value or None), min_width=16),
    Column(
        "library",
        of_row=lambda row: cell_text(f"{row['library']} {row['version']}") if row["library"] else NOTHING,
        min_width=12,
        drop_order=3,
    ),
    Column("address"),
)
_TIMES: Final = (
    Column("since_ms", "connected", is_number=True, text=format_age, drop_order=2),
    Column("last_request_ms", "last request", is_number=True, text=lambda value: f"{format_age(value)} ago"),
)
_APPLICATIONS: Final = (*_CLIENT, Column("connections", is_number=True), Column("brokers", drop_order=1), *_TIMES)
_CONNECTIONS: Final = (
    *_CLIENT,
    Column("port", is_number=True),
    Column("broker", is_number=True),
    Column("listener", text=lambda value: cell_text(value or None), drop_order=1),
    Column("login", text=lambda value: cell_text(value or None), drop_order=1),
    *_TIMES,
)


def run(options: argparse.Namespace) -> int:
    users = [each.removeprefix("User:") for each in options.names]
    try:
        addresses = AddressFilter(options.address)
    except ClientError as error:
        usage_error(options, f"--address: {error}")
    with client_of(options) as client:
        found = list_connections(client, choose_scope(wants_all=options.all, names_user=bool(users)))
    chosen = [
        each
        for each in found.connections
        if _matches(each.user, users)
        and _matches(each.client_id, options.client_id)
        and addresses.matches(each.address)
    ]
    form = output_format(options)
    hints = [
        *_list_hints(users, {each.user for each in found.connections}),
        *_list_hints(options.client_id, {each.client_id for each in found.connections}),
    ]
    if not chosen and hints:
        note("No application matches the filter as it is written.", form)
    elif not chosen:
        which = "matching application" if found.connections or users else "application"
        note(f"No {which} is connected{' to the brokers that have replied' if found.gaps else ''}.", form)
    elif options.each:
        show((each._asdict() for each in sorted(chosen)), _CONNECTIONS, form)
    else:
        show((each._asdict() for each in group_applications(chosen)), _APPLICATIONS, form)
    warn(*hints, *found.gaps)
    return FAILED if found.gaps else OK


def _list_hints(patterns: Sequence[str], names: Collection[str]) -> list[str]:
    hints = []
    for pattern in patterns:
        if any(_matches(name, [pattern]) for name in names):
            continue
        if hint := describe_misreading(pattern):
            hints.append(hint)
    return hints


def _matches(name: str, patterns: Sequence[str]) -> bool:
    return not patterns or name in patterns or any(fnmatchcase(name, each) for each in patterns)
