"""Selects clients by their IP address, with what a user has typed into a filter."""

from __future__ import annotations

import re
from collections.abc import Callable, Iterable
from fnmatch import fnmatchcase
from ipaddress import ip_address
from typing import Final

from client.errors import ClientError
from client.name_matching import is_pattern
from protocol.java_address import java_address, parse_network

_PATTERN: Final = re.compile(r"[0-9.*?\[\]!-]+|[0-9a-f.*?\[\]!-]*:[0-9a-f:.*?\[\]!-]*")


class AddressFilter:
    """Matches any of some addresses, networks such as `10.0.0.0/24`, and patterns such as `10.0.*`."""

    def __init__(self, texts: Iterable[str] = ()) -> None:
        """Raises ClientError for any other text, such as a host name, which could never match."""
        self._tests = [_parse(each.strip().lower()) for each in texts]

    def matches(self, address: str) -> bool:
        """An empty filter matches everything."""
        return not self._tests or any(test(address) for test in self._tests)


def _parse(text: str) -> Callable[[str], bool]:
    if is_pattern(text) and _PATTERN.fullmatch(text):
        return lambda address: fnmatchcase(address, text)
    try:
        if "/" in text:
            network = parse_network(text)
        else:
            single = ip_address(java_address(text))
            network = parse_network(f"{single}/{single.max_prefixlen}")
    except ValueError:
        raise ClientError(
            f"{text!r} is not an IP address, a network such as 10.0.0.0/24, or a pattern such as '10.0.*'"
        ) from None

    def is_in_network(address: str) -> bool:
        try:
            return ip_address(java_address(address)) in network
        except ValueError:  # A node's own changes and child processes have no address.
            return False

    return is_in_network
