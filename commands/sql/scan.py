"""Reads a topic's committed records, as far as a query needs them. Records written after the query started are not
read.
"""

from __future__ import annotations

from bisect import bisect_left
from collections.abc import Callable, Generator
from typing import Final, NamedTuple

from admin.columns import FetchedRecords
from client.client import Client
from client.errors import ClientError
from client.offsets import leaders, offsets_at, offsets_since
from client.range_reader import RangePart, RangeReader, damage_error
from client.reader import FetchConfig
from commands.records.open_transactions import ALL_TIMES, TransactionWait
from commands.sql.syntax import Bounds
from protocol.constants import EARLIEST, LATEST, READ_COMMITTED
from protocol.errors import DecodeError
from protocol.ids import TopicPartition

SAMPLE: Final = 20
"""The minimum number of offsets to read from each partition that a query scans, if the partition has that many.

The topic's columns are derived from the records that are read. So a query needs some records even if its offset and
time bounds exclude them all.
"""
STALL_S: Final = 30.0


class Ranges(NamedTuple):
    offsets: dict[TopicPartition, range]
    blocked: dict[TopicPartition, range]
    """The further offsets that the query needs, and that lie at or behind the first record of an open transaction."""
    times: range
    """The timestamps of the records that can affect the result."""
    log_starts: dict[TopicPartition, int]

    def count_offsets(self) -> int:
        return sum(map(len, (*self.offsets.values(), *self.blocked.values())))


def find_ranges(client: Client, topic: str, bounds: Bounds) -> Ranges:
    """Returns the offsets to read in each partition of a topic, given the query's bounds.

    An upper bound on the time does not shorten the ranges. Timestamps can be out of order, so a record that matches may
    follow one that is too new.
    """
    low, high, every = bounds.low, bounds.high, list(leaders(client, [topic], "read"))
    partitions = [each for each in every if low["_partition"] <= each.partition <= high["_partition"]] or every[:1]
    first = offsets_at(client, partitions, EARLIEST)
    since = offsets_since(client, partitions, low["_time"])[0] if low["_time"] else first
    # The ends are read first, so that a record that arrives in between does not look like an open transaction.
    ends = offsets_at(client, partitions, LATEST)
    ranges, blocked = {}, {}
    for each, stable in offsets_at(client, partitions, LATEST, isolation=READ_COMMITTED).items():
        end = min(stable, max(high["_offset"] + 1, first[each] + SAMPLE))
        ranges[each] = range(max(first[each], min(max(since[each], low["_offset"]), end - SAMPLE)), end)
        if rest := range(max(stable, since[each], low["_offset"]), min(ends[each], high["_offset"] + 1)):
            blocked[each] = rest
    # In `latest`, a record with an earlier time can supersede one that matches.
    times = range(ALL_TIMES.start, high["_time"] + 1)
    return Ranges({each: offsets for each, offsets in ranges.items() if offsets}, blocked, times, first)


def scan(
    client: Client,
    ranges: Ranges,
    wait: TransactionWait,
    on_progress: Callable[[float], None],
    needs_blocked: Callable[[], bool],
    on_part: Callable[[RangePart], None],
) -> Generator[FetchedRecords]:
    """Yields the committed records in the offset ranges.

    Raises ClientError if a range cannot be read completely, because the query's result would be wrong. The wait for
    open transactions comes last, so that a query whose LIMIT is reached earlier does not wait. It is left out
    unless `needs_blocked` returns True once the other records have been yielded. `on_part` sees each fetched part.
    """
    yield from _read(client, ranges.offsets, on_progress, on_part)
    if not (ranges.blocked and needs_blocked()):
        return
    ends = wait.find_ends(ranges.blocked)
    rest = {each: range(offsets.start, ends[each]) for each, offsets in ranges.blocked.items()}
    before = sum(map(len, ranges.offsets.values()))
    yield from _read(client, rest, lambda done: on_progress(before + done), on_part)


def _read(
    client: Client,
    ranges: dict[TopicPartition, range],
    on_progress: Callable[[float], None],
    on_part: Callable[[RangePart], None],
) -> Generator[FetchedRecords]:
    done = 0
    with RangeReader(client, FetchConfig(max_wait_ms=20, is_committed=True), STALL_S) as reader:
        for part in reader.read(ranges):
            partition, start, end = part.partition, part.offsets.start, part.offsets.stop
            if part.missing is not None:
                raise ClientError(f"Records of {partition} were deleted while they were read. Run the query again")
            try:
                on_part(part)
                for batch in part.batches():
                    records = FetchedRecords.of(partition, batch)
                    if batch.magic < 2 or batch.base_offset < start or batch.last_offset >= end:
                        offsets = records.offsets()
                        records = records.part(bisect_left(offsets, start), bisect_left(offsets, end))
                    yield records
            except DecodeError as error:
                raise damage_error(part.fetched, error) from None
            done += len(part.offsets)
            on_progress(done)
