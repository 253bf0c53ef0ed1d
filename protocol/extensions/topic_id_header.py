"""The header that carries the topic id in an offset commit record.

OffsetCommitValue has a field for the topic id only from version 4 on, but tools such as CMAK and Burrow cannot read
version 4. So when the value is written in an older version, the 16-byte id goes into a record header instead. The
header does no harm in Apache Kafka: its coordinator reads only keys and values, and its log cleaner keeps headers.

The header exists only in the log. In memory, the id is always a field of the value. `protocol/native/topic_id.c` is the
C version of this module.
"""

from __future__ import annotations

from collections.abc import Iterable
from typing import Final

from msgspec.structs import replace

from protocol.coordinator.group import OffsetCommitValue
from protocol.coordinator.serde import CoordinatorRecord
from protocol.ids import ZERO_UUID, Uuid
from protocol.records.record import Header

TOPIC_ID_HEADER: Final = "topicId"
TOPIC_ID_VALUE_VERSION: Final = 4


def headers_of(record: CoordinatorRecord) -> list[Header]:
    """Returns the headers for a coordinator's record: a header with the topic id if one is needed, or an empty list."""
    _, value, version = record
    if type(value) is OffsetCommitValue and version < TOPIC_ID_VALUE_VERSION and value.topic_id != ZERO_UUID:
        return [(TOPIC_ID_HEADER, value.topic_id)]
    return []


def topic_id_in(headers: Iterable[Header]) -> bytes | None:
    for name, content in headers:
        if name == TOPIC_ID_HEADER and content is not None and len(content) == len(ZERO_UUID):
            return content
    return None


def with_topic_id(record: CoordinatorRecord, topic_id: bytes | None) -> CoordinatorRecord:
    """Returns a copy of an offset commit record, with the topic id in its value set to `topic_id`.

    The caller has read `topic_id` from the record's header. The record is returned unchanged if `topic_id` is None, or
    if the value already has a topic id.
    """
    key, value, version = record
    if topic_id is None or type(value) is not OffsetCommitValue or value.topic_id != ZERO_UUID:
        return record
    return CoordinatorRecord(key, replace(value, topic_id=Uuid(topic_id)), version)
