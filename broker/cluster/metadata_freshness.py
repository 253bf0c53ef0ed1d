"""Whether this node's metadata has all that was committed until a moment ago. A node that is cut off cannot tell by
itself: nobody tells it that another leads by now.

The active controller is asked for something that it cannot answer without committing a record: a block of producer ids,
which nobody uses. Once that record has come here, so has all that was committed before it. A controller that has been
replaced commits nothing, and a broker that has been replaced is refused. The question needs no other right than nodes
have in any case. All that ask meanwhile share it, and there is a pause between two. Counterpart: none; Apache Kafka's
brokers trust what they know.
"""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable
from typing import Final

from broker.environment.change_notifier import ChangeNotifier
from broker.environment.environment import Clock
from broker.metadata.delta import MetadataDelta
from broker.metadata.image import MetadataImage
from broker.metadata.publishers import LoaderManifest
from protocol.errors import ApiError

TIMEOUT_S: Final = 1.0
PAUSE_S: Final = 0.02


class MetadataFreshnessCheck:
    """As a publisher it is installed behind all that act on the metadata."""

    def __init__(self, new_block: Callable[[], Awaitable[range]], clock: Clock) -> None:
        """`new_block` asks for a block of producer ids. It may raise ApiError."""
        self._new_block = new_block
        self._clock = clock
        self._asking: asyncio.Task[bool] | None = None
        self._next_request_s = clock.monotonic()
        self._next_producer_id = -1
        """The first id behind all blocks that this node has heard of."""
        self._notifier = ChangeNotifier()

    def on_metadata(self, delta: MetadataDelta, image: MetadataImage, manifest: LoaderManifest) -> None:
        self._next_producer_id = image.producer_ids.next_producer_id
        self._notifier.notify()

    async def is_known(self) -> bool:
        """Returns False if it could not be found out in time."""
        if self._asking is None or self._asking.done():
            self._asking = asyncio.get_running_loop().create_task(self._request_block())
        return await asyncio.shield(self._asking)

    async def _request_block(self) -> bool:
        await asyncio.sleep(self._next_request_s - self._clock.monotonic())
        try:
            async with asyncio.timeout(TIMEOUT_S):
                block = await self._new_block()
                while self._next_producer_id < block.stop:
                    await self._notifier.wait(TIMEOUT_S)
        except (TimeoutError, ApiError):
            return False
        finally:
            self._next_request_s = self._clock.monotonic() + PAUSE_S
        return True
