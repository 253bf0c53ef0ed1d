"""`kafka-share-groups`: list, describe and delete share groups, and change their start offsets.

Counterpart: ShareGroupCommand.
"""

from __future__ import annotations

import sys
from collections.abc import Sequence
from typing import Final

from client.client import Client
from client.errors import RefusedError
from client.groups import EMPTY, SHARE, Group
from client.share_groups import delete_start_offsets, start_offsets
from commands.kafka.consumer_group_tables import assignment_text
from commands.kafka.group_tool import COMMON, OF_OFFSETS, TOPICS, GroupTool
from commands.kafka.java_errors import sentence
from commands.kafka.options import Options, ParsedOptions
from commands.kafka.reset_offsets import reset
from commands.kafka.tables import Column, lines, print_apart
from common.escaping import escape

OPTIONS: Final = Options(
    "kafka-share-groups",
    "This tool helps to list, describe, delete and manage the offsets of share groups.",
    (*COMMON, *OF_OFFSETS, *TOPICS),
)
TOOL: Final = GroupTool(SHARE, OPTIONS, ("Stable", "Dead", "Empty"))
_GROUP: Final = Column("GROUP", 15)


def run(arguments: Sequence[str]) -> int:
    options = OPTIONS.parse(arguments)
    return 0 if options is None else TOOL.run(options, _act)


def _act(client: Client, action: str, options: ParsedOptions) -> None:
    match action:
        case "list":
            TOOL.print_list(client, options)
        case "describe":
            _describe(client, sorted(TOOL.named(client, options)), options)
        case "delete":
            TOOL.delete(client, TOOL.named(client, options), "', '")
        case "reset-offsets":
            reset(client, TOOL, [options.needed("group")], options)
        case "delete-offsets":
            _delete_offsets(client, options.needed("group"), options.values("topic"))


def _describe(client: Client, names: Sequence[str], options: ParsedOptions) -> None:
    groups = list(client.map(lambda name: TOOL.described(client, name), names))
    is_verbose = options.has("verbose")
    if not options.has("members") and not options.has("state"):
        for table in client.map(lambda group: _offsets(client, group, is_verbose), groups):
            print_apart(table)
        return
    for group in groups:
        if group.state == EMPTY:
            print(f"\nShare group '{escape(group.id)}' has no active members.", file=sys.stderr)
        if options.has("state"):
            print_apart(_state(group, is_verbose))
        elif group.members:
            print_apart(_members(group, is_verbose))


def _offsets(client: Client, group: Group, is_verbose: bool) -> list[str]:
    rows = []
    for partition, position in sorted(start_offsets(client, group.id).items()):
        offset, epoch, lag = (None, -1, None) if position is None else (*position[:2], position.lag)
        rows.append((group.id, *partition, *([epoch if epoch >= 0 else None] if is_verbose else []), offset, lag))
    columns = (
        *(_GROUP, Column("TOPIC", 15), Column("PARTITION", 10), *([Column("LEADER-EPOCH", 13)] if is_verbose else [])),
        *(Column("START-OFFSET", 13), Column("LAG")),
    )
    return lines(columns, rows) if rows else [f"Share group '{escape(group.id)}' has no offset information."]


def _state(group: Group, is_verbose: bool) -> list[str]:
    epochs = (Column("GROUP-EPOCH", 12), Column("ASSIGNMENT-EPOCH", 17)) if is_verbose else ()
    columns = (_GROUP, Column("COORDINATOR (ID)", 25), Column("STATE", 15), *epochs, Column("#MEMBERS"))
    coordinator = f"{group.coordinator.address}  ({group.coordinator.id})"
    row = (group.id, coordinator, group.state, *(group.epoch, group.target_epoch)[: len(epochs)], len(group.members))
    return lines(columns, [row])


def _members(group: Group, is_verbose: bool) -> list[str]:
    columns = (
        *(_GROUP, Column("CONSUMER-ID", 15), Column("HOST", 15), Column("CLIENT-ID", 15), Column("#PARTITIONS", 12)),
        *([Column("MEMBER-EPOCH", 13)] if is_verbose else []),
        Column("ASSIGNMENT"),
    )
    rows = [
        (
            *(group.id, each.id, each.host, each.client_id, len(each.assignment)),
            *([each.epoch] if is_verbose else []),
            assignment_text(each.assignment) or "",
        )
        for each in sorted(group.members, key=lambda each: each.id)
    ]
    return lines(columns, rows)


def _delete_offsets(client: Client, group: str, topics: Sequence[str]) -> None:
    try:
        failures = {
            topic: sentence(code) for topic, code in delete_start_offsets(client, group, topics).items() if code
        }
    except RefusedError as error:
        print(f"\nError: {escape(str(error))}")
        failures = dict.fromkeys(topics, str(error))
    rows = [(topic, f"Error: {failures[topic]}" if topic in failures else "Successful") for topic in sorted({*topics})]
    print_apart(lines((Column("TOPIC", 15), Column("STATUS")), rows))
