"""Serves the contents of a simulated volume from memory, as a FUSE file system that consists of one file.

    python -m bench.synced_writes.volume_server DESCRIPTOR SIZE IOPS BYTES_PER_SECOND

DESCRIPTOR is a mounted `/dev/fuse`. The program ends when that is unmounted.

A cgroup can limit a device's rates too, but adds no latency below them. FUSE's bindings for Python would need a thread
or a task for each waiting request, and their CPU time would disturb the measurement. So this speaks the kernel's
protocol (`linux/fuse.h`) itself.
"""

from __future__ import annotations

import errno
import math
import mmap
import os
import select
import stat
import struct
import sys
import time
from collections import deque
from collections.abc import Buffer
from contextlib import suppress
from pathlib import Path
from typing import Final, NamedTuple

LATENCY_S: Final = 0.001
BURST_S: Final = 0.1
"""An idle volume saves up its allowance for this long."""
OPERATION_BYTES_MAX: Final = 256 << 10

_GETATTR, _OPEN, _READ, _WRITE, _INIT = 3, 14, 15, 16, 26
_WITHOUT_REPLY: Final = frozenset({2, 36, 42})
"""FORGET, INTERRUPT and BATCH_FORGET."""
_BIG_WRITES, _ASYNC_DIO, _MAX_PAGES = 1 << 5, 1 << 15, 1 << 22
_REQUEST: Final = struct.Struct("=4xIQ24x")
"""The operation, and the request's id."""
_RANGE: Final = struct.Struct("=8xQI20x")
"""The offset and size of a read or write."""
_REPLY: Final = struct.Struct("=IiQ")
"""The length, the negated error number, and the request's id."""
_WRITTEN: Final = struct.Struct("=I4x")


class RateLimit:
    def __init__(self, per_second: float) -> None:
        self._per_second = per_second
        self._used_until_s = -math.inf

    def admit(self, amount: int, now_s: float) -> float:
        """Returns the time at which the limit allows this amount, after all earlier ones."""
        self._used_until_s = max(self._used_until_s, now_s - BURST_S) + amount / self._per_second
        return max(self._used_until_s, now_s)


class _Reply(NamedTuple):
    due_s: float
    request_id: int
    body: Buffer


class VolumeServer:
    """Performs each read and write at once, and delays its reply. The replies are due in the order of the requests."""

    def __init__(self, descriptor: int, size: int, iops: int, bytes_per_second: int) -> None:
        self._descriptor = descriptor
        self._contents = memoryview(mmap.mmap(-1, size, flags=mmap.MAP_PRIVATE | mmap.MAP_NORESERVE))
        self._operations = RateLimit(iops)
        self._bytes = RateLimit(bytes_per_second)
        self._request = memoryview(bytearray(2 * OPERATION_BYTES_MAX))
        self._delayed: deque[_Reply] = deque()

    def serve(self) -> None:
        while True:
            wait_s = self._send_due_replies()
            is_readable, _, _ = select.select([self._descriptor], [], [], wait_s)
            if not is_readable:
                continue
            try:
                os.readv(self._descriptor, [self._request])
            except BlockingIOError:
                continue
            except OSError as error:
                if error.errno in (errno.ENODEV, errno.ECONNABORTED):
                    return
                raise
            self._handle_request()

    def _send_due_replies(self) -> float | None:
        """Returns the seconds until the next one is due."""
        while self._delayed:
            wait_s = self._delayed[0].due_s - time.monotonic()
            if wait_s > 0:
                return wait_s
            reply = self._delayed.popleft()
            self._send(reply.request_id, reply.body)
        return None

    def _send(self, request_id: int, body: Buffer = b"", error: int = 0) -> None:
        header = _REPLY.pack(_REPLY.size + memoryview(body).nbytes, -error, request_id)
        with suppress(FileNotFoundError):  # The kernel has given the request up.
            os.writev(self._descriptor, [header, body])

    def _handle_request(self) -> None:
        operation, request_id = _REQUEST.unpack_from(self._request)
        if operation in (_READ, _WRITE):
            self._transfer(operation, request_id)
        elif operation == _INIT:
            self._send(request_id, _encode_capabilities())
        elif operation == _GETATTR:
            self._send(request_id, _encode_attributes(len(self._contents)))
        elif operation == _OPEN:
            self._send(request_id, bytes(16))
        elif operation not in _WITHOUT_REPLY:
            self._send(request_id, error=errno.ENOSYS)

    def _transfer(self, operation: int, request_id: int) -> None:
        now_s = time.monotonic()
        offset, size = _RANGE.unpack_from(self._request, _REQUEST.size)
        place = self._contents[offset : offset + size]
        body: Buffer = place
        if operation == _WRITE:
            start = _REQUEST.size + _RANGE.size
            place[:] = self._request[start : start + size]
            body = _WRITTEN.pack(size)
        admitted_s = max(self._operations.admit(1, now_s), self._bytes.admit(size, now_s))
        self._delayed.append(_Reply(admitted_s + LATENCY_S, request_id, body))


def _encode_capabilities() -> bytes:
    """Returns a `fuse_init_out` that lets the kernel have many large requests in flight."""
    version, flags, in_flight = (7, 31), _BIG_WRITES | _ASYNC_DIO | _MAX_PAGES, 1024
    pages = OPERATION_BYTES_MAX // mmap.PAGESIZE + 1
    return struct.pack("=II4xIHHI4xH34x", *version, flags, in_flight, in_flight, OPERATION_BYTES_MAX, pages)


def _encode_attributes(size: int) -> bytes:
    """Returns the `fuse_attr_out` of the file."""
    valid_s, inode, links = 10**9, 1, 1
    return struct.pack("=Q8xQQ44xII20x", valid_s, inode, size, stat.S_IFREG | 0o600, links)


if __name__ == "__main__":
    Path("/proc/self/timerslack_ns").write_text("1")  # Linux would otherwise add up to 50 µs to each wait.
    VolumeServer(*map(int, sys.argv[1:])).serve()
