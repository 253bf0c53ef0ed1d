"""Runs blocking function calls concurrently, so that their requests share round trips.

Each call has its own thread. But only one thread runs at a time, so the calls need no locks. A call runs until it sends
a request or sleeps. Once all calls are waiting, their requests are sent together. They go to all nodes at once, and are
pipelined on each connection.
"""

from __future__ import annotations

import threading
from collections import deque
from collections.abc import Callable, Iterator, Sequence
from contextvars import copy_context
from dataclasses import dataclass
from typing import Any, Final

from client.addresses import Address
from protocol.schema import Message

CALLS_MAX: Final = 256
"""The maximum number of function calls that a scheduler has in progress at a time. Further calls begin when others have
ended.
"""


@dataclass
class Exchange:
    """One request to an address, together with its response or error once that is known."""

    address: Address
    request: Message
    newest: int | None
    oldest: int
    is_sent: bool = False
    transfer_s: float = 0.0
    """The time that the request spent transferring data, which does not count towards its timeout."""
    outcome: Message | Exception | None = None


class Call[T]:
    """A function call that runs on its own thread, and can be paused and resumed.

    The thread is a daemon thread, so a command can exit at once when the user interrupts it.
    """

    def __init__(self, function: Callable[[], T]) -> None:
        self._function = function
        self._may_run = threading.Semaphore(0)
        self._has_paused = threading.Semaphore(0)
        self.is_done = False
        self.error: BaseException | None = None
        self.wake_s = 0.0
        threading.Thread(target=copy_context().run, args=(self._run,), daemon=True).start()

    def _run(self) -> None:
        self._may_run.acquire()
        try:
            self._result = self._function()
        except BaseException as error:
            self.error = error
        self.is_done = True
        self._has_paused.release()

    def resume(self) -> None:
        self._may_run.release()

    def wait(self) -> None:
        """Blocks until the function has paused or ended."""
        self._has_paused.acquire()

    def pause(self) -> None:
        """Suspends the call until `resume`. Only the call's own thread may use this."""
        self._has_paused.release()
        self._may_run.acquire()

    def result(self) -> T:
        if self.error is not None:
            raise self.error
        return self._result


def run_in_parallel[T](functions: Sequence[Callable[[], T]]) -> list[T]:
    """Runs the functions concurrently, and returns their results.

    If any function fails, this still waits for all of them. It then raises the error of the failed function that comes
    first in the list.
    """
    if len(functions) == 1:
        return [functions[0]()]
    calls = [Call(each) for each in functions]
    for call in calls:
        call.resume()
    for call in calls:
        call.wait()
    return [call.result() for call in calls]


def run_in_turn[T](functions: Sequence[Callable[[], T]]) -> Iterator[T]:
    """Runs the functions one after another on this thread, and stops at the first error.

    Returns an iterator over the results. An error is not raised by this call, but by the iterator, after it has yielded
    the earlier results.
    """
    results: list[T] = []

    def end_with(error: Exception) -> Iterator[T]:
        yield from results
        raise error

    for function in functions:
        try:
            results.append(function())
        except Exception as error:
            return end_with(error)
    return iter(results)


class CallScheduler:
    """Interleaves blocking calls so that their requests can be sent together.

    In each round, the calls run one at a time until each has to wait for a response or sleeps. Then all their requests
    are sent.
    """

    def __init__(self, clock: Callable[[], float], sleep: Callable[[float], None]) -> None:
        self._clock = clock
        self._sleep = sleep
        self._running: Call[Any]

    def pause(self, seconds: float = 0.0) -> None:
        """Pauses the running call for at least `seconds`, and at least until the scheduler's next round."""
        self._running.wake_s = self._clock() + seconds
        self._running.pause()

    def run[T](self, functions: Sequence[Callable[[], T]], send_all: Callable[[], None]) -> Iterator[T]:
        """Runs the functions concurrently, and returns an iterator of their results.

        The functions run in rounds, as the class describes. After each round, `send_all` is called to send the queued
        requests. Once a function has failed, no further function is started.
        """
        unstarted = deque(functions)
        calls: list[Call[T]] = []
        active: list[Call[T]] = []
        while active or unstarted:
            while unstarted and len(active) < CALLS_MAX:
                calls.append(Call(unstarted.popleft()))
                active.append(calls[-1])
            now_s, first_s = self._clock(), min(each.wake_s for each in active)
            if first_s > now_s:
                self._sleep(first_s - now_s)
            for call in [each for each in active if each.wake_s <= max(now_s, first_s)]:
                self._running = call
                call.resume()
                call.wait()
                if call.error is not None:
                    unstarted.clear()
            active = [each for each in active if not each.is_done]
            send_all()
        return (call.result() for call in calls)
