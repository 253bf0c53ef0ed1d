"""Chooses the broker address that the console shows on its pages and in its suggested commands. Pure.

The console's own bootstrap address may be useless to the viewer. A console that runs on a node reaches the broker at an
internal address, which often works only inside the node's container.
"""

from __future__ import annotations

from collections.abc import Sequence
from ipaddress import ip_address
from urllib.parse import urlsplit

from client.addresses import Address


def choose_viewer_address(advertised: Sequence[Address], host_header: str) -> Address:
    """Returns the advertised address that is most likely to work on the browser's machine.

    `host_header` has the host name by which the browser reached this node:

    - For localhost or another loopback name, a loopback address is preferred.
    - For any other name, the first choice is an address with that name, and the second is any non-loopback address.

    Among equally good addresses, the first wins.
    """
    try:
        host = urlsplit(f"//{host_header}").hostname or ""
    except ValueError:
        host = ""
    is_local = _is_loopback(host)
    return min(advertised, key=lambda each: (each.host != host and not is_local, _is_loopback(each.host) != is_local))


def _is_loopback(host: str) -> bool:
    try:
        return ip_address(host).is_loopback
    except ValueError:
        return host == "localhost"
