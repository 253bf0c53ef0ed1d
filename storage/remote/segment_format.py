"""The names of a remote segment's objects, and the options for uploading them. Both follow Aiven's tiered storage
plug-in.

TOPIC-TOPIC_ID/PARTITION/START_OFFSET-SEGMENT_ID.log            the segment, in chunks
                                                .indexes        its indexes, one after another
                                                .rsm-manifest   written last: see manifest.py
"""

from __future__ import annotations

from typing import TYPE_CHECKING, Final, NamedTuple

from protocol.ids import uuid_to_string
from protocol.wire import encode_unsigned_varint

if TYPE_CHECKING:
    from storage.remote.segment_metadata import RemoteSegment

LOG_SUFFIX: Final = ".log"
INDEXES_SUFFIX: Final = ".indexes"
MANIFEST_SUFFIX: Final = ".rsm-manifest"
CUSTOM_METADATA_FIELDS: Final = ("REMOTE_SIZE", "OBJECT_PREFIX", "OBJECT_KEY")
"""The names of the optional fields in a remote segment's custom metadata, in the order of their tags."""


class SegmentIndexes(NamedTuple):
    """The contents of a segment's index files, producer snapshot and leader epochs, in the order of
    `manifest.INDEX_NAMES`.
    """

    offset: bytes
    timestamp: bytes
    producer_snapshot: bytes
    leader_epochs: bytes
    transaction: bytes | None


class KeyPair(NamedTuple):
    id: str
    public_key_file: str
    private_key_file: str


class SegmentFormat(NamedTuple):
    """The options with which segments are uploaded to remote storage.

    Reading does not use these options, because each segment's manifest says how that segment was stored.
    """

    chunk_bytes: int = 4 << 20
    compresses: bool = False
    skips_compressed_segments: bool = False
    """Whether to upload a segment without compression if the segment's first batch is already compressed by its
    producer.
    """
    key_pair: KeyPair | None = None
    """The RSA key pair with which new segments are encrypted, or None for no encryption."""


def topic_folder(segment: RemoteSegment) -> str:
    return f"{segment.topic}-{uuid_to_string(segment.topic_id)}/"


def segment_name(segment: RemoteSegment) -> str:
    """Returns the key prefix that all objects of a remote segment share."""
    return f"{topic_folder(segment)}{segment.partition}/{segment.start_offset:020d}-{uuid_to_string(segment.id)}"


def segment_keys(segment: RemoteSegment) -> tuple[str, ...]:
    """Returns the keys of a segment's objects, in the order in which they are written."""
    return tuple(segment_name(segment) + suffix for suffix in (LOG_SUFFIX, INDEXES_SUFFIX, MANIFEST_SUFFIX))


def manifest_fields(segment: RemoteSegment) -> dict[str, object]:
    """Returns a remote segment's metadata as the JSON fields that are stored in the segment's manifest."""
    partition = {"topic": segment.topic, "partition": segment.partition}
    return {
        "remoteLogSegmentId": {
            "topicIdPartition": {"topicId": uuid_to_string(segment.topic_id), "topicPartition": partition},
            "id": uuid_to_string(segment.id),
        },
        "startOffset": segment.start_offset,
        "endOffset": segment.end_offset,
        "maxTimestampMs": segment.max_timestamp_ms,
        "brokerId": segment.broker_id,
        "eventTimestampMs": segment.event_timestamp_ms,
        "segmentLeaderEpochs": {str(epoch): offset for epoch, offset in segment.leader_epochs},
        "txnIdxEmpty": segment.is_txn_index_empty,
    }


def encode_custom_metadata(fields: frozenset[str], stored_bytes: int, prefix: str, name: str) -> bytes | None:
    """Encodes a remote segment's custom metadata as Kafka's tagged fields. Returns None if `fields` is empty.

    The metadata can include `prefix`, the prefix of the segment's object keys. This broker writes the prefix, but
    always finds objects by the currently configured prefix, as Aiven's plug-in does. With the stored prefix, a restored
    copy of a cluster would access the original cluster's objects.
    """
    values = (_varlong(stored_bytes), _compact_string(prefix), _compact_string(name))
    tagged = [
        encode_unsigned_varint(tag) + encode_unsigned_varint(len(value)) + value
        for tag, value in enumerate(values)
        if CUSTOM_METADATA_FIELDS[tag] in fields
    ]
    return encode_unsigned_varint(len(tagged)) + b"".join(tagged) if tagged else None


def _varlong(value: int) -> bytes:
    return encode_unsigned_varint(value << 1)


def _compact_string(text: str) -> bytes:
    data = text.encode()
    return encode_unsigned_varint(len(data) + 1) + data
