"""Keeps `produce` from writing records whose timestamps are older than their topic's retention."""

from __future__ import annotations

import time

from commands.records.record_checks import refuse_or_warn
from commands.records.topic_settings import EXPIRY_KEYS, TopicSettings


class ExpiryCheck:
    def __init__(self, settings: TopicSettings) -> None:
        self._settings = settings
        self._oldest_kept_ms: dict[str, float] = {}
        """The oldest record timestamp that is still within each topic's retention time, by topic name.

        The value 0 turns the check off for a topic. Such a topic either needs no check or has already had a warning.
        """

    def check(self, topic: str, timestamp_ms: int, origin: str | None) -> None:
        """Raises ClientError if the record has expired. If it is a copy, `origin` is the topic that it came from.

        A topic keeps expired records until their segment is deleted. Copying those loses nothing, so it only warns.
        """
        if topic not in self._oldest_kept_ms:
            self._oldest_kept_ms[topic] = self._read_oldest_kept_ms(topic)
        if 0 < timestamp_ms < self._oldest_kept_ms[topic]:
            self._oldest_kept_ms[topic] = 0
            has_expired = origin is not None and origin != topic and timestamp_ms < self._read_oldest_kept_ms(origin)
            refuse_or_warn(
                f"some records are older than the retention.ms of {topic}, and can be deleted within minutes. Raise "
                "it, or write them with --new-timestamps",
                is_certain=not has_expired,
            )

    def _read_oldest_kept_ms(self, topic: str) -> float:
        retention_ms, policy, timestamp_type = (self._settings.get(topic).get(key, "") for key in EXPIRY_KEYS)
        if retention_ms.isdecimal() and "delete" in policy and timestamp_type != "LogAppendTime":
            return time.time() * 1000 - int(retention_ms)
        return 0
