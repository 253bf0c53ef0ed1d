"""Reads one page of records for the console. A search runs for only a short time, and returns the matches found so far.

Whenever a page leaves records out, it includes a note that tells the user.
"""

from __future__ import annotations

import time
from collections.abc import Collection, Iterable, Sequence
from typing import Final, NamedTuple

from client.client import Client
from client.errors import ClientError, check
from client.offsets import offsets_at, offsets_since, within_log
from common.quantities import pluralize
from gateway.console.records.cursor import STEP, Cursor, Direction, Span
from gateway.console.records.fetching import range_reader
from gateway.console.records.json_paths import Path
from gateway.console.records.live import NOT_STARTED, follow_ends, keep_newest
from gateway.console.records.merging import Merger
from gateway.console.records.scanning import scan
from gateway.console.records.searching import Search
from gateway.console.records.shown import Row, row_of
from gateway.console.records.time_ends import find_ends
from protocol.constants import EARLIEST, LATEST
from protocol.ids import ZERO_UUID, TopicPartition
from protocol.messages.metadata import MetadataRequest, MetadataResponse
from protocol.records.batch import RecordBatch
from protocol.records.record import Record

TURN_S: Final = 0.7
"""How long one request keeps reading records to fill a page.

After that time, the response reports how far the scan has got, and the browser sends another request to continue.
"""
STEP_MAX: Final = 200_000
FIRST_OFFSETS: Final = 4000
"""How many offsets the first scan for a page of records covers, over all partitions together."""
QUICK_S: Final = 0.2
PARTITIONS_NAMED: Final = 20


class TopicState(NamedTuple):
    name: str
    id: str
    readable: list[int]
    leaderless: list[int]


class Page(NamedTuple):
    rows: list[Row]
    cursor: Cursor
    notes: list[str]
    """Notes for the user about records that were skipped before this page's rows."""

    @property
    def is_over(self) -> bool:
        return not self.cursor.left and self.cursor.direction is not Direction.LIVE


def describe(client: Client, topic: str, only: int | None = None) -> TopicState:
    """Returns which partitions of a topic have a leader and which have none.

    If `only` is given, just that partition is included. Raises ClientError.
    """
    wanted = [MetadataRequest.MetadataRequestTopic(name=topic)]
    (found,) = client.ask(MetadataRequest(topics=wanted, allow_auto_topic_creation=False), MetadataResponse).topics
    check(found.error_code, operation="read", topic=topic)
    partitions = [each for each in found.partitions if only in (None, each.partition_index)]
    if not partitions:
        raise ClientError(f"{topic} has no such partition: it has 0 to {len(found.partitions) - 1}")
    return TopicState(
        topic,
        "" if found.topic_id == ZERO_UUID else found.topic_id.hex(),
        sorted(each.partition_index for each in partitions if each.leader_id >= 0),
        sorted(each.partition_index for each in partitions if each.leader_id < 0),
    )


def begin(
    client: Client,
    topic: TopicState,
    direction: Direction,
    *,
    offset: int | None = None,
    time_ms: int | None = None,
    until_ms: int | None = None,
) -> Cursor:
    """Returns the cursor for the first page of records. It has the offset range to read in each partition.

    The ranges start at `offset`, at `time_ms`, or else at the start of the log. For the live view, which shows only new
    records, they start at the log end.

    With `until_ms`, the ranges end at about that time. They may include some later records, which the search filters
    out.
    """
    wanted = [TopicPartition(topic.name, number) for number in topic.readable]
    ends = offsets_at(client, wanted, LATEST) if until_ms is None else find_ends(client, wanted, until_ms)
    if direction is Direction.LIVE:
        starts = ends
    elif offset is not None:
        starts = within_log(client, dict.fromkeys(wanted, offset))
    elif time_ms is not None:
        starts, _ = offsets_since(client, wanted, time_ms)
    else:
        starts = offsets_at(client, wanted, EARLIEST)
    spans = {each.partition: Span(starts[each], max(ends[each], starts[each])) for each in wanted}
    if direction is Direction.BACKWARDS:
        spans = {number: Span(span.limit, span.at) for number, span in spans.items()}
    if direction is Direction.LIVE:
        spans |= dict.fromkeys(topic.leaderless, NOT_STARTED)
    return Cursor(direction, spans, min(STEP, max(FIRST_OFFSETS // max(len(wanted), 1), 2)), topic.id)


def extend_to_log_ends(client: Client, topic: TopicState, cursor: Cursor) -> Cursor:
    """Returns a cursor from `begin` with its ranges extended to the ends of the logs.

    A list stops soon after its end time. A download reads on, because records may have been written late.
    """
    ends = offsets_at(client, [TopicPartition(topic.name, number) for number in cursor.spans], LATEST)
    spans = {}
    for partition, end in ends.items():
        span = cursor.spans[partition.partition]
        spans[partition.partition] = Span(min(span), max(*span, end))
    return cursor._replace(direction=Direction.FORWARDS, spans=spans)


def read(
    client: Client, topic: TopicState, cursor: Cursor, search: Search, count: int, columns: Sequence[Path] = ()
) -> Page:
    """Reads the next page of at most `count` matching records, starting at `cursor`. Raises ClientError."""
    if cursor.direction is Direction.LIVE:
        return _read_live(client, topic, cursor, search, count, columns)
    check_not_recreated(topic, cursor)
    readable = set(topic.readable)
    spans = {number: span for number, span in cursor.spans.items() if number in readable}
    page = _read_spans(client, topic.name, cursor._replace(spans=spans), search, count, columns)
    return page._replace(notes=[*leaderless_notes(cursor.spans.keys() - readable), *page.notes])


def check_not_recreated(topic: TopicState, cursor: Cursor) -> None:
    if _is_recreated(topic, cursor):
        raise ClientError(f"{topic.name} was deleted and created again: open the topic again")


def _is_recreated(topic: TopicState, cursor: Cursor) -> bool:
    return bool(cursor.topic_id and topic.id) and cursor.topic_id != topic.id


def leaderless_notes(partitions: Collection[int]) -> list[str]:
    return [f"Without a leader, and not read: {_partitions_text(partitions)}."] if partitions else []


def _read_live(
    client: Client, topic: TopicState, cursor: Cursor, search: Search, count: int, columns: Sequence[Path]
) -> Page:
    """Returns the next page of the live view, which shows records as they arrive.

    A partition without a leader keeps its read position. If records arrive too quickly, the older ones are skipped,
    unless the user is searching.
    """
    is_recreated = _is_recreated(topic, cursor)
    notes = ["The topic was deleted and created again. Its last records may be missing."] if is_recreated else []
    before = {} if is_recreated else cursor.spans
    spans, truncated = follow_ends(client, topic.name, before, topic.readable)
    if truncated:
        notes.append(f"The log was truncated in {_partitions_text(truncated)}. Some new records may be missing.")
    cursor = cursor._replace(spans=spans, topic_id=topic.id)
    if search.matcher is None and cursor.left > count:
        skipped = pluralize(cursor.left - count, "record")
        notes.append(f"Up to {skipped} skipped here, because more arrived at once than the list holds.")
        cursor = cursor._replace(spans=keep_newest(spans, count))
    page = _read_spans(client, topic.name, cursor, search, count, columns)
    paused = {number: Span(before[number].at, before[number].at) for number in topic.leaderless if number in before}
    return Page(page.rows, page.cursor._replace(spans={**page.cursor.spans, **paused}), [*notes, *page.notes])


def _read_spans(
    client: Client, topic: str, cursor: Cursor, search: Search, count: int, columns: Sequence[Path]
) -> Page:
    def make_row(number: int, record: Record, batch: RecordBatch) -> Row:
        return row_of(number, record, columns, is_transactional=batch.is_transactional)

    is_backwards, step = cursor.direction is Direction.BACKWARDS, min(cursor.step, STEP_MAX)
    merger = Merger(cursor.spans, is_backwards=is_backwards)
    rows: list[Row] = []
    until_s = time.monotonic() + TURN_S
    with range_reader(client) as reader:
        while len(rows) < count and (parts := merger.next_parts(step)):
            begun_s = time.monotonic()
            scanned = scan(reader, topic, parts, search, make_row, count - len(rows), is_backwards=is_backwards)
            for number, result in scanned.items():
                merger.add(number, result)
            rows += merger.take(count - len(rows))
            adapted = next_step(step, time.monotonic() - begun_s)
            step = adapted if len(rows) < count else min(step, adapted)
            if time.monotonic() > until_s:
                break
    deleted = f"Up to {pluralize(merger.deleted, 'record')} not shown: deleted while this list was being read."
    return Page(rows, cursor._replace(spans=merger.spans(), step=step), [deleted] if merger.deleted else [])


def next_step(step: int, took_s: float) -> int:
    """Returns how many offsets per partition the next scan should cover.

    The last scan covered `step` offsets and took `took_s` seconds. The result is twice `step` after a quick scan, and
    half of `step` after a slow one.
    """
    if took_s < QUICK_S:
        return min(step * 2, STEP_MAX)
    return max(step // 2, 2) if took_s > TURN_S else step


def _partitions_text(partitions: Iterable[int]) -> str:
    numbers = sorted(partitions)
    more = f" and {len(numbers) - PARTITIONS_NAMED:,} more" if numbers[PARTITIONS_NAMED:] else ""
    return f"partition {', '.join(map(str, numbers[:PARTITIONS_NAMED]))}{more}"
