"""A pool of Kafka clients, each lent to one request at a time, because a `Client` is not thread-safe."""

from __future__ import annotations

import threading
import time
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager
from typing import Final

from client.addresses import Address
from client.client import Client
from client.errors import ClientError

CLIENTS_MAX: Final = 16
"""The maximum number of Kafka clients that `ClientPool.lend` hands out at the same time."""
WAIT_S: Final = 10.0
AGE_S: Final = 30.0
"""The age at which a pooled client is replaced, because its list of brokers may be outdated by then."""


class ClientPool:
    def __init__(self, connect: Callable[[], Client], clock: Callable[[], float] = time.monotonic) -> None:
        self.connect = connect
        self._clock = clock
        self._free = threading.BoundedSemaphore(CLIENTS_MAX)
        self._idle: list[tuple[float, Client]] = []
        """The idle Kafka clients, as (creation time, client) pairs."""
        self._lock = threading.Lock()
        self._is_closed = False
        self._known_addresses: Sequence[Address] = ()
        """The last known broker addresses. New clients try these addresses as well as the bootstrap servers, which may
        be down."""

    @contextmanager
    def lend(self) -> Iterator[Client]:
        """Lends a client for a `with` block. Raises ClientError if none becomes free in time."""
        if not self._free.acquire(timeout=WAIT_S):
            raise ClientError(f"{CLIENTS_MAX} other requests are in progress: try again in a moment")
        try:
            with self.lend_without_limit() as client:
                yield client
        finally:
            self._free.release()

    @contextmanager
    def lend_without_limit(self, *, is_for_writing: bool = False) -> Iterator[Client]:
        """Lends a client at once, even if CLIENTS_MAX clients are in use. The caller must limit its own concurrency.

        Set `is_for_writing` if the caller will produce records. The pool then prefers a client that the brokers are
        throttling, because switching to a fresh client would evade the quota.

        Without the flag, the caller always gets an unthrottled client, and is not delayed by the quota.
        """
        since, client = self._take(is_for_writing)
        is_usable = False
        try:
            yield client
            is_usable = True
        except ClientError:
            is_usable = True
            raise
        finally:
            with self._lock:
                self._known_addresses = client.known_addresses
                is_kept = is_usable and not self._is_closed and self._clock() - since < AGE_S
                if is_kept:
                    self._idle.append((since, client))
            if not is_kept:
                client.close()

    def check_login(self) -> None:
        """Checks that the pool's credentials are still valid. Raises ClientError if not.

        It logs in on a new connection, because an existing connection may keep working after the user's password has
        changed.
        """
        with self.connect() as client:
            client.known_addresses = self._known_addresses
            client.view()

    def close(self) -> None:
        """Closes the idle clients.

        Requests can still borrow a client afterwards, but such a client is closed as soon as it is returned.
        """
        with self._lock:
            self._is_closed = True
            idle, self._idle = self._idle, []
        for _, client in idle:
            client.close()

    def _take(self, is_for_writing: bool) -> tuple[float, Client]:
        now = self._clock()
        with self._lock:
            old = [each for each in self._idle if now - each[0] >= AGE_S]
            self._idle = [each for each in self._idle if now - each[0] < AGE_S]
            found = next((each for each in reversed(self._idle) if each[1].is_throttled == is_for_writing), None)
            if found is None and is_for_writing and self._idle:
                found = self._idle[-1]
            if found is not None:
                self._idle.remove(found)
        for _, client in old:
            client.close()
        if found is None:
            found = (now, self.connect())
            found[1].known_addresses = self._known_addresses
        return found
