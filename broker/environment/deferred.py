"""`Deferred`, a lightweight future with synchronous callbacks, and helpers for futures.

An asyncio future runs its callbacks in the next loop iteration, so each link in a chain of futures costs an iteration.
A `Deferred` runs its callbacks at once, inside the call that sets the result. That suits frequent waits, such as those
of fetches. Where an extra iteration does not matter, use the function `then` to chain asyncio futures. The type
`AnyFuture` stands for either kind of future.

A `Deferred`'s callbacks may read and change any state. So never set a result in the middle of a state change: set it
directly from an event loop callback. The one exception is a result that is an encoded response. Such a result may be
set at any time, because its callback only writes the response to the connection.

Some requests take effect at once, but their response has to wait for a future. Such a request is called *parked*
(`broker/network/server/outcome.py`). Apache Kafka keeps these requests in its purgatory. Barnabas uses Kafka's class
names for them: `DelayedProduce` and `DelayedFetch`. Closest counterpart: DelayedOperation.onComplete.
"""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Callable, Iterable
from typing import Any

logger = logging.getLogger(__name__)


class Deferred[T]:
    __slots__ = ("_callbacks", "_error", "_is_cancelled", "_is_done", "_make", "_result")

    def __init__(self) -> None:
        self._callbacks: list[Callable[[Any], object]] = []
        self._make: Callable[[T], Any] | None = None
        self._is_done = False
        self._is_cancelled = False
        self._error: BaseException | None = None
        self._result: Any = None

    def map(self, make: Callable[[T], Any]) -> Deferred[Any]:
        """Makes this Deferred convert its result: when a value is set, the result becomes `make(value)`.

        If `make` raises, this Deferred fails with that exception. Call this method at most once, before the result is
        set.
        """
        assert self._make is None and not self._is_done
        self._make = make
        return self

    def done(self) -> bool:
        return self._is_done

    def cancelled(self) -> bool:
        return self._is_cancelled

    def exception(self) -> BaseException | None:
        return self._error

    def result(self) -> Any:
        assert self._is_done
        if self._is_cancelled:
            raise asyncio.CancelledError
        if self._error is not None:
            raise self._error
        return self._result

    def set_result(self, result: T) -> None:
        try:
            self._result = result if self._make is None else self._make(result)
        except Exception as error:
            self._error = error
        self._finish()

    def give(self, result: T) -> None:
        """Sets the result and runs the callbacks. Does nothing if this Deferred is already done or cancelled."""
        if not self._is_done:
            self.set_result(result)

    def set_exception(self, error: BaseException) -> None:
        self._error = error
        self._finish()

    def take_over(self, done: asyncio.Future[T] | Deferred[T]) -> None:
        """Completes this Deferred with the result or exception of the finished future `done`.

        Does nothing if this Deferred is already done.
        """
        if self._is_done:
            return
        if done.cancelled():
            self.cancel()
            return
        error = done.exception()
        if error is not None:
            self.set_exception(error)
        else:
            self.set_result(done.result())

    def cancel(self) -> bool:
        if self._is_done:
            return False
        self._is_cancelled = True
        self._finish()
        return True

    def add_done_callback(self, callback: Callable[[Any], object], /) -> None:
        """Calls `callback` when the result is set. If the result is already set, the call happens immediately."""
        if self._is_done:
            callback(self)
        else:
            self._callbacks.append(callback)

    def _finish(self) -> None:
        assert not self._is_done
        self._is_done = True
        callbacks, self._callbacks = self._callbacks, []
        for callback in callbacks:
            try:
                callback(self)
            except Exception:
                logger.exception("a callback has failed")

    def as_future(self) -> asyncio.Future[Any]:
        """Returns an asyncio future for the result, for callers that await it.

        Cancelling that future also cancels this Deferred.
        """
        future: asyncio.Future[Any] = asyncio.get_running_loop().create_future()

        def hand_on(done: Deferred[T]) -> None:
            if future.done():
                return
            if done._is_cancelled:
                future.cancel()
            elif done._error is not None:
                future.set_exception(done._error)
            else:
                future.set_result(done._result)

        self.add_done_callback(hand_on)
        future.add_done_callback(lambda outer: self.cancel() if outer.cancelled() else None)
        return future


type AnyFuture = asyncio.Future[Any] | Deferred[Any]


def then[T, R](future: asyncio.Future[T], make: Callable[[T], R]) -> asyncio.Future[R]:
    """Returns a new future whose result is `make` applied to the result of `future`.

    If `future` fails or `make` raises, the new future gets that exception. Cancelling the new future cancels `future`.
    """
    result: asyncio.Future[R] = future.get_loop().create_future()

    def complete(done: asyncio.Future[T]) -> None:
        if done.cancelled():
            result.cancel()
            return
        # Retrieve the exception even if no caller waits any more: asyncio logs unretrieved exceptions, including the
        # cancellation of a `gather`.
        error = done.exception()
        if result.done():
            return
        if error is not None:
            result.set_exception(error)
            return
        try:
            result.set_result(make(done.result()))
        except Exception as failure:
            result.set_exception(failure)

    def forward_cancel(outer: asyncio.Future[R]) -> None:
        if outer.cancelled() and not future.done():
            future.cancel()

    if future.done():
        complete(future)
    else:
        future.add_done_callback(complete)
        result.add_done_callback(forward_cancel)
    return result


async def all_done(results: Iterable[AnyFuture]) -> None:
    """Waits until all futures are done, successfully or not."""
    for result in results:
        await _done(result)


async def _done(result: AnyFuture) -> None:
    is_done = asyncio.Event()
    if not result.done():
        result.add_done_callback(lambda _: is_done.set())
        await is_done.wait()
