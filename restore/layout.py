"""Plans the download of a backup: which read requests to make, and where in the segment files each byte goes.

An object in the backup holds ranges of batches from many partitions, in no useful order. The sizes of the ranges are
known, so each range is assigned its position in a segment file before the download. The objects can then be read one
after another with few requests, and each byte is written only once.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from typing import Final, NamedTuple

from protocol.ids import TopicIdPartition
from protocol.records.batch import iter_batches
from protocol.wire import Buffer
from storage.backup.points import PartitionBackup, Range
from storage.offset_index import RELATIVE_OFFSET_MAX

READ_BYTES_MAX: Final = 8 << 20
SKIPPED_BYTES_MAX: Final = 256 << 10
"""The maximum gap, in bytes, between two needed byte ranges that share one read request to the object store.

Reading the unneeded bytes in the gap is cheaper than making another request.
"""
_SPAN_MAX: Final = RELATIVE_OFFSET_MAX // 2
"""The maximum number of offsets that one restored segment may span.

This is half of what an offset index can address. The index counts from the segment's base offset, which may lie before
the first record, so some margin is needed.
"""


class SegmentLayout(NamedTuple):
    base_offset: int
    """The segment's base offset.

    If the log starts inside a batch, the segment's first batch begins before this offset.
    """
    ranges: Sequence[Range]
    is_trimmed: bool = False
    """Whether the restore must drop any downloaded batches that end before `base_offset`.

    This is needed only for the first local segment of a tiered log. That segment must begin exactly where the tiered
    records end. For example, the tiered records end at offset 100, but the backup has offsets 80-150 as one range of
    batches. The range then gets a segment of its own, with base offset 100 and this flag set.
    """


class LogLayout(NamedTuple):
    name: TopicIdPartition
    log_start_offset: int
    end_offset: int
    segments: Sequence[SegmentLayout]

    @property
    def size(self) -> int:
        return sum(each.size for segment in self.segments for each in segment.ranges)


class Read[T](NamedTuple):
    """One read request to the object store. It covers one or more backed-up ranges of batches in the same object.

    `ranges` pairs each range with a value from the caller. That value identifies the destination of the range's bytes.
    """

    key: str
    position: int
    size: int
    ranges: Sequence[tuple[Range, T]]


def lay_out(name: TopicIdPartition, backup: PartitionBackup, segment_bytes: int, tiered_end: int = 0) -> LogLayout:
    """Plans a restored partition's segments, each of about `segment_bytes`, from the ranges of batches in the backup.

    `tiered_end` is the offset at which the log's records in tiered storage end. If `tiered_end` is not 0, the first
    segment begins exactly there.
    """
    start_offset = max(backup.log_start_offset, tiered_end)
    segments: list[SegmentLayout] = []
    ranges: list[Range] = []
    size = 0
    for each in backup.ranges:
        if each.end_offset <= start_offset:
            continue
        if tiered_end and not segments and each.start_offset != tiered_end:
            segments.append(SegmentLayout(tiered_end, [each], is_trimmed=True))
            continue
        if not ranges or size + each.size > segment_bytes or each.end_offset - ranges[0].start_offset > _SPAN_MAX:
            ranges, size = [], 0
            # A log starts at its first segment, also where compaction has left no batch there.
            segments.append(
                SegmentLayout(each.start_offset if segments else min(each.start_offset, start_offset), ranges)
            )
        ranges.append(each)
        size += each.size
    return LogLayout(name, backup.log_start_offset, backup.end_offset, segments)


def plan_reads[T](ranges: Iterable[tuple[Range, T]]) -> Iterator[Read[T]]:
    """Yields the read requests to the object store for these backed-up ranges of batches. Ranges that lie close
    together in one object share a request.
    """
    joined: list[tuple[Range, T]] = []
    for item in sorted(ranges, key=lambda item: (item[0].key, item[0].position)):
        if joined and not _fits(joined[0][0], joined[-1][0], item[0]):
            yield _read_of(joined)
            joined = []
        joined.append(item)
    if joined:
        yield _read_of(joined)


def _fits(first: Range, last: Range, following: Range) -> bool:
    return (
        following.key == first.key
        and following.position - (last.position + last.size) <= SKIPPED_BYTES_MAX
        and following.position + following.size - first.position <= READ_BYTES_MAX
    )


def _read_of[T](ranges: Sequence[tuple[Range, T]]) -> Read[T]:
    first, end = ranges[0][0], max(each.position + each.size for each, _ in ranges)
    return Read(first.key, first.position, end - first.position, ranges)


def batches_from(data: Buffer, offset: int) -> memoryview:
    """Returns `data` without its leading batches that end before `offset`."""
    position = next((batch.position for batch in iter_batches(data) if batch.last_offset >= offset), len(data))
    return memoryview(data)[position:]
