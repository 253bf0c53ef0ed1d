"""Makes a follower registry read to the end of `_schemas` before it responds.

This way a client sees its own changes, whichever registry it asks. If the follower cannot get the topic's end offset in
time, it responds from its current state. So schemas stay readable while the cluster is down.
"""

from __future__ import annotations

import asyncio
import time
from concurrent.futures import Future, ThreadPoolExecutor
from typing import Final

from client.errors import ClientError
from gateway.registry.cluster.store import Store
from gateway.registry.cluster.topic import SchemasTopic

WAIT_S: Final = 2.0
REST_S: Final = 2.0
"""How long a follower registry stops trying to catch up with `_schemas` after an attempt has failed.

Meanwhile it answers requests from its current state.
"""


class Freshness:
    """Lets a follower registry catch up with `_schemas` before responding. Use it on one event loop only."""

    def __init__(self, topic: SchemasTopic, store: Store) -> None:
        self._topic = topic
        self._store = store
        self._thread = ThreadPoolExecutor(1, "registry-freshness")
        self._next: Future[None] | None = None
        self._rests_until_s = 0.0

    async def ensure(self) -> None:
        if self._store.problem is not None or time.monotonic() < self._rests_until_s:
            return
        # Requests share a catch-up that has not started yet. One in progress may miss their writes.
        if self._next is None or self._next.running() or self._next.done():
            self._next = self._thread.submit(self._catch_up)
        await asyncio.wait([asyncio.wrap_future(self._next)], timeout=WAIT_S)

    def close(self) -> None:
        self._thread.submit(self._topic.close)
        self._thread.shutdown(wait=False)

    def _catch_up(self) -> None:
        try:
            self._store.reach(self._topic.offset(), time.monotonic() + WAIT_S)
        except ClientError:
            self._rests_until_s = time.monotonic() + REST_S
