"""Formats keys, values and headers for display, always as plain text. Pure."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final, NamedTuple

from admin.dead_letters.headers import read_binary_number
from admin.json_escapes import readable_json
from common.escaping import escape
from gateway.console.indenting import indent_json
from gateway.console.records.decoding import Json
from gateway.console.records.envelopes import read_event_type, unwrap, with_converted_payload
from gateway.console.records.formatting import Formatted
from gateway.console.records.json_paths import Path, text_at
from protocol.records.record import Record

CUT: Final = 400
"""How many bytes of a key or value are shown in the list of records. The user can open a record to see the rest."""
WHOLE_MAX: Final = 1 << 20
"""The page for a single record shows at most this many bytes of a key or value.

Longer data gets a download link.
"""


class Row(NamedTuple):
    """A record as one row in the console's list of records."""

    partition: int
    offset: int
    timestamp: int
    key: Preview
    value: Preview
    headers: int
    cells: Sequence[Preview | None] = ()
    """One cell for each JSON field that the user chose as a table column.

    A cell is None if the record's value lacks that field.
    """
    is_transactional: bool = False
    size: int = 0
    """The size of the record's key, value and headers in bytes, before compression."""


class Preview(NamedTuple):
    """A key or value prepared for display, possibly truncated."""

    kind: str
    """The kind of data: null, nothing (empty), text, json or binary."""
    text: str
    size: int
    is_cut: bool = False
    schema_id: int | str | None = None
    schema_type: str = ""
    format: str = ""
    """The name of the format that the user chose for decoding, if any."""
    problem: str = ""
    """Why the data could not be decoded in the chosen format."""
    integer: int | None = None
    """The data as an integer, if it looks like the output of Kafka's IntegerSerializer or LongSerializer."""
    label: str = ""
    """The Debezium operation or CloudEvent type, if the record's value is such an event."""
    path: str = ""
    """The path of the JSON field that `text` is taken from, if the record's value is an envelope such as a Debezium
    event."""


def row_of(partition: int, record: Record, columns: Sequence[Path] = (), *, is_transactional: bool = False) -> Row:
    readable = with_converted_payload(record.value) if columns else None
    cells = [text_at(readable, path) for path in columns]
    value = _show_content(record.value)
    event_type = read_event_type(record.headers)
    label = f"{event_type} {value.label.removeprefix(event_type).strip()}".strip() or value.path
    parts = [record.key, record.value]
    for name, data in record.headers:
        parts += name.encode(errors="replace"), data
    return Row(
        partition,
        record.offset,
        record.timestamp,
        _show_content(record.key),
        value._replace(label=label[:CUT]),
        len(record.headers),
        [None if text is None else shown(text.encode(), CUT) for text in cells],
        is_transactional,
        sum(len(each.stored if isinstance(each, Json | Formatted) else each) for each in parts if each is not None),
    )


def _show_content(data: bytes | None) -> Preview:
    """Returns the preview of a record's value for the list of records.

    If the value is an envelope, such as a Debezium event, the preview shows only its payload. A preview has room only
    for the start of the data, and the start of an envelope looks the same in every row. The envelope is shown anyway if
    the user has explicitly chosen a format for values.
    """
    whole = shown(data, CUT)
    if not data or whole.kind != "text" or whole.format:
        return whole
    content = unwrap(data)
    part = shown(content.data, CUT) if content.path else whole
    return whole._replace(text=part.text, is_cut=part.is_cut, label=content.label[:CUT], path=".".join(content.path))


def shown(
    data: bytes | None, limit: int = WHOLE_MAX, *, is_spread: bool = False, keeps_escapes: bool = False
) -> Preview:
    """Formats a key, value or header for display. With `is_spread`, text keeps its lines and JSON is pretty-printed.

    Unnecessary JSON escapes are replaced by the characters that they stand for. Downloads pass `keeps_escapes` to
    prevent this replacement.
    """
    if data is None:
        return Preview("null", "null", 0)
    if not data:
        return Preview("nothing", "empty", 0)
    if isinstance(data, Json):
        found = shown(bytes(data), limit, is_spread=is_spread, keeps_escapes=keeps_escapes)
        return found._replace(size=len(data.stored), schema_id=data.schema_id, schema_type=data.schema_type)
    if isinstance(data, Formatted):
        found = shown(bytes(data), limit, is_spread=is_spread, keeps_escapes=keeps_escapes)
        return found._replace(size=len(data.stored), format=data.format, problem=data.problem)
    beginning, is_cut = data[:limit], len(data) > limit
    text = _text(beginning, is_cut=is_cut)
    if text is None:
        text = _hex_dump(beginning) if is_spread else _escape(beginning)
        return Preview("binary", text, len(data), is_cut, integer=_integer(data))
    if not keeps_escapes and "\\" in text:
        text = readable_json(text.encode()).decode()
    may_be_json = is_spread and not is_cut and text[:1] in ("{", "[")
    if may_be_json and (indented := indent_json(text)):
        return Preview("json", _escape_layout(indented), len(data))
    return Preview("text", _escape_layout(text) if is_spread else escape(text), len(data), is_cut)


def show_header(name: str, data: bytes | None, *, is_spread: bool = False) -> Preview:
    """Formats a header's value like `shown`, but Spring's binary numbers as numbers, unless the user chose a format."""
    number = None if isinstance(data, Formatted) else read_binary_number(name, data)
    if data is None or number is None:
        return shown(data, is_spread=is_spread)
    return Preview("text", str(number), len(data))


def _integer(data: bytes) -> int | None:
    """Returns `data` as a signed big-endian integer if it looks like one, and otherwise None.

    Data looks like an integer if it has 4 or 8 bytes, and the first byte is 0x00 or 0xFF. The list of records would
    otherwise show these bytes in hex, and a narrow column would cut off the last digits.
    """
    return int.from_bytes(data, signed=True) if len(data) in (4, 8) and data[0] in (0, 0xFF) else None


def _escape_layout(text: str) -> str:
    """Escapes control characters, but keeps line breaks and tabs so that text such as a stack trace stays readable."""
    return "\n".join("\t".join(map(escape, line.split("\t"))) for line in text.split("\n"))


def _text(data: bytes, *, is_cut: bool) -> str | None:
    """Decodes data as text; None if it is binary. `is_cut` means that the data was truncated, so an incomplete last
    character is ignored.
    """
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
    """Returns a hex dump: each line shows 16 bytes in hex, and then the same bytes as ASCII."""
    lines = []
    for at in range(0, len(data), 16):
        line = data[at : at + 16]
        letters = "".join(chr(each) if 32 <= each < 127 else "." for each in line)
        lines.append(f"{at:08x}  {line[:8].hex(' '):<23}  {line[8:].hex(' '):<23}  {letters}")
    return "\n".join(lines)
