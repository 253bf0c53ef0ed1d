"""Prints records as CSV, with a column for each field of their JSON values. `csv_input.py` reads it back.

The header follows from the first records, so that output can stream. A later record that needs another column is an
error, because its data would be lost.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Sequence
from typing import Final

import msgspec

from admin.columns import Records
from admin.json_lines import json_data
from admin.records import ConsumerRecord
from admin.times import time_text
from client.errors import ClientError
from client.escaping import escape_lines

KEY: Final = "kafka_key"
VALUE: Final = "kafka_value"
_FIELDS: Final = msgspec.json.Decoder(dict[str, msgspec.Raw])


def _text(data: bytes | None, part: str) -> str:
    try:
        return "" if data is None else data.decode()
    except UnicodeDecodeError:
        raise ClientError(f"has a binary {part}: choose a format, as in `--{part}-format base64`") from None


def _headers(record: ConsumerRecord) -> str:
    pairs = (b"%b:%b" % (json_data(name.encode(errors="replace")), json_data(data)) for name, data in record.headers)
    return f"{{{b','.join(pairs).decode()}}}" if record.headers else ""


RECORD_COLUMNS: Final[dict[str, Callable[[ConsumerRecord], str]]] = {
    "kafka_topic": lambda record: record.topic,
    "kafka_partition": lambda record: str(record.partition),
    "kafka_offset": lambda record: str(record.offset),
    "kafka_time": lambda record: time_text(record.timestamp) or "",
    KEY: lambda record: _text(record.key, "key"),
    VALUE: lambda record: _text(record.value, "value"),
    "kafka_headers": _headers,
}


class CsvPrinter:
    def __init__(self, columns: Sequence[str], delimiter: str, *, is_safe: bool) -> None:
        """With `is_safe`, control characters are escaped for a terminal."""
        self._columns = list(columns)
        self._are_chosen = bool(columns)
        self._delimiter = delimiter
        self._is_safe = is_safe
        # The reader takes any of these for a delimiter, and may skip a leading space.
        self._needs_quotes = re.compile(f'[",;\t|\r\n{re.escape(delimiter)}]|^ ').search

    @property
    def heading(self) -> str | None:
        """The header, if it is known before the first record."""
        return self._line(self._columns).removesuffix("\n") if self._are_chosen else None

    def __call__(self, records: Records) -> bytes:
        """Raises ClientError."""
        rows = [(record, _fields_of(record.value)) for record in records]
        lines = []
        if not self._columns and rows:
            needed = dict.fromkeys(name for row in rows for name in _needed_columns(*row))
            self._columns = sorted(needed, key=lambda name: name != KEY) or [VALUE]
            lines.append(self._line(self._columns))
        known = set(self._columns)
        for record, fields in rows:
            try:
                if not self._are_chosen and (new := [n for n in _needed_columns(record, fields) if n not in known]):
                    names = ",".join([*self._columns, *new])
                    raise ClientError(f"needs a column that the header lacks: give `--columns {names}`")
                lines.append(self._line([self._cell(name, record, fields) for name in self._columns]))
            except ClientError as error:
                where = f"offset {record.offset} of {records.partition}"
                raise ClientError(escape_lines(f"The record at {where} {error}")) from None
        text = "".join(lines)
        return (escape_lines(text) if self._is_safe else text).encode()

    def _cell(self, name: str, record: ConsumerRecord, fields: dict[str, msgspec.Raw] | None) -> str:
        if name in RECORD_COLUMNS:
            return "" if name == VALUE and fields and not self._are_chosen else RECORD_COLUMNS[name](record)
        while fields and name not in fields and "." in name:
            outer, _, name = name.partition(".")
            fields = _fields_of(bytes(fields.get(outer, b"")))
        text = bytes((fields or {}).get(name, b"null"))
        if text.startswith(b'"'):
            return str(msgspec.json.decode(text))
        return "" if text == b"null" else msgspec.json.format(text, indent=-1).decode()

    def _line(self, cells: Sequence[str]) -> str:
        quoted = ('"' + cell.replace('"', '""') + '"' if self._needs_quotes(cell) else cell for cell in cells)
        return (self._delimiter.join(quoted) or '""') + "\n"


def _fields_of(value: bytes | None) -> dict[str, msgspec.Raw] | None:
    """Returns None unless the value is a JSON object whose fields can be columns."""
    try:
        fields = _FIELDS.decode(value.decode()) if value and value.lstrip().startswith(b"{") else None
    except (msgspec.DecodeError, UnicodeError, RecursionError):
        return None
    return fields if fields and "" not in fields and fields.keys().isdisjoint(RECORD_COLUMNS) else None


def _needed_columns(record: ConsumerRecord, fields: dict[str, msgspec.Raw] | None) -> list[str]:
    key = [] if record.key is None else [KEY]
    return key + (list(fields) if fields else [] if record.value is None else [VALUE])
