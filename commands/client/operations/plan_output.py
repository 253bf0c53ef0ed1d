"""Prints reassignment plans: the replica moves, and each broker's load before and after them."""

from __future__ import annotations

import argparse
from collections import Counter
from typing import Final

from admin.balance import throttle
from admin.balance.executor import retry
from admin.balance.layout import Layout, Load, Move, Moves, apply_moves, broker_loads, directory_loads
from client.client import Client
from commands.arguments import output_format
from commands.terminal.rows import Column, OutputMode, Row, show, warn
from common.listing import some_of
from common.quantities import count_text, duration_text, pluralize, size_text
from protocol.ids import TopicPartition

MOVE_COLUMNS: Final = (
    Column("topic"),
    Column("partition", is_number=True),
    Column("replicas"),
    Column("new_replicas"),
    Column("bytes", "to copy", is_number=True, text=size_text),
)
TABLE_MOVES_MAX: Final = 40


def move_row(partition: TopicPartition, move: Move) -> Row:
    return {
        "topic": partition.topic,
        "partition": partition.partition,
        "replicas": move.before,
        "new_replicas": move.after,
        "bytes": move.copied_bytes,
    }


def show_plan(client: Client, layout: Layout, moves: Moves, options: argparse.Namespace) -> None:
    """Prints a plan's moves, and the load of each broker before and after the moves. Log directories are shown if a
    broker has several.
    """
    form = output_format(options)
    has_directories = any(len(each.directories) > 1 for each in layout.brokers.values())
    rows = [{"kind": "move", **move_row(name, move), "directories": move.directories} for name, move in moves.items()]
    if form is not OutputMode.TABLE:
        show(rows, (), form)
    elif rows:
        largest = sorted(rows, key=lambda row: row["bytes"], reverse=True)  # type: ignore[arg-type,return-value]
        columns = (*MOVE_COLUMNS, *([Column("directories", "into", is_message=True)] if has_directories else []))
        show(rows if len(rows) <= TABLE_MOVES_MAX else largest[:TABLE_MOVES_MAX], columns, form)
        hidden = len(rows) - TABLE_MOVES_MAX
        print(f"… and {pluralize(hidden, 'smaller move')}, which --json lists\n" if hidden > 0 else "")

    after = apply_moves(layout, moves)
    new = broker_loads(after)
    racks = {broker: each.rack for broker, each in layout.brokers.items()}
    brokers = [
        {"kind": "broker", "broker": broker, "rack": racks.get(broker), **_load_fields(old, new.get(broker, Load()))}
        for broker, old in sorted(broker_loads(layout).items())
    ]
    show(brokers, (Column("broker", is_number=True), Column("rack", drop_order=1), *_LOAD_COLUMNS), form)
    if has_directories:
        loads = directory_loads(after)
        directories = [
            {"kind": "directory", "broker": broker, "directory": path, **_load_fields(old, loads[broker, path])}
            for (broker, path), old in sorted(directory_loads(layout).items())
        ]
        if form is OutputMode.TABLE:
            print()
        show(directories, (Column("broker", is_number=True), Column("directory"), *_LOAD_COLUMNS), form)

    topics = {name.topic for name, move in moves.items() if move.added}
    if not options.no_throttle and (own := retry(client, lambda: throttle.topics_with_own_lists(client, topics))):
        warn(f"The throttled replicas of {some_of(sorted(own))} are already set. Only those are throttled there.")


def describe_moves(moves: Moves, options: argparse.Namespace) -> str:
    """Returns the size of a plan, such as `7 partitions (2 GB to copy, at least 20s at 50 MB/s)`."""
    received: Counter[int] = Counter()
    for move in moves.values():
        for broker in move.receivers:
            received[broker] += move.size
    details = f"{size_text(received.total())} to copy"
    if not options.no_throttle and (seconds := max(received.values(), default=0) // options.throttle):
        details += f", about {duration_text(seconds)} or more at {size_text(options.throttle)}/s"
    return f"{pluralize(len(moves), 'partition')} ({details})"


def _load_fields(old: Load, new: Load) -> Row:
    return {**vars(old), **{f"new_{key}": value for key, value in vars(new).items()}}


def _change_column(key: str, heading: str = "", drop_order: int = 0) -> Column:
    text = size_text if key == "bytes" else count_text

    def cell(row: Row) -> str:
        old, new = row[key], row[f"new_{key}"]
        return text(old) if old == new else f"{text(old)} → {text(new)}"

    return Column(key, heading, is_number=True, of_row=cell, drop_order=drop_order)


_LOAD_COLUMNS: Final = (
    _change_column("replicas"),
    _change_column("leaders", drop_order=2),
    _change_column("bytes", "size"),
)
