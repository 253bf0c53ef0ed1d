"""Private tagged fields. Apache Kafka numbers its tags from 0, and skips those that it does not know."""

from __future__ import annotations

from enum import IntEnum

from protocol.schema import Message


class Tag(IntEnum):
    DISK_FULL = 10_000
    CERTIFICATE_EXPIRED = 10_001


def set_tag(message: Message, tag: Tag, value: bytes = b"") -> None:
    message.unknown_tagged_fields = {**(message.unknown_tagged_fields or {}), int(tag): value}


def read_tag(message: Message, tag: Tag) -> bytes | None:
    fields = message.unknown_tagged_fields
    return fields.get(tag) if fields else None
