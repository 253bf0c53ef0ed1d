"""Keeps `produce` from filling a topic with records whose timestamps are older than its retention.

A topic keeps an expired record until its whole segment has expired. So an ordinary copy between two topics with the
same settings contains such records, and loses nothing by them: its first record may be up to `segment.ms` past the
retention, and any later one may have arrived late. Those get a warning. A first record that is older still comes from
somewhere that keeps more than this topic. It is refused, before anything is written to the topic.
"""

from __future__ import annotations

import time
from typing import Final

from commands.records.record_checks import refuse_or_warn
from commands.records.topic_settings import EXPIRY_KEYS, TopicSettings

CHECK_MARGIN_MS: Final = 3_600_000
"""Allows for the time until the source's next retention check, and for the time that the copy takes."""


class ExpiryCheck:
    def __init__(self, settings: TopicSettings) -> None:
        self._settings = settings
        self._oldest_kept_ms: dict[str, float] = {}
        """By topic, the oldest timestamp within its retention. It is 0 if the topic needs no further warning."""

    def check(self, topic: str, timestamp_ms: int) -> None:
        """Warns once for each topic, or raises ClientError."""
        refused_ms = 0.0
        if topic not in self._oldest_kept_ms:
            self._oldest_kept_ms[topic], refused_ms = self._read_limits(topic)
        if 0 < timestamp_ms < self._oldest_kept_ms[topic]:
            self._oldest_kept_ms[topic] = 0
            refuse_or_warn(
                f"some records are older than the retention.ms of {topic}, and can be deleted within minutes. Raise "
                "it, or write them with --new-timestamps",
                is_certain=timestamp_ms < refused_ms,
            )

    def _read_limits(self, topic: str) -> tuple[float, float]:
        """Returns the timestamps below which a record has expired, and below which a first record is refused."""
        retention_ms, segment_ms, policy, timestamp_type = (
            self._settings.get(topic).get(key, "") for key in EXPIRY_KEYS
        )
        if not (retention_ms.isdecimal() and "delete" in policy) or timestamp_type == "LogAppendTime":
            return 0, 0
        expired_ms = time.time() * 1000 - int(retention_ms)
        return expired_ms, expired_ms - int(segment_ms) - CHECK_MARGIN_MS if segment_ms.isdecimal() else 0
