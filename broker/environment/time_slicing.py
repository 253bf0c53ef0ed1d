"""Time slicing and batching: splits long work so that it does not block the event loop or an executor's task queue."""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Coroutine, Generator, Hashable, Iterable, Iterator, Sequence
from itertools import islice
from typing import Any, Final, Protocol
from weakref import WeakKeyDictionary


class Clock(Protocol):
    """The part of the node's clock that time slicing needs."""

    @property
    def monotonic(self) -> Callable[[], float]: ...


SLICE_S: Final = 0.002
"""How long work may run before it yields to the event loop."""
SHORTEST_SLICE_S: Final = 0.0005
"""The minimum length of a time slice. Work gets this much even if other work has used up the time budget of the current
event loop iteration."""
STEPS_BETWEEN_CLOCK_READS: Final = 8


def group_by[T, K: Hashable](items: Iterable[T], key_of: Callable[[T], K]) -> dict[K, list[T]]:
    """Groups the items by `key_of(item)`. Each group keeps the original order of its items."""
    groups: dict[K, list[T]] = {}
    for item in items:
        groups.setdefault(key_of(item), []).append(item)
    return groups


def slices[T](items: Sequence[T], size: int) -> Iterator[Sequence[T]]:
    """Yields all items in their order, at most `size` at a time."""
    for start in range(0, len(items), size):
        yield items[start : start + size]


def portions[T](items: Iterable[T], size: int) -> Iterator[list[T]]:
    """Yields the items of any iterable in lists of up to `size`.

    It never builds one list of all items, which would block the event loop too long for 50,000 items.
    """
    left = iter(items)
    while some := list(islice(left, size)):
        yield some


_began_s: Final[WeakKeyDictionary[asyncio.AbstractEventLoop, float]] = WeakKeyDictionary()
"""For each event loop, when time-sliced work first began in the loop's current iteration."""


def slice_end_s(clock: Clock) -> float:
    """Returns the monotonic time at which work that starts now must yield to the event loop.

    All work in one loop iteration shares one time slice, so that the iteration stays short. Work that starts late still
    gets `SHORTEST_SLICE_S`.
    """
    loop, now_s = asyncio.get_running_loop(), clock.monotonic()
    began_s = _began_s.get(loop)
    if began_s is None:
        began_s = _began_s[loop] = now_s
        loop.call_soon(_began_s.pop, loop, None)
    return max(began_s + SLICE_S, now_s + SHORTEST_SLICE_S)


def is_slice_used_up(clock: Clock) -> bool:
    """Whether the current event loop iteration has used up its time budget. If so, new work should wait for the next
    iteration."""
    began_s = _began_s.get(asyncio.get_running_loop())
    return began_s is not None and clock.monotonic() >= began_s + SLICE_S


def run_until(steps: Iterator[None], clock: Clock, end_s: float) -> bool:
    """Runs a generator until it finishes or the monotonic clock reaches `end_s`. Returns whether it finished.

    The generator must yield wherever it can be interrupted.
    """
    for number, _ in enumerate(steps, 1):
        if number % STEPS_BETWEEN_CLOCK_READS == 0 and clock.monotonic() >= end_s:
            return False
    return True


def run_to_completion[T](steps: Generator[None, None, T]) -> T:
    """Runs an interruptible generator to its end without pausing, and returns its result."""
    while True:
        try:
            next(steps)
        except StopIteration as end:
            result: T = end.value
            return result


async def in_slices(steps: Iterator[None], clock: Clock) -> None:
    """Runs an interruptible generator to its end, yielding to the event loop after each time slice."""
    while not run_until(steps, clock, slice_end_s(clock)):
        await asyncio.sleep(0)


async def compute_in_slices[T](steps: Generator[None, None, T], clock: Clock) -> T:
    """Runs an interruptible generator, yielding to the event loop after each time slice, and returns its result."""
    results: list[T] = []

    def keep_result() -> Iterator[None]:
        results.append((yield from steps))

    await in_slices(keep_result(), clock)
    return results[0]


def start_in_slices[T](steps: Generator[None, None, T], clock: Clock) -> T | Coroutine[Any, Any, Any]:
    """Runs the first time slice of a generator at once, so that short work needs no task.

    Returns the generator's result if that slice was enough, and otherwise the coroutine of `finish_in_slices`. The
    clock is read after every step, so a step may take milliseconds.
    """
    end_s = clock.monotonic() + SLICE_S
    try:
        next(steps)
        while clock.monotonic() < end_s:
            next(steps)
    except StopIteration as end:
        result: T = end.value
        return result
    return finish_in_slices(steps, clock)


async def finish_in_slices(steps: Generator[None, None, Any], clock: Clock) -> Any:
    """Runs the rest of a generator in time slices, and returns its result. A result that is a coroutine is awaited."""
    end_s = slice_end_s(clock)
    while True:
        try:
            next(steps)
        except StopIteration as end:
            result = end.value
            break
        # `TimeSlicer.pause` would create a coroutine for each step, and a write has three steps for each partition.
        if clock.monotonic() >= end_s:
            await asyncio.sleep(0)
            end_s = slice_end_s(clock)
    return await result if asyncio.iscoroutine(result) else result


class TimeSlicer:
    """Keeps a long-running task from blocking the event loop. The task awaits `pause` regularly, which yields to the
    loop once the task's time slice is used up."""

    def __init__(self, clock: Clock) -> None:
        self._clock = clock
        self._end_s = slice_end_s(clock)

    async def pause(self) -> None:
        if self._clock.monotonic() >= self._end_s:
            await asyncio.sleep(0)
            self._end_s = slice_end_s(self._clock)
