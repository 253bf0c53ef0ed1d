"""Runs log compaction in the node's own process.

This is for nodes that use a simulated or in-memory file system and clock.
"""

from __future__ import annotations

import asyncio
import math
from collections.abc import Generator, Iterator
from typing import TYPE_CHECKING

from broker.environment.compactors import CompactionError, Report
from storage.compaction.compact import compact
from storage.compaction.job import CompactionJob
from storage.compaction.throttle import Throttle
from storage.leftovers import remove_cleaned

if TYPE_CHECKING:
    from broker.environment.environment import Environment


class LocalCompactor:
    """Runs log compaction inside the node's process, using the node's executor and file system. Each step of a
    compaction pass is a separate job on the executor, so the pass can be stopped between steps."""

    def __init__(self, environment: Environment) -> None:
        self._files = environment.files
        self._clock = environment.clock
        self._lane = environment.executor.lane("compaction")
        self._steps: Generator[Report | None] | None = None
        self._pauses_s: list[float] = []
        """The pauses that compaction's I/O rate limit has requested. The event loop waits them out after each step of
        the compaction, so that no thread has to sleep."""
        self._throttle = Throttle(math.inf, self._clock.monotonic, self._pauses_s.append)

    @property
    def is_gone(self) -> bool:
        return False

    async def begin(self, job: CompactionJob) -> None:
        self._throttle.bytes_per_second = job.max_bytes_per_second
        self._steps = self._pass(job)

    def _pass(self, job: CompactionJob) -> Generator[Report | None]:
        remove_cleaned(self._files, job.directory)
        yield from compact(self._files, job, self._throttle)

    async def report(self) -> Report:
        assert self._steps is not None
        while True:
            try:
                found = await self._lane.run(_advance, self._steps)
            except Exception as error:
                raise CompactionError(str(error)) from error
            if found is not None:
                return found
            pause_s = sum(self._pauses_s)
            self._pauses_s.clear()
            await asyncio.sleep(pause_s)

    def limit(self, bytes_per_second: float) -> None:
        self._throttle.bytes_per_second = bytes_per_second

    async def end(self) -> None:
        if self._steps is not None:
            await self._lane.run(self._steps.close)


def _advance(steps: Iterator[Report | None]) -> Report | None:
    for report in steps:
        return report
    raise CompactionError("the pass was stopped")
