"""Detects slow log directories, and moves their writes from the event loop to a thread.

An append to the page cache normally takes microseconds, which is less than it takes to hand the append to a thread. So
appends run on the event loop. But during a sync, or on a hung disk, the same append takes milliseconds and stalls the
whole loop. `SlowDirectories` detects such writes, and marks the directory as slow.

While a directory is slow, its `DirectoryThread` performs all changes to the directory's logs. The work of all
partitions is handed to the thread together: everything that arrived in one loop iteration, or while the thread was
busy.

Kafka has no counterpart: its request threads block on the disk.
"""

from __future__ import annotations

import asyncio
import math
from collections import deque
from collections.abc import Callable
from itertools import islice
from typing import Any, Final, NamedTuple

from broker.environment.environment import Clock, Executor, ThreadWaits
from storage.disk_timer import DiskTimer

SLOW_WRITE_S: Final = 0.02
SUSPECT_FOR_S: Final = 30.0
SLOW_FOR_FACTOR: Final = 10
SLOW_FOR_S: Final = 5.0
"""The longest time that a log directory counts as slow after its last slow write.

Each slow write adds SLOW_FOR_FACTOR times its own duration to the directory's slow period. For example, a write of
30 ms adds 0.3 s. The remaining period never exceeds SLOW_FOR_S.

During the slow period, the directory's writes run on a thread. There, a small write takes three times as much CPU time
as on the event loop, so the period should be short.
"""
WAITS_SAMPLE_S: Final = 0.001
"""How long the event loop caches its thread's wait counters (`ThreadWaits`).

Comparing the counters before and after a write shows whether the write waited for the disk or for a CPU. But reading
the counters takes longer than a small write. So the loop does not read them before every write, and reuses a recent
reading instead. That adds an error of at most `WAITS_SAMPLE_S` to the measured wait.
"""
STRETCH_S: Final = 0.005
"""The longest time that a slow log directory's thread works on its queue before it reports the results to the event
loop.
"""

type ReadWaits = Callable[[], ThreadWaits]
"""A function that returns the calling thread's wait counters. They show whether a write waited for the disk or a CPU.
"""


def _waited_for_disk(took_s: float, before: ThreadWaits, after: ThreadWaits) -> bool:
    # A thread that waits for a disk sleeps. One whose virtual machine is paused by its host neither sleeps nor is in
    # the run queue.
    has_slept = after.sleeps is None or after.sleeps != before.sleeps
    return has_slept and took_s - (after.run_queue_s - before.run_queue_s) > SLOW_WRITE_S


class SlowDirectories:
    """Tracks which log directories are slow.

    One long write makes a directory *suspect*. A second long write makes it *slow*, if the thread was waiting for the
    disk and not for a CPU.
    """

    def __init__(self, clock: Clock, read_waits: ReadWaits) -> None:
        self._clock = clock
        self._read_waits = read_waits
        self._sampled_s = -math.inf
        self._waits: ThreadWaits | None = None
        self.suspects: dict[str, float] = {}
        """The log directories that have recently had one long write. Each maps to a deadline. A second long write
        before that deadline can mark the directory as slow.
        """
        self.slow: dict[str, float] = {}

    def time_write[T](self, log_dir: str, write: Callable[[], T]) -> T:
        """Runs a write on the event loop, and records how long it took.

        The fast paths time their own writes. All other writes on the event loop use this method.
        """
        before = self.before_write(log_dir)
        try:
            return write()
        finally:
            self.after_write(log_dir, before)

    def before_write(self, log_dir: str) -> tuple[float, ThreadWaits | None]:
        """Starts timing a write. Pass the result to `after_write` on the same thread. The result holds the current
        time. If the directory has had a long write recently, the result also holds the thread's wait counters.
        """
        before_s = self._clock.monotonic()
        if not (self.suspects and _is_until(self.suspects, log_dir, before_s)):
            return before_s, None
        if before_s - self._sampled_s >= WAITS_SAMPLE_S:
            self._sampled_s, self._waits = before_s, self._read_waits()
        return before_s, self._waits

    def after_write(self, log_dir: str, before: tuple[float, ThreadWaits | None]) -> None:
        """Records how long a write took. Call this on the loop's thread."""
        before_s, waits = before
        now_s = self._clock.monotonic()
        if now_s - before_s > SLOW_WRITE_S:
            is_slow = waits is not None and _waited_for_disk(now_s - before_s, waits, self._read_waits())
            self.took_long(log_dir, now_s - before_s, is_slow=is_slow)

    def took_long(self, log_dir: str, took_s: float, *, is_slow: bool) -> None:
        now_s = self._clock.monotonic()
        if is_slow:
            until_s = max(now_s, self.slow.get(log_dir, now_s)) + SLOW_FOR_FACTOR * took_s
            self.slow[log_dir] = min(until_s, now_s + SLOW_FOR_S)
        self.suspects[log_dir] = now_s + SUSPECT_FOR_S

    def is_slow(self, log_dir: str) -> bool:
        """Whether the log directory currently counts as slow.

        This also cleans up `slow`, the dictionary of slow directories, by removing those whose slow period has ended.
        The cleanup matters because the Produce fast path stays disabled until `slow` is empty.
        """
        now_s = self._clock.monotonic()
        return log_dir in [each for each in list(self.slow) if _is_until(self.slow, each, now_s)]


def _is_until(until: dict[str, float], log_dir: str, now_s: float) -> bool:
    until_s = until.get(log_dir)
    if until_s is None:
        return False
    if now_s < until_s:
        return True
    del until[log_dir]
    return False


class WorkResult(NamedTuple):
    """The outcome of a function that ran on a log directory's thread: its return value or its exception."""

    value: Any
    error: Exception | None


class _Work(NamedTuple):
    do: Callable[[], Any]
    done: Callable[[WorkResult | None], None]


class DirectoryThread:
    """A thread that works on the logs of one log directory, so that the event loop does not block. Work runs in the
    order of submission.
    """

    def __init__(
        self,
        log_dir: str,
        executor: Executor,
        clock: Clock,
        slow: SlowDirectories,
        read_waits: ReadWaits,
        timer: DiskTimer | None = None,
    ) -> None:
        self._timer = timer or DiskTimer(log_dir, clock.monotonic)
        self._log_dir = log_dir
        self._lane = executor.lane(log_dir)
        self._clock = clock
        self._slow = slow
        self._read_waits = read_waits
        self._waiting: deque[_Work] = deque()
        self._is_busy = False

    def run(self, do: Callable[[], Any], done: Callable[[WorkResult | None], None]) -> None:
        """Runs `do` on the log directory's thread, and then calls `done` on the event loop with the result. `done` gets
        None if `do` never ran.
        """
        self._waiting.append(_Work(do, done))
        if not self._is_busy:
            self._is_busy = True
            asyncio.get_running_loop().call_soon(self._start)

    async def finish(self) -> None:
        """Waits until the directory's thread has finished all queued work."""
        while self._waiting:
            turn = asyncio.Event()
            self.run(lambda: None, lambda _, turn=turn: turn.set())  # type: ignore[misc]
            await turn.wait()

    def _start(self) -> None:
        self._lane.run(self._do, tuple(self._waiting)).add_done_callback(self._on_done)

    def _do(self, works: tuple[_Work, ...]) -> tuple[list[WorkResult], float]:
        """Runs work items in order on the directory's thread. It stops early once STRETCH_S has passed.

        Returns two values:

        - the results of the items that ran;
        - the duration in seconds of the last slow item, or 0 if there was none. An item counts as slow only if it
          waited for the disk.
        """
        outcomes: list[WorkResult] = []
        slow_s = 0.0
        now_s = self._clock.monotonic()
        end_s = now_s + STRETCH_S
        for work in works:
            before_s, waits = now_s, self._read_waits()
            try:
                outcomes.append(WorkResult(self._timer.time_write(work.do), None))
            except Exception as error:
                outcomes.append(WorkResult(None, error))
            now_s = self._clock.monotonic()
            if now_s - before_s > SLOW_WRITE_S and _waited_for_disk(now_s - before_s, waits, self._read_waits()):
                slow_s = now_s - before_s
            if now_s >= end_s:
                break
        return outcomes, slow_s

    def _on_done(self, future: asyncio.Future[tuple[list[WorkResult], float]]) -> None:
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
