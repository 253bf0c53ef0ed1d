"""Tests wait only for conditions that they have caused, so no test depends on speed."""

from __future__ import annotations

import asyncio
import time
from collections.abc import Awaitable, Callable
from typing import TypeVar

T = TypeVar("T")

IN_PROCESS_S = 20.0
WITH_PROCESSES_S = 60.0
IT = "what the test waits for"


async def until(condition: Callable[[], object], what: str = IT) -> None:
    """Lets the loop go on until the condition is true."""
    try:
        async with asyncio.timeout(IN_PROCESS_S):
            while not condition():
                await asyncio.sleep(0.001)
    except TimeoutError:
        raise AssertionError(f"not within {IN_PROCESS_S} s: {what}") from None


async def until_found(probe: Callable[[], Awaitable[T | None]]) -> T:
    """Asks again until the answer is not None, and returns it."""
    async with asyncio.timeout(IN_PROCESS_S):
        while (found := await probe()) is None:
            await asyncio.sleep(0.01)
    return found


def wait_until(condition: Callable[[], T | None], what: str = IT, deadline_s: float = WITH_PROCESSES_S) -> T:
    """Blocks until other processes make the condition true, and returns its value."""
    return poll(condition, bool, what, deadline_s, pause_s=0.05)


def poll(
    ask: Callable[[], T],
    is_done: Callable[[T], object],
    what: str = IT,
    deadline_s: float = WITH_PROCESSES_S,
    pause_s: float = 0.01,
) -> T:
    """Asks until a response satisfies `is_done`, and returns it. A failure shows the last response."""
    deadline = time.monotonic() + deadline_s
    while not is_done(response := ask()):
        assert time.monotonic() < deadline, f"not within {deadline_s} s: {what}; last response: {response!r}"
        time.sleep(pause_s)
    return response
