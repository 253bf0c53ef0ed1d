"""Reads the settings of the topics that `produce` writes to. It is not an error if the user lacks permission to read
them.
"""

from __future__ import annotations

from collections.abc import Mapping
from contextlib import suppress
from typing import Final

from client.client import Client
from client.configs import TOPIC, Resource, describe_configs
from client.errors import ClientError
from client.permissions import has_topic_permission
from protocol.acls import Operation

MAX_MESSAGE_BYTES: Final = "max.message.bytes"
EXPIRY_KEYS: Final = ("retention.ms", "segment.ms", "cleanup.policy", "message.timestamp.type")
TIMEOUT_S: Final = 3.0


class TopicSettings:
    def __init__(self, client: Client) -> None:
        self._client = client
        self._settings: dict[str, Mapping[str, str]] = {}

    def get(self, topic: str) -> Mapping[str, str]:
        """Returns a topic's max.message.bytes and its retention settings. The result is cached, and is empty if the
        settings cannot be read.
        """
        if topic not in self._settings:
            self.refresh(topic)
        return self._settings[topic]

    def refresh(self, topic: str) -> None:
        self._settings[topic] = {}
        resource = Resource(TOPIC, topic)
        with suppress(ClientError), self._client.timeout(TIMEOUT_S):
            if has_topic_permission(self._client, topic, Operation.DESCRIBE_CONFIGS) is not False:
                entries = describe_configs(self._client, [resource], keys=(MAX_MESSAGE_BYTES, *EXPIRY_KEYS))[resource]
                self._settings[topic] = {each.name: each.value or "" for each in entries}
