"""CIDR ranges, such as `10.1.0.0/16`, as the hosts of ACLs.

Counterpart: CidrUtils.
"""

from __future__ import annotations

from collections import Counter
from ipaddress import ip_address

from protocol.java_address import parse_network


class Networks:
    """The CIDR ranges that ACLs use as their host, each with the number of ACLs that use it."""

    __slots__ = ("_counts",)

    def __init__(self, counts: Counter[str] | None = None) -> None:
        self._counts: Counter[str] = Counter(counts)

    def copy(self) -> Networks:
        return Networks(self._counts)

    def count(self, host: str, change: int) -> None:
        """Adds `change` to the number of ACLs for a host, if that host is a CIDR range."""
        if "/" in host:
            self._counts[host] += change
            if not self._counts[host]:
                del self._counts[host]

    def with_address(self, address: str) -> tuple[str, ...]:
        """Returns the CIDR ranges that are used in ACLs and contain this IP address."""
        return tuple(each for each in self._counts if _has(each, address)) if self._counts else ()


def _has(network: str, address: str) -> bool:
    try:
        return ip_address(address) in parse_network(network)
    except ValueError:
        return False  # Apache Kafka ignores such an ACL too.
