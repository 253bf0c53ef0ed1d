"""Checks the Host header of HTTP requests, to prevent DNS rebinding.

In that attack, a web site points its own host name at a local address. The site's scripts can then reach a local port.
"""

from __future__ import annotations

import ipaddress
import re
from collections.abc import Collection
from functools import lru_cache
from typing import Final

_AUTHORITY: Final = re.compile(r"(\[[0-9a-fA-F:.%]+\]|[^:\[\]/@]+)(?::(\d{1,5}))?", re.ASCII)


@lru_cache(64)
def host_name(authority: str) -> str | None:
    """Returns the host name in a Host header, without brackets and port, or None if the header is malformed."""
    found = _AUTHORITY.fullmatch(authority)
    return None if found is None else found[1].strip("[]").rstrip(".").lower()


def is_own(name: str, names: Collection[str]) -> bool:
    """Whether the host name from a Host header is safe to accept.

    IP addresses, localhost and the host names in `names` are safe, because a DNS rebinding attack cannot use them.
    """
    if name in names or name == "localhost" or name.endswith(".localhost"):
        return True
    return _is_ip_address(name)


@lru_cache(64)
def _is_ip_address(name: str) -> bool:
    try:
        ipaddress.ip_address(name)
    except ValueError:
        return False
    return True
