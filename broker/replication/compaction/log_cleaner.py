"""The log cleaner: decides which logs to compact, when, and how many at a time.

Every log.cleaner.backoff.ms, and after each compaction pass, the cleaner inspects the logs. If a compactor (a child
process) is free, the cleaner starts a pass on the log with the highest dirty ratio. The cleaner also deletes old
segments of a compacted log if the log has the delete policy too, or if its log start offset has advanced.

Inspecting an unchanged log is almost free, because the result is cached until it expires or the log's segments or
settings change. Disk access runs on executors. Compactors start on demand and exit after a minute without work.

Differences from Kafka:

- With max.compaction.lag.ms, a log loses its expired tombstones even if it gets no new records. The cleaner runs an
  extra pass over the compacted part once all of them have expired, so a regularly compacted log needs none.
- A log whose pass fails is skipped for a while as uncleanable, and the cause is logged once. Kafka skips such a log
  until the broker restarts.

Counterpart: LogCleaner, LogCleanerManager; KIP-58, KIP-354.
"""

from __future__ import annotations

import asyncio
import logging
from bisect import bisect_left
from collections import deque
from collections.abc import Callable, Sequence
from contextlib import suppress
from functools import partial
from operator import attrgetter
from typing import TYPE_CHECKING, Final

from broker.environment.compactors import CompactionError, Compactor, CompactorDiedError, CompactorUnavailableError
from broker.environment.time_slicing import TimeSlicer, group_by, slices
from broker.replication.compaction.cleanable_range import CleanableRange, LogSummary, SegmentSummary, cleanable
from broker.replication.compaction.cleaner_pass import CleanerConfig, CleanerPass
from broker.replication.compaction.kept_tombstones import KeptTombstones
from broker.replication.directories.maintenance import delete_old_segments
from broker.replication.replica import Replica
from config.dynamic import ConfigLayers
from config.node_config import NodeConfig
from protocol.errors import ApiError, StorageError
from storage.compaction.job import CompactionResult, CompactionStats
from storage.log import Log
from storage.log_config import UNLIMITED
from storage.segment import Segment

if TYPE_CHECKING:
    from broker.replication.replica_manager import ReplicaManager

logger = logging.getLogger(__name__)

FILTERED_AT_ONCE: Final = 512
INSPECTED_AT_ONCE: Final = 64
"""The number of logs that the log cleaner inspects in one executor call, to see whether they need compaction."""
INSPECTION_TTL_MS: Final = 60_000
"""How long the result of inspecting a log is cached, if the log has min.compaction.lag.ms or max.compaction.lag.ms
set.
"""
INSPECTION_TIME_RATIO: Final = 0.1
"""The maximum fraction of time that the log cleaner spends on checking which logs need compaction, however small
log.cleaner.backoff.ms is.
"""
REST_S_MAX: Final = 5.0
IDLE_S: Final = 60.0
"""How long an idle compactor process keeps running before the log cleaner stops it."""
FIRST_PAUSE_S: Final = 60.0
LONGEST_PAUSE_S: Final = 3600.0
"""The maximum backoff for a log whose compaction pass has failed. The backoff starts at `FIRST_PAUSE_S`, and doubles
with each failure."""
MAP_BYTES_MAX: Final = 2**31 - 1
"""The maximum size of one compactor's map from keys to offsets, as in Kafka."""
IO_BUFFER_BYTES_MIN: Final = 16 * 1024
"""The minimum size of a compactor's read buffer and of its write buffer. With a smaller buffer, every batch would need
its own read.
"""


class CleanerStats:
    """Statistics of the log cleaner, for metrics and logging."""

    def __init__(self, now_ms: int) -> None:
        self.last_inspection_ms = now_ms
        self.dirty_ratio = 0.0
        """The highest dirty ratio of all compacted logs at the last inspection."""
        self.delay_ms = 0
        """How long the most overdue log had been waiting beyond max.compaction.lag.ms at the last inspection."""
        self._last: deque[CompactionStats] = deque()
        """The statistics of the last N compaction passes, where N is the number of passes that can run at the same
        time.
        """

    def looked(self, now_ms: int, dirty_ratio: float, delay_ms: int) -> None:
        self.last_inspection_ms, self.dirty_ratio, self.delay_ms = now_ms, dirty_ratio, delay_ms

    def done(self, stats: CompactionStats, passes_at_once: int) -> None:
        self._last.append(stats)
        while len(self._last) > passes_at_once:
            self._last.popleft()

    @property
    def longest_s(self) -> float:
        return max((each.seconds for each in self._last), default=0.0)

    @property
    def recopied_ratio(self) -> float:
        """The ratio of bytes written to bytes read in the most recent compaction passes."""
        return sum(each.bytes_written for each in self._last) / max(sum(each.bytes_read for each in self._last), 1)

    @property
    def map_utilization(self) -> float:
        return max((each.map_utilization for each in self._last), default=0.0)


def describe_pass(cleanable: CleanableRange, result: CompactionResult) -> str:
    """Summarizes a finished compaction pass in one log line."""
    stats = result.stats
    seconds = max(stats.seconds, 0.001)
    text = (
        f"compacted up to offset {result.next_dirty_offset}, {cleanable.first_dirty_offset} the last time: "
        f"{stats.records_read} records became {stats.records_written}, {_kb(stats.bytes_read)} KB became "
        f"{_kb(stats.bytes_written)}, in {seconds:.1f} s ({stats.bytes_read / seconds / 1e6:.1f} MB/s); the keys took "
        f"{stats.map_seconds:.1f} s of it, and {stats.map_utilization:.1%} of their buffer"
    )
    if stats.invalid_records:
        text += f"; {stats.invalid_records} records without a key were removed"
    return text


def _kb(size: int) -> int:
    return -(-size // 1000)


class _Inspection:
    """The result of checking whether a log needs compaction.

    It also stores the log's segments and settings at that time, so that the result can be reused until they change.
    """

    def __init__(self, log: Log, now_ms: int) -> None:
        """Inspects the log. This may read its files, so run it on an executor."""
        config = self._config = log.config
        self._segments = log.segments
        self._first_dirty_offset = log.first_dirty_offset
        self._limit = _limit(log)
        has_min_lag, has_max_lag = config.min_compaction_lag_ms > 0, config.max_compaction_lag_ms < UNLIMITED
        facts = LogSummary(
            [
                SegmentSummary(
                    each.base_offset,
                    each.size,
                    _find_first_timestamp(each) if has_max_lag else -1,
                    each.largest_timestamp() if has_min_lag else -1,
                )
                for each in self._segments
            ],
            log_start_offset=log.log_start_offset,
            log_end_offset=log.log_end_offset,
            last_stable_offset=log.last_stable_offset,
            recovery_point=log.recovery_point,
            first_dirty_offset=self._first_dirty_offset,
            min_compaction_lag_ms=config.min_compaction_lag_ms,
            max_compaction_lag_ms=config.max_compaction_lag_ms,
            min_cleanable_dirty_ratio=config.min_cleanable_dirty_ratio,
        )
        self.cleanable: CleanableRange = cleanable(facts, now_ms)
        active = self._segments[-1]
        self.is_roll_due = (
            has_max_lag
            and active.size > 0
            and active.time_waited_for_roll(now_ms, now_ms) > config.max_compaction_lag_ms
        )
        """Whether the active segment must be rolled so that its records are compacted within max.compaction.lag.ms."""
        lags_ms = [INSPECTION_TTL_MS]
        lags_ms += [config.min_compaction_lag_ms // 10] if has_min_lag else []
        lags_ms += [config.max_compaction_lag_ms // 10] if has_max_lag else []
        self._until_ms = now_ms + min(lags_ms) if has_min_lag or has_max_lag else UNLIMITED

    def holds(self, log: Log, now_ms: int) -> bool:
        return (
            now_ms < self._until_ms
            and log.segments is self._segments
            and log.config is self._config
            and log.first_dirty_offset == self._first_dirty_offset
            and _limit(log) == self._limit
        )

    def roll_inspected_segment(self, log: Log, now_ms: int) -> None:
        """Rolls the segment that was active when the log was inspected. Does nothing if a write has rolled that segment
        in the meantime.
        """
        if log.active is self._segments[-1]:
            log.roll(now_ms)

    def is_still_there(self, log: Log) -> bool:
        """Whether this inspection of the log is still valid, so that a compaction pass can be started from it.

        It becomes invalid when the segments to compact or the log's settings change. Appends do not affect it.
        """
        end_offset = self.cleanable.end_offset
        count = bisect_left(self._segments, end_offset, key=attrgetter("base_offset"))
        return (
            log.segments[:count] == self._segments[:count]
            and log.config is self._config
            and log.first_dirty_offset == self._first_dirty_offset
            and _limit(log) >= end_offset
        )


def _allows_extra_pass(log: Log, candidate: CleanableRange) -> bool:
    """A pass only for tombstones rewrites the whole compacted part, so the topic must have asked for a deadline."""
    return log.config.max_compaction_lag_ms < UNLIMITED and candidate.is_clean_part_whole


def _find_first_timestamp(segment: Segment) -> int:
    """The empty batch of a repair has no timestamp, and must not exempt later records from max.compaction.lag.ms."""
    timestamp = segment.load_first_timestamp()
    return segment.max_timestamp_and_offset()[0] if timestamp < 0 else timestamp


def _limit(log: Log) -> int:
    return min(log.last_stable_offset, log.recovery_point, log.active.base_offset)


def _may_have_old_segments(log: Log) -> bool:
    return log.config.deletes_old_segments or log.log_start_offset > log.segments[0].base_offset


class _CleanerFailure:
    """Why a log is uncleanable, and until when."""

    def __init__(self, error: CompactionError, now_s: float, previous: _CleanerFailure | None) -> None:
        self.cause = str(error)
        self.pause_s: float = FIRST_PAUSE_S if previous is None else min(2 * previous.pause_s, LONGEST_PAUSE_S)
        self.until_s = now_s + self.pause_s
        self.has_ended_compactor = isinstance(error, CompactorDiedError | CompactorUnavailableError)
        self.is_news = previous is None or previous.cause != self.cause


class LogCleaner:
    def __init__(self, manager: ReplicaManager, new_compactor: Callable[[], Compactor], config: NodeConfig) -> None:
        self._manager = manager
        self._new_compactor = new_compactor
        self._config = config
        self._clock = manager.clock
        self.stats = CleanerStats(self._clock.wall_ms())
        self._found: dict[Replica, _Inspection] = {}
        """For each compacted log, the latest inspection, which says whether the log needs compaction."""
        self._passes: dict[Replica, CleanerPass] = {}
        self._tasks: set[asyncio.Task[None]] = set()
        self._failures: dict[Replica, _CleanerFailure] = {}
        self._idle: list[tuple[Compactor, float]] = []
        """The compactors that are not running a pass, each with the time when it became idle."""
        self._compactor_failure: _CleanerFailure | None = None
        """Why no compactor process can be started. None if there is no such failure."""
        self._tombstones = KeptTombstones(manager)
        self._has_news = asyncio.Event()
        self._is_stopping = False
        self._task: asyncio.Task[None] | None = None

    # Public interface.

    def start(self) -> None:
        if self._config.log_cleaner_enable:
            self._task = asyncio.get_running_loop().create_task(self._run(), name="log cleaner")

    async def stop(self) -> None:
        """Aborts all compaction passes. If a compacted segment is just being swapped into its log, this waits for the
        swap.
        """
        self._is_stopping = True
        if self._task is not None:
            self._task.cancel()
            await asyncio.wait((self._task,))
        await self._give_up()

    async def _give_up(self) -> None:
        for each in list(self._passes.values()):
            each.give_up(for_good=True)
            await each.compactor.end()
        if self._tasks:
            await asyncio.wait(self._tasks)
        while self._idle:
            await self._idle.pop()[0].end()

    def reconfigure(self, layers: ConfigLayers) -> None:
        """Applies changed settings. If the compactors' memory settings change, all running compaction passes restart,
        as in Kafka.
        """
        before, self._config = self._config, layers.effective
        if _cleaner_config(before) != _cleaner_config(self._config):
            for each in self._passes.values():
                each.give_up()
        else:
            self._share_rate()
        self._has_news.set()

    @property
    def is_running(self) -> bool:
        return self._task is not None

    @property
    def uncleanable(self) -> dict[Replica, CleanableRange | None]:
        """The logs whose last compaction pass failed, each with its cleanable range if that is known."""
        known = {replica: self._found.get(replica) for replica in self._failures}
        return {replica: None if found is None else found.cleanable for replica, found in known.items()}

    @property
    def causes(self) -> dict[Replica, str]:
        """The error message for each log whose last compaction pass failed."""
        return {replica: failure.cause for replica, failure in self._failures.items()}

    @property
    def dead_compactors(self) -> int:
        """The number of unresolved failures that a dead or unavailable compactor process has caused.

        The count includes each log whose last compaction pass ended with a dead compactor. A failure to start a
        compactor counts as one more.
        """
        failures = [*self._failures.values(), *([] if self._compactor_failure is None else [self._compactor_failure])]
        return sum(failure.has_ended_compactor for failure in failures)

    # Choosing.

    async def _run(self) -> None:
        while True:
            self._has_news.clear()
            began_s = self._clock.monotonic()
            try:
                await self._end_idle()
                if await self._clean_dirtiest() and len(self._passes) < self._config.log_cleaner_threads:
                    continue
                await self._apply_retention()
                await self._tombstones.report(list(self._found))
            except Exception:
                logger.exception("looking for logs to compact failed")
            rest_s = min((self._clock.monotonic() - began_s) / INSPECTION_TIME_RATIO, REST_S_MAX)
            wait_s = max(self._config.log_cleaner_backoff_ms / 1000, rest_s)
            with suppress(TimeoutError):
                async with asyncio.timeout(min(wait_s, IDLE_S) if self._idle else wait_s):
                    await self._has_news.wait()

    async def _clean_dirtiest(self) -> bool:
        """Starts a compaction pass for the log with the highest dirty ratio among those that are due, if a compactor is
        free. Returns whether a pass was started.
        """
        now_ms = self._manager.retention_clock.wall_ms()
        await self._refresh_inspections(now_ms)
        dirtiest: tuple[float, Replica, _Inspection] | None = None
        largest_ratio, longest_delay_ms = 0.0, 0
        slicer = TimeSlicer(self._clock)
        for replica, found in list(self._found.items()):
            await slicer.pause()
            if not self._is_free(replica):
                continue
            candidate = found.cleanable
            ratio = candidate.dirty_ratio
            largest_ratio = max(largest_ratio, ratio)
            longest_delay_ms = max(longest_delay_ms, candidate.delay_ms)
            is_due = candidate.is_worthwhile
            if not is_due and _allows_extra_pass(replica.log, candidate):
                replica.when_idle(partial(replica.log.estimate_tombstones_due, now_ms))
                is_due = self._can_remove_tombstones(replica, now_ms)
            if is_due and (dirtiest is None or ratio > dirtiest[0]) and self._may_change(replica):
                dirtiest = ratio, replica, found
        self.stats.looked(self._clock.wall_ms(), largest_ratio, longest_delay_ms)
        if dirtiest is None or len(self._passes) >= self._config.log_cleaner_threads:
            return False
        if any(each.is_given_up for each in self._passes.values()):
            return False  # It may still use more memory than the current limit allows.
        if self._compactor_failure is not None and self._clock.monotonic() < self._compactor_failure.until_s:
            return False
        return self._begin(dirtiest[1], dirtiest[2])

    def _can_remove_tombstones(self, replica: Replica, now_ms: int) -> bool:
        """Whether an extra pass would now remove all the tombstones that earlier passes have left in the log."""
        return 0 < (replica.log.tombstones_due_ms or 0) <= now_ms and not self._manager.absent_replicas(replica)

    def _may_change(self, replica: Replica) -> bool:
        return not (replica.log.needs_repair or self._manager.has_difference(replica.topic_partition, replica.topic_id))

    def _is_free(self, replica: Replica) -> bool:
        name = replica.topic_partition
        # A pass may still be ending on a log whose topic was deleted and recreated.
        if replica.is_stopped or name in self._manager.moves or name in {each.topic_partition for each in self._passes}:
            return False
        failure = self._failures.get(replica)
        return failure is None or self._clock.monotonic() >= failure.until_s

    async def _refresh_inspections(self, now_ms: int) -> None:
        """Checks again whether each compacted log needs compaction, unless the log's cached result is still valid."""
        known: dict[Replica, _Inspection] = {}
        changed: list[Replica] = []
        slicer = TimeSlicer(self._clock)
        compacted: list[Replica] = []
        for some in slices(list(self._manager), FILTERED_AT_ONCE):
            compacted += [each for each in some if each.log.config.is_compacted]
            await slicer.pause()
        for replica in compacted:
            await slicer.pause()
            log = replica.log
            if not log.config.is_compacted or replica.is_stopped or log.failure is not None:
                continue
            found = self._found.get(replica)
            if found is None or not found.holds(log, now_ms):
                changed.append(replica)
            else:
                known[replica] = found
        for path, replicas in group_by(changed, lambda replica: replica.log.log_dir).items():
            lane = self._manager.executor.lane(f"{path}:read")
            for part in slices(replicas, INSPECTED_AT_ONCE):
                inspections = await lane.run(_inspect_logs, part, now_ms)
                for replica, found in inspections:
                    known[replica] = found
                    await self._prepare(replica, found)
                    await slicer.pause()
        before, self._found = self._found, known
        self._failures = {replica: failure for replica, failure in self._failures.items() if replica in known}
        while before:
            # This may be the last reference to a deleted replica, and dropping it frees the log.
            before.popitem()
            await slicer.pause()

    async def _prepare(self, replica: Replica, found: _Inspection) -> None:
        """Rolls the active segment if max.compaction.lag.ms requires it, and flushes rolled segments.

        A segment can be compacted only after it is rolled and flushed. So these steps let a later pass compact more of
        the log.
        """
        if found.is_roll_due and not replica.is_stopped:
            try:
                await replica.change_log(lambda: found.roll_inspected_segment(replica.log, self._clock.wall_ms()))
            except StorageError as error:
                replica.storage_failed(error)
        log = replica.log
        if log.recovery_point < log.active.base_offset:
            self._manager.maybe_flush(replica)

    async def _apply_retention(self) -> None:
        """Deletes old segments of the logs that are compacted."""
        logs: list[Replica] = []
        slicer = TimeSlicer(self._clock)
        for replica in list(self._found):
            await slicer.pause()
            if _may_have_old_segments(replica.log):
                logs.append(replica)
        for replicas in group_by(logs, lambda replica: replica.log.log_dir).values():
            for part in slices(replicas, INSPECTED_AT_ONCE):
                await delete_old_segments(self._manager, part)

    # Passes.

    def _begin(self, replica: Replica, looked: _Inspection) -> bool:
        """Starts a compaction pass.

        Returns False instead if the inspection `looked` is outdated, for example after another pass or a truncation.
        Also returns False if the log needs repair, or if another operation is working on its segments.
        """
        log = replica.log
        found = looked.cleanable if looked.cleanable.is_worthwhile else looked.cleanable.without_dirty_part()
        if not looked.is_still_there(log) or log.replacement is not None or log.segments_owner or log.needs_repair:
            return False
        if found.is_reset and (log.first_dirty_offset or 0) > log.log_end_offset:
            logger.warning(
                "%s: the cleaner's checkpoint says %d, but the log ends at %d; all of it is compacted again",
                replica.topic_partition,
                log.first_dirty_offset,
                log.log_end_offset,
            )
        compactor = self._idle.pop()[0] if self._idle else self._new_compactor()
        begun = self._passes[replica] = CleanerPass(self._manager, replica, found, compactor)
        task = asyncio.get_running_loop().create_task(self._do(begun))
        self._tasks.add(task)
        task.add_done_callback(self._tasks.discard)
        return True

    async def _do(self, begun: CleanerPass) -> None:
        replica, found = begun.replica, begun.cleanable
        self._share_rate()
        try:
            result = await begun.run(_cleaner_config(self._config), lambda: self._rate)
            if result is not None:
                self._idle.append((begun.compactor, self._clock.monotonic()))
                self.stats.done(result.stats, self._config.log_cleaner_threads)
                self._compactor_failure = None
                if self._failures.pop(replica, None) is not None:
                    logger.info("%s can be compacted again", replica.topic_partition)
                logger.info("%s: %s", replica.topic_partition, describe_pass(found, result))
                self._manager.checkpoints.write(replica.log.log_dir, [replica.log])
        except CompactionError as error:
            self._on_failure(replica, error)
        except StorageError as error:
            replica.storage_failed(error)
        except Exception as error:
            logger.exception("compacting %s failed", replica.topic_partition)
            self._on_failure(replica, CompactionError(repr(error)))
        finally:
            del self._passes[replica]
            self._share_rate()
            self._has_news.set()

    def _on_failure(self, replica: Replica, error: CompactionError) -> None:
        if replica.is_stopped or self._is_stopping:
            return
        now_s = self._clock.monotonic()
        if isinstance(error, CompactorUnavailableError):
            failure = self._compactor_failure = _CleanerFailure(error, now_s, self._compactor_failure)
            what = "no log can be compacted"
        else:
            failure = self._failures[replica] = _CleanerFailure(error, now_s, self._failures.get(replica))
            what = f"{replica.topic_partition} cannot be compacted, and only grows until it can"
        level = logging.WARNING if failure.is_news else logging.DEBUG
        logger.log(level, "%s: %s. Retrying in %d s, and then with backoff", what, error, failure.pause_s)

    async def _end_idle(self) -> None:
        """Stops the compactor processes that have been idle for `IDLE_S`, and forgets those that have died."""
        now_s = self._clock.monotonic()
        old = [each for each in self._idle if each[0].is_gone or now_s - each[1] >= IDLE_S]
        self._idle = [each for each in self._idle if each not in old]
        for compactor, _ in old:
            await compactor.end()

    # Resource limits.

    @property
    def _rate(self) -> float:
        return self._config.log_cleaner_io_max_bytes_per_second / max(len(self._passes), 1)

    def _share_rate(self) -> None:
        """Divides the I/O rate limit among the running compaction passes. Called when the number of passes has
        changed.
        """
        for each in self._passes.values():
            each.compactor.limit(self._rate)


def _cleaner_config(config: NodeConfig) -> CleanerConfig:
    threads = config.log_cleaner_threads
    return CleanerConfig(
        map_bytes=min(config.log_cleaner_dedupe_buffer_size // threads, MAP_BYTES_MAX),
        map_load_factor=config.log_cleaner_io_buffer_load_factor,
        io_buffer_bytes=max(config.log_cleaner_io_buffer_size // threads // 2, IO_BUFFER_BYTES_MIN),
        max_decompressed_bytes=config.barnabas_decompressed_batch_max_bytes,
    )


def _inspect_logs(replicas: Sequence[Replica], now_ms: int) -> list[tuple[Replica, _Inspection]]:
    inspections = []
    for replica in replicas:
        try:
            inspections.append((replica, _Inspection(replica.log, now_ms)))
        except OSError, ApiError, StorageError:
            continue  # The log was closed or deleted meanwhile; otherwise its next reader gets the same error.
    return inspections
