"""Takes a sample at each full minute of the wall clock, so that all brokers sample at the same time.

The sample that is due at 12:01 covers the minute from 12:00. A process pause or a clock jump may delay the sample, but
it is still stored under 12:00.

A last sample is taken at shutdown. That sample must be taken synchronously, so the recorder uses timers instead of a
task.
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
"""How long to wait before loading the series file, so that the rest of the node starts first."""


class SeriesRecorder:
    def __init__(
        self, history: SeriesHistory, sampler: SeriesSampler, persister: SeriesPersister | None, clock: Clock
    ) -> None:
        """Starts recording the time series, and schedules loading the earlier history from the file."""
        self._history = history
        self._sampler = sampler
        self._persister = persister
        self._clock = clock
        self._loop = asyncio.get_running_loop()
        self._sampled_s = clock.monotonic()
        self._steps: Generator[None] | None = None
        self._next_minute = 0
        """The number of the minute to record after the current sample is finished.

        For example, the sample at 12:01 covers the minute from 12:00. While that sample is being taken, the next minute
        to record is the one from 12:01.
        """
        self._load_timer = None if persister is None else self._loop.call_later(LOAD_DELAY_S, persister.load)
        history.read_unsampled = sampler.read_unsampled
        history.catalog = Catalog(starts_ms=(clock.wall_ms(),))
        self._schedule(clock.wall_ms() // history.interval_ms)

    def stop(self) -> None:
        self._timer.cancel()
        if self._load_timer is not None:
            self._load_timer.cancel()
        if self._steps is not None:
            run_to_completion(self._steps)
            self._history.open_minute = self._next_minute
        run_to_completion(self._record(is_last=True))

    def _schedule(self, minute: int) -> None:
        interval_ms = self._history.interval_ms
        self._history.open_minute = minute
        # The clock may have stepped back during the sample.
        delay_ms = min((minute + 1) * interval_ms - self._clock.wall_ms(), 2 * interval_ms)
        self._due_s = self._clock.monotonic() + max(0, delay_ms) / 1000
        self._timer: asyncio.Handle = self._loop.call_later(delay_ms / 1000, self._begin_sample)

    def _begin_sample(self) -> None:
        minutes = self._clock.wall_ms() / self._history.interval_ms
        self._next_minute = int(minutes + TIMING_TOLERANCE)
        is_on_time = abs(minutes - (self._history.open_minute + 1)) <= TIMING_TOLERANCE
        self._steps = self._record(ends_minute=is_on_time)
        self._run_slice(self._steps)

    def _run_slice(self, steps: Generator[None]) -> None:
        is_over = True  # An exception ends only this sample.
        try:
            is_over = run_until(steps, self._clock, self._clock.monotonic() + SLICE_S)
        finally:
            if is_over:
                self._steps = None
                self._schedule(self._next_minute)
            else:
                self._timer = self._loop.call_soon(self._run_slice, steps)

    def _record(self, *, ends_minute: bool = False, is_last: bool = False) -> Generator[None]:
        before_s, self._sampled_s = self._sampled_s, self._clock.monotonic()
        # A very late timer means that the process was paused. It served nobody then, so that time would dilute rates.
        was_paused = (self._sampled_s - self._due_s) * 1000 > TIMING_TOLERANCE * self._history.interval_ms
        counted_s = (self._due_s if was_paused else self._sampled_s) - before_s
        period, names = yield from self._sampler.sample(self._history.open_minute, counted_s, ends_minute=ends_minute)
        self._history.add_names(names)
        changed = self._history.add_sample(period)
        if self._persister is not None:
            self._persister.save(changed, is_last=is_last)
