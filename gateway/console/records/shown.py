"""Formats keys, values and headers for display, always as plain text. Pure."""

from __future__ import annotations

from typing import Final, NamedTuple

import msgspec

from client.escaping import escape, escape_lines
from gateway.console.records.decoding import Json
from protocol.records.record import Record

CUT: Final = 400
"""The bytes of a key or a value that a row shows. Opening the row shows the rest."""
WHOLE_MAX: Final = 1 << 20
"""Longer data is truncated, with a link to download it."""


class Row(NamedTuple):
    """A record in a list."""

    partition: int
    offset: int
    timestamp: int
    key: Preview
    value: Preview
    headers: int


class Preview(NamedTuple):
    """A key or a value, or its beginning."""

    kind: str
    """null, nothing (empty), text, json or binary."""
    text: str
    size: int
    is_cut: bool = False
    schema_id: int | None = None
    schema_type: str = ""


def row_of(partition: int, record: Record) -> Row:
    return Row(
        partition,
        record.offset,
        record.timestamp,
        shown(record.key, CUT),
        shown(record.value, CUT),
        len(record.headers),
    )


def shown(data: bytes | None, limit: int = WHOLE_MAX, *, is_spread: bool = False) -> Preview:
    """Formats data for display. With `is_spread`, JSON is pretty-printed."""
    if data is None:
        return Preview("null", "null", 0)
    if not data:
        return Preview("nothing", "empty", 0)
    if isinstance(data, Json):
        found = shown(bytes(data), limit, is_spread=is_spread)
        return found._replace(size=len(data.stored), schema_id=data.schema_id, schema_type=data.schema_type)
    beginning, is_cut = data[:limit], len(data) > limit
    text = _text(beginning, is_cut=is_cut)
    if text is None:
        return Preview("binary", _hex_dump(beginning) if is_spread else _escape(beginning), len(data), is_cut)
    if is_spread and not is_cut and text[:1] in ("{", "["):
        try:
            return Preview("json", escape_lines(msgspec.json.format(text, indent=2)), len(data))
        except (msgspec.DecodeError, RecursionError):
            pass
    return Preview("text", escape_lines(text) if is_spread else escape(text), len(data), is_cut)


def _text(data: bytes, *, is_cut: bool) -> str | None:
    """Decodes data as text; None if it is binary. Truncated data may end inside a character."""
    try:
        text = data.decode()
    except UnicodeDecodeError as error:
        if not is_cut or error.start < len(data) - 3:
            return None
        text = data[: error.start].decode()
    return None if "\0" in text else text


def _escape(data: bytes) -> str:
    """Escapes the unprintable bytes, as in \\x00\\x00orders."""
    return "".join(chr(each) if 32 <= each < 127 else f"\\x{each:02x}" for each in data)


def _hex_dump(data: bytes) -> str:
    """Returns a hex dump: 16 bytes per line, with the printable ones beside them."""
    lines = []
    for at in range(0, len(data), 16):
        line = data[at : at + 16]
        letters = "".join(chr(each) if 32 <= each < 127 else "." for each in line)
        lines.append(f"{at:08x}  {line[:8].hex(' '):<23}  {line[8:].hex(' '):<23}  {letters}")
    return "\n".join(lines)
