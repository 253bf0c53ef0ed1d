"""A thread pool that the REST proxy's consumers share. It starts threads only when the existing ones are busy."""

from __future__ import annotations

import threading
import time
from collections import deque
from collections.abc import Callable
from typing import Final

IDLE_S: Final = 5.0
"""How long a worker thread stays idle before it ends."""
DELAY_S: Final = 0.1
"""How long a background task may wait in the queue before the pool starts more threads."""


class Workers:
    """A thread-safe thread pool that grows on demand.

    The caller must limit how much work it submits, and each piece of work must catch its own exceptions.
    """

    def __init__(self, name: str) -> None:
        self._name = name
        self._lock = threading.Lock()
        self._waiting: deque[tuple[float, Callable[[], None]]] = deque()
        self._idle: list[threading.Condition] = []
        """One condition variable for each idle thread.

        The thread that became idle last is woken first, so that surplus threads time out and end.
        """
        self._count = 0

    def submit(self, work: Callable[[], None]) -> None:
        """Runs `work` on a thread right away, starting a new thread if none is idle."""
        with self._lock:
            self._waiting.appendleft((time.monotonic(), work))
            self._add_worker()

    def submit_background(self, works: list[Callable[[], None]]) -> None:
        """Queues short background tasks, for which a single thread is normally enough.

        Call this periodically, even with an empty list, because each call also checks whether the threads keep up. If
        the oldest queued task has waited for DELAY_S or longer, the call doubles the number of working threads.
        """
        now_s = time.monotonic()
        with self._lock:
            self._waiting.extend((now_s, work) for work in works)
            if not self._waiting:
                return
            busy = self._count - len(self._idle)
            if not busy or now_s - self._waiting[0][0] >= DELAY_S:
                for _ in range(min(max(busy, 1), len(self._waiting))):
                    self._add_worker()

    def _add_worker(self) -> None:
        if self._idle:
            self._idle.pop().notify()
        else:
            threading.Thread(target=self._run, name=self._name, daemon=True).start()
            self._count += 1

    def _run(self) -> None:
        woken = threading.Condition(self._lock)
        while (work := self._take(woken)) is not None:
            work()

    def _take(self, woken: threading.Condition) -> Callable[[], None] | None:
        with self._lock:
            while not self._waiting:
                self._idle.append(woken)
                woken.wait(IDLE_S)
                if woken in self._idle:
                    self._idle.remove(woken)
                    self._count -= 1
                    return None
            return self._waiting.popleft()[1]
