"""Reads the kernel's statistics of a TCP connection. They need Linux 4.10."""

from __future__ import annotations

import socket
import struct
import sys
from typing import Final, NamedTuple

TCP_INFO_FIELDS: Final = struct.Struct("=120xQ20xI16xQ")
"""tcpi_bytes_acked, tcpi_min_rtt and tcpi_busy_time of `struct tcp_info`."""
_NO_ROUND_TRIP: Final = 0xFFFF_FFFF


class TcpInfo(NamedTuple):
    acked_bytes: int
    round_trip_s: float
    """The shortest recent one, which includes no wait in a queue."""
    busy_s: float
    """For how long the connection has had bytes that were unsent or unacknowledged."""


def read_tcp_info(sock: socket.socket | None) -> TcpInfo | None:
    if sys.platform != "linux" or sock is None:
        return None
    try:
        data = sock.getsockopt(socket.IPPROTO_TCP, socket.TCP_INFO, TCP_INFO_FIELDS.size)
        acked_bytes, round_trip_us, busy_us = TCP_INFO_FIELDS.unpack(data)
    except (OSError, struct.error):
        return None
    return None if round_trip_us == _NO_ROUND_TRIP else TcpInfo(acked_bytes, round_trip_us / 1e6, busy_us / 1e6)
