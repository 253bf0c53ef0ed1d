"""The receiving half of a connection. It counts the connection's input against the node's memory limit for requests,
and pauses reading from the socket when necessary.

The input includes:

- A frame that is still arriving.
- Fully received requests that are waiting to be handled.
- Requests that handlers still hold.
- Bytes inside the TLS layer.

`request_memory.py` has the rules.
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable
from typing import Protocol

from broker.network.server.limits import IdleWheel, SenderPace
from broker.network.server.receiver import Receiver
from broker.network.server.request_memory import MemoryPools, RequestMemory


class ReaderHost(Protocol):
    """The part of the server that a reader uses."""

    monotonic: Callable[[], float]
    pools: MemoryPools
    wheel: IdleWheel


class ReaderOwner(Protocol):
    last_active_s: float

    def close_for(self, reason: str) -> None: ...


class Reader:
    __slots__ = (
        "_is_logged_in",
        "_owner",
        "_receiver",
        "_server",
        "_transport",
        "charged_bytes",
        "is_reading",
        "is_receiving",
        "is_receiving_large",
        "pace",
        "pool",
        "queued_bytes",
        "retained_bytes",
        "tls_bytes",
    )

    def __init__(self, server: ReaderHost, receiver: Receiver, *, is_logged_in: bool) -> None:
        self._server = server
        self._receiver = receiver
        self._is_logged_in = is_logged_in
        self._owner: ReaderOwner | None = None
        self._transport: asyncio.Transport | None = None
        self.pool = server.pools.choose(None, is_logged_in=is_logged_in)
        self.queued_bytes = 0
        """The total size of the fully received requests that are waiting to be handled, including their size
        prefixes.
        """
        self.retained_bytes = 0
        """The total size of the requests that have been passed to handlers, and are still kept in memory by those
        handlers.
        """
        self.tls_bytes = 0
        self.charged_bytes = 0
        self.is_reading = True
        self.is_receiving = False
        """Whether a request has partly arrived. `pace` then measures how fast the rest arrives."""
        self.is_receiving_large = False
        """Whether the connection is in the middle of reading a large request.

        Normally, reading pauses while the connection is too busy to handle another request. In the middle of a large
        request, reading pauses only if request memory runs out.
        """
        self.pace = SenderPace()

    def open(self, owner: ReaderOwner, transport: asyncio.Transport) -> None:
        self._owner, self._transport = owner, transport

    def stop(self) -> None:
        """Stops reading permanently, and drops the incomplete request."""
        self.end_frame()
        self._receiver.clear()
        self.set_reading(False)
        self.charge()

    def close(self) -> None:
        """Frees all of the connection's input, except for the requests that handlers still hold."""
        self._owner = self._transport = None
        self.queued_bytes = self.tls_bytes = 0
        self.stop()

    def on_logged_in(self) -> None:
        if not self._is_logged_in:
            self._is_logged_in = True
            if not self.is_receiving_large:
                self._move_to(self._server.pools.choose(None, is_logged_in=True))

    # Frames.

    def buffer(self) -> memoryview:
        """Returns the buffer for the next read from the socket.

        The buffer is small while request memory is full. That is because any bytes read at such a time may have to stay
        in memory for a while.
        """
        receiver, pool = self._receiver, self.pool
        if pool.is_exhausted:
            is_small = receiver.has_partial and 0 < receiver.announced_bytes <= pool.small_request_bytes
            return receiver.buffer(0, sparing=not (is_small or pool.overflow.has_turn(self)))
        before_bytes = receiver.allocated_bytes
        buffer = receiver.buffer(pool.limit_bytes // 2 - pool.used_bytes)
        if grown_bytes := receiver.allocated_bytes - before_bytes:
            # This stays within half of the limit, so it affects no other connection.
            self.charged_bytes += grown_bytes
            pool.used_bytes += grown_bytes
            pool.with_spare_bytes[self] = None
        return buffer

    def begin_frame(self) -> None:
        self.is_receiving = True
        self.pace.restart(self._server.monotonic() if self.is_reading else None)
        self._server.wheel.receiving[self] = None

    def end_frame(self) -> None:
        if self.is_receiving:
            self.is_receiving = False
            del self._server.wheel.receiving[self]
            self.pool.with_spare_bytes.pop(self, None)
            if self.is_receiving_large:
                self.is_receiving_large = False
                self.pool.overflow.on_received(self)

    # Flow control.

    def control(self, wants_input: bool) -> None:
        """Updates the connection's use of request memory, and pauses or resumes reading. `wants_input` says whether the
        connection can take a further request.
        """
        receiver = self._receiver
        charge = receiver.allocated_bytes + self.queued_bytes + self.retained_bytes + self.tls_bytes
        if charge != self.charged_bytes or self.pool.is_exhausted:
            self._set_charge(charge)
            if self.retained_bytes and self.pool.is_exhausted:
                wants_input = False
        if self.is_receiving:
            if wants_input and not self.is_receiving_large and receiver.announced_bytes > self.pool.small_request_bytes:
                self._move_to(self._server.pools.choose(receiver.api_key, is_logged_in=self._is_logged_in))
                self.is_receiving_large = True
            if self.is_receiving_large:
                wants_input = self.pool.may_read_large(self)
        if wants_input is not self.is_reading:
            self.set_reading(wants_input)

    def set_reading(self, is_reading: bool) -> None:
        if is_reading is self.is_reading:
            return
        self.is_reading = is_reading
        if self._transport is None or self._owner is None:
            return
        if self.is_receiving:
            # The peer is neither slow nor idle while the node is not reading.
            self.pace.set_reading(is_reading, self._server.monotonic())
            self._owner.last_active_s = self._server.wheel.now_s
        if is_reading:
            self._transport.resume_reading()
        else:
            self._transport.pause_reading()

    def charge(self) -> None:
        self._set_charge(self._receiver.allocated_bytes + self.queued_bytes + self.retained_bytes + self.tls_bytes)

    def charge_tls_input(self, held_bytes: int) -> None:
        change, self.tls_bytes = held_bytes - self.tls_bytes, held_bytes
        self.charged_bytes += change
        self.pool.change(change)

    def _set_charge(self, charge: int) -> None:
        pool, change = self.pool, charge - self.charged_bytes
        self.charged_bytes = charge
        if self._receiver.has_room:
            pool.with_spare_bytes[self] = None
        pool.change(change)
        if pool.is_exhausted and not (self.queued_bytes or self.retained_bytes):
            pool.overflow.on_released(self)

    def _move_to(self, pool: RequestMemory) -> None:
        if pool is self.pool:
            return
        previous, self.pool = self.pool, pool
        charge, self.charged_bytes = self.charged_bytes, 0
        previous.with_spare_bytes.pop(self, None)
        previous.change(-charge)
        previous.overflow.on_released(self)
        self._set_charge(charge)

    # For request memory and the timer wheel.

    @property
    def is_waiting_for_memory(self) -> bool:
        return self in self.pool.waiting

    @property
    def is_delaying_others(self) -> bool:
        return self.is_receiving_large and self.pool.overflow.has_delayed

    @property
    def arrived_bytes(self) -> int:
        """How many bytes of the incomplete request have arrived.

        Bytes of an incomplete TLS record count too, because a slow sender may need seconds for a single TLS record.
        """
        return self._receiver.partial_bytes + self.tls_bytes

    @property
    def missing_bytes(self) -> int:
        return self._receiver.missing_bytes

    @property
    def max_request_bytes(self) -> int:
        return self._receiver.max_bytes

    def release_spare_bytes(self) -> int:
        freed_bytes = self._receiver.trim()
        self.charged_bytes -= freed_bytes
        return freed_bytes

    def close_for(self, reason: str) -> None:
        if self._owner is not None:
            self._owner.close_for(reason)
