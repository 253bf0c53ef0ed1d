"""Stores when the broker last ran, so that its next start can notice a clock that is far ahead.

The file is in the first log directory. It also has the rest of a pause of retention
(`broker/environment/retention_clock.py`). Without that, a restart with the same wrong clock would seem to follow the
last run at once, and would delete the records.
"""

from __future__ import annotations

import asyncio
from contextlib import suppress
from typing import Final

import msgspec

from broker.environment.environment import Executor
from broker.environment.retention_clock import ClockReading, RetentionClock
from protocol.errors import StorageError
from protocol.extensions.files import LAST_RUN
from storage.checkpoints import CLEAN_SHUTDOWN, RECOVERY_POINT_CHECKPOINT, REPLICATION_OFFSET_CHECKPOINT
from storage.directory import LogDirectories
from storage.files import Files

_CHECK_INTERVAL_S: Final = 60.0
_WRITE_INTERVAL_MS: Final = 3_600_000


class LastRunFile:
    def __init__(self, files: Files, executor: Executor, clock: RetentionClock, directories: LogDirectories) -> None:
        self._files = files
        self._executor = executor
        self._clock = clock
        self._directories = directories
        self._stored: ClockReading | None = None
        self._task: asyncio.Task[None] | None = None

    async def load(self) -> None:
        """Tells the retention clock when the last run ended. Call this before loading the logs rewrites checkpoints."""
        self._stored = await self._executor.run(self._read)
        last = self._stored or await self._executor.run(self._estimate)
        if last is not None:
            self._clock.continue_from(last, self._is_disk_low)
        await self._update()

    def start(self) -> None:
        self.stop()
        self._task = asyncio.get_running_loop().create_task(self._keep_updating(), name="time of the last run")

    def stop(self) -> None:
        if self._task is not None:
            self._task.cancel()

    async def _keep_updating(self) -> None:
        while True:
            await asyncio.sleep(_CHECK_INTERVAL_S)
            await self._update()

    async def _update(self) -> None:
        """Writes the file at every call during a pause, and otherwise once an hour."""
        reading, stored = self._clock.read(), self._stored
        is_recent = stored is not None and abs(reading.wall_ms - stored.wall_ms) < _WRITE_INTERVAL_MS
        if stored is not None and is_recent and not (reading.pause_s or stored.pause_s):
            return
        with suppress(OSError, StorageError):  # The logs report the disk's trouble, and an older time is safe.
            for directory in self._directories.online[:1]:
                data = msgspec.json.encode(reading)
                await self._executor.run(self._files.write_atomically, directory.file(LAST_RUN), data)
            self._stored = reading

    def _read(self) -> ClockReading | None:
        for directory in self._directories.online[:1]:
            with suppress(OSError, ValueError, msgspec.DecodeError):
                return msgspec.json.decode(self._files.read_bytes(directory.file(LAST_RUN)), type=ClockReading)
        return None

    def _estimate(self) -> ClockReading | None:
        """Dates the last run by the files that Apache Kafka and earlier releases write too. A new node has none."""
        times_ms = []
        for directory in self._directories.online:
            for name in (CLEAN_SHUTDOWN, RECOVERY_POINT_CHECKPOINT, REPLICATION_OFFSET_CHECKPOINT):
                with suppress(OSError):
                    times_ms.append(self._files.modified_ms(directory.file(name)))
        return ClockReading(max(times_ms), max(times_ms)) if times_ms else None

    def _is_disk_low(self) -> bool:
        return any(directory.space.is_low for directory in self._directories.online)
