"""Keeps `produce` from filling a topic with records whose timestamps are older than its retention.

A topic keeps an expired record until its whole segment has expired. So an ordinary copy between two topics with the
same settings contains such records: its first record may be up to `segment.ms` past the retention, and any later one
may have arrived late. Those get a warning. The result rule applies in two cases:

- The first record is older still, so it comes from somewhere that keeps more than this topic. This is known before
  anything is written to the topic.
- All records written to a partition have expired, and it has no newer record either. This is known only at the end.
  Retention deletes only from the start of a log, so a newer record also keeps those that are written after it.
"""

from __future__ import annotations

import time
from collections.abc import Collection
from contextlib import suppress
from typing import Final

from client.client import Client
from client.errors import ClientError
from client.offsets import UNKNOWN, list_offsets
from commands.records.selection import describe_partitions
from commands.records.topic_settings import EXPIRY_KEYS, TIMEOUT_S, TopicSettings
from commands.result_rule import ResultRule
from commands.terminal.rows import warn
from protocol.ids import TopicPartition

CHECK_MARGIN_MS: Final = 3_600_000
"""Allows for the time until the source's next retention check, and for the time that the copy takes."""


class ExpiryCheck:
    def __init__(self, client: Client, settings: TopicSettings, rule: ResultRule) -> None:
        self._client = client
        self._settings = settings
        self._rule = rule
        self._reported: set[str] = set()
        self.oldest_kept_ms: dict[str, float] = {}
        """By topic, the oldest timestamp that was within its retention when the copy began."""

    def check(self, topic: str, timestamp_ms: int) -> None:
        """Warns once for each topic, or raises ClientError."""
        refused_ms = 0.0
        if topic not in self.oldest_kept_ms:
            self.oldest_kept_ms[topic], refused_ms = self._read_limits(topic)
        if 0 < timestamp_ms < self.oldest_kept_ms[topic] and topic not in self._reported:
            self._reported.add(topic)
            text = (
                f"some records are older than the retention.ms of {topic}, and can be deleted within minutes. Raise "
                "it, or write them with --new-timestamps"
            )
            if timestamp_ms < refused_ms:
                self._rule.reject(text)
            else:
                warn(text)

    def require_create_time(self, topic: str) -> None:
        """Applies the result rule if the topic would replace the timestamps that the user has asked for."""
        if self._settings.get(topic).get("message.timestamp.type") == "LogAppendTime":
            self._rule.reject(
                f"{topic} has message.timestamp.type=LogAppendTime, so the broker replaces the times of --time-column",
                remedy="Set it to CreateTime",
            )

    def reject_expired(self, partitions: Collection[TopicPartition]) -> None:
        """Applies the result rule to the partitions in which all written records have expired."""
        if unprotected := set(partitions) - self._find_with_newer_record(partitions):
            self._rule.reject(
                f"All records that were written to {describe_partitions(unprotected)} have already expired, and the "
                "next retention check can delete them",
                remedy="The whole input has been written. To keep those records, raise retention.ms at once",
                is_written=True,
            )

    def _find_with_newer_record(self, partitions: Collection[TopicPartition]) -> set[TopicPartition]:
        """Returns the partitions that are known to have a record within the retention."""
        times = {each: int(self.oldest_kept_ms[each.topic]) for each in partitions}
        with suppress(ClientError), self._client.timeout(TIMEOUT_S):
            return {each for each, found in list_offsets(self._client, times).items() if found.offset != UNKNOWN}
        return set()

    def _read_limits(self, topic: str) -> tuple[float, float]:
        """Returns the timestamps below which a record has expired, and below which a first record is refused."""
        retention_ms, segment_ms, policy, timestamp_type = (
            self._settings.get(topic).get(key, "") for key in EXPIRY_KEYS
        )
        if not (retention_ms.isdecimal() and "delete" in policy) or timestamp_type == "LogAppendTime":
            return 0, 0
        expired_ms = time.time() * 1000 - int(retention_ms)
        return expired_ms, expired_ms - int(segment_ms) - CHECK_MARGIN_MS if segment_ms.isdecimal() else 0
