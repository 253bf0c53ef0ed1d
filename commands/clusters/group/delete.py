"""`barnabas group delete`."""

from __future__ import annotations

import argparse

from client.groups import delete_group
from commands.clusters.arguments import client_of, shape_for
from commands.clusters.attempts import Attempts
from commands.clusters.group.names import existing
from commands.terminal.questions import confirm, subject
from commands.terminal.rows import Column, Row, show


def run(options: argparse.Namespace) -> int:
    attempts = Attempts()
    rows: list[Row] = []
    with client_of(options) as client:
        names = list(existing(client, options.names))
        confirm(f"Delete {subject(names, 'group')} with all offsets?", options.yes)
        for name in names:
            with attempts.attempt(name):
                delete_group(client, name)
                rows.append({"group": name, "result": "deleted"})
    show(rows, (Column("group"), Column("result")), shape_for(options))
    return attempts.code
