"""Both ends of the socket pair between a node and its I/O process.

A message is a header with the length and the number of files, one byte per group of file descriptors, and a pickle.
Both ends are the same program under the same user, so they trust each other's pickles. The node sends a job as
`(id, lane, location, job)` and cancels it with its id. The process responds with `(id, result or StoreError)`.
"""

from __future__ import annotations

import asyncio
import os
import pickle
import socket
import threading
from collections import deque
from collections.abc import Callable, Sequence
from struct import Struct
from typing import TYPE_CHECKING, Any, Final

from storage.remote.errors import LocalFileError

if TYPE_CHECKING:
    from storage.files import File

_HEADER: Final = Struct(">II")
_DESCRIPTORS_PER_GROUP: Final = 128
"""Linux passes at most 253 at once."""
_RECEIVE_BYTES: Final = 256 * 1024


class NodeChannel:
    """The node's end, which never blocks."""

    def __init__(
        self, sock: socket.socket, on_result: Callable[[int, object], None], on_broken: Callable[[], None]
    ) -> None:
        sock.setblocking(False)
        self._socket = sock
        self._on_result = on_result
        self._on_broken = on_broken
        self._loop = asyncio.get_running_loop()
        self._outgoing: deque[tuple[memoryview, list[int]]] = deque()
        self._incoming = bytearray()
        self._loop.add_reader(sock.fileno(), self._read)

    def send(self, message: object, files: Sequence[File] = ()) -> None:
        """Queues a message. Raises LocalFileError if a file is closed, or if the node has no descriptor left."""
        data = pickle.dumps(message, pickle.HIGHEST_PROTOCOL)
        descriptors = _duplicate(files)
        was_idle = not self._outgoing
        self._outgoing.append((memoryview(_HEADER.pack(len(data), len(descriptors))), []))
        for start in range(0, len(descriptors), _DESCRIPTORS_PER_GROUP):
            self._outgoing.append((memoryview(b"\0"), descriptors[start : start + _DESCRIPTORS_PER_GROUP]))
        self._outgoing.append((memoryview(data), []))
        if was_idle:
            self._loop.add_writer(self._socket.fileno(), self._write)

    def _write(self) -> None:
        while self._outgoing:
            data, descriptors = self._outgoing[0]
            try:
                sent = socket.send_fds(self._socket, [data], descriptors) if descriptors else self._socket.send(data)
            except BlockingIOError:
                return
            except OSError:
                self._on_broken()
                return
            _close_all(descriptors)
            if sent < len(data):
                self._outgoing[0] = (data[sent:], [])
            else:
                self._outgoing.popleft()
        self._loop.remove_writer(self._socket.fileno())

    def _read(self) -> None:
        try:
            data = self._socket.recv(_RECEIVE_BYTES)
        except BlockingIOError:
            return
        except OSError:
            data = b""
        if not data:
            self._on_broken()
            return
        incoming = self._incoming
        incoming += data
        while len(incoming) >= _HEADER.size and len(incoming) >= (
            end := _HEADER.size + _HEADER.unpack_from(incoming)[0]
        ):
            try:
                job_id, outcome = pickle.loads(incoming[_HEADER.size : end])
            except Exception:
                self._on_broken()  # Otherwise the job would wait forever.
                raise
            del incoming[:end]
            self._on_result(job_id, outcome)

    def close(self) -> None:
        self._loop.remove_reader(self._socket.fileno())
        self._loop.remove_writer(self._socket.fileno())
        self._socket.close()
        while self._outgoing:
            _close_all(self._outgoing.popleft()[1])


def _duplicate(files: Sequence[File]) -> list[int]:
    """Returns new descriptors, because a file may be closed, and its number reused, before the message is sent."""
    descriptors: list[int] = []
    try:
        for file in files:
            descriptors.append(os.dup(file.fileno()))
    except OSError as error:
        _close_all(descriptors)
        raise LocalFileError(f"cannot pass a file to the I/O process: {error.strerror}") from None
    return descriptors


def _close_all(descriptors: list[int]) -> None:
    for descriptor in descriptors:
        os.close(descriptor)


class ProcessChannel:
    """The end of the I/O process, which blocks. One thread receives, and any thread may send."""

    def __init__(self, sock: socket.socket) -> None:
        self._socket = sock
        self._send_lock = threading.Lock()

    def receive(self) -> tuple[Any, list[int]]:
        """Returns a message and its descriptors. Raises EOFError or OSError if the node is gone."""
        size, count = _HEADER.unpack(self._read(_HEADER.size))
        descriptors: list[int] = []
        for _ in range(0, count, _DESCRIPTORS_PER_GROUP):
            descriptors += socket.recv_fds(self._socket, 1, _DESCRIPTORS_PER_GROUP)[1]
        data = self._read(size)
        if len(descriptors) < count:
            raise RuntimeError("the I/O process has reached its limit of open files")
        return pickle.loads(data), descriptors

    def _read(self, size: int) -> bytearray:
        data = bytearray(size)
        rest = memoryview(data)
        while rest:
            count = self._socket.recv_into(rest)
            if not count:
                raise EOFError
            rest = rest[count:]
        return data

    def send(self, job_id: int, outcome: object) -> None:
        data = pickle.dumps((job_id, outcome), pickle.HIGHEST_PROTOCOL)
        with self._send_lock:
            self._socket.sendall(_HEADER.pack(len(data), 0) + data)
