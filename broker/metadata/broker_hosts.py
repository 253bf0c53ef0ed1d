"""Lists the host names of registered brokers. `common/machines.py` uses them to tell which brokers share a machine."""

from __future__ import annotations

from collections.abc import Iterable

from broker.metadata.registrations import BrokerRegistration


def list_hosts(brokers: Iterable[BrokerRegistration], listener_name: str) -> dict[int, str]:
    """Returns each broker's host on the inter-broker listener, by broker id.

    A dedicated controller may not know that listener's name. In that case, each broker id maps to the hosts of all that
    broker's listeners, separated by commas.
    """
    return {
        broker.id: broker.listeners[listener_name].host
        if listener_name in broker.listeners
        else ",".join(sorted({each.host for each in broker.listeners.values()}))
        for broker in brokers
    }
