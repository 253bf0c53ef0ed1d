"""Connects to a host that has several addresses, and reports the failure that says most.

`socket.create_connection` raises the error of the last address. For localhost in a container without IPv6, that is
"cannot assign requested address", although the cause is that nothing listens on 127.0.0.1.
"""

from __future__ import annotations

import socket
from collections.abc import Callable, Sequence
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from http.client import HTTPConnection


def open_connection(address: tuple[str, int], timeout_s: Callable[[], float]) -> socket.socket:
    """Tries each address of the host. `timeout_s` is called before each attempt."""
    host, port = address
    # Passing bytes avoids loading the IDNA tables.
    name = host.encode("ascii") if host.isascii() else host
    failures: list[OSError] = []
    for family, kind, protocol, _, target in socket.getaddrinfo(name, port, type=socket.SOCK_STREAM):
        connection = None
        try:
            connection = socket.socket(family, kind, protocol)  # It fails if the kernel has no IPv6.
            connection.settimeout(timeout_s())
            connection.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            connection.connect(target)
            return connection
        except OSError as error:
            if connection is not None:
                connection.close()
            failures.append(error)
    raise choose_failure(failures)


def connect_http(connection: HTTPConnection) -> None:
    """Like `connection.connect()`, with the errors of `open_connection`."""
    # http.client has no public way to supply the socket that also keeps its tunnels and TLS.
    vars(connection)["_create_connection"] = lambda address, timeout_s, *_: open_connection(address, lambda: timeout_s)
    connection.connect()


def choose_failure(failures: Sequence[OSError]) -> OSError:
    """A refusal proves that the host was reached, and a timeout that this machine has a route to it."""
    return next(
        each for kind in (ConnectionRefusedError, TimeoutError, OSError) for each in failures if isinstance(each, kind)
    )
