"""Finds the addresses from which other brokers probably connect, so that the brokers' logins need not queue behind
those of clients.

The result only affects the order of logins, and grants no permissions. This module makes no DNS queries, but reuses the
addresses that the node has resolved for its own connections and probes.
"""

from __future__ import annotations

from broker.metadata.image import ClusterImage
from broker.network.sockets import address_of


def find_node_addresses(cluster: ClusterImage) -> frozenset[str]:
    """Returns the known IP addresses of all brokers' listeners, in the format of `address_of`."""
    from broker.environment.dns import resolver  # only needed with TLS

    hosts = {each.host for broker in cluster.brokers.values() for each in broker.listeners.values()}
    return frozenset(address_of(each) for host in hosts for each in resolver.last_addresses(host) or [host])
