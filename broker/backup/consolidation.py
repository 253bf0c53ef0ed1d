"""Chooses offset ranges to upload again, so that the backup consists of few large objects with little unused data.

Each backup point adds a small range for every active partition, and stores these ranges together in one object. Over
time, that causes two problems. A restore needs one request for each of the many ranges. And a single long-lived range
keeps its whole object from expiring. Consolidation does two things about it:

- It merges adjacent small ranges of a partition. A range is merged with the newer ranges once their total size is half
  of its own size. For example, a range of 1 MB waits for 0.5 MB of newer ranges. So ranges grow geometrically, and each
  byte is uploaded only a logarithmic number of times.
- It moves ranges out of two kinds of objects: mostly unused ones, and tiny ones that hold few ranges.

This module does no I/O.

With consolidation, the backup has about one range for every 6 MB of records, plus at most 120 further ranges per
partition. In a simulation with sizes instead of real records, 1,000 partitions received 20 MB/s in total for a day. The
backup then held 1,728 GB in 385,000 ranges, and had uploaded 3,530 GB.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Generator, Iterator, Mapping, Sequence
from typing import Final

from broker.backup.rewriting import RewritePass
from storage.backup.data_objects import OBJECT_BYTES_MAX, RANGE_BYTES_MAX
from storage.backup.points import PartitionBackup, PartitionKey, Range

SMALL_RANGE_BYTES: Final = 2 << 20
TINY_RANGE_BYTES: Final = 16 << 10
TINY_OBJECT_BYTES: Final = 1 << 20
MANY_RANGES: Final = 32
"""A tiny object in the backup store is left alone if at least this many of its offset ranges are still in use.

Consolidation normally uploads the ranges of tiny objects again, to combine them into larger objects. But a broker that
is short of file descriptors puts data from only about 32 segment files into one object (`SCARCE_FILES_MAX` in
`uploader.py`). If these files are small, the new object would be tiny too. Every consolidation pass would then upload
the same ranges again, and gain nothing.
"""
BYTES_PER_POINT: Final = OBJECT_BYTES_MAX
BYTES_PER_NEW_BYTE: Final = 2


def budget_for(new_bytes: int) -> int:
    """Returns how many bytes one backup point may re-upload in order to merge small offset ranges.

    The budget grows with `new_bytes`, the bytes produced per backup interval. With a fixed budget, merging could not
    keep up with fast producers.
    """
    return BYTES_PER_POINT + BYTES_PER_NEW_BYTE * new_bytes


def begin_consolidation(
    partitions: Mapping[PartitionKey, PartitionBackup], object_sizes: Mapping[str, int]
) -> Generator[None, None, RewritePass]:
    """Prepares a consolidation pass, which uploads some of the backup's offset ranges again. The goal is fewer and
    larger files (objects) in the object store.

    The pass joins small adjacent ranges. It also moves ranges out of objects that are tiny or mostly unused.

    This function is a generator, so that the caller can let other tasks run at each `yield`. The pass is the
    generator's return value.
    """
    live: Counter[str] = Counter()
    counts: Counter[str] = Counter()
    for partition in partitions.values():
        for each in partition.ranges:
            live[each.key] += each.size
            counts[each.key] += 1
        yield
    tiny = {key for key in live if object_sizes[key] < TINY_OBJECT_BYTES and counts[key] < MANY_RANGES}
    wasteful = tiny | {key for key in live if 2 * live[key] < object_sizes[key]}

    def choose(ranges: Sequence[Range]) -> list[list[Range]]:
        return [group[::-1] for group in _groups(ranges) if len(group) > 1 or group[0].key in wasteful][::-1]

    return RewritePass(partitions, choose)


def _groups(ranges: Sequence[Range]) -> Iterator[list[Range]]:
    """Groups a partition's backed-up offset ranges for merging. Adjacent ranges that are worth merging share a group,
    and any other range is a group of its own.

    The groups are yielded newest first, and the ranges within each group are also newest first.
    """
    group: list[Range] = []
    size = 0
    for each in reversed(ranges):
        joins = each.size < min(SMALL_RANGE_BYTES, max(2 * size + 1, TINY_RANGE_BYTES))
        if group and not (joins and size + each.size <= RANGE_BYTES_MAX):
            yield group
            group, size = [], 0
        group.append(each)
        size += each.size
        if each.size >= SMALL_RANGE_BYTES:
            yield group
            group, size = [], 0
    if group:
        yield group
