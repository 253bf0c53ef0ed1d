"""Ports for servers that must know theirs before they start, or that come back on the one they had.

An ephemeral port (port 0) is safe only while it is bound: once it is released, any connection that another test opens
may get it. These ports lie below the ephemeral range, and a counter shared by all test processes of a user hands out
each of them once per cycle.
"""

from __future__ import annotations

import fcntl
import os
import random
import socket
import tempfile
from pathlib import Path
from typing import Final

RANGE: Final = Path("/proc/sys/net/ipv4/ip_local_port_range")
"""The ephemeral port range on Linux."""
USUAL_FIRST_DRAWN: Final = 32768
FIRST: Final = 16384


def free_ports(count: int) -> list[int]:
    """Returns distinct unused ports that no other test will be given soon."""
    return [free_range(1)[0] for _ in range(count)]


def free_range(count: int, address: str = "127.0.0.1") -> range:
    """The same for consecutive ports."""
    with (Path(tempfile.gettempdir()) / f"barnabas-test-ports-{os.getuid()}").open("a+") as counter:
        fcntl.flock(counter, fcntl.LOCK_EX)
        end = _end()
        counter.seek(0)
        port = int(counter.read() or random.randrange(FIRST, end))
        for _ in range(end - FIRST):
            if port + count > end:
                port = FIRST
            ports = range(port, port + count)
            port = ports.stop
            if all(_is_free(address, each) for each in ports):
                counter.truncate(0)
                counter.write(str(port))
                return ports
    raise OSError(f"no {count} ports in a row are free from {FIRST} to {end - 1}")


def _is_free(address: str, port: int) -> bool:
    with socket.socket() as probe:
        try:
            probe.bind((address, port))
        except OSError:
            return False
    return True


def _end() -> int:
    """Returns the first ephemeral port, unless nearly all ports are ephemeral."""
    first_drawn = int(RANGE.read_text().split()[0]) if RANGE.exists() else USUAL_FIRST_DRAWN
    return first_drawn if first_drawn > FIRST + 1000 else USUAL_FIRST_DRAWN
