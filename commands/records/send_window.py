"""Limits the total size of the records in a producer's queue. Does no I/O.

A record's delivery timeout is already running while the record waits in the queue. So the queue may hold only as much
as the network can send in a few seconds. The limit grows while brokers acknowledge records quickly, and shrinks
otherwise.
"""

from __future__ import annotations

from collections import deque
from typing import Final

BYTES_MIN: Final = 256 << 10
BYTES_MAX: Final = 64 << 20
QUICK_S: Final = 3.0


class SendWindow:
    def __init__(self) -> None:
        self._limit_bytes = BYTES_MIN
        self._queued_bytes = 0
        self._sizes: deque[int] = deque()
        """The sizes of the queued records, oldest first. Brokers acknowledge the records in roughly the same order."""
        self.is_full = False

    def add(self, size: int) -> None:
        self._sizes.append(size)
        self._queued_bytes += size
        self.is_full = self._queued_bytes >= self._limit_bytes

    def remove(self, waited_s: float) -> None:
        size = self._sizes.popleft()
        if waited_s > QUICK_S:
            self._limit_bytes = max(self._limit_bytes - size // 2, BYTES_MIN)
        elif self._limit_bytes < BYTES_MAX and self._queued_bytes * 4 >= self._limit_bytes:  # A trickle proves no rate.
            self._limit_bytes += size
        self._queued_bytes -= size
        self.is_full = self._queued_bytes >= self._limit_bytes
