"""Producer ids for idempotent producers, taken from blocks that the controller allocates so that no id is issued twice.

A new block is requested when the broker has no block, or has used 90 % of its current one. A block is committed to the
metadata log before it arrives here. Its unused ids are lost at shutdown, which is harmless.

Counterpart: RPCProducerIdManager (KIP-730).
"""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Callable
from typing import Final

from broker.cluster.channel import ControllerChannel
from broker.environment.environment import Clock
from broker.environment.retry import RetryBackoff
from protocol.errors import ApiError, ErrorCode
from protocol.messages.allocate_producer_ids import AllocateProducerIdsRequest, AllocateProducerIdsResponse

logger = logging.getLogger(__name__)

PREFETCH_FRACTION: Final = 0.9
RETRY_BACKOFF_S: Final = 0.05
RETRY_BACKOFF_MAX_S: Final = 0.5
WAIT_S: Final = 1.0
"""How long a client's request waits for the controller to allocate a block of producer ids. After that, the client is
told to retry."""


class ProducerIds:
    def __init__(
        self, broker_id: int, broker_epoch: Callable[[], int], controller: ControllerChannel, clock: Clock
    ) -> None:
        self._broker_id = broker_id
        self._broker_epoch = broker_epoch
        self._controller = controller
        self._clock = clock
        self._next = 0
        self._end = 0
        self._prefetch_at = 0
        self._following: range | None = None
        self._last_known = -1
        """The highest producer id that the controller has allocated to this broker since the broker started. Every
        later block of ids must begin above this id."""
        self._request: asyncio.Task[None] | None = None
        self._retry = RetryBackoff(
            logger, "asking the controller for producer ids", first_s=RETRY_BACKOFF_S, longest_s=RETRY_BACKOFF_MAX_S
        )
        self._retry_at_s = 0.0

    def take(self) -> int | None:
        """Returns the next unused producer id, or None if the broker has to wait for a new block of ids."""
        if self._next == self._end:
            if self._following is None:
                self._request_block()
                return None
            self._use(self._following)
        producer_id = self._next
        self._next += 1
        if producer_id >= self._prefetch_at and self._following is None:
            self._request_block()
        return producer_id

    async def wait(self) -> int:
        """Returns the next unused producer id, waiting for a new block of ids if necessary. If the controller allocates
        no block in time, this method raises COORDINATOR_LOAD_IN_PROGRESS, which makes clients retry."""
        while True:
            await self.wait_for_any()
            producer_id = self.take()
            if producer_id is not None:
                return producer_id

    @property
    def has_any(self) -> bool:
        """Whether a producer id is available without waiting."""
        return self._next < self._end or self._following is not None

    async def wait_for_any(self) -> None:
        """Waits until a producer id is available. Raises COORDINATOR_LOAD_IN_PROGRESS if the controller allocates no
        block of ids in time."""
        deadline = self._clock.monotonic() + WAIT_S
        while not self.has_any:
            self._request_block()
            left_s = deadline - self._clock.monotonic()
            if left_s <= 0:
                raise ApiError(ErrorCode.COORDINATOR_LOAD_IN_PROGRESS, "waiting for a block of producer ids")
            if self._request is not None:
                await asyncio.wait((self._request,), timeout=left_s)
            else:
                await asyncio.sleep(min(left_s, RETRY_BACKOFF_S))

    def _use(self, block: range) -> None:
        self._following = None
        self._next, self._end = block.start, block.stop
        self._prefetch_at = block.start + int(len(block) * PREFETCH_FRACTION)

    def _request_block(self) -> None:
        if self._request is None and self._clock.monotonic() >= self._retry_at_s:
            self._request = asyncio.get_running_loop().create_task(self._fetch_block())
            self._request.add_done_callback(self._on_block_response)

    async def new_block(self) -> range:
        """Asks the controller for a block of producer ids for the caller's own use. `take` never hands out ids from
        that block. Raises ApiError."""
        request = AllocateProducerIdsRequest(broker_id=self._broker_id, broker_epoch=self._broker_epoch())
        response = await self._controller.send(request)
        assert isinstance(response, AllocateProducerIdsResponse)
        if response.error_code:
            raise ApiError(ErrorCode(response.error_code))
        return range(response.producer_id_start, response.producer_id_start + response.producer_id_len)

    async def _fetch_block(self) -> None:
        block = await self.new_block()
        if block.start <= self._last_known or not block or block.stop > 2**63 - 1:
            raise ValueError(f"the block [{block.start}, {block.stop}) follows {self._last_known}")
        self._last_known = block[-1]
        self._following = block

    def _on_block_response(self, request: asyncio.Task[None]) -> None:
        self._request = None
        error = None if request.cancelled() else request.exception()
        if error is not None:
            self._retry_at_s = self._clock.monotonic() + self._retry.failed(error)
        elif not request.cancelled():
            self._retry.succeeded()
