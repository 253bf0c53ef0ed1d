"""Prints records as CSV, with a column for each field of their JSON values. `csv_input.py` reads that CSV back.

The header is printed first, but any later record may have a new field. Unless `--columns` names the columns, there are
two ways to handle this:

- If the `consume` command has `--until` or `--num` and reads without a group, the rows are collected in a temporary
  file. The header and the rows are printed when reading ends.
- Otherwise, the first records determine the header. A later record with a new field causes an error, because that field
  would be lost.
"""

from __future__ import annotations

import re
import tempfile
from collections.abc import Callable, Iterable, Sequence
from contextlib import suppress
from typing import BinaryIO, Final

import msgspec

from admin.columns import Records
from admin.json_lines import json_data
from admin.records import ConsumerRecord
from client.errors import ClientError
from client.schemas.decoder import without_branch_names
from commands.records.csv_changes import ChangeDetector
from commands.records.formulas import FormulaGuard
from common.escaping import escape_lines
from common.temporary_folder import problem_with_temporary_folder
from common.times import time_text

KEY: Final = "kafka_key"
VALUE: Final = "kafka_value"
COLUMNS_MAX: Final = 16_384
"""The maximum number of columns in CSV output. Spreadsheet programs have the same limit."""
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
    def __init__(
        self,
        columns: Sequence[str],
        delimiter: str,
        *,
        is_safe: bool,
        is_deferred: bool = False,
        escapes_formulas: bool | None = None,
    ) -> None:
        """Creates a CSV printer.

        With `is_safe`, control characters are escaped for a terminal. With `is_deferred` and no `columns`, rows are
        buffered in a temporary file until `finish` is called.
        """
        self._columns = dict.fromkeys(columns)
        self._are_chosen = bool(columns)
        self._delimiter = delimiter
        self._is_safe = is_safe
        self._formulas = FormulaGuard(escapes=escapes_formulas)
        self._changes = ChangeDetector(are_columns_chosen=self._are_chosen)
        if is_deferred and not columns and (problem := problem_with_temporary_folder()):
            raise ClientError(f"{problem}. With --columns, it needs none")
        self._deferred = tempfile.TemporaryFile() if is_deferred and not columns else None  # noqa: SIM115
        # The reader takes any of these for a delimiter, and may skip a leading space.
        self._needs_quotes = re.compile(f'[",;\t|\r\n{re.escape(delimiter)}]|^ ').search

    @property
    def heading(self) -> str | None:
        """The CSV header line, or None if the columns are not known before the first record."""
        return self._line(self._columns).removesuffix("\n") if self._are_chosen else None

    def __call__(self, records: Records) -> bytes:
        """Returns the records as CSV lines. Returns empty bytes if the rows are buffered for `finish` instead.

        Raises ClientError if a record cannot be printed.
        """
        has_header = bool(self._columns) and self._deferred is None
        rows = []
        for record in records:
            try:
                rows.append(self._row(record, has_header=has_header))
            except ClientError as error:
                where = f"offset {record.offset} of {records.partition}"
                raise ClientError(escape_lines(f"The record at {where} {error}")) from None
        if not self._are_chosen:
            self._changes.check_missing_fields([name for name in self._columns if name not in RECORD_COLUMNS])
        if self._deferred is None:
            return (b"" if has_header or not rows else self._header()) + self._lines(rows)
        try:
            self._deferred.write(msgspec.json.encode(rows) + b"\n")
            self._deferred.flush()
        except OSError as error:
            raise ClientError(f"The rows do not fit in a temporary file ({error.strerror}): give --columns") from None
        return b""

    def finish(self, output: BinaryIO) -> None:
        """Writes the CSV rows that were buffered in a temporary file until all columns were known."""
        if self._deferred is None:
            return
        with self._deferred as file:
            if file.tell():
                file.seek(0)
                output.write(self._header())
                output.writelines(self._lines(msgspec.json.decode(line)) for line in file)
                output.flush()

    def _row(self, record: ConsumerRecord, *, has_header: bool) -> dict[str, str]:
        fields = _fields_of(record.value)
        names = self._columns if self._are_chosen else _needed_columns(record, fields)
        if new := [name for name in names if name not in self._columns]:
            if has_header:
                raise ClientError(
                    f"needs a column that the header lacks: give `--columns {','.join([*self._columns, *new])}`"
                )
            if len(self._columns) + len(new) > COLUMNS_MAX:
                raise ClientError(f"makes more than {COLUMNS_MAX:,} columns: choose some with --columns")
            self._columns |= dict.fromkeys(new)
        row = {name: self._cell(name, record, fields) for name in names}
        if not self._are_chosen or KEY in row:  # Other choices of columns are reports, not copies.
            cells = {name: cell for name, cell in row.items() if name == VALUE or name not in RECORD_COLUMNS}
            self._changes.check_record(record, fields, cells)
        return row

    def _header(self) -> bytes:
        self._columns = dict.fromkeys(sorted(self._columns, key=lambda name: name != KEY) or [VALUE])
        return self._lines([{name: name for name in self._columns}])

    def _lines(self, rows: Sequence[dict[str, str]]) -> bytes:
        text = "".join(self._line(row.get(name, "") for name in self._columns) for row in rows)
        return (escape_lines(text) if self._is_safe else text).encode()

    def _cell(self, name: str, record: ConsumerRecord, fields: dict[str, msgspec.Raw] | None) -> str:
        if name in RECORD_COLUMNS:
            return RECORD_COLUMNS[name](record)
        text = _find_field(fields, name) or _find_field(_fields_of(without_branch_names(record.value)), name) or b"null"
        if text.startswith(b'"'):
            with suppress(msgspec.DecodeError):  # Half of a surrogate pair stays an escape.
                return str(msgspec.json.decode(text))
            return text.decode()
        return "" if text == b"null" else msgspec.json.format(text, indent=-1).decode()

    def _line(self, cells: Iterable[str]) -> str:
        cells = map(self._formulas.check, cells)
        quoted = ('"' + cell.replace('"', '""') + '"' if self._needs_quotes(cell) else cell for cell in cells)
        return (self._delimiter.join(quoted) or '""') + "\n"


def _fields_of(value: bytes | None) -> dict[str, msgspec.Raw] | None:
    """Returns the top-level fields of a JSON object, by name.

    Returns None if the value is not an object, has no fields, or has a field name that cannot be a column name.
    """
    try:
        fields = _FIELDS.decode(value.decode()) if value and value.lstrip().startswith(b"{") else None
    except (msgspec.DecodeError, UnicodeError, RecursionError):
        return None
    return fields if fields and "" not in fields and fields.keys().isdisjoint(RECORD_COLUMNS) else None


def _find_field(fields: dict[str, msgspec.Raw] | None, name: str) -> bytes:
    """Returns the raw JSON of a field such as `price` or `address.city`, or empty bytes if it is missing."""
    while fields and name not in fields and "." in name:
        outer, _, name = name.partition(".")
        fields = _fields_of(bytes(fields.get(outer, b"")))
    return bytes((fields or {}).get(name, b""))


def _needed_columns(record: ConsumerRecord, fields: dict[str, msgspec.Raw] | None) -> list[str]:
    key = [] if record.key is None else [KEY]
    return key + (list(fields) if fields else [] if record.value is None else [VALUE])
