"""Connects to a host that has several addresses, and reports the most informative failure.

`socket.create_connection` has two problems. It raises the error of the last address that it tried. For localhost in a
container without IPv6, that error is "cannot assign requested address". But the real cause is that nothing listens on
127.0.0.1. The function also waits a whole timeout for an address that drops packets.

This module chooses the best error, and lets the attempts overlap (Happy Eyeballs, RFC 8305).
"""

from __future__ import annotations

import os
import selectors
import socket
from collections import deque
from collections.abc import Callable, Sequence
from typing import TYPE_CHECKING, Any, Final

if TYPE_CHECKING:
    from http.client import HTTPConnection

NEXT_ADDRESS_S: Final = 0.25
"""How long a connection attempt runs before a second attempt, to the host's next address, is started in parallel."""
_WAIT_S_MAX: Final = 86_400
"""The longest timeout, in seconds, that this module passes to a selector, because selectors reject huge timeouts.

A connection attempt is never cut short by this limit, since the kernel gives up much earlier.
"""


def open_connection(address: tuple[str, int], timeout_s: Callable[[], float]) -> socket.socket:
    """Connects to a host, using the first of its IP addresses that accepts the connection.

    `timeout_s` is a function that returns the number of seconds left.
    """
    host, port = address
    # Passing bytes avoids loading the IDNA tables.
    name = host.encode("ascii") if host.isascii() else host
    untried = deque(socket.getaddrinfo(name, port, type=socket.SOCK_STREAM))
    failures: list[OSError] = []
    attempts: list[socket.socket] = []
    try:
        while untried or attempts:
            left_s = timeout_s()
            if untried:
                family, *_, target = untried.popleft()
                try:
                    attempts.append(_begin_connecting(family, target))
                except OSError as error:
                    failures.append(error)
                    continue
            ended = _wait_for_attempts(attempts, min(NEXT_ADDRESS_S, left_s / 2) if untried else left_s)
            if not ended and not untried:
                raise TimeoutError("timed out")
            for attempt in ended:
                attempts.remove(attempt)
                code = attempt.getsockopt(socket.SOL_SOCKET, socket.SO_ERROR)
                if not code:
                    attempt.settimeout(left_s)
                    return attempt
                attempt.close()
                failures.append(OSError(code, os.strerror(code)))
    except TimeoutError as error:
        failures.append(error)
    finally:
        for attempt in attempts:
            attempt.close()
    raise choose_failure(failures)


def _begin_connecting(family: int, target: Any) -> socket.socket:
    attempt = socket.socket(family, socket.SOCK_STREAM)  # It fails if the kernel has no IPv6.
    try:
        attempt.setblocking(False)
        attempt.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        attempt.connect(target)
    except BlockingIOError:
        pass
    except OSError:
        attempt.close()
        raise
    return attempt


def _wait_for_attempts(attempts: list[socket.socket], timeout_s: float) -> list[socket.socket]:
    """Waits up to `timeout_s` for connection attempts to finish, and returns those that have succeeded or failed."""
    with selectors.DefaultSelector() as selector:
        for attempt in attempts:
            selector.register(attempt, selectors.EVENT_WRITE, attempt)
        return [key.data for key, _ in selector.select(min(timeout_s, _WAIT_S_MAX))]


def connect_http(connection: HTTPConnection) -> None:
    """Connects an HTTP connection through `open_connection`, which gives better errors than `connection.connect()`
    alone.
    """
    prepare_http(connection)
    connection.connect()


def prepare_http(connection: HTTPConnection) -> HTTPConnection:
    """Makes an HTTP connection use `open_connection` when it connects, and returns the connection."""
    # http.client has no public way to supply the socket that also keeps its tunnels and TLS.
    vars(connection)["_create_connection"] = lambda address, timeout_s, *_: open_connection(address, lambda: timeout_s)
    return connection


def choose_failure(failures: Sequence[OSError]) -> OSError:
    """Returns the most informative error among the failed connection attempts to one host.

    It prefers "connection refused", which proves that the host was reached. The next choice is a timeout, which shows
    that there is a route.
    """
    return next(
        each for kind in (ConnectionRefusedError, TimeoutError, OSError) for each in failures if isinstance(each, kind)
    )
