"""The control channel to a test node: a socket pair, one end of which the node inherits.

Several threads and forked processes may send requests at the same time, so the requests do not travel on the channel
itself. The sender creates a new socket pair for each request, and passes one end to the node over the channel. The
request and its response use that new pair. So no sender receives another's response, and a sender that dies during a
request does not affect the others.
"""

from __future__ import annotations

import select
import socket
from contextlib import suppress

from . import clock
from .encoding import LENGTH_BYTES, TOKEN, encode_request
from .messages import Request

__tracebackhide__ = True  # pytest shows the test's line instead of these frames.


def ask(request: Request, channel: socket.socket, deadline_s: float) -> bytearray:
    """Sends a request to the node and returns its encoded response. Raises TimeoutError, or another OSError if the node
    is gone.
    """
    message = encode_request(request)
    ours, theirs = socket.socketpair()
    with ours:
        with theirs:
            socket.send_fds(channel, [TOKEN], [theirs.fileno()])
            # Wait until the node confirms the descriptor: macOS can lose one that is closed in transit.
            _wait_for_data(deadline_s, ours, channel)
        ours.settimeout(max(deadline_s - clock.monotonic(), 0.001))
        _read(ours, len(TOKEN), deadline_s)
        ours.sendall(message)
        return receive(ours, deadline_s)


def receive(connection: socket.socket, deadline_s: float) -> bytearray:
    """Reads one length-prefixed message from the node. Raises TimeoutError, or another OSError if the node is gone."""
    length = int.from_bytes(_read(connection, LENGTH_BYTES, deadline_s), "big")
    return _read(connection, length, deadline_s)


def wait_for_end(channel: socket.socket, deadline_s: float) -> None:
    with suppress(TimeoutError):
        _wait_for_data(deadline_s, channel)


def is_open(channel: socket.socket) -> bool:
    """Whether the node at the other end of the control channel is alive.

    This works in any process that has a copy of the channel.
    """
    try:
        _wait_for_data(0, channel)
        return channel.recv(1, socket.MSG_PEEK) != b""
    except TimeoutError:
        return True
    except OSError:
        return False


def _read(connection: socket.socket, size: int, deadline_s: float) -> bytearray:
    data = bytearray(size)
    view, done = memoryview(data), 0
    while done < size:
        _wait_for_data(deadline_s, connection)
        count = connection.recv_into(view[done:])
        if not count:
            raise ConnectionError
        done += count
    return data


def _wait_for_data(deadline_s: float, *sockets: socket.socket) -> None:
    """Waits until one of the sockets has data, or has been closed by the node. Raises TimeoutError."""
    poll = select.poll()
    for each in sockets:
        poll.register(each, select.POLLIN)
    if not poll.poll(max(deadline_s - clock.monotonic(), 0) * 1000):
        raise TimeoutError
