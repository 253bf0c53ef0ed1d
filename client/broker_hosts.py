"""Finds each broker's host on the inter-broker listener, for `common/machines.py`.

A Metadata response has only the addresses of the listener that the client uses. A Barnabas broker reports the
inter-broker hosts of all brokers. With Apache Kafka, each running broker's settings are
read instead.
"""

from __future__ import annotations

from collections.abc import Mapping
from contextlib import suppress
from typing import Final

from client.addresses import Address
from client.broker_status import ask_status
from client.client import Client
from client.cluster import brokers
from client.configs import BROKER, Resource, describe_configs
from client.errors import ClientError, RefusedError, UnsupportedApiError
from protocol.extensions.hosts_status import HOSTS_KEY

TIMEOUT_S: Final = 5.0
_NAME_KEYS: Final = ("inter.broker.listener.name", "security.inter.broker.protocol")
_LISTENER_KEYS: Final = ("advertised.listeners", "listeners")


def read_inter_broker_host(settings: Mapping[str, str | None], listed: Address) -> str | None:
    """Returns the host of a broker's inter-broker listener, or None if its settings do not show it.

    The settings may give the listener no host, or a wildcard such as 0.0.0.0. The function then falls back on `listed`,
    which is the broker's address in the Metadata response. The host of `listed` is used only if `listed` has the same
    port as the inter-broker listener.
    """
    wanted = next(filter(None, map(settings.get, _NAME_KEYS)), "")
    for entry in next(filter(None, map(settings.get, _LISTENER_KEYS)), "").split(","):
        name, _, address = entry.strip().partition("://")
        if name.upper() == wanted.upper():
            host, _, port = address.rpartition(":")
            if host not in ("", "0.0.0.0", "[::]"):
                return host.strip("[]")
            return listed.host if port == str(listed.port) else None
    return None


def complete_hosts(listed: Mapping[int, str], reported: Mapping[int, str | None]) -> dict[int, str | None]:
    """Returns the host of each broker's inter-broker listener, or None where it is unknown.

    `listed` has every broker's host from the client's Metadata response. `reported` has the inter-broker hosts, but
    only for the brokers that could be asked.

    Often, `reported` and `listed` agree for every broker that has reported a host. The function then assumes that this
    holds for the remaining brokers too, and returns the listed hosts.
    """
    are_same = all(host in (None, listed[broker]) for broker, host in reported.items())
    return {broker: host if are_same else reported.get(broker) for broker, host in listed.items()}


def ask_hosts(client: Client) -> dict[int, str | None]:
    """Returns the inter-broker host of each registered broker, or None where it is unknown."""
    running = client.retry(client.view).nodes
    listed = {each.id: each.address.host for each in running.values()}
    with suppress(RefusedError, UnsupportedApiError):
        listed = {each.broker_id: each.host for each in brokers(client)} | listed
    reported = {}
    for broker in running.values():
        resource = Resource(BROKER, str(broker.id))
        # A reassignment needs neither the permission to read settings, nor a response from every broker.
        with suppress(ClientError), client.timeout(TIMEOUT_S):
            if status := ask_status(client, broker.id, HOSTS_KEY, dict[int, str]):
                return dict(status[0])
            entries = describe_configs(client, [resource], keys=[*_NAME_KEYS, *_LISTENER_KEYS])[resource]
            reported[broker.id] = read_inter_broker_host({each.name: each.value for each in entries}, broker.address)
    return complete_hosts(listed, reported)
