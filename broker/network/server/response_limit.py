"""Limits a consumer's fetch responses to the bytes that its link delivers in two seconds. Pure.

Clients allow responses of 50 MB, and repeat a request whose whole response does not arrive within their timeout. So on
a slow link they would download the same records forever. A distant connection begins with a small limit, because it may
have replaced one that has just timed out. Kafka has no counterpart.
"""

from __future__ import annotations

from typing import Final

from common.tcp_info import TcpInfo

NEAR_S: Final = 0.002
"""A connection with a shorter round trip has no limit."""
RESPONSE_S: Final = 2.0
FIRST_BYTES: Final = 128 << 10
"""Three brokers can send this over 0.5 Mbit/s within ten seconds."""
BYTES_MIN: Final = 32 << 10
GROWTH_MAX: Final = 8
"""A short transfer proves little, because many links let a burst pass above their rate."""


def is_near(info: TcpInfo) -> bool:
    return info.round_trip_s < NEAR_S


class ResponseLimit:
    __slots__ = ("_last", "max_bytes", "read_order")

    def __init__(self, info: TcpInfo) -> None:
        self._last = info
        self.max_bytes = FIRST_BYTES
        self.read_order: dict[object, int] = {}
        """For a consumer without a session, the place of each partition in its next fetch."""

    def update(self, info: TcpInfo) -> None:
        """Takes the statistics at the next request, which acknowledges the last response."""
        size, busy_s = info.acked_bytes - self._last.acked_bytes, info.busy_s - self._last.busy_s
        self._last = info
        deliverable = int(size * RESPONSE_S / max(busy_s, RESPONSE_S / GROWTH_MAX))
        # A quick response lowers nothing: a small one takes a round trip on any link.
        self.max_bytes = max(deliverable, BYTES_MIN if busy_s > RESPONSE_S else self.max_bytes)
