"""Reads and combines the brokers' health reports about disks and listeners.

`doctor`, `join` and `can-stop` use the results.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import NamedTuple

from client.addresses import Address
from client.broker_status import ask_status
from client.client import Client
from client.errors import RefusedError, UnsupportedApiError
from common.listing import some_of
from protocol.extensions.node_health import HEALTH_STATUS_KEY, HealthReport, HealthStatus, ListenerHealth


class UnreachableListener(NamedTuple):
    listener: ListenerHealth
    witnesses: list[int]
    """The nodes that cannot connect to the listener."""

    def __str__(self) -> str:
        nodes = "nodes" if len(self.witnesses) > 1 else "node"
        return f"{nodes} {some_of(self.witnesses)} cannot connect to {Address(self.listener.host, self.listener.port)}"


def ask_health(client: Client, broker: int) -> HealthStatus | None:
    """Returns a broker's health status, or None if the broker reports no such status or denies the request.

    Apache Kafka has no health status. Its brokers sometimes deny the request even if the
    user is allowed to describe the cluster. So a denial is not treated as an error.
    """
    try:
        return next(iter(ask_status(client, broker, HEALTH_STATUS_KEY, HealthStatus)), None)
    except RefusedError, UnsupportedApiError:
        return None


def find_unreachable(reports: Mapping[int, HealthReport], after_ms: int) -> list[UnreachableListener]:
    """Returns the listeners that at least one node has been unable to reach for at least `after_ms` milliseconds.

    Each listener appears once, with the ids of all nodes that cannot reach it. The details of the failure come from the
    report of just one of these nodes. If possible, that is a node that has reached the listener in the past.
    """
    failures: dict[tuple[int, str], dict[int, ListenerHealth]] = {}
    for witness, report in reports.items():
        for each in report.listeners:
            if each.is_unreachable(after_ms):
                failures.setdefault((each.node, each.name), {})[witness] = each
    return [
        UnreachableListener(max(by_witness.values(), key=lambda each: each.was_reached), sorted(by_witness))
        for _, by_witness in sorted(failures.items())
    ]
