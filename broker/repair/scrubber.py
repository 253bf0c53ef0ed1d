"""Reads all segments of this broker in turn, at a limited rate, and hands those that look wrong to the repair service.

Internal topics come first. A pass continues after a restart.
"""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Awaitable, Callable
from typing import Final

from broker.repair.history import DAY_MS, HistoryFile
from broker.repair.service import RepairService
from broker.replication.replica import Replica
from broker.replication.replica_manager import ReplicaManager
from config.node_config import NodeConfig
from protocol.errors import ApiError, StorageError
from protocol.extensions.scrub_status import ScrubStatus
from protocol.internal_topics import INTERNAL_TOPICS
from storage.readable_log import floor_of

logger = logging.getLogger(__name__)

FIRST_DELAY_S: Final = 600.0
"""A node that has just started has other work, and most test nodes are gone by then."""
STORE_INTERVAL_S: Final = 60.0
SEGMENT_COST_BYTES: Final = 64 << 10
"""Opening a segment counts as this much, so that thousands of small ones are spread out too."""
ATTEMPTS_MAX: Final = 5


def _order(topic: str, partition: int) -> tuple[bool, str, int]:
    return topic not in INTERNAL_TOPICS, topic, partition


class Scrubber:
    def __init__(
        self,
        manager: ReplicaManager,
        repairs: RepairService,
        history: HistoryFile,
        config: Callable[[], NodeConfig],
        scrub_metadata: Callable[[], Awaitable[bool]],
    ) -> None:
        """`scrub_metadata` returns whether the metadata log is intact, or is so again."""
        self._manager = manager
        self._clock = manager.clock
        self._repairs = repairs
        self._history = history
        self._config = config
        self._scrub_metadata = scrub_metadata
        self._started_s = self._stored_s = self._clock.monotonic()
        self._task: asyncio.Task[None] | None = None
        self._requested_rate: int | None = None
        self._read_bytes = self._total_bytes = self._unchecked = 0

    @property
    def _is_running(self) -> bool:
        return self._task is not None and not self._task.done()

    def status(self) -> ScrubStatus:
        history, now_ms = self._history.content, self._clock.wall_ms()
        allowed_ms = max(2 * self._config().barnabas_scrub_interval_ms, DAY_MS)
        is_up_for_long = self._clock.monotonic() - self._started_s > DAY_MS / 1000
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
            holes=self._repairs.holes,
            unchecked=self._unchecked,
        )

    def follow_schedule(self) -> None:
        """Call this periodically."""
        history, interval_ms = self._history.content, self._config().barnabas_scrub_interval_ms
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
        """With a rate, or 0 for no limit, a new pass replaces the current one."""
        history = self._history.content
        if self._task is not None:
            self._task.cancel()
        if bytes_per_second is not None or history.position is None:
            history.started_ms, history.position = self._clock.wall_ms(), None
        self._requested_rate = bytes_per_second
        self._read_bytes = self._total_bytes = self._unchecked = 0
        self._task = asyncio.get_running_loop().create_task(self._run(), name="scrubber")

    async def stop(self) -> None:
        if self._task is not None:
            self._task.cancel()
            await asyncio.wait((self._task,))

    async def _run(self) -> None:
        history, resumed = self._history.content, self._history.content.position
        names = sorted(self._manager.by_name, key=lambda each: _order(*each))
        self._total_bytes = sum(each.log.size_bytes for each in self._manager)
        self._unchecked += not await self._scrub_metadata()
        for name in names:
            replica = self._manager.find(*name)
            if replica is not None and (resumed is None or _order(*name) >= _order(*resumed[:2])):
                offset = resumed[2] if resumed is not None and resumed[:2] == name else 0
                self._unchecked += not await self._scrub(replica, offset)
                await asyncio.sleep(0)
        self._unchecked += await self._repairs.wait_for_attempts() + self._manager.offline_count
        history.finished_ms, history.position = self._clock.wall_ms(), None
        await self._history.store()
        logger.info("The scrubber has read %d bytes; %d holes are left", self._read_bytes, self._repairs.holes)

    async def _scrub(self, replica: Replica, offset: int) -> bool:
        """Returns whether the log was read to its end."""
        from broker.repair.log_repair import LogChangedError, LogRepair  # Most test nodes never need it.

        end_offset, problem = replica.log.log_end_offset, ""
        for _ in range(ATTEMPTS_MAX):
            log, repair = replica.log, LogRepair(self._manager, replica, self._repairs.note_repair)
            try:
                while offset < end_offset and not replica.is_stopped:
                    segments = log.segments
                    number = floor_of(segments, offset)
                    segment = segments[number]
                    await self._note_position(replica, offset)
                    report = await repair.verify(segment, self._on_read)
                    if report.holes or report.doubts or report.has_wrong_indexes or segment.holes:
                        self._repairs.request(replica, segment.base_offset)
                    offset = segments[number + 1].base_offset if number + 1 < len(segments) else end_offset
                return True
            except (LogChangedError, OSError, ApiError, StorageError) as error:
                problem = str(error) or "it keeps changing"
        logger.info("%s could not be scrubbed: %s", replica.topic_partition, problem)
        return False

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
