"""Helpers for coordinator results, which are either an immediate value or a future."""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Sequence
from typing import cast

from broker.environment.deferred import Deferred, then
from broker.environment.time_slicing import slices

type ResultOrFuture[T] = T | asyncio.Future[T]


def result_or_future[T](result: Deferred[T]) -> ResultOrFuture[T]:
    """Returns a deferred result's value if it is ready, otherwise a future for it."""
    return cast(T, result.result()) if result.done() else result.as_future()


def gather_results[T](outcomes: Sequence[ResultOrFuture[T]]) -> ResultOrFuture[list[T]]:
    """Combines values and futures into one list, in order. The result is a future only if any input is."""
    for outcome in outcomes:
        if isinstance(outcome, asyncio.Future):
            return asyncio.get_running_loop().create_task(_gather(outcomes))
    return cast("list[T]", list(outcomes))


async def _gather[T](outcomes: Sequence[ResultOrFuture[T]]) -> list[T]:
    return [await resolve(outcome) for outcome in outcomes]


async def query_in_batches[K, T](
    items: Sequence[K], size: int, ask: Callable[[Sequence[K]], ResultOrFuture[list[T]]]
) -> list[T]:
    """Calls `ask` with `size` items at a time, and returns all results. Yields to the event loop between the calls."""
    found: list[T] = []
    for some in slices(items, size):
        results = await resolve(ask(some))
        found += results
        await asyncio.sleep(0)
    return found


def concat_results[T](outcomes: Sequence[ResultOrFuture[list[T]]]) -> ResultOrFuture[list[T]]:
    """Concatenates lists and futures of lists, in order. The result is a future only if any input is."""
    return map_result(gather_results(outcomes), lambda parts: [item for part in parts for item in part])


def map_result[T, R](outcome: ResultOrFuture[T], make: Callable[[T], R]) -> ResultOrFuture[R]:
    """Applies `make` to `outcome`. If `outcome` is a future, `make` gets its result once that is ready."""
    return then(outcome, make) if isinstance(outcome, asyncio.Future) else make(outcome)


async def resolve[T](outcome: ResultOrFuture[T]) -> T:
    return await outcome if isinstance(outcome, asyncio.Future) else outcome
