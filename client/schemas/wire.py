"""Confluent's wire format: a zero byte, the schema's id in four bytes (big-endian), then the payload. Pure."""

from __future__ import annotations

from typing import Final

MAGIC: Final = b"\0"
HEAD_BYTES: Final = 5
ID_MAX: Final = 2**31 - 1


def framed(schema_id: int, payload: bytes) -> bytes:
    return MAGIC + schema_id.to_bytes(4, "big") + payload


def schema_id_in(data: bytes | None) -> int | None:
    """Returns the id that a key or a value names; None if it is not in the wire format.

    Registries count ids from 1. So small numbers of eight bytes, which are common keys, name no id."""
    if not data or data[0] or len(data) < HEAD_BYTES:
        return None
    schema_id = int.from_bytes(data[1:HEAD_BYTES], "big")
    return schema_id if 0 < schema_id <= ID_MAX else None
