"""The measurements. Each function takes one round, and returns its figures by their titles."""

from __future__ import annotations

import socket
import threading
import time
from collections.abc import Callable
from contextlib import suppress
from typing import Final

from bench.distance.cluster import GROUPS, LIVE, LONG, MEGABYTES, SPREAD, WIDE, WRITTEN, Cluster
from bench.distance.sites import CLIENTS, NODES, apart

DURATION_S: Final = 4
SLOW_START_S: Final = 1.5
CLIENT_LINK: Final = (100, 100)
SITE_MS: Final = 25

FIRST_RECORD: Final = "Java at 100 ms and 100 Mbit/s: seconds until the first record of 24 partitions"
WRITE_RATE: Final = "its writes with `batch.size=1000000`, MB/s"
READ_RATE: Final = "its reads of one partition, MB/s"
COPY_RATE: Final = "a new replica at 25 ms, MB/s"
WRITE_BESIDE_COPIES: Final = "a write while 24 other replicas are copied at 25 ms and 100 Mbit/s, ms (4,000 at most)"
TRANSACTION: Final = "Java's transaction on three leaders that are 25 ms apart, round trips"
COMMANDS: Final = {
    f"`group describe` of {GROUPS} groups, round trips": ("group", "describe", "app*"),
    "`doctor`, round trips": ("doctor",),
    "`export` with 20 schemas and 10 users, round trips": ("export",),
}

Figures = dict[str, float]


def measure_clients(cluster: Cluster) -> Figures:
    with apart(cluster.network, CLIENTS, NODES, *CLIENT_LINK):
        return {
            FIRST_RECORD: cluster.run_java("first record", WIDE),
            WRITE_RATE: cluster.run_java("write", WRITTEN, DURATION_S),
            READ_RATE: cluster.run_java("read", LONG, DURATION_S),
        }


def measure_replicas(cluster: Cluster) -> Figures:
    def copied() -> int | None:
        time.sleep(0.01)
        size = cluster.copied_bytes(LONG)
        return size if size < MEGABYTES[LONG] * 1e6 else None

    with apart(cluster.network, 3, (1, 2), SITE_MS), cluster.copying(LONG):
        rate = _measure_rate(copied)
    with apart(cluster.network, 3, (1, 2), SITE_MS, 100), cluster.copying(WIDE):
        return {COPY_RATE: rate, WRITE_BESIDE_COPIES: cluster.run_java("single writes", LIVE, DURATION_S)}


def measure_transactions(cluster: Cluster) -> Figures:
    with apart(cluster.network, 1, (2, 3), SITE_MS), apart(cluster.network, 2, (3,), SITE_MS):
        return {TRANSACTION: cluster.run_java("transactions", SPREAD, DURATION_S - 1) / SITE_MS}


def measure_commands(cluster: Cluster) -> Figures:
    figures = {}
    for title, words in COMMANDS.items():
        with apart(cluster.network, CLIENTS, NODES, 100) as traffic:
            # `doctor` ends with 1 if it has a finding.
            assert cluster.laptop.run(*words, code=None if "doctor" in words else 0).stdout
        figures[title] = traffic.round_trips
    return figures


def measure_tcp(cluster: Cluster) -> Figures:
    of_client = _measure_connection(cluster, *CLIENT_LINK)
    return {WRITE_RATE: of_client, READ_RATE: of_client, COPY_RATE: _measure_connection(cluster, SITE_MS)}


def _measure_connection(cluster: Cluster, round_trip_ms: float, mbit: float = 0) -> float:
    buffer, size = bytearray(1 << 20), 0

    def send() -> None:
        with suppress(OSError), server.accept()[0] as sender:
            while True:
                sender.sendall(buffer)

    def receive() -> int:
        nonlocal size
        size += receiver.recv_into(buffer)
        return size

    with cluster.network.inside(1):
        server = socket.create_server((cluster.network.address(1), 0))
    threading.Thread(target=send, daemon=True).start()
    with (
        server,
        apart(cluster.network, CLIENTS, NODES, round_trip_ms, mbit),
        socket.create_connection(server.getsockname()) as receiver,
    ):
        return _measure_rate(receive)


def _measure_rate(read_size: Callable[[], int | None]) -> float:
    """Returns MB/s after TCP's slow start. `read_size` returns the bytes so far, and None at the end."""
    begun_s = time.monotonic()
    first = last = begun_s, 0
    while (size := read_size()) is not None and (now_s := time.monotonic()) < begun_s + DURATION_S:
        if size > last[1]:
            if last[0] < begun_s + SLOW_START_S:
                first = last
            last = now_s, size
    return (last[1] - first[1]) / 1e6 / (last[0] - first[0])


ROWS: Final = {
    "clients": measure_clients,
    "transactions": measure_transactions,
    "replicas": measure_replicas,
    "commands": measure_commands,
}
