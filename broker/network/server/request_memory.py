"""Limits the total size of the requests that a node holds in memory (`queued.max.request.bytes`).

Bytes count against the limit as they arrive. So a client that announces a large request and sends nothing delays
nobody. While the memory is full:

- One large request at a time is still read, and may exceed the limit (`overflow.py`). This way, half-received requests
  cannot deadlock, and a request of any allowed size gets through.
- A small request waits only for the earlier requests of its own connection.

While at least half of the memory is free, a request's buffer may have room for bytes that have not arrived yet. That
saves copies. The unused part of the buffer counts against the limit too. But it is freed before any connection has to
wait for memory.

Counterpart: MemoryPool. Kafka's pool has no limit by default. If it has a limit and is full, small requests wait too.
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable
from typing import Final, NamedTuple, Protocol

from broker.network.server.overflow import LargeRequestReader, OverflowQueue
from protocol import apis

SMALL_REQUEST_BYTES: Final = 64 * 1024
SMALL_LOGIN_REQUEST_BYTES: Final = 16 * 1024
LOGIN_MEMORY_BYTES: Final = 4 << 20
DEFAULT_BYTES_MAX: Final = 1 << 30
DEFAULT_SHARE: Final = 1 / 16
"""The default limit of request memory, as a fraction of the machine's memory. The fraction is small, because a
request's bytes are copied while the request is validated and written.
"""
NODE_APIS: Final = frozenset(
    {
        apis.FETCH,
        apis.LIST_OFFSETS,
        apis.OFFSET_FOR_LEADER_EPOCH,
        apis.ADD_PARTITIONS_TO_TXN,
        apis.WRITE_TXN_MARKERS,
        apis.INITIALIZE_SHARE_GROUP_STATE,
        apis.READ_SHARE_GROUP_STATE,
        apis.READ_SHARE_GROUP_STATE_SUMMARY,
        apis.WRITE_SHARE_GROUP_STATE,
        apis.DELETE_SHARE_GROUP_STATE,
        apis.PRIVATE_CALL,
    }
)
"""The APIs that brokers send to each other. Requests for these APIs have a separate pool of request memory.

A Produce request holds memory while it waits for another broker's request, such as a follower's fetch. With a shared
pool, Produce requests could fill the memory, and the fetch that they wait for would never be read.

The pool is chosen by API rather than by sender, because nodes and clients may share a listener and a principal.
"""


def choose_default_limit(machine_bytes: int) -> int:
    return min(int(machine_bytes * DEFAULT_SHARE), DEFAULT_BYTES_MAX)


class MemoryUser(Protocol):
    def release_spare_bytes(self) -> int:
        """Frees the unused part of the receive buffer, and returns the number of bytes freed."""
        ...


class RequestMemory:
    def __init__(
        self, limit_bytes: int, overflow: OverflowQueue, small_request_bytes: int = SMALL_REQUEST_BYTES
    ) -> None:
        self.limit_bytes = limit_bytes
        self.small_request_bytes = small_request_bytes
        self.used_bytes = 0
        self.is_exhausted = False
        self.overflow = overflow
        self.waiting = overflow.waiting
        self.with_spare_bytes: dict[MemoryUser, None] = {}
        """The readers whose receive buffers may have unused space. That space can be freed when memory is short."""

    def change(self, bytes_more: int) -> None:
        self.used_bytes += bytes_more
        if self.used_bytes > self.limit_bytes or self.is_exhausted or self.waiting:
            self._update_state(has_shrunk=bytes_more < 0)

    def _update_state(self, *, has_shrunk: bool) -> None:
        while self.used_bytes > self.limit_bytes and self.with_spare_bytes:
            self.used_bytes -= self.with_spare_bytes.popitem()[0].release_spare_bytes()
        was_exhausted, self.is_exhausted = self.is_exhausted, self.used_bytes > self.limit_bytes
        if self.is_exhausted:
            if not was_exhausted:
                self.overflow.on_memory_full()
        elif was_exhausted or has_shrunk:
            self.overflow.on_memory_free(self.limit_bytes - self.used_bytes)

    def may_read_large(self, reader: LargeRequestReader) -> bool:
        """Returns whether a connection's `reader` may continue to read a large request. If not, the reader is resumed
        later."""
        if self.is_exhausted:
            return self.overflow.request_turn(reader)
        return reader not in self.waiting


class MemoryPools(NamedTuple):
    """Three separate pools of request memory: for clients, for other nodes, and for connections that have not logged in
    yet. A request waits only for memory in its own pool.
    """

    clients: RequestMemory
    nodes: RequestMemory
    logins: RequestMemory

    def choose(self, api_key: int | None, *, is_logged_in: bool) -> RequestMemory:
        if not is_logged_in:
            return self.logins
        return self.nodes if api_key in NODE_APIS else self.clients


def create_pools(limit_bytes: int, loop: asyncio.AbstractEventLoop, monotonic: Callable[[], float]) -> MemoryPools:
    def create(pool_bytes: int, small_request_bytes: int = SMALL_REQUEST_BYTES) -> RequestMemory:
        return RequestMemory(pool_bytes, OverflowQueue(loop, monotonic), small_request_bytes)

    return MemoryPools(
        clients=create(limit_bytes),
        nodes=create(limit_bytes // 4),
        logins=create(min(limit_bytes, LOGIN_MEMORY_BYTES), SMALL_LOGIN_REQUEST_BYTES),
    )
