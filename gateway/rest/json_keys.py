"""Finds out whether the proxy must normalize JSON keys.

A node tells its own proxy. A separate proxy without that setting asks the cluster once, so that all proxies of a
cluster store a key as the same bytes.
"""

from __future__ import annotations

from client.client import Client
from client.configs import BROKER, Resource, describe_configs
from protocol.extensions.gateway_status import NORMALIZED_KEYS_KEY


class JsonKeys:
    def __init__(self, are_normalized: bool | None) -> None:
        self.are_normalized = are_normalized
        """None until the cluster has answered."""

    def ask_cluster(self, client: Client) -> None:
        """Raises ClientError if the cluster does not answer, because a guess could put a key into another partition."""
        if self.are_normalized is not None:
            return
        # Apache Kafka and older releases may deny the request. If they have the key, they withhold its value.
        found = describe_configs(client, [Resource(BROKER, "")], keys=[NORMALIZED_KEYS_KEY], skips_denied=True)
        entries = [each for entries in found.values() for each in entries if each.name == NORMALIZED_KEYS_KEY]
        self.are_normalized = any(each.value != "false" for each in entries)
