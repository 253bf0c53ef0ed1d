"""Reads a page of records: the requested number, or the matches that a search finds in a short time."""

from __future__ import annotations

import time
from collections.abc import Collection, Mapping, Sequence
from typing import Final, NamedTuple

from client.client import Client
from client.offsets import EARLIEST, LATEST, offsets_at, offsets_since, within_log
from gateway.console.records.cursor import Cursor, Direction, Span
from gateway.console.records.scanning import Part, scan
from gateway.console.records.searching import Search
from gateway.console.records.shown import Row
from protocol.ids import TopicPartition

TURN_S: Final = 0.7
"""How long a page keeps reading while it has too few records. It then reports its progress, and is requested again."""
STEP_MAX: Final = 200_000
QUICK_S: Final = 0.2


class Page(NamedTuple):
    rows: list[Row]
    cursor: Cursor
    is_over: bool
    """Whether there is nothing left to read."""


def begin(
    client: Client,
    topic: str,
    partitions: Collection[int],
    direction: Direction,
    *,
    offset: int | None = None,
    time_ms: int | None = None,
) -> Cursor:
    """Returns the initial cursor: at an offset, at a time, or at the end where the direction starts."""
    wanted = [TopicPartition(topic, number) for number in partitions]
    ends = offsets_at(client, wanted, LATEST)
    if direction is Direction.LIVE:
        return Cursor(direction, {each.partition: Span(end, end) for each, end in ends.items()})
    if offset is not None:
        starts = within_log(client, dict.fromkeys(wanted, offset))
    elif time_ms is not None:
        starts, _ = offsets_since(client, wanted, time_ms)
    else:
        starts = offsets_at(client, wanted, EARLIEST)
    spans = {each.partition: Span(starts[each], max(ends[each], starts[each])) for each in wanted}
    if direction is Direction.BACKWARDS:
        spans = {number: Span(span.limit, span.at) for number, span in spans.items()}
    return Cursor(direction, spans)


def read(client: Client, topic: str, cursor: Cursor, search: Search, count: int) -> Page:
    """Returns the next records. Raises ClientError."""
    if cursor.direction is Direction.LIVE:
        cursor = _follow_ends(client, topic, cursor, count if search.matcher is None else None)
    rows: list[Row] = []
    until_s = time.monotonic() + TURN_S
    while cursor.left and len(rows) < count and time.monotonic() < until_s:
        found, cursor = _read_step(client, topic, cursor, search, count - len(rows))
        rows += found
    return Page(rows, cursor, is_over=not cursor.left and cursor.direction is not Direction.LIVE)


def _follow_ends(client: Client, topic: str, cursor: Cursor, kept: int | None) -> Cursor:
    """Extends the cursor to the partitions' current ends. If records arrive too fast to read, only the newest `kept`
    remain."""
    ends = offsets_at(client, [TopicPartition(topic, number) for number in cursor.spans], LATEST)
    spans = {}
    for (_, number), end in ends.items():
        at = min(cursor.spans[number].at, end)  # A recreated topic starts over.
        spans[number] = Span(at if kept is None else max(at, end - kept), end)
    return cursor._replace(spans=spans)


def _read_step(client: Client, topic: str, cursor: Cursor, search: Search, count: int) -> tuple[list[Row], Cursor]:
    is_backwards = cursor.direction is Direction.BACKWARDS
    parts = next_parts(cursor)
    begun_s = time.monotonic()
    scanned = scan(client, topic, parts, search, count, keeps_last=is_backwards)
    took_s = time.monotonic() - begun_s
    found = {
        number: PartitionRows(
            Span(part.end, part.start) if is_backwards else Span(part.start, part.end),
            scanned[number].rows[::-1] if is_backwards else scanned[number].rows,
            has_more=not scanned[number].is_whole,
        )
        for number, part in parts.items()
    }
    rows, positions = merge(found, count, is_backwards=is_backwards)
    spans = {number: span._replace(at=positions.get(number, span.at)) for number, span in cursor.spans.items()}
    return rows, Cursor(cursor.direction, spans, next_step(cursor.step, took_s))


def next_parts(cursor: Cursor) -> Mapping[int, Part]:
    """Returns the next range of each partition that has unread offsets."""
    if cursor.direction is Direction.BACKWARDS:
        return {
            number: Part(max(at - cursor.step, limit), at) for number, (at, limit) in cursor.spans.items() if at > limit
        }
    return {
        number: Part(at, min(at + cursor.step, limit)) for number, (at, limit) in cursor.spans.items() if at < limit
    }


def next_step(step: int, took_s: float) -> int:
    """Returns how many offsets to read next: more after a quick step, fewer after a slow one."""
    if took_s < QUICK_S:
        return min(step * 2, STEP_MAX)
    return max(step // 2, 10) if took_s > TURN_S else step


class PartitionRows(NamedTuple):
    """The matching rows in one range of a partition."""

    part: Span
    rows: Sequence[Row]
    """In the order of reading."""
    has_more: bool = False
    """Whether more rows follow `rows`."""


def merge(found: Mapping[int, PartitionRows], count: int, *, is_backwards: bool) -> tuple[list[Row], dict[int, int]]:
    """Merges partitions by timestamp. Returns at most `count` rows, and each partition's next position.

    Within a partition, rows stay in offset order even if their timestamps do not, so that the next page begins where
    this one ends.
    """
    taken = dict.fromkeys(found, 0)
    rows: list[Row] = []
    while len(rows) < count:
        heads = [
            (each.rows[taken[partition]].timestamp, partition)
            for partition, each in found.items()
            if taken[partition] < len(each.rows)
        ]
        if not heads:
            break
        _, partition = max(heads) if is_backwards else min(heads)
        rows.append(found[partition].rows[taken[partition]])
        taken[partition] += 1
        if found[partition].has_more and taken[partition] == len(found[partition].rows):
            break  # Its next record might be the next one overall.
    return rows, {
        partition: _next(each, taken[partition], is_backwards=is_backwards) for partition, each in found.items()
    }


def _next(found: PartitionRows, taken: int, *, is_backwards: bool) -> int:
    if taken < len(found.rows):
        return found.rows[taken].offset + is_backwards
    if found.has_more:
        return found.rows[-1].offset + (not is_backwards)
    return found.part.limit
