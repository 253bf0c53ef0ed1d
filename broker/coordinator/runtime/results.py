"""Helpers for coordinator results, which are either an immediate value or a future."""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Sequence
from typing import TypeAlias, TypeVar, cast

from broker.environment.deferred import Deferred, then
from broker.environment.time_slicing import slices

K = TypeVar("K")
T = TypeVar("T")
R = TypeVar("R")

Answer: TypeAlias = T | asyncio.Future[T]


def answer_of(result: Deferred[T]) -> Answer[T]:
    """Returns the result if it is there, else a future of it."""
    return cast(T, result.result()) if result.done() else result.as_future()


def gather_results(answers: Sequence[Answer[T]]) -> Answer[list[T]]:
    """Returns all responses as one, in their order. It is a value if none of them is a future."""

    async def gather() -> list[T]:
        return [await answer if isinstance(answer, asyncio.Future) else answer for answer in answers]

    if any(isinstance(answer, asyncio.Future) for answer in answers):
        return asyncio.get_running_loop().create_task(gather())
    return list(cast(Sequence[T], answers))


async def query_in_batches(items: Sequence[K], size: int, ask: Callable[[Sequence[K]], Answer[list[T]]]) -> list[T]:
    """Queries `size` items at a time, yielding to the event loop in between, and returns all results."""
    found: list[T] = []
    for some in slices(items, size):
        answer = ask(some)
        found += await answer if isinstance(answer, asyncio.Future) else answer
        await asyncio.sleep(0)
    return found


def concat_results(answers: Sequence[Answer[list[T]]]) -> Answer[list[T]]:
    """Returns the items of all responses as one list, in their order."""
    return map_result(gather_results(answers), lambda parts: [item for part in parts for item in part])


def map_result(answer: Answer[T], make: Callable[[T], R]) -> Answer[R]:
    """Returns the response that `make` makes of this one."""
    return then(answer, make) if isinstance(answer, asyncio.Future) else make(answer)
