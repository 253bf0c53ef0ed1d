"""Keeps `produce` from writing records whose timestamps are older than their topic's retention.

A topic keeps an expired record until its whole segment has expired, which takes up to `segment.ms` longer. So a copy
between two topics with the same settings contains such records, and loses nothing by them. They get a warning. An older
record comes from somewhere that keeps more than this topic, and is refused.
"""

from __future__ import annotations

import time
from typing import Final, NamedTuple

from commands.records.record_checks import refuse_or_warn
from commands.records.topic_settings import EXPIRY_KEYS, TopicSettings

CHECK_MARGIN_MS: Final = 3_600_000
"""Allows for the time until the source's next retention check, and for the time that the copy takes."""


class _Limits(NamedTuple):
    """The timestamps below which a topic's records get a warning, and are refused."""

    warned_ms: float = 0
    refused_ms: float = 0


class ExpiryCheck:
    def __init__(self, settings: TopicSettings) -> None:
        self._settings = settings
        self._limits: dict[str, _Limits] = {}

    def check(self, topic: str, timestamp_ms: int) -> None:
        """Warns once for each topic, and raises ClientError for a record that is refused."""
        if topic not in self._limits:
            self._limits[topic] = self._read_limits(topic)
        if 0 < timestamp_ms < (limits := self._limits[topic]).warned_ms:
            self._limits[topic] = limits._replace(warned_ms=limits.refused_ms)
            refuse_or_warn(
                f"some records are older than the retention.ms of {topic}, and can be deleted within minutes. Raise "
                "it, or write them with --new-timestamps",
                is_certain=timestamp_ms < limits.refused_ms,
            )

    def _read_limits(self, topic: str) -> _Limits:
        retention_ms, segment_ms, policy, timestamp_type = (
            self._settings.get(topic).get(key, "") for key in EXPIRY_KEYS
        )
        if not (retention_ms.isdecimal() and "delete" in policy) or timestamp_type == "LogAppendTime":
            return _Limits()
        expired_ms = time.time() * 1000 - int(retention_ms)
        return _Limits(expired_ms, expired_ms - int(segment_ms) - CHECK_MARGIN_MS if segment_ms.isdecimal() else 0)
