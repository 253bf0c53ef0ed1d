"""The free space of the log directories, queried off the event loop so that a hung disk blocks nothing."""

from __future__ import annotations

import asyncio
from collections.abc import Iterable
from typing import Final

from broker.environment.environment import Executor
from storage.directory import LogDirectories

PATIENCE_S: Final = 1.0

Space = tuple[int, int]
"""(total, usable), in bytes."""


class DiskSpace:
    def __init__(self, directories: LogDirectories, executor: Executor) -> None:
        self._directories = directories
        self._executor = executor
        self._pending: dict[str, asyncio.Future[Space]] = {}

    async def of(self, paths: Iterable[str]) -> dict[str, Space]:
        """Returns the space of the directories whose disks respond. A disk with a pending query is not queried
        again."""
        for path in paths:
            requested = self._pending.get(path)
            if requested is None or requested.done():
                lane = self._executor.lane(f"{path}:space")
                self._pending[path] = lane.run(self._directories.disk_usage, path)
        if self._pending:
            await asyncio.wait(self._pending.values(), timeout=PATIENCE_S)
        completed = {
            path: requested
            for path, requested in self._pending.items()
            if requested.done() and not requested.cancelled()
        }
        return {path: requested.result() for path, requested in completed.items() if requested.exception() is None}
