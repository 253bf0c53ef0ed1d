"""The controller's event queue: runs operations one at a time, in steps, so that none blocks the event loop.

An operation may touch tens of thousands of partitions, and its input must not change until its records are appended. So
each operation is a generator that yields wherever it can be interrupted. An operation that exceeds a time slice
continues in the next loop iteration, while later ones wait. A short operation runs to its end inside the call that
queues it.

Counterpart: the event queue of QuorumController.
"""

from __future__ import annotations

import asyncio
import logging
from collections import deque
from collections.abc import Callable, Generator
from typing import NamedTuple

from broker.environment.environment import Clock
from broker.environment.time_slicing import run_until, slice_end_s
from protocol.errors import ApiError, ErrorCode

logger = logging.getLogger(__name__)


type Steps[T] = Generator[None, None, T]
"""The type of an interruptible operation: a generator that yields wherever it may pause, and returns its result."""


class _Job(NamedTuple):
    steps: Steps[None]
    give_up: Callable[[], None]


class ControllerEventQueue:
    def __init__(self, clock: Clock) -> None:
        self._clock = clock
        self._jobs: deque[_Job] = deque()
        """The queued operations. The first one may already be partly done."""
        self._is_running = False
        """Whether an operation is executing right now, further up the call stack."""
        self._next_iteration: asyncio.Handle | None = None

    def add(self, steps: Steps[None], give_up: Callable[[], None] = lambda: None) -> None:
        """Queues an operation, and starts it immediately if the queue is empty.

        If the operation is dropped before it has finished, `give_up` is called.
        """
        self._jobs.append(_Job(steps, give_up))
        if not self._is_running and self._next_iteration is None:
            self._work()

    def drop(self) -> None:
        """Drops all operations, including the running one.

        If the running operation calls this method, that operation must do no further work afterwards.
        """
        jobs, self._jobs = self._jobs, deque()
        if self._is_running:
            jobs.popleft()
        for job in jobs:
            job.steps.close()
            job.give_up()

    def _work(self) -> None:
        self._next_iteration = None
        self._is_running = True
        end_s = slice_end_s(self._clock)
        try:
            while self._jobs:
                job = self._jobs[0]
                if not self._run_slice(job.steps, end_s):
                    break
                if self._jobs and self._jobs[0] is job:
                    self._jobs.popleft()
                if self._clock.monotonic() >= end_s:
                    break
        finally:
            self._is_running = False
        if self._jobs:
            self._next_iteration = asyncio.get_running_loop().call_soon(self._work)

    def _run_slice(self, steps: Steps[None], end_s: float) -> bool:
        """Runs an operation until it ends or until `end_s`, and logs its errors. Returns whether it has ended."""
        try:
            return run_until(steps, self._clock, end_s)
        except ApiError as error:
            if error.code != ErrorCode.NOT_CONTROLLER:  # No failure: another controller does it from now on.
                logger.warning("An operation that the controller began itself has failed: %s.", error)
        except Exception:
            logger.exception("an operation that the controller began itself has failed")
        return True
