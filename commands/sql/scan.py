"""Reads the committed records of a topic within bounds, up to its end when the query started."""

from __future__ import annotations

import time
from bisect import bisect_left
from collections.abc import Callable, Generator
from contextlib import closing
from typing import Final

from admin.columns import FetchedRecords
from client.client import Client
from client.errors import ClientError, check
from client.fetched import batches_of, next_offset
from client.offsets import EARLIEST, LATEST, READ_COMMITTED, leaders, offsets_at, offsets_since
from client.reader import FetchConfig, Reader
from commands.sql.syntax import Bounds
from protocol.errors import DecodeError, ErrorCode
from protocol.ids import TopicPartition

SAMPLE: Final = 20
"""So many offsets of a partition are read even if none can match, so that the columns are known."""
STALL_S: Final = 30.0


def find_ranges(client: Client, topic: str, bounds: Bounds) -> dict[TopicPartition, range]:
    """Timestamps need not rise, so an upper bound of the time ends no read."""
    low, high, every = bounds.low, bounds.high, list(leaders(client, [topic], "read"))
    partitions = [each for each in every if low["_partition"] <= each.partition <= high["_partition"]] or every[:1]
    first = offsets_at(client, partitions, EARLIEST)
    since = offsets_since(client, partitions, low["_time"])[0] if low["_time"] else first
    ranges = {}
    for each, stable in offsets_at(client, partitions, LATEST, isolation=READ_COMMITTED).items():
        end = min(stable, max(high["_offset"] + 1, first[each] + SAMPLE))
        ranges[each] = range(max(first[each], min(max(since[each], low["_offset"]), end - SAMPLE)), end)
    return {each: offsets for each, offsets in ranges.items() if offsets}


def scan(
    client: Client, ranges: dict[TopicPartition, range], on_progress: Callable[[float], None]
) -> Generator[FetchedRecords, None, None]:
    """A partition that cannot be read whole is an error, because the result would be wrong without it."""
    errors, remaining = ["its leader does not respond"], dict(ranges)
    done, progress_s = 0, time.monotonic()
    with closing(Reader(client, FetchConfig(max_wait_ms=20, is_committed=True), errors.append)) as reader:
        reader.add({each: offsets.start for each, offsets in ranges.items()})
        while remaining:
            for fetched in reader.read(1.0):
                partition = fetched.partition
                if partition not in remaining:
                    continue
                if fetched.error_code == ErrorCode.OFFSET_OUT_OF_RANGE:
                    raise ClientError(f"Records of {partition} were deleted while they were read. Run the query again")
                check(fetched.error_code, operation="read", topic=partition.topic)
                end = remaining[partition].stop
                try:
                    for batch in batches_of(fetched):
                        records = FetchedRecords.of(partition, batch)
                        if batch.magic < 2 or batch.base_offset < fetched.start or batch.last_offset >= end:
                            offsets = records.offsets()
                            records = records.part(bisect_left(offsets, fetched.start), bisect_left(offsets, end))
                        yield records
                    position = min(next_offset(fetched), end)
                except DecodeError as error:
                    raise ClientError(f"{partition} cannot be read: {error}") from None
                if position > fetched.start:
                    done, progress_s = done + position - fetched.start, time.monotonic()
                    on_progress(done)
                if position == end:
                    reader.drop(partition)
                    del remaining[partition]
            if remaining and time.monotonic() - progress_s > STALL_S:
                raise ClientError(f"{next(iter(remaining))} cannot be read: {errors[-1]}")
