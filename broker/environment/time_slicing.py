"""Work in portions: what belongs to one log directory goes to its own threads, a slice at a time, and what takes long
on the loop lets others have their turn."""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Generator, Hashable, Iterable, Iterator, Sequence
from itertools import islice
from typing import Final, Protocol, TypeVar
from weakref import WeakKeyDictionary

T = TypeVar("T")
K = TypeVar("K", bound=Hashable)


class Clock(Protocol):
    """What is needed here of the node's clock."""

    @property
    def monotonic(self) -> Callable[[], float]: ...


SLICE_S: Final = 0.002
"""For how long work goes on before others have their turn."""
SHORTEST_SLICE_S: Final = 0.0005
"""What is left to work that goes on in a turn of the loop in which other work has had a slice."""
STEPS_BETWEEN_CLOCK_READS: Final = 8


def grouped(items: Iterable[T], key_of: Callable[[T], K]) -> dict[K, list[T]]:
    """Returns the items by key, in their order."""
    groups: dict[K, list[T]] = {}
    for item in items:
        groups.setdefault(key_of(item), []).append(item)
    return groups


def slices(items: Sequence[T], size: int) -> Iterator[Sequence[T]]:
    """Yields all items in their order, at most `size` at a time."""
    for start in range(0, len(items), size):
        yield items[start : start + size]


def portions(items: Iterable[T], size: int) -> Iterator[list[T]]:
    """Does the same for what is no sequence. To make one of 50,000 items would take long by itself."""
    left = iter(items)
    while some := list(islice(left, size)):
        yield some


_began_s: Final[WeakKeyDictionary[asyncio.AbstractEventLoop, float]] = WeakKeyDictionary()
"""When the first slice of the present turn began, by loop."""


def slice_end_s(clock: Clock) -> float:
    """Returns until when work may go on that begins a slice now. Much work may go on in one turn of the loop, which is
    not to become longer for that: all of it shares one slice, as far as that goes."""
    loop, now_s = asyncio.get_running_loop(), clock.monotonic()
    began_s = _began_s.get(loop)
    if began_s is None:
        began_s = _began_s[loop] = now_s
        loop.call_soon(_began_s.pop, loop, None)
    return max(began_s + SLICE_S, now_s + SHORTEST_SLICE_S)


def is_slice_used_up(clock: Clock) -> bool:
    """Whether the present turn of the loop has had its slice, so that new work had better begin in the next one."""
    began_s = _began_s.get(asyncio.get_running_loop())
    return began_s is not None and clock.monotonic() >= began_s + SLICE_S


def work_on(steps: Iterator[None], clock: Clock, end_s: float) -> bool:
    """Goes on with work that yields wherever it can be interrupted, until it is done or the time has come. Returns
    whether it is done."""
    for number, _ in enumerate(steps, 1):
        if number % STEPS_BETWEEN_CLOCK_READS == 0 and clock.monotonic() >= end_s:
            return False
    return True


def done(steps: Generator[None, None, T]) -> T:
    """Does such work at a stretch, and returns its result."""
    while True:
        try:
            next(steps)
        except StopIteration as end:
            result: T = end.value
            return result


async def in_slices(steps: Iterator[None], clock: Clock) -> None:
    """Does such work, and lets others run in between."""
    while not work_on(steps, clock, slice_end_s(clock)):
        await asyncio.sleep(0)


async def result_of(steps: Generator[None, None, T], clock: Clock) -> T:
    """As `in_slices`, for work with a result."""
    results: list[T] = []

    def keep_result() -> Iterator[None]:
        results.append((yield from steps))

    await in_slices(keep_result(), clock)
    return results[0]


class TimeSlicer:
    """Lets other tasks run when this one has had its time."""

    def __init__(self, clock: Clock) -> None:
        self._clock = clock
        self._end_s = slice_end_s(clock)

    async def pause(self) -> None:
        if self._clock.monotonic() >= self._end_s:
            await asyncio.sleep(0)
            self._end_s = slice_end_s(self._clock)
