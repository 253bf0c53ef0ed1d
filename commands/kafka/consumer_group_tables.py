"""Prints the tables of `kafka-consumer-groups --describe`, which show a group's offsets and lag, members or state."""

from __future__ import annotations

import sys
from collections.abc import Iterable, Sequence
from typing import Final

from client.client import Client
from client.errors import ClientError, RefusedError
from client.groups import CONSUMER, DEAD, EMPTY, Group, describe_group
from client.lag import describe_lag
from commands.kafka.java_errors import exception
from commands.kafka.options import ParsedOptions
from commands.kafka.tables import MISSING, Column, lines, print_apart
from common.escaping import escape
from protocol.errors import ErrorCode
from protocol.ids import TopicPartition

STABLE: Final = "Stable"


def describe(client: Client, names: Sequence[str], options: ParsedOptions) -> None:
    groups = list(client.map(lambda name: _describe_group(client, name), sorted(names)))
    is_verbose = options.has("verbose")
    shows_offsets = not (options.has("members") or options.has("state"))
    with_offsets = [each for each in groups if shows_offsets and each.state != DEAD]
    offset_tables = client.map(lambda group: _offsets(client, group, is_verbose), with_offsets)
    for group in groups:
        if group.state == DEAD:
            print(f"\nError: Consumer group '{escape(group.id)}' does not exist.")
            continue
        if options.has("members"):
            table = _members(group, is_verbose)
        elif options.has("state"):
            table = _state(group, is_verbose)
        else:
            table = next(offset_tables)
        _print_state(group)
        if table:
            print_apart(table)


def _describe_group(client: Client, name: str) -> Group:
    try:
        return describe_group(client, name)
    except RefusedError as error:
        if error.code != ErrorCode.GROUP_ID_NOT_FOUND:
            raise
        raise ClientError(exception(error.code, f"Group {name} not found.")) from error


def _print_state(group: Group) -> None:
    if group.state == EMPTY:
        said = f"Consumer group '{escape(group.id)}' has no active members."
    elif group.state != STABLE:
        said = f"Warning: Consumer group '{escape(group.id)}' is rebalancing."
    else:
        return
    sys.stdout.flush()
    print(f"\n{said}", file=sys.stderr)


def _offsets(client: Client, group: Group, is_verbose: bool) -> list[str]:
    rows: list[tuple[object, ...]] = []
    for reach in describe_lag(client, group):
        position, member = reach.position, reach.member
        epoch = position.leader_epoch if position is not None and position.leader_epoch >= 0 else None
        rows.append(
            (
                group.id,
                *reach.partition,
                *([epoch] if is_verbose else []),
                None if position is None else position.offset,
                reach.end,
                reach.lag,
                *((None, None, None) if member is None else (member.id, member.host, member.client_id)),
            )
        )
    columns = (
        *(Column("GROUP", 15), Column("TOPIC", 15), Column("PARTITION", 10)),
        *([Column("LEADER-EPOCH", 15)] if is_verbose else []),
        *(Column("CURRENT-OFFSET", 15), Column("LOG-END-OFFSET", 15), Column("LAG", 15)),
        *(Column("CONSUMER-ID", 15), Column("HOST", 15), Column("CLIENT-ID")),
    )
    return lines(columns, rows) if rows else []


def _members(group: Group, is_verbose: bool) -> list[str]:
    has_instances = any(member.instance_id for member in group.members)
    has_both = len({member.protocol for member in group.members}) > 1
    columns = [Column("GROUP", 15), Column("CONSUMER-ID", 15)]
    columns += [Column("GROUP-INSTANCE-ID", 17)] if has_instances else []
    columns += [Column("HOST", 15), Column("CLIENT-ID", 15), Column("#PARTITIONS", 15)]
    if is_verbose:
        columns += [Column("CURRENT-EPOCH", 15), Column("CURRENT-ASSIGNMENT", 20)]
        columns += [Column("TARGET-EPOCH", 15), Column("TARGET-ASSIGNMENT", 20)]
        columns += [Column("UPGRADED")] if has_both else []
    else:
        columns.append(Column(""))  # Kafka's lines end with a space.
    rows: list[tuple[object, ...]] = []
    for member in group.members:
        details: tuple[object, ...] = ("",)
        if is_verbose:
            target = assignment_text(member.target or ())
            details = (member.epoch, assignment_text(member.assignment), group.target_epoch, target)
            details += (str(member.protocol == CONSUMER).lower(),) if has_both else ()
        instance = [member.instance_id or ""] if has_instances else []
        count = len(member.assignment)
        rows.append((group.id, member.id, *instance, member.host, member.client_id, count, *details))
    return lines(columns, rows)


def _state(group: Group, is_verbose: bool) -> list[str]:
    coordinator = f"{group.coordinator.address}  ({group.coordinator.id})"
    epochs = (group.epoch, group.target_epoch) if is_verbose else ()
    columns = (
        *(Column("GROUP", 15), Column("COORDINATOR (ID)", 25), Column("ASSIGNMENT-STRATEGY", 20), Column("STATE", 20)),
        *([Column("GROUP-EPOCH", 15), Column("TARGET-ASSIGNMENT-EPOCH", 25)] if is_verbose else []),
        Column("#MEMBERS"),
    )
    row = (group.id, coordinator, group.assignor or MISSING, group.state, *epochs, len(group.members))
    return lines(columns, [row])


def assignment_text(partitions: Iterable[TopicPartition]) -> str | None:
    """Formats partitions as `a:0,1;b:2`, or returns None if there are none."""
    by_topic: dict[str, list[int]] = {}
    for topic, partition in sorted(partitions):
        by_topic.setdefault(topic, []).append(partition)
    return ";".join(f"{topic}:{','.join(map(str, numbers))}" for topic, numbers in by_topic.items()) or None
