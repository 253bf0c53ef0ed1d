"""Runs the calls that wait for clients, either blocking or in a coroutine.

Each such call is written once, as a generator that yields whenever it has to wait.
"""

from __future__ import annotations

import asyncio
import inspect
import time
from collections.abc import Callable, Generator
from typing import Final, TypeAlias, TypeVar

from . import clock
from .arguments import check_arguments
from .timeouts import scale_timeout

__tracebackhide__ = True  # pytest shows the test's line instead of these frames.

T = TypeVar("T")

Steps: TypeAlias = Generator[None, None, T]
Meanwhile: TypeAlias = Callable[[], object] | None
"""A function to call while waiting, which usually polls a consumer."""

PAUSE_S: Final = 0.005


class Deadline:
    """The time limit of one call, which may wait for several things in turn."""

    def __init__(self, timeout: float) -> None:
        self._timeout_s = scale_timeout(timeout)
        self._end_s = clock.monotonic() + self._timeout_s

    def until(self, find_problem: Callable[[], str | None], advice: str = "") -> Steps[None]:
        """Waits until `find_problem` returns None. Raises TimeoutError with the last problem, and the advice."""
        while problem := find_problem():
            if clock.monotonic() >= self._end_s:
                raise TimeoutError(f"{problem} after {self._timeout_s:g} s{advice and f'. {advice}'}")
            yield


@check_arguments
def run_blocking(steps: Steps[T], meanwhile: Callable[[], object] | None, twin: str) -> T:
    """Runs the steps, and calls `meanwhile` between them. `twin` is the name of the call's asynchronous form."""
    try:
        asyncio.get_running_loop()
    except RuntimeError:
        pass
    else:
        steps.close()
        raise RuntimeError(f"this would block the event loop, so the call would never end; write `await ....{twin}()`")
    if inspect.iscoroutinefunction(meanwhile):
        raise TypeError(f"meanwhile is a coroutine function; write `await ....{twin}()`")
    while True:
        try:
            next(steps)
        except StopIteration as end:
            result: T = end.value
            return result
        if meanwhile is not None:
            meanwhile()
        time.sleep(PAUSE_S)


@check_arguments
async def run_async(steps: Steps[T], meanwhile: Callable[[], object] | None) -> T:
    """Runs the steps, and calls `meanwhile` between them. Its result is awaited if it is awaitable."""
    while True:
        try:
            next(steps)
        except StopIteration as end:
            result: T = end.value
            return result
        if meanwhile is not None and inspect.isawaitable(outcome := meanwhile()):
            await outcome
        await clock.sleep(PAUSE_S)
