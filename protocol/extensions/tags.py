"""Barnabas's private tagged fields. Apache Kafka numbers its own tags from 0, and skips tags that it does not know."""

from __future__ import annotations

from enum import IntEnum

import msgspec

from protocol.errors import DecodeError
from protocol.extensions.serialization import to_msgpack
from protocol.schema import Message


class Tag(IntEnum):
    DISK_FULL = 10_000
    CERTIFICATE_EXPIRED = 10_001
    INTACT_LOGS = 10_002
    LOG_REPORTS = 10_003
    PENDING_ELECTION = 10_004
    LOSSES = 10_005
    TRANSACTION_CALL = 10_006
    LAST_COMMIT = 10_007
    KNOWN_VOTERS = 10_008
    DELETED_TOPICS = 10_009
    REMOVED_TOMBSTONES = 10_010
    VOTER_ADDRESS = 10_011
    REMOVED_VOTERS = 10_012
    REPLACED_DIRECTORIES = 10_013
    GROUP_LAG = 10_020
    CERTIFICATE_EXPIRING = 10_021
    HEALTH_REPORT = 10_030
    IMPAIRMENT = 10_031
    EPOCH_CHECKSUM = 10_040
    COMMITTED_VOTERS = 10_041
    OBSERVER_EPOCH = 10_042
    GROUP_BACKLOGS = 10_060
    WATCHED_GROUPS = 10_061
    UNOWNED_PARTITIONS = 10_062
    SYNCED_MARKERS = 10_080
    CERTAIN_SEQUENCES = 10_090
    CLAIMED_NAME = 10_100
    GROUP_MOVE = 10_101


def set_tag(message: Message, tag: Tag, value: bytes = b"") -> None:
    message.unknown_tagged_fields = {**(message.unknown_tagged_fields or {}), int(tag): value}


def read_tag(message: Message, tag: Tag) -> bytes | None:
    fields = message.unknown_tagged_fields
    return fields.get(tag) if fields else None


def encode_tag(message: Message, tag: Tag, value: object) -> None:
    """Stores a structured value in a tagged field of the message, as MessagePack."""
    set_tag(message, tag, to_msgpack(value))


def decode_tag[T](message: Message, tag: Tag, kind: type[T]) -> T | None:
    data = read_tag(message, tag)
    try:
        return None if data is None else msgspec.msgpack.decode(data, type=kind)
    except msgspec.DecodeError as error:
        raise DecodeError(f"tagged field {int(tag)} of {type(message).__name__}: {error}") from None
