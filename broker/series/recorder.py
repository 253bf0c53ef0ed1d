"""Takes a sample at each full minute of the wall clock, so that all brokers sample at once, and one at the stop.

It uses timers instead of a task, because the stop must finish a sample without waiting.
"""

from __future__ import annotations

import asyncio
from collections.abc import Generator
from typing import Final

from broker.environment.environment import Clock
from broker.environment.time_slicing import SLICE_S, run_to_completion, run_until
from broker.series.history import TIMING_TOLERANCE, Catalog, SeriesHistory
from broker.series.persister import SeriesPersister
from broker.series.sampler import SeriesSampler

LOAD_DELAY_S: Final = 2.0
"""The rest of the node's start comes first."""


class SeriesRecorder:
    def __init__(
        self, history: SeriesHistory, sampler: SeriesSampler, persister: SeriesPersister | None, clock: Clock
    ) -> None:
        """Starts recording."""
        self._history = history
        self._sampler = sampler
        self._persister = persister
        self._clock = clock
        self._loop = asyncio.get_running_loop()
        self._sampled_s = clock.monotonic()
        self._steps: Generator[None, None, None] | None = None
        self._load_timer = None if persister is None else self._loop.call_later(LOAD_DELAY_S, persister.load)
        history.catalog = Catalog(starts_ms=(clock.wall_ms(),))
        self._schedule(clock.wall_ms() // history.interval_ms)

    def stop(self) -> None:
        self._timer.cancel()
        if self._load_timer is not None:
            self._load_timer.cancel()
        if self._steps is not None:
            run_to_completion(self._steps)
        run_to_completion(self._record(self._clock.wall_ms() // self._history.interval_ms, is_last=True))

    def _schedule(self, minute: int) -> None:
        interval_ms = self._history.interval_ms
        self._history.open_minute = minute
        # The clock may have stepped back during the sample.
        delay_ms = min((minute + 1) * interval_ms - self._clock.wall_ms(), 2 * interval_ms)
        self._timer: asyncio.Handle = self._loop.call_later(delay_ms / 1000, self._begin_sample)

    def _begin_sample(self) -> None:
        minutes = self._clock.wall_ms() / self._history.interval_ms
        next_minute = int(minutes + TIMING_TOLERANCE)
        self._steps = self._record(next_minute - 1, ends_minute=minutes - next_minute <= TIMING_TOLERANCE)
        self._run_slice(self._steps, next_minute)

    def _run_slice(self, steps: Generator[None, None, None], next_minute: int) -> None:
        is_over = True  # An exception ends only this sample.
        try:
            is_over = run_until(steps, self._clock, self._clock.monotonic() + SLICE_S)
        finally:
            if is_over:
                self._steps = None
                self._schedule(next_minute)
            else:
                self._timer = self._loop.call_soon(self._run_slice, steps, next_minute)

    def _record(self, minute: int, *, ends_minute: bool = False, is_last: bool = False) -> Generator[None, None, None]:
        before_s, self._sampled_s = self._sampled_s, self._clock.monotonic()
        frame, names = yield from self._sampler.sample(minute, self._sampled_s - before_s, ends_minute=ends_minute)
        self._history.catalog = self._history.catalog.merge(names)
        changed = self._history.add_sample(frame)
        if self._persister is not None:
            self._persister.save(changed, is_last=is_last)
