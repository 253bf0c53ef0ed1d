"""Encodes and decodes the objects that hold backup points and cluster metadata.

Every object of a backup begins with the same 8 bytes, and ends with a checksum:

    "BRNBK"  kind: 1 byte  format version: uint16  body  CRC-32C: uint32

Integers are big-endian. Points (kind P), metadata objects (M) and the backup's id (I) have a MessagePack body,
compressed with zlib. Their checksum covers all bytes before it. For data objects (D) see data_objects.py.
"""

from __future__ import annotations

import struct
import zlib
from collections.abc import Iterable
from typing import Final

import msgspec

from protocol.extensions.serialization import to_msgpack
from protocol.ids import Uuid
from protocol.records.crc import crc32c
from protocol.wire import Buffer
from storage.backup.points import BACKUP_ID, Point, number_of

FORMAT_VERSION: Final = 1
"""The format version of unencrypted backup objects. Encrypted objects use version 2 (envelope.py)."""
MAGIC: Final = b"BRNBK"
HEADER: Final = struct.Struct(">5scH")
CHECKSUM: Final = struct.Struct(">I")
BODY_BYTES_MAX: Final = 1 << 30
_POINT: Final = b"P"
_METADATA: Final = b"M"
_BACKUP_ID: Final = b"I"


class BackupFormatError(Exception):
    """An object in a backup is missing, damaged, or in a format that is too new for this release.

    The message names the object.
    """


class _Metadata(msgspec.Struct, frozen=True):
    records: list[bytes]


class _BackupId(msgspec.Struct, frozen=True):
    id: Uuid


def encode_point(point: Point) -> bytes:
    return _encode(_POINT, point)


def decode_point(key: str, data: Buffer) -> Point:
    return decode_point_as(key, data, Point)


def decode_point_as[P: Point](key: str, data: Buffer, point_type: type[P]) -> P:
    """Decodes a backup point into the class `point_type`.

    To avoid decoding every field, pass a subclass of `Point` that keeps some fields as raw bytes.
    """
    point = _decode(_POINT, key, data, point_type)
    if point.header.number != number_of(key) or not 0 < point.header.base <= point.header.number:
        raise BackupFormatError(f"{key} contains point {point.header.number}, based on point {point.header.base}")
    return point


def encode_metadata(records: Iterable[bytes]) -> bytes:
    """Encodes the records of a metadata snapshot as a backup object.

    Each record is given as `protocol.metadata.serde.encode_record` returns it.
    """
    return _encode(_METADATA, _Metadata(list(records)))


def decode_metadata(key: str, data: Buffer) -> list[bytes]:
    return _decode(_METADATA, key, data, _Metadata).records


def encode_backup_id(backup_id: Uuid) -> bytes:
    return _encode(_BACKUP_ID, _BackupId(backup_id))


def decode_backup_id(data: Buffer) -> Uuid:
    return _decode(_BACKUP_ID, BACKUP_ID, data, _BackupId).id


def encode_header(kind: bytes) -> bytes:
    return HEADER.pack(MAGIC, kind, FORMAT_VERSION)


def check_header(kind: bytes, key: str, data: Buffer) -> None:
    if len(data) < HEADER.size or HEADER.unpack_from(data)[:2] != (MAGIC, kind):
        raise BackupFormatError(f"{key} is damaged, or is not an object of a Barnabas backup")
    version = HEADER.unpack_from(data)[2]
    if version != FORMAT_VERSION:
        raise BackupFormatError(f"{key} has format version {version}, but this release reads only {FORMAT_VERSION}")


def _encode(kind: bytes, value: msgspec.Struct) -> bytes:
    covered = encode_header(kind) + zlib.compress(to_msgpack(value), 1)
    return covered + CHECKSUM.pack(crc32c(covered))


def _decode[T](kind: bytes, key: str, data: Buffer, value_type: type[T]) -> T:
    check_header(kind, key, data)
    covered = memoryview(data)[: -CHECKSUM.size]
    if crc32c(covered) != CHECKSUM.unpack_from(data, len(covered))[0]:
        raise BackupFormatError(f"{key} is damaged: its checksum is wrong")
    try:
        body = zlib.decompressobj().decompress(covered[HEADER.size :], BODY_BYTES_MAX)
        return msgspec.msgpack.decode(body, type=value_type)
    except (zlib.error, msgspec.DecodeError) as error:
        raise BackupFormatError(f"{key} cannot be decoded: {error}") from error
