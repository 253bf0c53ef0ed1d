"""Log directories whose writes are slow: which they are, and the thread that works on the logs of one instead of the
loop.

Normally an append costs some microseconds in the page cache, and a hop to a thread would cost more. But beside a
sync, or on a disk that hangs, the same write takes milliseconds, and everything else on the loop with it.
`SlowDirectories` notices that, and for as long as it lasts `DirectoryThread` does what changes the logs there. One hop
serves all that came in a turn of the loop, or while the thread was at work, whatever partition it is for.

Counterpart: none; Kafka's request threads wait for the disk one by one.
"""

from __future__ import annotations

import asyncio
from collections import deque
from collections.abc import Callable
from itertools import islice
from typing import Any, Final, NamedTuple, TypeAlias

from broker.environment.environment import Clock, Executor

SLOW_WRITE_S: Final = 0.02
SUSPECT_FOR_S: Final = 30.0
SLOW_FOR_S: Final = 5.0
"""How long a directory counts as slow after its last slow write."""
STRETCH_S: Final = 0.005
"""How long the thread works before it tells the loop what is done."""

Starved: TypeAlias = Callable[[], float]
"""Tells for how many seconds this thread has been ready to run and had no processor."""


class SlowDirectories:
    """Knows which log directories are slow.

    A write that takes long makes its directory suspect. Another such write makes it slow, if the thread waited for the
    disk and not for a processor."""

    def __init__(self, clock: Clock, starved: Starved) -> None:
        self._clock = clock
        self._starved = starved
        self.suspects: dict[str, float] = {}
        """Until when each directory is suspect. `slow` has the same for slow ones."""
        self.slow: dict[str, float] = {}

    def before_write(self, log_dir: str) -> tuple[float, float]:
        """Returns what `after_write` needs to know on the same thread: the time, and for how long the thread has had no
        processor until now, or -1 where that does not matter."""
        before_s = self._clock.monotonic()
        if self.suspects and _is_until(self.suspects, log_dir, before_s):
            return before_s, self._starved()
        return before_s, -1.0

    def after_write(self, log_dir: str, before: tuple[float, float]) -> None:
        """Takes note of how long a write took. To be called on the loop's thread."""
        before_s, starved_s = before
        now_s = self._clock.monotonic()
        if now_s - before_s > SLOW_WRITE_S:
            is_slow = starved_s >= 0 and now_s - before_s - (self._starved() - starved_s) > SLOW_WRITE_S
            self.took_long(log_dir, now_s, is_slow=is_slow)

    def took_long(self, log_dir: str, now_s: float, *, is_slow: bool) -> None:
        if is_slow:
            self.slow[log_dir] = now_s + SLOW_FOR_S
        self.suspects[log_dir] = now_s + SUSPECT_FOR_S

    def is_slow(self, log_dir: str) -> bool:
        return _is_until(self.slow, log_dir, self._clock.monotonic())


def _is_until(until: dict[str, float], log_dir: str, now_s: float) -> bool:
    until_s = until.get(log_dir)
    if until_s is None:
        return False
    if now_s < until_s:
        return True
    del until[log_dir]
    return False


class WorkResult(NamedTuple):
    """What work on a directory's thread returned, or the error that it raised."""

    value: Any
    error: Exception | None


class _Work(NamedTuple):
    do: Callable[[], Any]
    done: Callable[[WorkResult | None], None]


class DirectoryThread:
    """Does work on the logs of one directory, in the order in which it comes."""

    def __init__(self, log_dir: str, executor: Executor, clock: Clock, slow: SlowDirectories, starved: Starved) -> None:
        self._log_dir = log_dir
        self._lane = executor.lane(log_dir)
        self._clock = clock
        self._slow = slow
        self._starved = starved
        self._waiting: deque[_Work] = deque()
        self._is_busy = False

    def run(self, do: Callable[[], Any], done: Callable[[WorkResult | None], None]) -> None:
        """Does the work, and tells `done` on the loop what came of it. None means that the work has not been done and
        never will."""
        self._waiting.append(_Work(do, done))
        if not self._is_busy:
            self._is_busy = True
            asyncio.get_running_loop().call_soon(self._start)

    async def finish(self) -> None:
        """Waits until there is nothing left to do."""
        while self._waiting:
            turn = asyncio.Event()
            self.run(lambda: None, lambda _, turn=turn: turn.set())  # type: ignore[misc]
            await turn.wait()

    def _start(self) -> None:
        self._lane.run(self._do, tuple(self._waiting)).add_done_callback(self._done)

    def _do(self, works: tuple[_Work, ...]) -> tuple[list[WorkResult], float]:
        """Does as much work as fits into a stretch, on the thread. Returns the outcomes, and when the last slow write
        was, or 0."""
        outcomes: list[WorkResult] = []
        slow_s = 0.0
        now_s = self._clock.monotonic()
        end_s = now_s + STRETCH_S
        for work in works:
            before_s, starved_s = now_s, self._starved()
            try:
                outcomes.append(WorkResult(work.do(), None))
            except Exception as error:
                outcomes.append(WorkResult(None, error))
            now_s = self._clock.monotonic()
            if now_s - before_s - (self._starved() - starved_s) > SLOW_WRITE_S:
                slow_s = now_s
            if now_s >= end_s:
                break
        return outcomes, slow_s

    def _done(self, future: asyncio.Future[tuple[list[WorkResult], float]]) -> None:
        if future.cancelled():
            works, self._waiting, self._is_busy = self._waiting, deque(), False  # The node stops.
            for work in works:
                work.done(None)
            return
        outcomes, slow_s = future.result()
        works = deque(islice(self._waiting, len(outcomes)))
        for _ in outcomes:
            self._waiting.popleft()
        if slow_s:
            self._slow.took_long(self._log_dir, slow_s, is_slow=True)
        if self._waiting:
            self._start()
        else:
            self._is_busy = False
        for work, outcome in zip(works, outcomes, strict=True):
            work.done(outcome)
