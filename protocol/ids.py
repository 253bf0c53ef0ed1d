"""The identifiers used in requests, records and file names: UUIDs, partitions, and offsets with epochs.

Topic ids, directory ids, incarnation ids and cluster ids are 16 raw bytes here, as on the wire; Kafka's text form
(URL-safe base64 without padding, 22 characters) appears only in files and messages for people. `ZERO_UUID` and
`METADATA_TOPIC_ID` are reserved, as in `org.apache.kafka.common.Uuid`.
"""

from __future__ import annotations

import binascii
import hashlib
from base64 import urlsafe_b64decode, urlsafe_b64encode
from collections.abc import Iterable
from typing import Final, NamedTuple, NewType

Uuid = NewType("Uuid", bytes)

ZERO_UUID: Final = Uuid(bytes(16))
METADATA_TOPIC_ID: Final = Uuid(bytes(15) + b"\x01")

METADATA_TOPIC_NAME: Final = "__cluster_metadata"


class TopicPartition(NamedTuple):
    topic: str
    partition: int

    def __str__(self) -> str:
        return f"{self.topic}-{self.partition}"


def by_topic(partitions: Iterable[TopicPartition]) -> dict[str, list[int]]:
    """Groups partitions by topic. The result is sorted, so that the same set of partitions is always encoded as the
    same bytes.
    """
    topics: dict[str, list[int]] = {}
    for topic, partition in sorted(partitions):
        topics.setdefault(topic, []).append(partition)
    return topics


class TopicIdPartition(NamedTuple):
    topic_id: Uuid
    topic: str
    partition: int

    @property
    def topic_partition(self) -> TopicPartition:
        return TopicPartition(self.topic, self.partition)

    def __str__(self) -> str:
        return f"{uuid_to_string(self.topic_id)}:{self.topic}-{self.partition}"


class OffsetAndEpoch(NamedTuple):
    offset: int
    epoch: int


def uuid_to_string(uuid: Uuid) -> str:
    return urlsafe_b64encode(uuid).rstrip(b"=").decode("ascii")


def uuid_from_string(text: str) -> Uuid:
    """Parses Kafka's text form of a UUID.

    Raises ValueError if the text is too long, is not base64, or does not decode to 16 bytes.
    """
    if len(text) > 24:
        raise ValueError(f"{text[:24]!r}... is too long for an id: 16 bytes in base64 take 22 characters")
    try:
        raw = text.encode("ascii")
        uuid = urlsafe_b64decode(raw + b"=" * (-len(raw) % 4))
    except UnicodeEncodeError, binascii.Error:
        raise ValueError(f"{text!r} is not an id in URL-safe base64") from None
    if len(uuid) != 16:
        raise ValueError(f"{text!r} stands for {len(uuid)} bytes, an id has 16")
    return Uuid(uuid)


def derived_id(*of: object) -> Uuid:
    """Derives a random-looking UUID from the arguments. Equal arguments always give the same UUID."""
    raw = bytearray(hashlib.sha256(repr(of).encode()).digest()[:16])
    raw[6] = raw[6] & 0x0F | 0x80  # UUID version 8 (custom) of RFC 9562
    raw[8] = raw[8] & 0x3F | 0x80
    raw[0] &= 0x7F  # its text form must not begin with a dash
    return Uuid(bytes(raw))
