"""Reads the kernel's statistics of a TCP connection. This needs Linux 4.10 or later."""

from __future__ import annotations

import socket
import struct
import sys
from typing import Final, NamedTuple

TCP_INFO_FIELDS: Final = struct.Struct("=68xI48xQ20xI8xQQQ44xI")
"""The fields read from Linux's `struct tcp_info`: tcpi_rtt, tcpi_bytes_acked, tcpi_min_rtt, tcpi_delivery_rate,
tcpi_busy_time, tcpi_rwnd_limited and tcpi_snd_wnd.
"""
_SIZE_MIN: Final = 184
"""The smallest `struct tcp_info` that is accepted from the kernel, in bytes.

A struct of this size has all needed fields except tcpi_snd_wnd, which was added in Linux 5.4.
"""
_NO_ROUND_TRIP: Final = 0xFFFF_FFFF


class TcpInfo(NamedTuple):
    acked_bytes: int
    round_trip_s: float
    """The shortest recent round-trip time, which includes no queueing delay."""
    busy_s: float
    """The total time during which the connection has had unsent or unacknowledged bytes."""
    window_full_s: float
    """The part of `busy_s` in which the peer's receive window allowed no further bytes."""
    window_bytes: int
    """The peer's current receive window; 0 if it is closed or unknown."""
    smoothed_round_trip_s: float
    """The recent average round-trip time, which includes queueing delays."""
    delivery_rate: int
    """The recent delivery rate in bytes per second, measured over about one round trip with data in flight; 0 if
    unknown.
    """


def read_tcp_info(sock: socket.socket | None) -> TcpInfo | None:
    if sys.platform != "linux" or sock is None:
        return None
    try:
        data = sock.getsockopt(socket.IPPROTO_TCP, socket.TCP_INFO, TCP_INFO_FIELDS.size)
    except OSError, ValueError:  # uvloop raises the latter for a closed socket.
        return None
    fields = TCP_INFO_FIELDS.unpack(data.ljust(TCP_INFO_FIELDS.size, b"\0"))
    smoothed_us, acked_bytes, round_trip_us, rate, busy_us, window_full_us, window_bytes = fields
    if len(data) < _SIZE_MIN or round_trip_us == _NO_ROUND_TRIP:
        return None
    return TcpInfo(
        acked_bytes, round_trip_us / 1e6, busy_us / 1e6, window_full_us / 1e6, window_bytes, smoothed_us / 1e6, rate
    )
