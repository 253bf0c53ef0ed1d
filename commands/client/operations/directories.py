"""`barnabas cluster dirs`: shows how full the brokers' log directories are."""

from __future__ import annotations

import argparse

from client.cluster import brokers
from client.errors import UnreachableError, name_of
from client.log_dirs import describe_log_dirs
from commands.arguments import client_of, output_format
from commands.client.attempts import Attempts
from commands.client.operations.nodes import known_brokers
from commands.terminal.rows import Column, show
from common.quantities import size_text

_COLUMNS = (
    Column("broker", is_number=True),
    Column("directory"),
    Column("partitions", is_number=True, drop_order=1),
    Column("bytes", "size", is_number=True, text=size_text),
    Column("usable_bytes", "free", is_number=True, text=size_text),
    Column("total_bytes", "disk", is_number=True, text=size_text, drop_order=2),
    Column("error", is_message=True),
)


def run(options: argparse.Namespace) -> int:
    attempts = Attempts()
    with client_of(options) as client:
        running = known_brokers(client, options.brokers)
        directories, failures = describe_log_dirs(client, running)
        for each in () if options.brokers else brokers(client):
            if each.broker_id not in running:
                failures[each.broker_id] = UnreachableError("It is down, so its directories are not known")
    for broker, error in failures.items():
        attempts.fail(f"broker {broker}", error)
    rows = [
        {
            "broker": each.broker,
            "directory": each.path,
            "partitions": len(each.sizes),
            "bytes": sum(each.sizes.values()),
            "usable_bytes": each.usable_bytes,
            "total_bytes": each.total_bytes,
            "error": name_of(each.error) if each.error else None,
        }
        for each in directories
    ]
    show(rows, _COLUMNS, output_format(options))
    return attempts.code
