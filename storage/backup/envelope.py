"""The layout of an encrypted object. This module does no I/O and no decryption, so a reader without the secret can use
it to recognize an encrypted object.

    "BRNBK"  kind: 1 byte  format version 2: uint16  secret's id: 8 bytes  salt: 32 bytes  CRC-32C: uint32  chunks

The header begins like that of a plain object (encoding.py). So a release that lacks encryption can still read the
format version, and can report that the format is too new.

If the secret's id is not the expected one, the header's checksum shows whether the id is damaged or belongs to another
secret.

A chunk has 64 KiB of the plain object, and a tag of 16 bytes. The last chunk always has less than 64 KiB, and may be
empty. So a position in the plain object can be converted to a stored position without reading anything, and the last
chunk is recognized by its length.
"""

from __future__ import annotations

import struct
from typing import Final

from protocol.records.crc import crc32c
from protocol.wire import Buffer
from storage.backup.encoding import CHECKSUM, FORMAT_VERSION, HEADER, MAGIC
from storage.backup.points import BACKUP_ID, DATA, METADATA, POINTS

ENCRYPTED_VERSION: Final = 2
SALT_BYTES: Final = 32
CHUNK_BYTES: Final = 64 << 10
TAG_BYTES: Final = 16
STORED_CHUNK_BYTES: Final = CHUNK_BYTES + TAG_BYTES
NO_SECRET: Final = b""
"""The secret id that stands for an unencrypted object."""

_FIELDS: Final = struct.Struct(f">5scH8s{SALT_BYTES}s")
HEADER_BYTES: Final = _FIELDS.size + CHECKSUM.size
_KINDS: Final = {POINTS: b"P", DATA: b"D", METADATA: b"M", BACKUP_ID: b"I"}
_OTHER_KIND: Final = b"X"


def encode_envelope_header(key: str, secret_id: bytes, salt: bytes) -> bytes:
    kind = next((kind for prefix, kind in _KINDS.items() if key.startswith(prefix)), _OTHER_KIND)
    fields = _FIELDS.pack(MAGIC, kind, ENCRYPTED_VERSION, secret_id, salt)
    return fields + CHECKSUM.pack(crc32c(fields))


def read_secret_id(start: Buffer) -> bytes | None:
    """Reads the id of an object's encryption secret from the object's first bytes.

    Returns NO_SECRET for an unencrypted object. Returns None if the header is damaged, or if its format is too new for
    this release.
    """
    if len(start) >= HEADER_BYTES:
        magic, _, version, secret_id, _ = _FIELDS.unpack_from(start)
        is_intact = crc32c(memoryview(start)[: _FIELDS.size]) == CHECKSUM.unpack_from(start, _FIELDS.size)[0]
        if (magic, version) == (MAGIC, ENCRYPTED_VERSION) and is_intact:
            return bytes(secret_id)
    is_plain = len(start) >= HEADER.size and HEADER.unpack_from(start)[::2] == (MAGIC, FORMAT_VERSION)
    return NO_SECRET if is_plain else None


def chunk_position(number: int) -> int:
    return HEADER_BYTES + number * STORED_CHUNK_BYTES


def plain_size(stored_size: int) -> int:
    """Returns the plaintext size of an encrypted object, or 0 if no intact object can have this stored size."""
    whole_chunks, rest = divmod(stored_size - HEADER_BYTES, STORED_CHUNK_BYTES)
    return whole_chunks * CHUNK_BYTES + rest - TAG_BYTES if whole_chunks >= 0 and rest >= TAG_BYTES else 0
