"""Reads the part of a tiered log that is below the local log start offset. Fetches records, lists the aborted
transactions among them, and looks up offsets by timestamp.

After an unclean election, a remote segment may end with records that the log has discarded. Unlike in Apache Kafka, a
read stops where the segment diverges from the log, so a consumer never gets those records.

A missing segment or a failing store gives a retriable error. It never gives OFFSET_OUT_OF_RANGE, because a consumer
would then skip records.

Counterpart: RemoteLogManager.read and findOffsetByTimestamp.
"""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from functools import partial
from operator import attrgetter
from typing import Final, NamedTuple

from broker.environment.file_range import FileRange
from broker.replication.remote_tier import RemoteRecords
from broker.replication.replica import Replica
from broker.tiering.context import TieringContext, lineage_of
from broker.tiering.metadata_topic import MetadataTopic
from broker.tiering.quota import ByteQuota
from broker.tiering.segment_reader import RemoteSlice
from broker.tiering.storage_manager import RemoteStorageManager
from common.log_throttle import LogThrottle
from protocol.errors import ApiError, ErrorCode, StorageError
from protocol.ids import TopicPartition, Uuid
from storage import transaction_index
from storage.empty_batches import read_records
from storage.log import Log, TimestampAndOffset
from storage.remote.errors import DamagedCopyError, StoreError
from storage.remote.partition_state import Lineage
from storage.remote.segment_metadata import RemoteSegment
from storage.transaction_index import AbortedTransaction

logger = logging.getLogger(__name__)

ERROR_INTERVAL_S: Final = 60.0
ERROR_DELAY_S: Final = 0.2
"""The delay before a failed or empty remote read returns. Some clients fetch again at once. Without the delay, they
would flood a failing object store with requests.
"""
PREFETCHES_MAX: Final = 4
PREFETCH_BYTES: Final = 4 << 20
"""When a remote read gets within this many bytes of the end of its segment, the download of the next segment starts."""
FAILURE_REPORTED_S: Final = 60.0


class _Failure(NamedTuple):
    at_s: float
    offset: int | None
    """The offset whose read failed; None for a search by timestamp."""
    error: str


class RemoteLogReader:
    """Reads records and looks up offsets in the remote part of tiered logs. Implements `RemoteReader`."""

    def __init__(self, context: TieringContext, metadata: MetadataTopic, storage: RemoteStorageManager) -> None:
        self._context = context
        self._metadata = metadata
        self._storage = storage
        config = context.config
        self.quota = ByteQuota(
            lambda: context.config.remote_log_manager_fetch_max_bytes_per_second,
            config.remote_log_manager_fetch_quota_window_num,
            config.remote_log_manager_fetch_quota_window_size_seconds,
            context.clock,
        )
        self._error_throttle = LogThrottle(ERROR_INTERVAL_S)
        self._prefetches: set[asyncio.Task[None]] = set()
        self._failures: dict[TopicPartition, _Failure] = {}
        """The latest failed remote read of each partition, oldest first."""

    def recent_error(self, name: TopicPartition) -> str:
        """Returns the error of the partition's latest failed remote read.

        The result is empty if no read has failed within the last minute, or if the failed read has since been repeated
        successfully.
        """
        self._expire_failures()
        return self._failures[name].error if name in self._failures else ""

    def _expire_failures(self) -> None:
        failures, oldest_s = self._failures, self._context.clock.monotonic() - FAILURE_REPORTED_S
        while failures and failures[name := next(iter(failures))].at_s < oldest_s:
            del failures[name]

    async def close(self) -> None:
        for task in self._prefetches:
            task.cancel()
        await asyncio.gather(*self._prefetches, return_exceptions=True)

    @contextmanager
    def _reporting_errors(self, replica: Replica, offset: int | None = None) -> Iterator[None]:
        name = replica.topic_partition
        try:
            yield
        except StorageError as error:
            replica.storage_failed(error)
            raise ApiError(ErrorCode.KAFKA_STORAGE_ERROR, str(error)) from error
        except (StoreError, OSError, ApiError) as error:
            code = error.code if isinstance(error, ApiError) else ErrorCode.KAFKA_STORAGE_ERROR
            if code in (ErrorCode.KAFKA_STORAGE_ERROR, ErrorCode.CORRUPT_MESSAGE):
                self._context.counters[name.topic].fetch_errors += 1
                self._expire_failures()
                # Removed first, to keep the dictionary in the order of time.
                self._failures.pop(name, None)
                self._failures[name] = _Failure(self._context.clock.monotonic(), offset, str(error))
                if self._error_throttle.is_due(name.topic, self._context.clock.monotonic()):
                    logger.error("Error occurred while reading the remote data for %s: %s", name, error)
            raise ApiError(code, str(error)) from error
        if name in self._failures and self._failures[name].offset == offset:
            del self._failures[name]

    # Records.

    async def read(self, replica: Replica, offset: int, max_bytes: int, *, is_read_committed: bool) -> RemoteRecords:
        await self.quota.wait()
        # Counted in advance, because all reads that start before the first one ends would otherwise pass the limit.
        expected_bytes = min(max_bytes, self._storage.settings.block_bytes)
        self.quota.record(expected_bytes)
        log, counters = replica.log, self._context.counters[replica.topic_partition.topic]
        truncations = log.truncations
        counters.fetch_requests += 1
        try:
            with self._reporting_errors(replica, offset):
                records = await self._read(replica, offset, max_bytes, is_read_committed)
        except ApiError:
            await asyncio.sleep(ERROR_DELAY_S)
            raise
        finally:
            self.quota.record(-expected_bytes)
        # An empty result also makes the client fetch again at once.
        if not records.size:
            await asyncio.sleep(ERROR_DELAY_S)
        if log.truncations != truncations:
            raise ApiError(ErrorCode.NOT_LEADER_OR_FOLLOWER, "the log was truncated during the read")
        self.quota.record(records.size)
        counters.fetch_bytes += records.size
        return records

    async def _read(self, replica: Replica, offset: int, max_bytes: int, is_read_committed: bool) -> RemoteRecords:
        log = replica.log
        end_offset = log.last_stable_offset if is_read_committed else log.high_watermark
        # Several segments are needed only if compaction or a repair has left no record at the offset.
        while offset < end_offset:
            if not log.is_remote(offset):
                return await self._context.read_lane(log).run(_read_local, log, offset, max_bytes, end_offset)
            lineage = lineage_of(log)
            segment, found = await self._read_any_copy(replica, lineage, offset, max_bytes, end_offset)
            if found is not None and found.size:
                self._prefetch_next(replica, segment, offset, found.upper_bound_offset, lineage)
                offset = max(offset, found.first_offset)
                aborted = await self._aborted(replica, offset, found.upper_bound_offset) if is_read_committed else ()
                return RemoteRecords(found.ranges, found.size, found.first_batch_size, aborted)
            # At least one further, so that the loop ends.
            offset = max(lineage.common_end(segment), offset + 1)
        # A segment that extends beyond the end may have a batch that begins before it.
        return RemoteRecords(empty_end_offset=end_offset if offset == end_offset else 0)

    async def _read_any_copy(
        self, replica: Replica, lineage: Lineage, offset: int, max_bytes: int, end_offset: int
    ) -> tuple[RemoteSegment, RemoteSlice | None]:
        failure: Exception = _missing_segment(offset)
        for segment in list(self._metadata.segments_of(replica).copies(offset, lineage)):
            try:
                limit = min(lineage.common_end(segment), end_offset)
                return segment, await self._storage.read(segment, offset, max_bytes, limit)
            except DamagedCopyError as error:
                failure = error
        raise failure

    @contextmanager
    def _skipping_replaced(self, replica: Replica, segment: RemoteSegment, damaged: set[Uuid]) -> Iterator[None]:
        """A context manager for reading `segment`. If the read raises DamagedCopyError, the segment's id is added to
        `damaged`.

        The error is then suppressed if other remote segments have the same records, so that the caller can read those
        instead.
        """
        try:
            yield
        except DamagedCopyError:
            damaged.add(segment.id)
            log, lineage = replica.log, lineage_of(replica.log)
            start_offset, end_offset = max(segment.start_offset, log.log_start_offset), lineage.common_end(segment)
            if self._metadata.segments_of(replica).copied_end(start_offset, lineage, end_offset, damaged) < end_offset:
                raise

    def _prefetch_next(self, replica: Replica, segment: RemoteSegment, start: int, end: int, lineage: Lineage) -> None:
        """Starts downloading the next segment if the read from `start` to `end` comes within PREFETCH_BYTES of the end
        of `segment`.
        """
        next_offset = segment.end_offset + 1
        offsets = next_offset - segment.start_offset
        # Estimated from the average size of a record.
        threshold = max(next_offset - offsets * PREFETCH_BYTES // max(segment.size, 1), segment.start_offset)
        may_prefetch = len(self._prefetches) < PREFETCHES_MAX and not self._storage.block_cache.is_contended
        if start <= threshold < end and replica.log.is_remote(next_offset) and may_prefetch:
            following = self._metadata.segments_of(replica).find(next_offset, lineage)
            if following is not None:
                task = asyncio.get_running_loop().create_task(self._storage.prefetch(following))
                self._prefetches.add(task)
                task.add_done_callback(self._prefetches.discard)

    async def _aborted(self, replica: Replica, start_offset: int, upper_bound: int) -> Sequence[AbortedTransaction]:
        """Returns the aborted transactions that have records between `start_offset` and `upper_bound`. Their abort
        markers may be in any later segment, remote or local.
        """
        log = replica.log
        # Taken together, because local retention may move the border during the search.
        local = log.aborted_transactions(start_offset, upper_bound)
        segments = self._metadata.segments_of(replica).with_aborts(start_offset, log.local_start_offset)
        lineage = lineage_of(log)
        found: dict[AbortedTransaction, None] = {}
        damaged: set[Uuid] = set()
        for segment in segments:
            common_end = lineage.common_end(segment)
            if common_end <= max(start_offset, segment.start_offset):
                continue
            entries: Sequence[AbortedTransaction] = ()
            with self._skipping_replaced(replica, segment, damaged):
                entries = await self._storage.aborted_transactions(segment)
            # The segment diverges from the log, and the markers beyond that point were discarded.
            if common_end <= segment.end_offset:
                entries = [each for each in entries if each.last_offset < common_end]
            matching, is_complete = transaction_index.collect(entries, start_offset, upper_bound)
            found.update(dict.fromkeys(matching))
            if is_complete:
                return list(found)
        return list(found | dict.fromkeys(local))

    # Offsets.

    def tiered_end_offset(self, replica: Replica) -> int | None:
        log = replica.log
        segments = self._metadata.segments_of(replica)
        end_offset = max(log.tiered_end_offset, log.local_start_offset)
        return None if end_offset == 0 or segments.find(end_offset - 1, lineage_of(log)) is None else end_offset

    async def offset_for_timestamp(self, replica: Replica, timestamp: int) -> TimestampAndOffset | None:
        limit = replica.settings.rules.max_decompressed_bytes
        with self._reporting_errors(replica):
            while True:
                log = replica.log
                local_start = log.local_start_offset
                found = await self._search_remote(replica, timestamp, local_start)
                if found is not None:
                    return found
                search = partial(log.offset_for_timestamp, timestamp, max_decompressed_bytes=limit)
                found = await self._context.read_lane(log).run(search)
                if log.local_start_offset == local_start:  # Otherwise neither search saw the segments in between.
                    return found

    async def _search_remote(self, replica: Replica, timestamp: int, local_start: int) -> TimestampAndOffset | None:
        log = replica.log
        if log.log_start_offset >= local_start:
            return None
        lineage, limit = lineage_of(log), replica.settings.rules.max_decompressed_bytes
        finished = self._metadata.segments_of(replica).finished.copy()
        damaged: set[Uuid] = set()
        gap = await self._context.executor.run(_first_gap, finished, lineage, log.log_start_offset, local_start)
        searched_end = local_start if gap is None else gap
        for segment in await self._context.executor.run(_reaching, finished, timestamp, searched_end):
            start_offset, common_end = max(log.log_start_offset, segment.start_offset), lineage.common_end(segment)
            if start_offset < common_end:
                with self._skipping_replaced(replica, segment, damaged):
                    found = await self._storage.offset_for_timestamp(segment, timestamp, start_offset, limit)
                    if found is not None and found.offset < common_end:
                        return found
        if gap is not None:
            raise _missing_segment(gap)  # The record may be there, and a later one would make a consumer skip it.
        return None

    async def offset_of_max_timestamp(self, replica: Replica) -> TimestampAndOffset | None:
        """Returns the offset and timestamp of the record with the largest timestamp.

        There are two differences from Apache Kafka. Remote segments are included, so that tiering does not change the
        result. Records below the log start offset are ignored.
        """
        log, limit = replica.log, replica.settings.rules.max_decompressed_bytes
        with self._reporting_errors(replica):
            largest = await self._context.read_lane(log).run(log.largest_timestamp, limit)
            if log.is_remote(log.log_start_offset):
                largest = await self._largest_remote(replica, largest)
        return await self.offset_for_timestamp(replica, largest)

    async def _largest_remote(self, replica: Replica, largest: int) -> int:
        """Returns the largest timestamp in the log's remote segments, or `largest` if none exceeds it."""
        log, limit = replica.log, replica.settings.rules.max_decompressed_bytes
        lineage, damaged = lineage_of(log), set[Uuid]()
        finished = self._metadata.segments_of(replica).finished.copy()
        remote_range = log.log_start_offset, log.local_start_offset
        if (gap := await self._context.executor.run(_first_gap, finished, lineage, *remote_range)) is not None:
            raise _missing_segment(gap)
        for segment in await self._context.executor.run(_latest_first, finished, log.log_start_offset):
            if segment.max_timestamp_ms <= largest:
                break
            start_offset, end_offset = max(log.log_start_offset, segment.start_offset), lineage.common_end(segment)
            if start_offset < end_offset:
                with self._skipping_replaced(replica, segment, damaged):
                    found = await self._storage.largest_timestamp(segment, start_offset, end_offset, limit)
                    largest = max(largest, found)
        return largest


def _missing_segment(offset: int) -> ApiError:
    return ApiError(ErrorCode.KAFKA_STORAGE_ERROR, f"no remote segment has offset {offset}")


def _first_gap(segments: list[RemoteSegment], lineage: Lineage, offset: int, end_offset: int) -> int | None:
    """Returns the first offset whose record is in none of the remote segments, or None if there is no such gap. Only
    the range from `offset` up to `end_offset` is searched.

    A segment counts only up to the offset at which it diverges from the log's leader epochs (`lineage`).
    """
    for segment in sorted(segments, key=attrgetter("start_offset")):
        if segment.start_offset > offset:
            break
        offset = max(offset, lineage.common_end(segment))
    return offset if offset < end_offset else None


def _reaching(segments: list[RemoteSegment], timestamp: int, end_offset: int) -> list[RemoteSegment]:
    """Returns the segments that start before `end_offset` and have a record at or after `timestamp`, sorted by
    offset.
    """
    matching = [each for each in segments if each.max_timestamp_ms >= timestamp and each.start_offset < end_offset]
    return sorted(matching, key=attrgetter("start_offset"))


def _latest_first(segments: list[RemoteSegment], start_offset: int) -> list[RemoteSegment]:
    remaining = [each for each in segments if each.end_offset >= start_offset]
    return sorted(remaining, key=attrgetter("max_timestamp_ms"), reverse=True)


def _read_local(log: Log, offset: int, max_bytes: int, end_offset: int) -> RemoteRecords:
    found = read_records(log, offset, max_bytes, max_offset=end_offset)
    if found.file is None:
        return RemoteRecords(empty_end_offset=end_offset if found.first_offset >= end_offset else 0)
    ranges = [FileRange(found.file, found.position, found.size, log.log_dir)]
    aborted = log.aborted_in(found, max(offset, found.first_offset))
    return RemoteRecords(ranges, found.size, found.first_batch_size, aborted)
