"""The scrubber: reads all segments of this broker in turn, at a limited rate, and hands those that look damaged to the
repair service.

Internal topics come first. An unfinished pass over the segments resumes after a restart. If a segment cannot be read,
the scrubber skips it and reports the log as not fully checked. The log is reported that way until a later pass has read
the whole log. While reading, the scrubber also computes digests of the records. The package `comparison/` uses these
digests to compare the replicas.
"""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Awaitable, Callable
from typing import Final

from broker.repair.comparison.responder import RunningPass
from broker.repair.comparison.scrub_pass import Coverage, PassComparison, ScrubbedLog
from broker.repair.comparison.service import ComparisonService
from broker.repair.history import DAY_MS, HistoryFile
from broker.repair.service import RepairService
from broker.replication.replica import Replica
from broker.replication.replica_manager import ReplicaManager
from config.node_config import NodeConfig
from protocol.errors import ApiError, StorageError
from protocol.extensions.safeguards import Reason
from protocol.extensions.scrub_status import ScrubStatus
from protocol.ids import TopicPartition
from protocol.internal_topics import INTERNAL_TOPICS
from storage.failures import UNREADABLE
from storage.readable_log import floor_of

logger = logging.getLogger(__name__)

FIRST_DELAY_S: Final = 600.0
"""The delay before the first scrub. A node that has just started has other work, and most test nodes stop before this
delay is over.
"""
STORE_INTERVAL_S: Final = 60.0
SEGMENT_COST_BYTES: Final = 64 << 10
"""For a scrub's rate limit, opening a segment counts as reading this many bytes. This way, the reads of thousands of
small segments are spread out too.
"""
ATTEMPTS_MAX: Final = 5


def _order(topic: str, partition: int) -> tuple[bool, str, int]:
    return topic not in INTERNAL_TOPICS, topic, partition


class Scrubber:
    def __init__(
        self,
        manager: ReplicaManager,
        repairs: RepairService,
        comparison: ComparisonService,
        history: HistoryFile,
        config: Callable[[], NodeConfig],
        scrub_metadata: Callable[[], Awaitable[bool]],
    ) -> None:
        """Creates the scrubber. `scrub_metadata` checks the metadata log, and returns whether that log is intact or was
        repaired.
        """
        self._manager = manager
        self._clock = manager.clock
        self._repairs = repairs
        self._comparison = comparison
        self._history = history
        self._config = config
        self._scrub_metadata = scrub_metadata
        self._started_s = self._stored_s = self._clock.monotonic()
        self._task: asyncio.Task[None] | None = None
        self._requested_rate: int | None = None
        self._read_bytes = self._total_bytes = self._unchecked = 0
        self._coverage = Coverage()
        self._last_read: tuple[str, int] | None = None
        """The last partition that the running scrub has finished, as (topic, partition number)."""

    @property
    def _is_running(self) -> bool:
        return self._task is not None and not self._task.done()

    def status(self) -> ScrubStatus:
        history = self._history.content
        now_ms = self._clock.wall_ms()
        allowed_ms = max(2 * self._config().barnabas_scrub_interval_ms, DAY_MS)
        is_up_for_long = self._clock.monotonic() - self._started_s > DAY_MS / 1000
        differences = self._repairs.count_differences()
        return ScrubStatus(
            started_ms=history.started_ms,
            finished_ms=history.finished_ms,
            age_s=None if history.finished_ms is None else max(now_ms - history.finished_ms, 0) / 1000,
            is_running=self._is_running,
            is_overdue=self._is_running and is_up_for_long and now_ms - history.started_ms > allowed_ms,
            read_bytes=self._read_bytes,
            total_bytes=max(self._total_bytes, self._read_bytes),
            repairs=self._repairs.repairs,
            recent_repairs=len(history.recent_repairs(now_ms)),
            holes=self._repairs.holes + differences,
            unchecked=self._unchecked,
            differences=differences,
            compared_bytes=self._coverage.compared_bytes,
            uncompared_bytes=self._coverage.uncompared_bytes,
            uncompared_reasons=tuple(sorted(self._coverage.reasons)),
        )

    def follow_schedule(self) -> None:
        """Starts a scheduled scrub if one is due. Cancels a running scheduled scrub if scrubbing has been disabled.
        Call this periodically.
        """
        self._report_skipped()
        history = self._history.content
        interval_ms = self._config().barnabas_scrub_interval_ms
        if interval_ms < 0:
            if self._task is not None and self._requested_rate is None:
                self._task.cancel()
        elif not self._is_running and self._clock.monotonic() - self._started_s >= min(
            FIRST_DELAY_S, interval_ms / 1000
        ):
            is_due = abs(self._clock.wall_ms() - history.started_ms) >= interval_ms
            if is_due or history.position is not None:
                self.start(None)

    def start(self, bytes_per_second: int | None) -> None:
        """Starts a new scrub of all logs at the rate `bytes_per_second`, where 0 means no limit. If `bytes_per_second`
        is None, starts or resumes the scheduled scrub instead.
        """
        history = self._history.content
        if self._task is not None:
            self._task.cancel()
        if bytes_per_second is not None or history.position is None:
            history.started_ms = self._clock.wall_ms()
            history.position = None
        self._requested_rate = bytes_per_second
        self._read_bytes = self._total_bytes = self._unchecked = 0
        comparison = self._comparison.begin_pass(self._pace, bytes_per_second)
        self._coverage = comparison.coverage
        self._last_read = None
        running = None if bytes_per_second is None else RunningPass(bytes_per_second, self._will_read)
        self._comparison.responder.running_pass = running
        self._task = asyncio.get_running_loop().create_task(self._run(comparison), name="scrubber")

    def _will_read(self, name: TopicPartition) -> bool:
        """Whether a scrub is running here and has not finished the partition `name` yet.

        To compare the replicas, a scrub on another broker asks this broker for the partition's digests. If the local
        scrub has not computed the digests yet, the other broker may be told to ask again later. All brokers read the
        partitions in the same order, so two scrubs never wait for each other.
        """
        return self._is_running and (self._last_read is None or _order(*name) > _order(*self._last_read))

    async def stop(self) -> None:
        if self._task is not None:
            self._task.cancel()
            await asyncio.wait((self._task,))

    async def _run(self, comparison: PassComparison) -> None:
        history = self._history.content
        resumed = self._history.content.position
        names = sorted(self._manager.by_name, key=lambda each: _order(*each))
        self._total_bytes = sum(each.log.size_bytes for each in self._manager)
        if not await self._scrub_metadata():
            self._unchecked += 1
        for name in names:
            replica = self._manager.find(*name)
            if replica is not None and (resumed is None or _order(*name) >= _order(*resumed[:2])):
                offset = resumed[2] if resumed is not None and resumed[:2] == name else 0
                scrubbed = comparison.begin_log(replica, offset)
                if not await self._scrub(replica, offset, scrubbed):
                    self._unchecked += 1
                if scrubbed is not None:
                    comparison.end_log(scrubbed)
                self._last_read = name
                if comparison.is_batch_full:
                    await self._compare(comparison)
                await asyncio.sleep(0)
        self._comparison.responder.running_pass = None
        await self._compare(comparison)
        self._unchecked += await self._repairs.wait_for_attempts() + self._manager.offline_count
        history.finished_ms = self._clock.wall_ms()
        history.position = None
        self._report_skipped()
        await self._history.store()
        logger.info(
            "The scrubber has read %d bytes; %d holes are left, and replicas differ in %d partitions",
            self._read_bytes,
            self._repairs.holes,
            self._repairs.count_differences(),
        )

    async def _compare(self, comparison: PassComparison) -> None:
        if comparison.has_damage:
            await self._repairs.wait_for_attempts()  # The repaired segments can then be compared too.
        await comparison.compare_batch()

    async def _scrub(self, replica: Replica, offset: int, scrubbed: ScrubbedLog | None) -> bool:
        """Checks the replica's segments from `offset` on for damage, and collects their digests for the comparison with
        other replicas. Returns whether all of these segments could be read.
        """
        from broker.repair.log_repair import LogChangedError, LogRepair  # Most test nodes never need it.

        name = str(replica.topic_partition)
        skipped = self._history.content.skipped
        problem = skipped.get(name) if offset else None
        end_offset = replica.log.log_end_offset
        repair = LogRepair(self._manager, replica, self._repairs.note_repair)
        is_complete = problem is None
        attempts = 0
        while offset < end_offset and not replica.is_stopped:
            await self._note_position(replica, offset)
            segments = replica.log.segments
            number = floor_of(segments, offset)
            segment = segments[number]
            segment_end = segments[number + 1].base_offset if number + 1 < len(segments) else end_offset
            part = None if scrubbed is None else scrubbed.digests.begin_part(offset, segment_end)
            is_intact = False
            try:
                report = await repair.verify(segment, self._on_read, part)
                is_intact = not (report.holes or segment.holes)
                if report.holes or report.doubts or report.has_wrong_indexes or segment.holes:
                    self._repairs.request(replica, segment.base_offset)
            except (LogChangedError, OSError, ApiError, StorageError) as error:
                attempts += 1
                is_disk_failing = isinstance(error, OSError) and error.errno in UNREADABLE
                if is_disk_failing:
                    self._repairs.request(replica, segment.base_offset)  # It takes the directory offline.
                elif attempts < ATTEMPTS_MAX:
                    repair = LogRepair(self._manager, replica, self._repairs.note_repair)
                    continue
                # A segment that is replaced again and again is verified by the compaction that does it.
                if not isinstance(error, LogChangedError):
                    problem = problem or f"the scrubber could not check {segment.path()}: {error}"
                    skipped[name] = problem
                is_complete = False
            if scrubbed is not None and part is not None:
                scrubbed.add_segment(part, segment.size, is_intact=is_intact)
            attempts = 0
            offset = segment_end
        if problem is None:
            skipped.pop(name, None)
        return is_complete

    def _report_skipped(self) -> None:
        history = self._history.content
        for name in list(history.skipped):
            topic, _, partition = name.rpartition("-")
            if self._manager.find(topic, int(partition)) is None:
                del history.skipped[name]
        self._manager.safeguards.replace(Reason.SCRUB_INCOMPLETE, history.skipped)

    async def _note_position(self, replica: Replica, offset: int) -> None:
        self._history.content.position = (*replica.topic_partition, offset)
        if self._clock.monotonic() - self._stored_s > STORE_INTERVAL_S:
            self._stored_s = self._clock.monotonic()
            await self._history.store()
        await self._pace(SEGMENT_COST_BYTES)

    async def _on_read(self, size: int) -> None:
        self._read_bytes += size
        await self._pace(size)

    async def _pace(self, size: int) -> None:
        requested = self._requested_rate
        if rate := self._config().barnabas_scrub_max_bytes_per_second if requested is None else requested:
            await asyncio.sleep(size / rate)
