"""Checks that this node's metadata is up to date.

A node cannot tell this from its own state. In a network partition, for example, it never hears that a new leader was
elected. So the check makes the active controller commit a new record, and waits until that record arrives on this node.
By then, all earlier records have arrived too.

To get a record committed, the broker requests a block of producer ids, which it never uses. This request needs no ACL
beyond those that nodes have anyway. Concurrent callers share one request, and requests are rate-limited.

The check fails if the controller has lost its leadership, because that controller can commit nothing. It also fails if
another process has taken over this broker's id, because the controller then rejects the request.

Apache Kafka has no counterpart: its brokers trust their metadata.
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
from common.shielding import shield
from protocol.errors import ApiError

TIMEOUT_S: Final = 1.0
PAUSE_S: Final = 0.02


class MetadataFreshnessCheck:
    """Checks that this node's metadata is up to date. This class is a metadata publisher: it is called with each new
    metadata image. Install it after all publishers that act on the metadata.
    """

    def __init__(self, new_block: Callable[[], Awaitable[range]], clock: Clock) -> None:
        """Creates the check. `new_block` requests a block of producer ids from the controller, and may raise ApiError.

        The ids are never used. The request only makes the controller commit a new metadata record, and the check waits
        until that record arrives on this node.
        """
        self._new_block = new_block
        self._clock = clock
        self._asking: asyncio.Task[bool] | None = None
        self._next_request_s = clock.monotonic()
        self._next_producer_id = -1
        """The first producer id that the controller has not allocated yet, according to this node's metadata."""
        self._notifier = ChangeNotifier()

    def on_metadata(self, delta: MetadataDelta, image: MetadataImage, manifest: LoaderManifest) -> None:
        self._next_producer_id = image.producer_ids.next_producer_id
        self._notifier.notify()

    async def is_known(self) -> bool:
        """Checks that this node's metadata is up to date, and returns False if that cannot be confirmed.

        If a check is already running, its result is used.
        """
        if self._asking is None or self._asking.done():
            self._asking = asyncio.get_running_loop().create_task(self._request_block())
        return await shield(self._asking)

    async def is_known_now(self) -> bool:
        """Whether this node can confirm that it has all metadata that was committed before this call.

        In contrast, `is_known` reuses a check that is already running, which may have begun a second ago. This method
        waits for the running check to end, and then uses a check that began after this call.
        """
        if self._asking is not None and not self._asking.done() and not await self.is_known():
            return False
        return await self.is_known()

    async def _request_block(self) -> bool:
        await asyncio.sleep(self._next_request_s - self._clock.monotonic())
        try:
            async with asyncio.timeout(TIMEOUT_S):
                block = await self._new_block()
                while self._next_producer_id < block.stop:
                    await self._notifier.wait(TIMEOUT_S)
        except TimeoutError, ApiError:
            return False
        finally:
            self._next_request_s = self._clock.monotonic() + PAUSE_S
        return True
