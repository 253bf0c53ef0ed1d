"""Checks the records of the `produce` command against the topic's max.message.bytes. This check replaces librdkafka's
own size limit.

max.message.bytes limits a whole batch. Java's producer splits a batch that the broker rejects as too large, but
librdkafka never does. So this module also chooses a batch.size that fits the topic's limit.
"""

from __future__ import annotations

from typing import Final

from client.advice import command
from client.errors import ClientError
from commands.records.topic_settings import MAX_MESSAGE_BYTES, TopicSettings
from common.escaping import escape

REQUEST_BYTES_MAX: Final = 1_000_000_000
"""The highest value that librdkafka allows for message.max.bytes."""
_JAVA_BATCH_BYTES: Final = 16_384
_DEFAULT_LIMIT_BYTES: Final = 1_048_588
_MIN_OVERHEAD_BYTES: Final = 68
"""The minimum overhead of a batch with one record, in bytes: the batch header and the record's fields, not counting the
record's data.
"""
_MAX_OVERHEAD_BYTES: Final = 100
_MAX_HEADER_OVERHEAD_BYTES: Final = 10


class SizeLimits:
    def __init__(self, settings: TopicSettings, *, is_compressed: bool) -> None:
        self._settings = settings
        self._is_compressed = is_compressed
        self._fitting_bytes: dict[str, int] = {}
        """By topic, the size up to which a batch needs no closer check."""

    def choose_batch_bytes(self, topic: str) -> int:
        """Returns the batch.size to use for a topic. This is normally the topic's max.message.bytes.

        If that setting cannot be read, returns Java's default batch size. This is safe, because a topic that rejected
        batches of that size would not work with Java producers either.
        """
        limit = self._read_limit(topic)
        return _JAVA_BATCH_BYTES if limit is None else max(limit, 1)

    def check(self, topic: str, size: int, header_count: int) -> bool:
        """Checks a record's `count_bytes()` against the topic's max.message.bytes. There are three outcomes:

        - The record certainly fits: returns False.
        - Only the broker can tell, for example because the record will be compressed: returns True.
        - The record is certainly too large: raises ClientError.
        """
        most = size + _MAX_OVERHEAD_BYTES + _MAX_HEADER_OVERHEAD_BYTES * header_count
        if topic not in self._fitting_bytes:
            self._fitting_bytes[topic] = self._read_limit(topic) or _DEFAULT_LIMIT_BYTES
        if most <= self._fitting_bytes[topic]:
            return False
        if not self._is_compressed and self._exceeds_limit(topic, size):
            self._settings.refresh(topic)  # The limit may have been raised while a pipe was open.
            del self._fitting_bytes[topic]
            if self._exceeds_limit(topic, size):
                raise ClientError(
                    f"Message size too large: it needs at least {size + _MIN_OVERHEAD_BYTES} bytes, and the "
                    f"{MAX_MESSAGE_BYTES} of {escape(topic)} is {self._read_limit(topic)}. Raise that with "
                    f"`{command('config', 'set', 'topic', topic, f'{MAX_MESSAGE_BYTES}=BYTES')}`, or compress with -z"
                )
        return True

    def _exceeds_limit(self, topic: str, size: int) -> bool:
        limit = self._read_limit(topic)
        return limit is not None and size + _MIN_OVERHEAD_BYTES > limit

    def _read_limit(self, topic: str) -> int | None:
        text = self._settings.get(topic).get(MAX_MESSAGE_BYTES, "")
        return int(text) if text.isdecimal() else None
