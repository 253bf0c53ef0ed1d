"""Detects stalled uploads to an object store, and closes their connections. The client library, obstore, then retries
the requests.

obstore has a read timeout, but that timeout includes the time spent sending the request's body. It would abort every
large upload on a slow link. So large uploads get a long timeout, and a thread detects stalls by watching the kernel's
byte counters for each connection.

This works only on Linux, and only in a process whose TCP connections all go to object stores. The thread may also close
an idle pooled connection, which does no harm.
"""

from __future__ import annotations

import os
import socket
import sys
import threading
import time
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from typing import Final

_BYTE_COUNTERS: Final = slice(120, 136)
"""tcpi_bytes_acked and tcpi_bytes_received in `struct tcp_info`."""
_CHECKS_PER_TIMEOUT: Final = 4
_DESCRIPTORS: Final = "/proc/self/fd"


class IdleConnectionMonitor:
    def __init__(self) -> None:
        self.is_enabled = False
        self._lock = threading.Lock()
        self._timeouts_s: list[float] = []
        """The timeouts of the running uploads.

        The longest timeout applies to all connections, because connections cannot be matched to uploads.
        """
        self._thread: threading.Thread | None = None

    @contextmanager
    def watching(self, timeout_s: float) -> Iterator[None]:
        with self._lock:
            self._timeouts_s.append(timeout_s)
            if self.is_enabled and self._thread is None and os.path.isdir(_DESCRIPTORS):
                self._thread = threading.Thread(target=self._run, name="idle connections", daemon=True)
                self._thread.start()
        try:
            yield
        finally:
            with self._lock:
                self._timeouts_s.remove(timeout_s)

    def _run(self) -> None:
        seen: dict[tuple[int, bytes], float] = {}
        while (timeout_s := self._timeout_s()) is not None:
            now_s, earlier, seen = time.monotonic(), seen, {}
            for connection, state in _connections():
                seen[state] = earlier.get(state, now_s)
                if now_s - seen[state] >= timeout_s:
                    with suppress(OSError):
                        connection.shutdown(socket.SHUT_RDWR)
            time.sleep(timeout_s / _CHECKS_PER_TIMEOUT)

    def _timeout_s(self) -> float | None:
        """Returns the longest timeout of the running uploads.

        Returns None if no upload is running. The monitor's thread then exits.
        """
        with self._lock:
            if not self._timeouts_s:
                self._thread = None
            return max(self._timeouts_s, default=None)


def _connections() -> Iterator[tuple[socket.socket, tuple[int, bytes]]]:
    """Yields each TCP connection of this process, as (socket, (inode, byte counters)).

    Connections whose byte counters are unknown are skipped.
    """
    if sys.platform == "linux":
        for name in os.listdir(_DESCRIPTORS):
            with suppress(OSError):
                # A duplicate stays the same connection, even if the library closes its own and reuses the number.
                descriptor = os.dup(int(name))
                try:
                    connection = socket.socket(fileno=descriptor)
                except OSError:
                    os.close(descriptor)
                    continue
                with connection:
                    info = connection.getsockopt(socket.IPPROTO_TCP, socket.TCP_INFO, _BYTE_COUNTERS.stop)
                    # gVisor leaves both at zero. Linux counts the SYN of a connection that this process has opened.
                    if len(info) == _BYTE_COUNTERS.stop and any(info[_BYTE_COUNTERS]):
                        yield connection, (os.fstat(descriptor).st_ino, info[_BYTE_COUNTERS])
    else:
        yield from ()


MONITOR: Final = IdleConnectionMonitor()
