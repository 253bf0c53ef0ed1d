"""TLS for ZooKeeper connections, configured by Kafka's `zookeeper.ssl.*` properties.

The ZooKeeper client, kazoo, cannot read Java key stores, so this module wraps kazoo's sockets in TLS.
"""

from __future__ import annotations

import ssl
from collections.abc import Callable, Mapping
from typing import Any, Final

from kazoo.handlers.threading import SequentialThreadingHandler

from credentials.contexts import client_context
from credentials.outgoing import read_file
from credentials.stores import read_stores

NewSocket = Callable[[Any, str | None], Any]
"""A function that wraps a socket in TLS, given the socket and the host name."""

_PREFIX: Final = "zookeeper."


def tls_to_zookeeper(properties: Mapping[str, str]) -> NewSocket | None:
    """Returns a function that wraps ZooKeeper sockets in TLS, or None if the properties do not enable TLS.

    Raises CredentialsError.
    """
    if properties.get("zookeeper.ssl.client.enable", "").strip().lower() != "true":
        return None
    own = {key.removeprefix(_PREFIX): value for key, value in properties.items() if key.startswith(f"{_PREFIX}ssl.")}
    context = client_context(own, read_stores(own, read_file))

    def new_socket(plain: Any, host: str | None) -> ssl.SSLSocket:
        return context.wrap_socket(plain, server_hostname=host)

    return new_socket


class ZooKeeperHandler(SequentialThreadingHandler):  # type: ignore[misc]
    """A kazoo handler that wraps its connections with `tls`. The KazooClient must also be created with `use_ssl`."""

    def __init__(self, tls: NewSocket | None) -> None:
        super().__init__()
        self._tls = tls

    def create_connection(self, *arguments: Any, **options: Any) -> Any:
        if self._tls is None:
            return super().create_connection(*arguments, **options)
        options["use_ssl"] = False
        return self._tls(super().create_connection(*arguments, **options), options.get("hostname"))
