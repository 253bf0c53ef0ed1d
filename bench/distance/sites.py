"""Puts distance between the hosts of a `Network`."""

from __future__ import annotations

import subprocess
import sys
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path
from typing import Final

from bench.pages import ROOT
from tests.support.netns import NAMESPACES, Network

CLIENTS: Final = 0
NODES: Final = (1, 2, 3)
_USUAL_TCP: Final = {"tcp_rmem": "4096 131072 6291456", "tcp_wmem": "4096 16384 4194304", "tcp_no_metrics_save": "1"}


@dataclass
class Traffic:
    round_trips: float = 0.0
    """It is known once the hosts are near again."""


def use_usual_tcp(network: Network) -> None:
    """Sets the buffers and the congestion control of most distributions. No connection learns from an earlier one."""
    for host in network.hosts:
        with network.inside(host):
            for name, value in _USUAL_TCP.items():
                Path("/proc/sys/net/ipv4", name).write_text(value)
            subprocess.run(["ip", "route", "replace", "10.99.0.0/24", "dev", "eth0", "congctl", "cubic"], check=True)


@contextmanager
def apart(
    network: Network, host: int, others: Sequence[int], round_trip_ms: float, mbit: float = 0
) -> Iterator[Traffic]:
    hosts = [f"{network.address(each)}={NAMESPACES / network.namespace(each)}" for each in (host, *others)]
    command = [sys.executable, "-m", "bench.distance.link", f"--round-trip-ms={round_trip_ms}", f"--mbit={mbit}"]
    traffic = Traffic()
    with subprocess.Popen([*command, *hosts], cwd=ROOT, stdout=subprocess.PIPE, text=True) as link:
        try:
            assert link.stdout is not None and link.stdout.readline(), "the link has not started"
            yield traffic
        finally:
            link.terminate()
            said = link.communicate()[0]
    traffic.round_trips = float(said)
