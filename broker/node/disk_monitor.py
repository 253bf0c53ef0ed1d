"""Measures the free space of a node's directories, and logs when a disk is full. Also maintains the placeholder files
that reserve disk space (storage/disk_space.py)."""

from __future__ import annotations

import asyncio
import logging
import os
from collections.abc import Callable, Collection
from contextlib import suppress
from functools import partial
from typing import Final

from broker.environment.environment import Clock, Executor
from broker.environment.periodic import PeriodicJobs
from broker.environment.time_slicing import TimeSlicer
from broker.node.disk_forecast import STEP_S, WINDOW_S, DiskForecast
from broker.node.log_growth import STEPS_PER_DAY, LogSample
from common.log_throttle import LogThrottle
from storage.disk_space import DiskSpace
from storage.log import Log

logger = logging.getLogger(__name__)

CHECK_INTERVAL_S: Final = 5.0
LOG_INTERVAL_S: Final = 60.0


class DiskMonitor:
    def __init__(
        self,
        spaces: Collection[DiskSpace],
        clock: Clock,
        executor: Executor,
        log_dirs: Collection[str],
        list_logs: Callable[[], list[Log]],
    ) -> None:
        """Creates the monitor. `log_dirs` are the directories that hold partitions. Any other directory in `spaces`
        holds only the metadata log."""
        self._log_dirs = log_dirs
        self._list_logs = list_logs
        self._spaces = spaces
        self._clock = clock
        self._executor = executor
        self._jobs = PeriodicJobs()
        self._throttle = LogThrottle(LOG_INTERVAL_S)
        self._logged_as_full: set[str] = set()
        self._forecasts = {space.path: DiskForecast() for space in spaces}

    async def start(self) -> None:
        enabled = [space for space in self._spaces if space.is_enabled]
        if enabled:
            await asyncio.gather(*map(self._check, enabled))
        for space in enabled:
            # Each has its own job, so that a disk that hangs delays no other.
            self._jobs.start(f"disk space of {space.path}", CHECK_INTERVAL_S, partial(self._check, space))
        for space in self._spaces:
            self._jobs.start(f"disk forecast of {space.path}", STEP_S, partial(self._sample, space))
            self._jobs.start(f"log growth of {space.path}", WINDOW_S / STEPS_PER_DAY, partial(self._sample_logs, space))

    async def stop(self) -> None:
        await self._jobs.stop()

    def predict_full_in_s(self) -> dict[str, float | None]:
        """Returns the predicted seconds until each directory is full, by path. The value is None for a directory that
        is not expected to fill. Directories without enough history are left out.
        """
        return {path: each.predict_full_in_s() for path, each in self._forecasts.items() if each.has_history}

    async def _sample(self, space: DiskSpace) -> None:
        with suppress(OSError):
            _, free_bytes = await self._executor.lane(f"{space.path}:space").run(space.measure)
            self._forecasts[space.path].add(self._clock.monotonic(), free_bytes)

    async def _sample_logs(self, space: DiskSpace) -> None:
        growth = self._forecasts[space.path].logs
        slicer = TimeSlicer(self._clock)
        with suppress(OSError):
            _, free_bytes = await self._executor.lane(f"{space.path}:space").run(space.measure)
            for log in self._list_logs():
                if os.path.dirname(log.directory) == os.path.normpath(space.path):
                    growth.add_log(
                        log.directory, LogSample({each.base_offset: each.size for each in log.segments}, log.config)
                    )
                await slicer.pause()
            growth.finish_sample(free_bytes)

    async def _check(self, space: DiskSpace) -> None:
        with suppress(OSError):  # The logs report a disk that has failed.
            await self._executor.lane(f"{space.path}:space").run(space.maintain)
        if not space.is_full:
            if space.path in self._logged_as_full:
                self._logged_as_full.remove(space.path)
                logger.info("the disk of %s has free space again", space.path)
        elif space.path not in self._logged_as_full and self._throttle.is_due(space.path, self._clock.monotonic()):
            self._logged_as_full.add(space.path)
            if space.path in self._log_dirs:
                logger.error(
                    "the disk of %s is full, so records are rejected. Free space with `barnabas topic delete`, "
                    "`barnabas topic trim` or a lower retention.ms",
                    space.path,
                )
            else:
                logger.error(
                    "the disk of %s is full, so the metadata log uses its reserve. Remove other files, or enlarge it",
                    space.path,
                )
