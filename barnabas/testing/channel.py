"""How tests ask their node, which has inherited the other end of a pair of sockets, the channel.

Each request has a pair of sockets of its own, whose other end goes to the node over the channel. So threads can ask at
the same time, and so can processes that the tests have forked: none takes another's answer, and one that dies in the
middle of a request leaves nothing behind that another would stumble over.
"""

from __future__ import annotations

import select
import socket
import time
from contextlib import suppress
from typing import Final

import msgspec

from barnabas.node_messages import LENGTH_BYTES, TOKEN, Failure, Request, Response, framed

__tracebackhide__ = True  # pytest shows the line of the test, and not how this works.

_ANSWERS: Final = msgspec.msgpack.Decoder(Response | Failure)


def ask(request: Request, channel: socket.socket, deadline_s: float) -> Response | Failure:
    """Raises TimeoutError, or another OSError if the node is gone."""
    message = framed(request)
    ours, theirs = socket.socketpair()
    with ours:
        with theirs:
            socket.send_fds(channel, [TOKEN], [theirs.fileno()])
            # The node says that it has the descriptor: macOS can lose one that is closed on its way.
            _wait_for_data(deadline_s, ours, channel)
        ours.settimeout(max(deadline_s - time.monotonic(), 0.001))
        _read(ours, len(TOKEN), deadline_s)
        ours.sendall(message)
        return receive(ours, deadline_s)


def receive(connection: socket.socket, deadline_s: float) -> Response | Failure:
    """Raises TimeoutError, or another OSError if the node is gone."""
    length = int.from_bytes(_read(connection, LENGTH_BYTES, deadline_s), "big")
    return _ANSWERS.decode(_read(connection, length, deadline_s))


def wait_for_end(channel: socket.socket, deadline_s: float) -> None:
    with suppress(TimeoutError):
        _wait_for_data(deadline_s, channel)


def is_open(channel: socket.socket) -> bool:
    """Tells whether the node is there, in any process that has a copy of the channel."""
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
    """Waits until one of them has data, or has been closed by the node. Raises TimeoutError."""
    poll = select.poll()
    for each in sockets:
        poll.register(each, select.POLLIN)
    if not poll.poll(max(deadline_s - time.monotonic(), 0) * 1000):
        raise TimeoutError
