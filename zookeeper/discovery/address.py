"""Chooses the address of a node's controller, which configurations for ZooKeeper do not name.

Its port is not published, so the host must be the container itself. A host name is better than an IP address: it
survives when the container is recreated, so a restart works without ZooKeeper.
"""

from __future__ import annotations

import socket
from contextlib import suppress
from ipaddress import ip_address
from typing import Final

from broker.environment.errors import StartupError
from broker.network.sockets import bind_all, close_all, start_listening
from client.addresses import Address, own_host_name
from config.single_node import has_address
from zookeeper.discovery.settings import OldSettings

FIRST_PORT: Final = 14000
PORTS: Final = 1000
_EVERYWHERE: Final = (None, "0.0.0.0", "::")


class ControllerAddress:
    def __init__(self, old: OldSettings) -> None:
        """Reserves the port until `release`. Raises StartupError."""
        self._old = old
        self._held: list[socket.socket] = []
        self.advertised = Address(old.advertised.host or own_host_name(), old.advertised.port)
        if self.advertised.host in _EVERYWHERE:
            self.advertised = self.advertised._replace(host=own_host_name())
        self._is_own = _is_own(self.advertised.host)
        self._port = self._free_port() if old.own_controller is None else old.own_controller.port

    @property
    def is_advertised_lasting(self) -> bool:
        """Returns whether no other container can later advertise the same address."""
        try:
            ip_address(self.advertised.host)
        except ValueError:
            return True
        return not self._is_own

    def seen_from(self, local_host: str | None, last: Address | None) -> Address:
        """`local_host` is the local address of the connection to ZooKeeper, and `last` the result of the last start."""
        old = self._old
        if old.own_advertised is not None and old.own_advertised.host:
            return Address(old.own_advertised.host, old.own_advertised.port)
        bound = (old.own_controller or old.listener).host
        if bound is not None and bound not in _EVERYWHERE:
            return Address(bound, self._port)
        if self._is_own or local_host is not None:
            return Address(self.advertised.host if self._is_own else str(local_host), self._port)
        if last is not None and _is_own(last.host, with_loopback=True):
            return Address(last.host, self._port)
        return Address(next(iter(_addresses_of(socket.gethostname())), "127.0.0.1"), self._port)

    def release(self) -> None:
        close_all(self._held)

    def _free_port(self) -> int:
        """The port is derived from the inter-broker port, so it is stable, and differs between nodes on one host."""
        listener = self._old.listener
        failure: OSError | None = None
        for step in range(PORTS):
            port = FIRST_PORT + (listener.port + step) % PORTS
            if port in self._old.ports:
                continue
            try:
                self._held = bind_all(listener.host, port)
                start_listening(self._held, 1)
                return port
            except socket.gaierror as error:
                failure = error
                break
            except OSError as error:
                self.release()
                failure = error
        raise StartupError(f"the controller gets no port at the host of listener {listener}: {failure}")


def _addresses_of(host: str) -> list[str]:
    with suppress(OSError, UnicodeError):
        return [str(each[4][0]) for each in socket.getaddrinfo(host, None, type=socket.SOCK_STREAM)]
    return []


def _is_own(host: str, *, with_loopback: bool = False) -> bool:
    """Returns whether the name resolves to this machine only."""
    addresses = [ip_address(each) for each in _addresses_of(host)]
    return bool(addresses) and all(with_loopback if each.is_loopback else has_address(each) for each in addresses)
