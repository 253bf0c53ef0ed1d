"""Warns when `produce` writes records whose timestamps are older than their topic's retention."""

from __future__ import annotations

import time

from commands.records.topic_settings import EXPIRY_KEYS, TopicSettings
from commands.terminal.rows import warn


class ExpiryWarning:
    def __init__(self, settings: TopicSettings) -> None:
        self._settings = settings
        self._oldest_kept_ms: dict[str, float] = {}
        """The oldest record timestamp that is still within each topic's retention time, by topic name. Producing an
        older record causes a warning.

        The value 0 turns the warning off for a topic. Such a topic either needs no warning or has already had one.
        """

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
        retention_ms, policy, timestamp_type = (self._settings.get(topic).get(key, "") for key in EXPIRY_KEYS)
        if retention_ms.isdecimal() and "delete" in policy and timestamp_type != "LogAppendTime":
            return time.time() * 1000 - int(retention_ms)
        return 0
