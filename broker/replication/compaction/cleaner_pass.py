"""One compaction pass over one log: sends the job to a compactor (a child process), and swaps each compacted segment
into the log as soon as it is ready.

The event loop keeps owning the log. The compactor reads only sealed segments, and its output is not part of the log
until it is swapped in (`storage/segment_replacement.py`). If the log is truncated, moved, deleted or no longer
compacted meanwhile, the pass is aborted: nothing more is swapped in, and the first dirty offset is unchanged, so the
next pass starts over. Counterpart: LogCleaner.CleanerThread.cleanLog, and abortCleaning.
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Sequence
from contextlib import suppress
from itertools import pairwise
from typing import TYPE_CHECKING, Final

import msgspec

from broker.environment.compactors import CompactionError, Compactor
from broker.replication.compaction.cleanable_range import CleanableRange
from broker.replication.replica import Replica
from protocol.errors import ApiError
from storage.compaction.job import CompactionJob, CompactionResult, Replacement, SourceSegment
from storage.damage.log_verification import LogVerifier
from storage.failures import TransientStorageError
from storage.leftovers import remove_cleaned
from storage.log import Log
from storage.offset_index import CorruptIndexError
from storage.retention import expiry_period
from storage.segment import Segment
from storage.segment_replacement import SegmentReplacement, load_cleaned

if TYPE_CHECKING:
    from broker.replication.replica_manager import ReplicaManager


ABORT_CHECK_S: Final = 1.0
"""How often a running compaction pass checks whether it is still needed."""
RETRY_S: Final = 1.0
"""How long a compaction pass waits before it retries a step that failed on a full disk."""


class CleanerConfig(msgspec.Struct, frozen=True):
    """The memory and I/O buffer limits of one compaction pass."""

    map_bytes: int
    map_load_factor: float
    io_buffer_bytes: int
    max_decompressed_bytes: int


class CleanerPass:
    def __init__(
        self, manager: ReplicaManager, replica: Replica, cleanable: CleanableRange, compactor: Compactor
    ) -> None:
        self.replica = replica
        self.cleanable = cleanable
        self.compactor = compactor
        self._manager = manager
        self._log = replica.log
        self._directory = replica.log.directory
        """The path of the log's folder when the pass began. The path is saved because the log may be renamed during the
        pass, and another log may then take this path.
        """
        self._truncations = replica.log.truncations
        self._given_up: asyncio.Future[None] = asyncio.get_running_loop().create_future()
        self._is_last = False
        self._lane = manager.executor.lane(f"{self._log.log_dir}:compaction")

    def give_up(self, *, for_good: bool = False) -> None:
        """Aborts the compaction pass.

        The pass may be in the middle of replacing old segments with a compacted segment. Normally the pass finishes
        that replacement first, and waits for disk space if necessary.

        Set `for_good` if the log is about to close. The pass then does not wait for disk space. An unfinished
        replacement is left to `Log.close` or to the node's next start.
        """
        self._is_last |= for_good
        if not self.is_given_up:
            self._given_up.set_result(None)

    @property
    def is_given_up(self) -> bool:
        return self._given_up.done()

    @property
    def _is_wanted(self) -> bool:
        replica, log = self.replica, self._log
        return not (
            self.is_given_up
            or replica.is_stopped
            or replica.log is not log
            or log.failure is not None
            or log.truncations != self._truncations
            or not log.config.is_compacted
            or log.needs_repair
            or self._manager.has_difference(replica.topic_partition, replica.topic_id)
            or replica.topic_partition in self._manager.moves
        )

    async def run(self, cleaner_config: CleanerConfig, rate: Callable[[], float]) -> CompactionResult | None:
        """Runs the compaction pass, and returns its result, or None if the pass was aborted.

        `rate` gives the current I/O limit in bytes per second. Raises CompactionError, or StorageError if the disk has
        failed. After an abort or an error, the compactor has been stopped.
        """
        result = None
        try:
            segments = await self.replica.change_log(self._claim_segments)
            if segments:
                await self._manager.journals.release_closed(self._log, segments)
                result = await self._run(segments, cleaner_config, rate)
        finally:
            try:
                if result is None:
                    await self._tidy_up()
            finally:
                self._log.release_segments(self)  # Only now may a repair write `.cleaned` files.
        return result

    def _claim_segments(self) -> list[Segment]:
        """Returns the segments to compact, and protects them from retention until the pass ends. Returns an empty list
        if the pass is no longer needed, or if another task has claimed the segments.
        """
        if not self._is_wanted or self._log.segments_owner is not None:
            return []
        self._log.claim_segments(self)
        if self.cleanable.is_reset:
            self._log.set_first_dirty_offset(self.cleanable.first_dirty_offset)
        return [each for each in self._log.segments if each.base_offset < self.cleanable.end_offset]

    async def _run(
        self, segments: Sequence[Segment], cleaner_config: CleanerConfig, rate: Callable[[], float]
    ) -> CompactionResult | None:
        log, now_ms = self._log, self._manager.retention_clock.wall_ms()
        ahead_ms = max(self._manager.retention_clock.ignored_ms, 0)
        try:
            job = await self._lane.run(_job, log, segments, self.cleanable, cleaner_config, rate(), now_ms)
        except (OSError, ApiError) as error:
            if self._is_wanted:
                raise CompactionError(str(error)) from error
            return None
        # Each replica in the ISR has all that a pass reads, since that is below the high watermark.
        is_replicated = not self._manager.absent_replicas(self.replica)
        job = msgspec.structs.replace(job, keeps_tombstones=not is_replicated, clock_ahead_ms=ahead_ms)
        await self.compactor.begin(job)
        self.compactor.limit(rate())  # It may have changed meanwhile.
        sources = {segment.base_offset: segment for segment in segments}
        while (report := await self._next_report()) is not None:
            if isinstance(report, CompactionResult):
                return await self.replica.change_log(lambda: self._end(report))
            await self._replace([sources[each] for each in report.replaced], report)
        return None

    def _end(self, result: CompactionResult) -> CompactionResult | None:
        if not self._is_wanted:
            return None
        if result.next_dirty_offset <= self.cleanable.first_dirty_offset < self.cleanable.end_offset:
            raise CompactionError("log.cleaner.dedupe.buffer.size is too small for one key")
        self._log.record_compaction(result.next_dirty_offset, result.tombstones_due_ms)
        return result

    async def _next_report(self) -> Replacement | CompactionResult | None:
        """Waits for the compactor's next report: a finished segment or the final result. None if the pass is
        aborted.
        """
        report = asyncio.ensure_future(self.compactor.report())
        try:
            while self._is_wanted:
                await asyncio.wait((report, self._given_up), timeout=ABORT_CHECK_S, return_when=asyncio.FIRST_COMPLETED)
                if report.done():
                    return report.result()
            return None
        except CompactionError:
            if self._is_wanted:
                raise
            return None  # It may have read records that were just truncated.
        finally:
            report.cancel()

    async def _replace(self, old: Sequence[Segment], replacement: Replacement) -> None:
        """Replaces the `old` segments with their compacted version, unless the log has changed meanwhile."""
        log = self._log
        if replacement.removed_tombstones_end and self._is_wanted:
            await self._manager.removed_tombstones.record_compaction(self.replica, replacement.removed_tombstones_end)
        try:
            new = await self._lane.run(load_cleaned, log, replacement.base_offset, replacement.size)
        except (OSError, CorruptIndexError) as error:
            if self._is_wanted:
                raise CompactionError(str(error)) from error
            return

        def begin() -> SegmentReplacement | None:
            return SegmentReplacement.begin(log, old, new) if self._is_wanted else None

        under_way = await self.replica.change_log(begin)
        if under_way is None:
            self.give_up()
            return
        while (wait := await self._advance(under_way)) is not None:
            await self._lane.run(wait)

    async def _advance(self, under_way: SegmentReplacement) -> Callable[[], None] | None:
        while True:
            try:
                return await self.replica.change_log(lambda: under_way.advance(self._manager.clock.wall_ms()))
            except TransientStorageError:
                if self._is_last:
                    return None
                await asyncio.sleep(RETRY_S)

    async def _tidy_up(self) -> None:
        """Stops the compactor, possibly in the middle of the pass, and removes its unfinished files."""
        await self.compactor.end()
        if self._log.replacement is None:
            with suppress(OSError):
                await self._lane.run(remove_cleaned, self._log.files, self._directory)


def _job(
    log: Log,
    segments: Sequence[Segment],
    cleanable: CleanableRange,
    cleaner_config: CleanerConfig,
    bytes_per_second: float,
    now_ms: int,
) -> CompactionJob:
    """Builds the job that tells the compactor process what to compact. This reads files, so it runs on an executor."""
    end_offset, config = cleanable.end_offset, log.config
    # The owner may add producers meanwhile.
    producers = list(log.producer_state.producers.values())
    bases = [*(segment.base_offset for segment in segments), end_offset]
    verifier = LogVerifier(log)
    for segment, following in zip(segments, bases[1:], strict=True):
        verifier.require_intact(segment, following)
    return CompactionJob(
        directory=log.directory,
        segments=[
            SourceSegment(
                base, following, segment.size, log.files.modified_ms(segment.path()), expiry_period(segment, config)
            )
            for (base, following), segment in zip(pairwise(bases), segments, strict=True)
        ],
        first_dirty_offset=cleanable.first_dirty_offset,
        end_offset=end_offset,
        later_aborted=log.aborted_transactions(end_offset, end_offset),
        live_producers={each.producer_id: (each.producer_epoch, each.last_data_offset) for each in producers},
        now_ms=now_ms,
        delete_retention_ms=config.delete_retention_ms,
        segment_bytes=config.segment_bytes,
        offset_index_entries_max=config.offset_index_entries_max,
        time_index_entries_max=config.time_index_entries_max,
        index_interval_bytes=config.index_interval_bytes,
        max_message_bytes=config.max_message_bytes,
        max_decompressed_bytes=cleaner_config.max_decompressed_bytes,
        map_bytes=cleaner_config.map_bytes,
        map_load_factor=cleaner_config.map_load_factor,
        io_buffer_bytes=cleaner_config.io_buffer_bytes,
        max_bytes_per_second=bytes_per_second,
        keeps_last_record=end_offset in (log.log_end_offset, cleanable.first_dirty_offset),
    )
