"""Tests wait only for conditions that they have caused, so no test depends on speed."""

from __future__ import annotations

import asyncio
import time
from collections.abc import Awaitable, Callable

DEADLINE_S = 120
"""The limit of every wait and timer that must not expire. Only a failing test takes that long."""
DEADLINE_MS = DEADLINE_S * 1000
NEVER_S = 5 * DEADLINE_S
"""For a timer whose expiry would hide a bug, such as the wait of a fetch that must be woken: the test fails first."""
NEVER_MS = NEVER_S * 1000
IT = "what the test waits for"


class Deadline:
    """The time limit of a loop that does more than `wait_until` can."""

    def __init__(self, seconds: float = DEADLINE_S) -> None:
        self._seconds = seconds
        self._end_s = time.monotonic() + seconds

    @property
    def has_passed(self) -> bool:
        return time.monotonic() >= self._end_s

    def check(self, problem: object = "the loop has not ended") -> None:
        assert not self.has_passed, f"after {self._seconds} s: {problem}"


async def until(condition: Callable[[], object], what: str = IT) -> None:
    """Lets the loop go on until the condition is true."""
    try:
        async with asyncio.timeout(DEADLINE_S):
            while not condition():
                await asyncio.sleep(0.001)
    except TimeoutError:
        raise AssertionError(f"not within {DEADLINE_S} s: {what}") from None


async def until_found[T](probe: Callable[[], Awaitable[T | None]]) -> T:
    """Asks again until the answer is not None, and returns it."""
    async with asyncio.timeout(DEADLINE_S):
        while (found := await probe()) is None:
            await asyncio.sleep(0.01)
    return found


def wait_until[T](condition: Callable[[], T | None], what: str = IT, deadline_s: float = DEADLINE_S) -> T:
    """Blocks until other processes make the condition true, and returns its value."""
    return poll(condition, bool, what, deadline_s, pause_s=0.05)


def poll[T](
    ask: Callable[[], T],
    is_done: Callable[[T], object],
    what: str = IT,
    deadline_s: float = DEADLINE_S,
    pause_s: float = 0.01,
) -> T:
    """Asks until a response satisfies `is_done`, and returns it. A failure shows the last response."""
    deadline = Deadline(deadline_s)
    while not is_done(response := ask()):
        assert not deadline.has_passed, f"not within {deadline_s} s: {what}; last response: {response!r}"
        time.sleep(pause_s)
    return response
