"""Chooses ranges that the leaders upload again, so that a backup consists of few, large and mostly live pieces. Pure.

A point adds a small range to each active partition, in an object that it shares with the others. Without consolidation
a restore would need a request for each, and one long-lived range would keep a whole object from expiring.

Neighbouring small ranges are joined. A range that was joined before takes part again only once the newer ones are half
its size, so a byte is uploaded a logarithmic number of times. Ranges are also moved out of objects that are tiny or
mostly dead.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Generator, Iterator, Mapping, Sequence
from typing import Final

from broker.backup.messages import Position, Span
from protocol.ids import ZERO_UUID
from storage.backup.data_objects import OBJECT_BYTES_MAX, RANGE_BYTES_MAX
from storage.backup.points import DATA, PartitionBackup, PartitionKey, Range, object_key

SMALL_RANGE_BYTES: Final = 2 << 20
TINY_RANGE_BYTES: Final = 16 << 10
TINY_OBJECT_BYTES: Final = 1 << 20
BYTES_PER_POINT: Final = OBJECT_BYTES_MAX
"""Consolidation delays a point by at most this much upload, and continues with the next."""
COMPACTED_BYTES_MAX: Final = 16 << 20
"""The most that is uploaded of a compacted log in order to move one of its ranges."""


def choose_spans(
    partitions: Mapping[PartitionKey, PartitionBackup],
    object_sizes: Mapping[str, int],
    positions: Mapping[PartitionKey, Position],
    before_number: int,
) -> Generator[None, None, tuple[dict[PartitionKey, list[Span]], bool]]:
    """Returns the spans, and whether they are all. Only objects of points before `before_number` are considered, so
    repeated calls come to an end. It yields wherever it can be interrupted."""
    live: Counter[str] = Counter()
    for partition in partitions.values():
        for each in partition.ranges:
            live[each.key] += each.size
        yield
    first_new_key = object_key(DATA, before_number, ZERO_UUID)
    old = {key for key in live if key < first_new_key}
    wasteful = {key for key in old if object_sizes[key] < TINY_OBJECT_BYTES or 2 * live[key] < object_sizes[key]}
    chosen: dict[PartitionKey, list[Span]] = {}
    budget = BYTES_PER_POINT
    for key, position in positions.items():
        ranges = partitions[key].ranges if key in partitions else ()
        groups = [group for group in _groups(ranges, old) if len(group) > 1 or group[0].key in wasteful]
        for span, size in _compacted_spans(ranges, groups, position) if position.is_compacted else _spans(groups):
            if budget <= 0:
                return chosen, False
            chosen.setdefault(key, []).insert(0, span)
            budget -= size
        yield
    return chosen, True


def _groups(ranges: Sequence[Range], old: set[str]) -> Iterator[list[Range]]:
    """Yields runs of ranges that are worth joining, and the other old ranges alone. Everything is in reverse order."""
    group: list[Range] = []
    size = 0
    for each in reversed(ranges):
        joins = each.size < min(SMALL_RANGE_BYTES, max(2 * size + 1, TINY_RANGE_BYTES))
        if group and not (each.key in old and joins and size + each.size <= RANGE_BYTES_MAX):
            yield group
            group, size = [], 0
        if each.key in old:
            group.append(each)
            size += each.size
            if each.size >= SMALL_RANGE_BYTES:
                yield group
                group, size = [], 0
    if group:
        yield group


def _spans(groups: list[list[Range]]) -> Iterator[tuple[Span, int]]:
    for group in groups:
        yield Span(group[-1].start_offset, group[0].end_offset, is_optional=True), sum(each.size for each in group)


def _compacted_spans(
    ranges: Sequence[Range], groups: list[list[Range]], position: Position
) -> Iterator[tuple[Span, int]]:
    """Yields at most one span, which reaches the end of the backup. Without `needs_all_records` it means the whole
    log."""
    if not groups:
        return
    end_offset = ranges[-1].end_offset
    if groups[-1][-1].start_offset < position.clean_offset and position.compacted_bytes <= COMPACTED_BYTES_MAX:
        yield Span(ranges[0].start_offset, end_offset, is_optional=True), position.compacted_bytes
        return
    wanted = {each.start_offset for group in groups for each in group}
    best, size = None, 0
    for each in reversed(ranges):
        size += each.size
        if each.start_offset < position.clean_offset or size > COMPACTED_BYTES_MAX:
            break
        if each.start_offset in wanted:
            best = Span(each.start_offset, end_offset, needs_all_records=True, is_optional=True), size
    if best is not None:
        yield best
