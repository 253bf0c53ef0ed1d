"""Confluent's wire format: a zero byte, the schema's id in four bytes (big-endian), then the payload. Pure.

Confluent 8 may put the schema's id in a record header instead. It may also identify the schema by a GUID: the first
byte is then 1, and the GUID's 16 bytes follow. Protobuf's message indexes come right after the id or the GUID, even
inside a header. Counterpart: DualSchemaIdDeserializer.
"""

from __future__ import annotations

import re
import uuid
from collections.abc import Sequence
from typing import Final, NamedTuple

from client.schemas.errors import SerializationError

MAGIC: Final = b"\0"
GUID_MAGIC: Final = b"\1"
HEAD_BYTES: Final = 5
GUID_HEAD_BYTES: Final = 17
ID_MAX: Final = 2**31 - 1
HEADERS: Final = {"key": "__key_schema_id", "value": "__value_schema_id"}
_GUID: Final = re.compile(r"[0-9a-fA-F]{8}(-[0-9a-fA-F]{4}){3}-[0-9a-fA-F]{12}")

type SchemaId = int | str
"""A schema's numeric id or its GUID. A numeric id is unique within one schema context."""
type Headers = Sequence[tuple[str, bytes | None]]


class Source(NamedTuple):
    """Where serialized data comes from: a topic, and whether the data is a record's `key` or `value`."""

    topic: str
    part: str

    @property
    def subject(self) -> str:
        return f"{self.topic}-{self.part}"


def is_guid(text: str) -> bool:
    return _GUID.fullmatch(text) is not None


def framed(schema_id: SchemaId, payload: bytes) -> bytes:
    if isinstance(schema_id, str):
        return GUID_MAGIC + uuid.UUID(schema_id).bytes + payload
    return MAGIC + schema_id.to_bytes(4, "big") + payload


def schema_id_in(data: bytes | None) -> int | None:
    """Returns the schema id at the start of a key or value, or None if the data is not in Confluent's wire format.

    The result is also None for id 0, because registries assign ids from 1 on. This matters for keys that are 8-byte
    integers: a small number begins with five zero bytes, which would read as the wire format with id 0.
    """
    if not data or data[0] or len(data) < HEAD_BYTES:
        return None
    schema_id = int.from_bytes(data[1:HEAD_BYTES], "big")
    return schema_id if 0 < schema_id <= ID_MAX else None


def schema_header(part: str, headers: Headers) -> bytes | None:
    """Returns the content of the record header that holds a schema id, or None if there is no such header.

    `part` is "key" for the key's schema, or "value" for the value's schema. If the header occurs several times, the
    last one counts, as in Java.
    """
    name = HEADERS[part]
    return next((value for each, value in reversed(headers) if each == name), None) if headers else None


def names_schema(data: bytes | None, headers: Headers, part: str) -> bool:
    return data is not None and (schema_id_in(data) is not None or schema_header(part, headers) is not None)


def unframed(data: bytes, header: bytes | None = None) -> tuple[SchemaId, bytes] | None:
    """Splits a key or value in Confluent's wire format into its schema id and its payload.

    `header` is the content of the record's schema header, or None if the record has no such header.

    - With a header, the id is read from the header. Raises SerializationError if the header has no id.
    - Without a header, the id is read from the start of `data`. Returns None if `data` has no id.
    """
    if header is None:
        schema_id = schema_id_in(data)
        return None if schema_id is None else (schema_id, data[HEAD_BYTES:])
    if header.startswith(GUID_MAGIC) and len(header) >= GUID_HEAD_BYTES:
        return str(uuid.UUID(bytes=bytes(header[1:GUID_HEAD_BYTES]))), header[GUID_HEAD_BYTES:] + data
    if (schema_id := schema_id_in(header)) is None:
        raise SerializationError("its schema header has neither an id nor a GUID")
    return schema_id, header[HEAD_BYTES:] + data
