"""Warns when `produce` writes records whose timestamps are older than their topic's retention."""

from __future__ import annotations

import time
from contextlib import suppress
from typing import Final

from client.client import Client
from client.configs import TOPIC, Resource, describe_configs
from client.errors import ClientError
from commands.terminal.rows import warn

_KEYS: Final = ("retention.ms", "cleanup.policy", "message.timestamp.type")
TIMEOUT_S: Final = 3.0


class ExpiryWarning:
    def __init__(self, client: Client) -> None:
        self._client = client
        self._oldest_kept_ms: dict[str, float] = {}
        """For each topic; 0 if it needs no warning, or has had it."""

    def check(self, topic: str, timestamp_ms: int) -> None:
        if topic not in self._oldest_kept_ms:
            self._oldest_kept_ms[topic] = self._read_oldest_kept_ms(topic)
        if 0 < timestamp_ms < self._oldest_kept_ms[topic]:
            self._oldest_kept_ms[topic] = 0
            warn(
                f"some records are older than the retention.ms of {topic}, and can be deleted within minutes. Raise "
                "it, or write them with --new-timestamps"
            )

    def _read_oldest_kept_ms(self, topic: str) -> float:
        resource = Resource(TOPIC, topic)
        with suppress(ClientError), self._client.timeout(TIMEOUT_S):  # A producer need not be allowed to read settings.
            found = {each.name: each.value for each in describe_configs(self._client, [resource], keys=_KEYS)[resource]}
            retention_ms, policy, timestamp_type = (found.get(key) or "" for key in _KEYS)
            if retention_ms.isdecimal() and "delete" in policy and timestamp_type != "LogAppendTime":
                return time.time() * 1000 - int(retention_ms)
        return 0
