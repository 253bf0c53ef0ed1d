"""Chooses one TLS client key from a key store that has several, because librdkafka accepts only one key."""

from __future__ import annotations

from collections.abc import Mapping
from contextlib import suppress
from typing import Final

from client.address_overrides import resolve_override
from client.addresses import parse_addresses
from common.tcp import open_connection
from credentials.contexts import client_context
from credentials.host_names import ClientContext
from credentials.stores import KeyEntry, Stores

HANDSHAKE_S: Final = 10.0


def key_for_cluster(properties: Mapping[str, str], stores: Stores) -> KeyEntry | None:
    """Chooses which of a key store's keys to use as the TLS client key for this cluster.

    A trial TLS handshake with a bootstrap server selects the key. If no server responds, the key store's first key is
    returned.
    """
    context = client_context(properties, stores)
    for address in map(resolve_override, parse_addresses(properties["bootstrap.servers"])):
        with (
            suppress(OSError),  # librdkafka reports it.
            open_connection(address, lambda: HANDSHAKE_S) as plain,
            context.wrap_socket(plain, server_hostname=address.host) as connection,
        ):
            assert isinstance(connection.context, ClientContext)
            return connection.context.key
    return stores.key
