"""Formats IP addresses and parses networks as Java does. ACLs use these formats, and so do the group coordinator's
responses and records.
"""

from __future__ import annotations

import re
from functools import lru_cache
from ipaddress import IPv4Network, IPv6Address, IPv6Network, ip_address, ip_network


@lru_cache(maxsize=1000)
def java_address(host: str) -> str:
    """Formats an IP address as Java does, with all eight groups for IPv6.

    All spellings of an address give the same text. Text that is not an IP address is returned unchanged.
    """
    try:
        address = ip_address(_without_leading_zeros(host))
    except ValueError:
        return host
    if isinstance(address, IPv6Address):
        if address.ipv4_mapped is not None:
            return str(address.ipv4_mapped)
        return ":".join(f"{int(part, 16):x}" for part in address.packed.hex(":", 2).split(":"))
    return str(address)


@lru_cache(maxsize=1000)
def parse_network(host: str) -> IPv4Network | IPv6Network:
    """Parses a network in CIDR notation, or raises ValueError. Leading zeros are ignored, as in Java."""
    address, _, length = host.partition("/")
    if not re.fullmatch(r"[0-9]{1,3}", length):
        raise ValueError(f"{length!r} is not a valid prefix length")
    return ip_network(f"{_without_leading_zeros(address)}/{length}", strict=False)


def _without_leading_zeros(address: str) -> str:
    """Java reads `010` in an IPv4 address as ten, also at the end of an IPv6 address. Python refuses it."""
    groups, colon, last = address.rpartition(":")
    return groups + colon + re.sub(r"\b0+(?=[0-9])", "", last) if "." in last else address
