"""Limits the bytes of one connection's unanswered requests.

Without a limit, a producer that is faster than the disk could queue 100 MB. All other writes would then wait behind
that data. But a small fixed limit would slow the producer down on a fast disk, where one sync can cover many requests.
So the limit grows while responses are quick, and shrinks when they are slow, like TCP's congestion window. Kafka needs
no such limit, because it reads one request at a time.
"""

from __future__ import annotations

from typing import Final

WINDOW_BYTES_MIN: Final = 1536 * 1024
"""The smallest value of a connection's window, which limits the total size of its unanswered requests. This value
leaves room for two requests of the usual maximum size, so that one can arrive while the other is being synced."""
WINDOW_BYTES_MAX: Final = 16 << 20
QUICK_RESPONSE_S: Final = 0.1
COUNTED_BYTES_MIN: Final = 16 * 1024
"""Only requests of at least this size count towards a connection's window, which limits the total size of its
unanswered requests. For smaller requests, the limit on the number of unanswered requests is enough.
"""


class RequestWindow:
    __slots__ = ("_limit_bytes", "_unanswered_bytes", "is_full")

    def __init__(self) -> None:
        self._limit_bytes = WINDOW_BYTES_MIN
        self._unanswered_bytes = 0
        self.is_full = False

    def add(self, size: int) -> None:
        self._unanswered_bytes += size
        self.is_full = self._unanswered_bytes >= self._limit_bytes

    def remove(self, size: int, waited_s: float) -> None:
        if waited_s > QUICK_RESPONSE_S:
            self._limit_bytes = max(self._limit_bytes - size, WINDOW_BYTES_MIN)
        elif self._unanswered_bytes >= self._limit_bytes // 2:  # One half is synced while the other arrives.
            self._limit_bytes = min(self._limit_bytes + size, WINDOW_BYTES_MAX)
        self.add(-size)
