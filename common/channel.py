"""The message format between a node and its child processes, and the functions with which a child uses the socket.

A message has three parts. First comes a header with the message's length and its number of file descriptors. Then the
descriptors follow, several at a time, each time with one byte of data. The last part is a pickle.

The node and its child run the same program as the same user, so they trust each other's pickles. The node's end is in
`broker/environment/child_process.py`.
"""

from __future__ import annotations

import _pickle  # Takes half the memory of `pickle`, which adds a Python implementation.
import os
import threading
from functools import partial
from struct import Struct
from typing import Any, Final

HEADER: Final = Struct(">II")
DESCRIPTORS_PER_GROUP: Final = 128
"""The number of file descriptors passed in one socket message. Linux allows at most 253."""
CHANNEL: Final = 0
"""The file descriptor on which a child process talks to its parent node. This is the child's standard input."""

_SEND_LOCK: Final = threading.Lock()

encode_message: Final = partial(_pickle.dumps, protocol=5)
decode_message: Final = _pickle.loads


def receive_from_node() -> tuple[Any, list[int]]:
    """Waits for the next message from the parent node, and returns it with its file descriptors.

    Raises EOFError or OSError if the node is gone. Only one thread may call this.
    """
    size, count = HEADER.unpack(_read(HEADER.size))
    descriptors = _receive_descriptors(count) if count else []
    data = _read(size)
    if len(descriptors) < count:
        raise RuntimeError("the process has reached its limit of open files")
    return decode_message(data), descriptors


def send_to_node(message: object) -> None:
    """Sends a message to the parent node, from any thread. Raises OSError if the node is gone."""
    data = encode_message(message)
    rest = memoryview(HEADER.pack(len(data), 0) + data)
    with _SEND_LOCK:
        while rest:
            rest = rest[os.write(CHANNEL, rest) :]


def _read(size: int) -> bytearray:
    data = bytearray(size)
    rest = memoryview(data)
    while rest:
        if not (count := os.readv(CHANNEL, [rest])):
            raise EOFError
        rest = rest[count:]
    return data


def _receive_descriptors(count: int) -> list[int]:
    import socket  # The compaction process gets no descriptors, and saves this memory.

    channel = socket.socket(fileno=CHANNEL)
    try:
        groups = range(0, count, DESCRIPTORS_PER_GROUP)
        return [descriptor for _ in groups for descriptor in socket.recv_fds(channel, 1, DESCRIPTORS_PER_GROUP)[1]]
    finally:
        channel.detach()
