"""Runtime support for generated codecs: rare cases of the format, and errors.

The names that this module exports are available as globals in every generated function; see `protocol.compiler`.
"""

from __future__ import annotations

import codecs
from struct import pack, unpack_from
from typing import Final, NoReturn

from protocol.errors import DecodeError
from protocol.message import EncodeError, Message, RecordBytes, UnsupportedVersionError
from protocol.wire import (
    SMALL_VARINTS,
    Buffer,
    continue_unsigned_varint,
    decode_unsigned_varint,
    encode_unsigned_varint,
)

__all__ = [
    "SMALL_VARINTS",
    "TAGS_MAX",
    "UNCOPIED_BYTES_MIN",
    "add_unknown_tag",
    "continue_unsigned_varint",
    "encode_unsigned_varint",
    "fail_count",
    "fail_length",
    "fail_long_string",
    "fail_none",
    "fail_null",
    "fail_string",
    "fail_tag",
    "fail_tag_count",
    "fail_tag_size",
    "fail_unsupported",
    "fail_uuid",
    "join_tags",
    "pack",
    "read_tag",
    "read_unknown_tags",
    "records_size",
    "unpack_from",
    "write_records",
]

UNCOPIED_BYTES_MIN: Final = 4096  # smaller records are cheaper to copy than to write separately


ARRAY_LENGTH_MAX: Final = 1_000_000
"""The maximum number of elements in one array, as in Apache Kafka since 4.3.2 (CVE-2026-111108).

In a request, the limit applies to the total number of elements in all arrays. Otherwise, many nested arrays could fill
a request with tiny elements.
"""
ELEMENTS_WITH_RECORDS_MAX: Final = 100_000
"""The maximum number of array elements in a request that carries records.

The limit is lower than for other requests, because a request with records is decoded without yielding to the event
loop.
"""
TAGS_MAX: Final = 10_000
"""The maximum number of tagged fields in one struct (CVE-2026-111115)."""
STRING_BYTES_MAX: Final = 0x7FFF
REPLACEMENT: Final = "\ufffd"
STRING_ERRORS: Final = "barnabas.java"
"""The name under which `replace_as_java` is registered as a codec error handler."""


def replace_as_java(error: UnicodeError) -> tuple[str, int]:
    """A codec error handler that replaces invalid UTF-8 with U+FFFD exactly as Java does.

    Java replaces an encoded surrogate with one U+FFFD, while Python uses one per byte.

    U+FFFD takes three bytes, so replacing can make a string up to three times as long. Raises DecodeError if the string
    might then be too long to send back in a response.
    """
    assert isinstance(error, UnicodeDecodeError)
    data, start = error.object, error.start
    if len(data) > STRING_BYTES_MAX // len(REPLACEMENT.encode()):
        raise DecodeError(f"a string of {len(data)} bytes is not UTF-8")
    if data[start] == 0xED and data[start + 1 : start + 2] >= b"\xa0" and data[start + 1] <= 0xBF:
        third = data[start + 2 : start + 3]
        return REPLACEMENT, start + (3 if b"\x80" <= third <= b"\xbf" else 2)
    return REPLACEMENT, error.end


codecs.register_error(STRING_ERRORS, replace_as_java)


def read_tag(data: Buffer, position: int, limit: int) -> tuple[int, int, int]:
    """Reads a tagged field's header. Returns (tag, end position of the value, start position of the value)."""
    tag, position = decode_unsigned_varint(data, position)
    size, position = decode_unsigned_varint(data, position)
    if position + size > limit:
        raise DecodeError(f"tagged field {tag} of {size} bytes does not fit into the {limit - position} left")
    return tag, position + size, position


def add_unknown_tag(message: Message, tag: int, data: Buffer, start: int, end: int) -> None:
    if message.unknown_tagged_fields is None:
        message.unknown_tagged_fields = {}
    if tag in message.unknown_tagged_fields:
        raise DecodeError(f"tagged field {tag} appears twice")
    message.unknown_tagged_fields[tag] = bytes(data[start:end])


def read_unknown_tags(data: Buffer, position: int, limit: int, count: int) -> tuple[dict[int, bytes] | None, int]:
    if count > 127:
        count, position = continue_unsigned_varint(data, position, count)
        if count > TAGS_MAX:
            fail_tag_count(count)
    fields: dict[int, bytes] = {}
    for _ in range(count):
        tag, end, position = read_tag(data, position, limit)
        if tag in fields:
            raise DecodeError(f"tagged field {tag} appears twice")
        fields[tag] = bytes(data[position:end])
        position = end
    return fields or None, position  # a count of zero may have an overlong encoding


def join_tags(known: dict[int, bytes], unknown: dict[int, bytes] | None) -> bytes:
    """Encodes a struct's tagged fields: their count, and then each field's tag, size and value, ordered by tag."""
    fields = {**known, **unknown} if unknown else known
    if unknown and len(fields) != len(known) + len(unknown):
        raise EncodeError(f"unknown tagged fields {sorted(unknown)} hide known ones {sorted(known)}")
    parts = [encode_unsigned_varint(len(fields))]
    for tag in sorted(fields):
        value = fields[tag]
        parts += (encode_unsigned_varint(tag), encode_unsigned_varint(len(value)), value)
    return b"".join(parts)


def records_size(records: RecordBytes) -> int:
    """Returns the size of a records field in bytes, or -1 for null."""
    if records is None:
        return -1
    if isinstance(records, bytes | bytearray | memoryview):
        return len(records)
    return sum(map(len, records))


def write_records(records: Buffer | list[Buffer], parts: list[Buffer], cuts: list[int]) -> None:
    """Appends record data to `parts`, the list of buffers that an encoder produces.

    Later, the parts are copied into one buffer. If a part must not be copied, this function adds the part's index to
    `cuts`. That happens in two cases:

    - The part is a large buffer, which is expensive to copy.
    - The part is a range of a file, and reading it may block.
    """
    for piece in (records,) if isinstance(records, bytes | bytearray | memoryview) else records:
        if len(piece) >= UNCOPIED_BYTES_MIN or not isinstance(piece, bytes | bytearray | memoryview):
            cuts.append(len(parts))
        parts.append(piece)


def fail_null(path: str) -> NoReturn:
    raise DecodeError(f"{path} is null and must not be")


def fail_length(path: str, length: int, left: int) -> NoReturn:
    raise DecodeError(f"{path} of {length} bytes does not fit into the {left} left")


def fail_count(path: str, count: int, left: int, room: int) -> NoReturn:
    if room < count <= left:
        what = "than any array may be" if room == ARRAY_LENGTH_MAX else "than what is left for a request's arrays"
        raise DecodeError(f"{path} of {count} elements is longer {what}")
    raise DecodeError(f"{path} of {count} elements does not fit into the {left} bytes left")


def fail_string(path: str, length: int) -> NoReturn:
    raise DecodeError(f"{path} is a string of {length} bytes, longer than a string may be")


def fail_tag(name: str, tag: int, version: int) -> NoReturn:
    raise DecodeError(f"{name} has no tagged field {tag} in version {version}")


def fail_tag_count(count: int) -> NoReturn:
    raise DecodeError(f"{count} tagged fields are more than a struct may have")


def fail_tag_size(path: str) -> NoReturn:
    raise DecodeError(f"{path} does not end where the size of its tagged field says")


def fail_none(path: str) -> NoReturn:
    raise EncodeError(f"{path} is None and must not be")


def fail_long_string(path: str, length: int) -> NoReturn:
    raise EncodeError(f"{path} is a string of {length} bytes, longer than a string may be")


def fail_uuid(path: str) -> NoReturn:
    raise EncodeError(f"{path} is not 16 bytes long")


def fail_unsupported(path: str, version: int) -> NoReturn:
    raise UnsupportedVersionError(f"{path} is set, but version {version} cannot carry it")
