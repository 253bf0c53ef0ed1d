"""Control records: the key that names their type, and the transaction marker's value.

    key:                        version int16 | type int16
    value of COMMIT and ABORT:  version int16 | coordinator_epoch int32

A flag in a batch's attributes marks it as a control batch, which consumers skip. COMMIT and ABORT end a producer's
transaction in a partition (KIP-98). The other types belong to KRaft's metadata log and its snapshots (KIP-595, KIP-630,
KIP-853), and have protocol messages as their values.

An unknown type is decoded as UNKNOWN. A key or marker with a newer version is decoded as far as its fields are known.
Kafka's ControlRecordType and EndTransactionMarker do the same.
"""

from __future__ import annotations

from enum import IntEnum
from functools import lru_cache
from struct import Struct
from typing import Final, NamedTuple

from protocol.errors import DecodeError

_KEY: Final = Struct(">hh")
_MARKER_VALUE: Final = Struct(">hi")
_USUAL_MARKER: Final = Struct(">7sh3sib")
"""The layout of a transaction marker record as coordinators write it.

The fields are: 7 constant bytes, the marker type, 3 constant bytes, the coordinator epoch, and the header count.
"""
USUAL_MARKER_BYTES: Final = _USUAL_MARKER.size


class ControlRecordType(IntEnum):
    UNKNOWN = -1
    ABORT = 0
    COMMIT = 1
    LEADER_CHANGE = 2
    SNAPSHOT_HEADER = 3
    SNAPSHOT_FOOTER = 4
    KRAFT_VERSION = 5
    KRAFT_VOTERS = 6


class EndTransactionMarker(NamedTuple):
    """A transaction marker: commit or abort, and the epoch of the coordinator that decided it."""

    is_commit: bool
    coordinator_epoch: int


def encode_control_key(record_type: ControlRecordType) -> bytes:
    assert record_type != ControlRecordType.UNKNOWN
    return _KEY.pack(0, record_type)


def decode_control_key(key: bytes | None) -> ControlRecordType:
    """Returns the type in a control record's key, or UNKNOWN for a type that is newer than this software.

    Raises DecodeError if the key is malformed.
    """
    if key is None or len(key) < _KEY.size:
        raise DecodeError("the key of a control record has 4 bytes")
    version, number = _KEY.unpack_from(key)
    if version < 0:
        raise DecodeError(f"version {version} of a control record's key")
    try:
        return ControlRecordType(number)
    except ValueError:
        return ControlRecordType.UNKNOWN


def encode_end_transaction_marker(marker: EndTransactionMarker) -> tuple[bytes, bytes]:
    """Returns the key and the value of a transaction marker's control record."""
    record_type = ControlRecordType.COMMIT if marker.is_commit else ControlRecordType.ABORT
    return encode_control_key(record_type), _MARKER_VALUE.pack(0, marker.coordinator_epoch)


@lru_cache(maxsize=256)
def decode_usual_marker(records: bytes) -> EndTransactionMarker | None:
    """Quickly decodes the records section of a batch that holds one transaction marker.

    Returns None unless the bytes have the layout that coordinators write. Results are cached, because a follower
    decodes a marker for every transaction, and most markers are identical.
    """
    if len(records) != _USUAL_MARKER.size:
        return None
    head, record_type, middle, coordinator_epoch, headers = _USUAL_MARKER.unpack(records)
    if (head, middle, headers) != (b"\x20\0\0\0\x08\0\0", b"\x0c\0\0", 0) or record_type not in (0, 1):
        return None
    return EndTransactionMarker(record_type == ControlRecordType.COMMIT, coordinator_epoch)


def decode_end_transaction_marker(key: bytes | None, value: bytes | None) -> EndTransactionMarker:
    record_type = decode_control_key(key)
    if record_type not in (ControlRecordType.COMMIT, ControlRecordType.ABORT):
        raise DecodeError(f"control record {record_type.name} is not the end of a transaction")
    if value is None or len(value) < _MARKER_VALUE.size:
        raise DecodeError("the value of a transaction marker has 6 bytes")
    version, coordinator_epoch = _MARKER_VALUE.unpack_from(value)
    if version < 0:
        raise DecodeError(f"version {version} of a transaction marker")
    return EndTransactionMarker(record_type == ControlRecordType.COMMIT, coordinator_epoch)
