"""Finds the hosts of ACLs that match a client's address.

An ACL keeps its host as it was written: `*`, a CIDR range such as `10.1.0.0/16`, or an IP address in any spelling.
Addresses match by value, so `::1` and `0:0:0:0:0:0:0:1` are the same host. Counterpart: CidrUtils, HostPatterns.
"""

from __future__ import annotations

from collections import Counter
from ipaddress import ip_address

from protocol.acls import WILDCARD
from protocol.java_address import java_address, parse_network


class AclHosts:
    """The hosts in use that can match an address without being equal to its text."""

    __slots__ = ("_counts", "_networks", "_spellings")

    def __init__(self) -> None:
        self._counts: Counter[str] = Counter()
        """The number of ACLs for each of these hosts."""
        self._networks: dict[str, None] = {}
        self._spellings: dict[str, tuple[str, ...]] = {}
        """Maps an address in Java's format to its other spellings."""

    def copy(self) -> AclHosts:
        copied = AclHosts()
        copied._counts = self._counts.copy()
        copied._networks = self._networks.copy()
        copied._spellings = self._spellings.copy()
        return copied

    def add(self, host: str) -> None:
        address = java_address(host)
        if "/" in host:
            self._networks[host] = None
        elif address == host:
            return
        elif host not in self._counts:
            self._spellings[address] = (*self._spellings.get(address, ()), host)
        self._counts[host] += 1

    def remove(self, host: str) -> None:
        if host not in self._counts:
            return
        self._counts[host] -= 1
        if self._counts[host]:
            return
        del self._counts[host]
        if "/" in host:
            del self._networks[host]
            return
        address = java_address(host)
        others = tuple(each for each in self._spellings.pop(address) if each != host)
        if others:
            self._spellings[address] = others

    def matching(self, address: str) -> tuple[str, ...]:
        """Returns all values of an ACL's host field that match a client's IP address, which is in Java's format."""
        if not self._counts:
            return address, WILDCARD
        networks = [each for each in self._networks if _has(each, address)]
        return address, WILDCARD, *self._spellings.get(address, ()), *networks


def _has(network: str, address: str) -> bool:
    try:
        return ip_address(address) in parse_network(network)
    except ValueError:
        return False  # Apache Kafka ignores such an ACL too.
