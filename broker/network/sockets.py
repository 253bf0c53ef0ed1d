"""Binds sockets and starts listening on them, in two separate steps. A node must know its ports before it registers
with the controller. But the node must not be reachable until it can serve requests.
"""

from __future__ import annotations

import errno
import logging
import os
import re
import select
import socket
import sys
from collections.abc import Iterable, Sequence
from contextlib import suppress
from ipaddress import ip_address
from typing import Any, Final

DESCRIPTORS_FOR_FILES: Final = 4096
DESCRIPTORS_FOR_THE_REST: Final = 64

FREE_PORT_TRIES: Final = 16
PROBE_TIMEOUT_S: Final = 1.0

_logger = logging.getLogger("broker.node.node")
_Address = tuple[int, tuple[Any, ...]]

_DUAL_STACK = "::"
_HOST_NAME = re.compile(r"(?=.{1,253}\Z)[A-Za-z0-9_]([A-Za-z0-9_-]{0,62})(\.[A-Za-z0-9_][A-Za-z0-9_-]{0,62})*\.?")
_ANY_V4 = "0.0.0.0"
_LOOPBACK = "127.0.0.1"
_LOOPBACK_V6 = "::1"


def bind_all(host: str | None, port: int) -> list[socket.socket]:
    """Returns TCP sockets that are all bound to the same port, but do not listen yet.

    A host of None binds every interface, in both address families if available. Port 0 picks a free port. For a host
    name, all of its addresses are bound, because clients try each in turn.

    One of these addresses is required: the address on which Apache Kafka would listen. That is the host's first IPv4
    address, if it has any. If the required address cannot be bound, this function raises an OSError that names the
    address. Any other address is skipped if it is unavailable, because /etc/hosts often lists ::1 on a system without
    IPv6.
    """
    if host in (None, "", _ANY_V4):
        try:
            return [_bind_everywhere(port)]
        except OSError as error:
            raise _listen_error(error, host, port) from error
    assert host is not None
    addresses = _addresses(host, port)
    for _ in range(FREE_PORT_TRIES):
        bound, taken = _bind_addresses(host, port, addresses)
        if port or not taken:
            break
        close_all(bound)  # The chosen port is free on only some of the addresses, so try another.
    else:
        raise OSError(errno.EADDRINUSE, f"cannot listen on {host}:{port}: no port is free at all of its addresses")
    for address in taken:
        _logger.warning(
            "%s is also %s, where another program has port %d: clients that try this address first get there",
            *(host, address, port),
        )
    return bound


def bind_ipv6_loopback(port: int) -> list[socket.socket]:
    """Returns a list with a socket bound to ::1, for clients that resolve `localhost` to that address. The list is
    empty if IPv6 is unavailable, or if the port is taken.
    """
    try:
        return [_bind(socket.AF_INET6, (_LOOPBACK_V6, port))]
    except OSError as error:
        if error.errno == errno.EADDRINUSE:
            _logger.warning("another program has port %d of ::1: clients of localhost may get there", port)
        return []


def bind(host: str | None, port: int) -> socket.socket:
    """Like `bind_all`, but returns a single socket. The host must have only one address."""
    [bound] = bind_all(host, port)
    return bound


def start_listening(sockets: Iterable[socket.socket], backlog: int) -> None:
    """Starts listening on the sockets from `bind_all`.

    Between `bind_all` and this call, another program can bind the same port and start listening first. In that case
    this function raises the same OSError as `bind_all` does for a port in use.

    uvloop could call `listen` itself, but it would close the sockets without reporting that error.
    """
    for each in sockets:
        try:
            each.listen(backlog)
        except OSError as error:
            host, port = each.getsockname()[:2]
            raise _listen_error(error, host, port) from error


def close_all(sockets: Iterable[socket.socket]) -> None:
    for each in sockets:
        each.close()


def is_for_own_host_only(host: str | None, sockets: Iterable[socket.socket]) -> bool:
    """Whether a listener's host name has resolved only to loopback addresses, although the name is not `localhost`.

    Other machines then cannot connect. This is common on Debian, which maps the machine's name to 127.0.1.1.
    """
    if host is None or "localhost" in host.lower() or _is_address(host):
        return False
    return all(_is_address(str(each.getsockname()[0]), loopback=True) for each in sockets)


def _is_address(text: str, *, loopback: bool = False) -> bool:
    try:
        return ip_address(text).is_loopback or not loopback
    except ValueError:
        return False


def _addresses(host: str, port: int) -> list[_Address]:
    # With a str, Python would load its IDNA tables even for a literal address.
    name = host.encode() if host.isascii() else host
    try:
        found = socket.getaddrinfo(name, port, type=socket.SOCK_STREAM, flags=socket.AI_PASSIVE)
    except OSError as error:
        raise _listen_error(error, host, port) from error
    # /etc/hosts may list an address more than once, with a line for each name.
    addresses = dict.fromkeys((family, address) for family, _, _, _, address in found)
    return sorted(addresses, key=lambda each: each[0] != socket.AF_INET)


def _bind_addresses(host: str, port: int, addresses: Sequence[_Address]) -> tuple[list[socket.socket], list[str]]:
    """Binds the port on each address. Returns the sockets, and the addresses on which the port is already in use."""
    bound: list[socket.socket] = []
    taken: list[str] = []
    for family, address in addresses:
        try:
            bound.append(_bind(family, (address[0], port, *address[2:])))
        except OSError as error:
            if not bound:
                raise _listen_error(error, host, port) from error
            if error.errno == errno.EADDRINUSE:
                taken.append(str(address[0]))
        port = port or int(bound[0].getsockname()[1])
    return bound, taken


def _listen_error(error: OSError, host: str | None, port: int) -> OSError:
    return OSError(error.errno, f"cannot listen on {host or '*'}:{port}: {error.strerror}")


def _bind_everywhere(port: int) -> socket.socket:
    if socket.has_dualstack_ipv6():
        try:
            return _bind(socket.AF_INET6, (_DUAL_STACK, port), dual_stack=True)
        except OSError:
            pass  # IPv6 is compiled in and switched off
    return _bind(socket.AF_INET, (_ANY_V4, port))


def _has_listener(host: str, port: int) -> bool:
    """Whether a program listens on a local port."""
    host = _LOOPBACK if host in (_ANY_V4, _DUAL_STACK) else host
    with suppress(OSError), socket.create_connection((host, port), PROBE_TIMEOUT_S, (host, 0)) as found:
        return bool(found.getsockname() != found.getpeername())  # A socket can connect to itself.
    return False


def _bind(family: int, address: tuple[Any, ...], *, dual_stack: bool = False) -> socket.socket:
    # macOS lets us listen on 127.0.0.1 while another program, such as Docker, listens on all addresses; we would take
    # its clients.
    if sys.platform == "darwin" and address[1] and _has_listener(*address[:2]):
        raise OSError(errno.EADDRINUSE, os.strerror(errno.EADDRINUSE))
    bound = socket.socket(family, socket.SOCK_STREAM)
    try:
        bound.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        if dual_stack:
            bound.setsockopt(socket.IPPROTO_IPV6, socket.IPV6_V6ONLY, 0)
        bound.bind(address)
        bound.setblocking(False)
    except OSError:
        bound.close()
        raise
    return bound


def has_peer_closed(descriptor: int) -> bool:
    """Whether the peer has closed or reset a connection, even if its last bytes have not been read."""
    poll = select.poll()
    poll.register(descriptor, getattr(select, "POLLRDHUP", select.POLLHUP))  # macOS reports a close as POLLHUP.
    return bool(poll.poll(0))


def connections_max(descriptors: int) -> int:
    """Returns how many file descriptors may be used for connections. `descriptors` is the process's total limit, and
    part of that total is reserved for files.
    """
    return descriptors - min(DESCRIPTORS_FOR_FILES, descriptors // 2)


def segment_files_max(descriptors: int) -> int:
    """Returns how many file descriptors may be used for open log segments. `descriptors` is the process's total limit.

    The result is normally less than half of the total, because connections and other files need descriptors too.
    """
    return max(descriptors // 2 - DESCRIPTORS_FOR_THE_REST, 16)


def address_of(peer: str) -> str:
    """Returns a peer's address in canonical form.

    One address can have several forms. A dual-stack socket reports IPv4 peers as IPv4-mapped IPv6 addresses, and a
    link-local address has an interface suffix.
    """
    return peer.removeprefix("::ffff:").partition("%")[0]


def addresses_of(host: str, *, only_literal: bool = False) -> frozenset[str]:
    """Returns all addresses of a host, in the format of `address_of`.

    Raises OSError if there are none, or if `only_literal` is set and the host is a name.
    """
    flags = socket.AI_NUMERICHOST if only_literal else 0
    found = socket.getaddrinfo(host.encode() if host.isascii() else host, None, type=socket.SOCK_STREAM, flags=flags)
    return frozenset(address_of(str(each[4][0])) for each in found)


def may_be_host(text: str) -> bool:
    """Whether the text is an address or a plausible host name, without a DNS lookup."""
    if _HOST_NAME.fullmatch(text) is not None:
        return True
    try:
        return bool(addresses_of(text, only_literal=True))
    except OSError, UnicodeError:
        return False
