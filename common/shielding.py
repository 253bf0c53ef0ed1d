"""Waits for a future that must go on if the waiter is cancelled."""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable


def shield[T](awaitable: Awaitable[T]) -> asyncio.Future[T]:
    """Returns a future with the outcome of `awaitable`. Cancelling it does not cancel `awaitable`.

    Once any waiter has been cancelled, `asyncio.shield` logs the failure as an error, even if another waiter
    or a callback handles it. A request that times out while its peer is down would thus log a traceback. Here, as for
    any future, a failure is logged only if nobody retrieves it.
    """
    shared = asyncio.ensure_future(awaitable)
    if shared.done():
        return shared
    own: asyncio.Future[T] = shared.get_loop().create_future()

    def copy_outcome(_: object) -> None:
        if shared.cancelled():
            own.cancel()
            return
        error = shared.exception()
        if own.cancelled():
            return
        if error is None:
            own.set_result(shared.result())
        else:
            own.set_exception(error)

    shared.add_done_callback(copy_outcome)
    own.add_done_callback(lambda _: shared.remove_done_callback(copy_outcome))
    return own
