"""TLS for ZooKeeper connections, configured by Kafka's `zookeeper.ssl.*`. kazoo cannot read key stores, so its sockets
are wrapped here."""

from __future__ import annotations

import ssl
from collections.abc import Callable, Mapping
from typing import Any, Final

from kazoo.handlers.threading import SequentialThreadingHandler

from credentials.contexts import client_context
from credentials.outgoing import read_file
from credentials.stores import read_stores

NewSocket = Callable[[Any, str | None], Any]
"""Wraps a socket to a host in TLS."""

_PREFIX: Final = "zookeeper."


def tls_to_zookeeper(properties: Mapping[str, str]) -> NewSocket | None:
    """Returns None where `properties` ask for no TLS. Raises CredentialsError."""
    if properties.get("zookeeper.ssl.client.enable", "").strip().lower() != "true":
        return None
    own = {key.removeprefix(_PREFIX): value for key, value in properties.items() if key.startswith(f"{_PREFIX}ssl.")}
    context = client_context(own, read_stores(own, read_file))

    def new_socket(plain: Any, host: str | None) -> ssl.SSLSocket:
        return context.wrap_socket(plain, server_hostname=host)

    return new_socket


class ZooKeeperHandler(SequentialThreadingHandler):  # type: ignore[misc]
    """The handler for a KazooClient, which also needs `use_ssl`."""

    def __init__(self, tls: NewSocket | None) -> None:
        super().__init__()
        self._tls = tls

    def create_connection(self, *arguments: Any, **options: Any) -> Any:
        if self._tls is None:
            return super().create_connection(*arguments, **options)
        options["use_ssl"] = False
        return self._tls(super().create_connection(*arguments, **options), options.get("hostname"))
