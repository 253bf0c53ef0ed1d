"""Parses and resolves the offsets that users give to commands, such as where to start reading, and moves groups there.

Users write an `OffsetSpec` as `start`, `end`, `1000`, `+10`, `-10`, `@2026-01-31T09:30` or `@2h`.
"""

from __future__ import annotations

import argparse
import re
import time
from collections.abc import Collection, Mapping, Sequence
from enum import Enum, auto
from typing import Final, NamedTuple

from client.client import Client
from client.errors import ClientError
from client.offsets import UNKNOWN, Offsets, leaders, offsets_at, offsets_since, within_log
from common.listing import some_of
from common.quantities import LONG_MAX, parse_duration, parse_timestamp
from protocol.constants import EARLIEST, LATEST
from protocol.ids import TopicPartition

HELP: Final = (
    "start, end, an offset, +N (after the start), -N (before the end), or @TIME: @2026-01-31, @2026-01-31T09:30, "
    "@2h (two hours ago), or @MILLISECONDS"
)
_OFFSET: Final = re.compile(r"([-+]?)(\d{1,19})", re.ASCII)


class OffsetSpecKind(Enum):
    OFFSET = auto()
    AFTER_START = auto()
    BEFORE_END = auto()
    TIME = auto()


class OffsetSpec(NamedTuple):
    kind: OffsetSpecKind
    value: int = 0


START: Final = OffsetSpec(OffsetSpecKind.AFTER_START)
END: Final = OffsetSpec(OffsetSpecKind.BEFORE_END)
_NAMED: Final = {"start": START, "beginning": START, "earliest": START, "end": END, "latest": END}
_SIGNED: Final = {"": OffsetSpecKind.OFFSET, "+": OffsetSpecKind.AFTER_START, "-": OffsetSpecKind.BEFORE_END}


def parse_offset_spec(text: str) -> OffsetSpec:
    """Parses an offset spec such as `start`, `+10` or `@2h`. Usable as an argparse type."""
    if text.startswith("@"):
        return OffsetSpec(OffsetSpecKind.TIME, parse_time_spec(text))
    named = _NAMED.get(text.lower())
    if named is not None:
        return named
    found = _OFFSET.fullmatch(text)
    if found is None or int(found[2]) > LONG_MAX:
        raise argparse.ArgumentTypeError(f"{text!r} is not a position: write {HELP}")
    return OffsetSpec(_SIGNED[found[1]], int(found[2]))


def parse_time_spec(text: str) -> int:
    """Parses a time such as `@2h`, in which the `@` is optional. Usable as an argparse type."""
    when = text.removeprefix("@")
    if when.startswith("+"):
        return round((time.time() + parse_duration(when[1:])) * 1000)
    # rpk writes "ago" with a minus sign.
    return parse_timestamp(f"@{when}" if when.isdecimal() else when.removeprefix("-"))


def is_reversed(start: OffsetSpec, end: OffsetSpec) -> bool:
    """Whether `end` is certain to come before `start`.

    Offset specs of different kinds cannot be compared, and give False.
    """
    if start.kind is not end.kind:
        return False
    return start.value < end.value if start.kind is OffsetSpecKind.BEFORE_END else start.value > end.value


def resolve_offsets(
    client: Client, partitions: Collection[TopicPartition], where: OffsetSpec, *, reads_committed: bool = False
) -> Offsets:
    """Converts a position such as `start`, `-10` or `@2h` to an offset in each partition, clamped to the log's range.

    With `reads_committed`, the last stable offset counts as the end of the log. For example, `-10` then means 10
    records before that offset, and cannot point into a transaction that is still open.
    """
    isolation = int(reads_committed)
    if where.kind is OffsetSpecKind.TIME:
        return offsets_since(client, partitions, where.value, isolation=isolation)[0]
    found = _locate(client, partitions, where, isolation)
    return found if where in (START, END) else within_log(client, found)


def _locate(client: Client, partitions: Collection[TopicPartition], where: OffsetSpec, isolation: int = 0) -> Offsets:
    """Converts a position to offsets that may be outside the logs. A time after the last record gives LONG_MAX."""
    match where.kind:
        case OffsetSpecKind.TIME:
            found = offsets_at(client, partitions, where.value, isolation=isolation)
            return {partition: LONG_MAX if offset == UNKNOWN else offset for partition, offset in found.items()}
        case OffsetSpecKind.OFFSET:
            return dict.fromkeys(partitions, where.value)
        case OffsetSpecKind.AFTER_START:
            found, by = offsets_at(client, partitions, EARLIEST), where.value
        case OffsetSpecKind.BEFORE_END:
            found, by = offsets_at(client, partitions, LATEST, isolation=isolation), -where.value
    return {partition: offset + by for partition, offset in found.items()}


class Seek(NamedTuple):
    offsets: Offsets
    """The requested offsets, which may be outside the logs."""
    warnings: Sequence[str] = ()


def plan_seek(
    client: Client, group: str, now: Offsets, chosen: Collection[TopicPartition], where: OffsetSpec | int
) -> Seek:
    """Returns the offsets to which a group is to move from those that it has `now`. An int shifts those offsets.

    If no partitions are `chosen`, all partitions of the group's topics move, also those without an offset.
    """
    partitions = chosen or leaders(client, {each.topic for each in now})
    if isinstance(where, OffsetSpec):
        return Seek(_locate(client, partitions, where))
    shifted = {each: now[each] + where for each in partitions if each in now}
    if not (without := sorted(each for each in partitions if each not in now)):
        return Seek(shifted)
    problem = f"Group {group} has no offset in {some_of(without)} from which to count"
    if chosen:
        raise ClientError(problem)
    return Seek(shifted, [f"{problem}, so nothing is set there."])


def offsets_of_group(client: Client, group: str, group_type: str) -> Offsets:
    from client.any_group import positions_of

    return {partition: position.offset for partition, position in positions_of(client, group, group_type).items()}


def require_empty_group(client: Client, group: str) -> str | None:
    """Checks that a group has no members, and returns the group's type. Returns None for an unknown group.

    Raises ClientError if the group has members, because they would ignore new offsets and commit their own.
    """
    from client.any_group import find_group
    from client.groups import EMPTY

    found = find_group(client, group)
    if found is None:
        return None
    if found.other_protocol is not None:
        raise ClientError(f"Group {group} reads no topics: its protocol is {found.other_protocol}")
    if found.state != EMPTY:
        raise ClientError(f"Group {group} is {found.state} and has {len(found.members)} member(s): stop them first")
    return found.type


def move_offsets(
    client: Client,
    group: str,
    group_type: str,
    offsets: Mapping[TopicPartition, int],
    metadata: Mapping[TopicPartition, str] | None = None,
) -> None:
    """Sets a group's committed offsets, or a share group's start offsets, which have no `metadata`.

    The commands, the console and migrations move groups only through this function; consumers do not use it. The group
    must have no members, and is created if it is missing.
    """
    from client.groups import SHARE, commit
    from client.share_groups import alter_start_offsets

    if group_type == SHARE:
        alter_start_offsets(client, group, offsets)
    else:
        commit(client, group, offsets, metadata=metadata, is_move=True)
