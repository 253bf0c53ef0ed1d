"""Reserves free loopback ports for a node, and keeps them reserved while the node is down.

The kernel may give an ephemeral port to another process as soon as no socket is bound to it. On Linux, this module
prevents that by keeping its own socket bound to the port, without listening. The node can still bind the same port and
listen on it.

Other systems do not let two sockets bind the port in this way. On those systems, the module picks a port outside the
ephemeral range, so the kernel never hands the port out by itself. But a concurrent test run could still pick the same
port. To prevent that, the module binds the UDP port with the same number, as a lock. It skips a port if that UDP port
is already bound.
"""

from __future__ import annotations

import random
import socket
import sys
from typing import Final

HOST: Final = "127.0.0.1"
NON_EPHEMERAL_PORTS: Final = range(16384, 32768)
"""The ports from which a reserved port is chosen on systems other than Linux.

They lie below the ephemeral range, which starts at 32768 on Linux and at 49152 on macOS.
"""
TRIES_MAX: Final = 1000


class ReservedPort:
    def __init__(self) -> None:
        self._socket = _bound_and_silent() if sys.platform == "linux" else _bound_beside()
        self.number: int = self._socket.getsockname()[1]

    def __str__(self) -> str:
        return f"{HOST}:{self.number}"

    def close(self) -> None:
        self._socket.close()


def _bound_and_silent() -> socket.socket:
    bound = socket.socket()
    bound.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
    bound.bind((HOST, 0))
    return bound


def _bound_beside() -> socket.socket:
    for _ in range(TRIES_MAX):
        address = (HOST, random.SystemRandom().choice(NON_EPHEMERAL_PORTS))  # `random` itself is seeded by tests.
        beside = socket.socket(type=socket.SOCK_DGRAM)
        try:
            beside.bind(address)
            with socket.socket() as probe:
                probe.bind(address)
        except OSError:
            beside.close()
        else:
            return beside
    raise OSError(f"none of {TRIES_MAX} ports of {HOST} is free")
