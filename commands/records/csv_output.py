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
from collections.abc import Callable, Iterable, Iterator, Sequence
from functools import partial
from itertools import chain, repeat
from typing import BinaryIO, Final

import msgspec

from admin.columns import Records
from admin.formulas import FORMULA_STARTS
from admin.json_lines import json_data
from admin.records import ConsumerRecord
from client.errors import ClientError
from client.schemas.decoder import without_branch_names
from commands.records.csv_changes import ChangeDetector, Chunk, Fields
from commands.records.formulas import FormulaGuard
from common.escaping import escape_lines
from common.temporary_folder import problem_with_temporary_folder
from common.times import time_text

KEY: Final = "kafka_key"
VALUE: Final = "kafka_value"
COLUMNS_MAX: Final = 16_384
"""The maximum number of columns in CSV output. Spreadsheet programs have the same limit."""
CHUNK_RECORDS: Final = 200
"""How many records are converted together. If each has other fields, the number of cells is the square of this."""
_FIELDS: Final = msgspec.json.Decoder(dict[str, msgspec.Raw])
_STRING: Final = msgspec.json.Decoder(str)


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
_RESERVED_NAMES: Final = frozenset({"", *RECORD_COLUMNS})


class _Table(msgspec.Struct):
    """The cells of some records. It lacks the columns that none of them needs."""

    rows: int
    columns: dict[str, list[str]]


_TABLE: Final = msgspec.json.Decoder(_Table)
_ENCODER: Final = msgspec.json.Encoder()


class _UnprintableError(Exception):
    def __init__(self, row: int, predicate: str) -> None:
        super().__init__(predicate)
        self.row = row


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
        self._has_header = self._are_chosen
        """Whether the header has been printed, so that no column can be added."""
        self._delimiter = delimiter
        self._is_safe = is_safe
        self._formulas = FormulaGuard(escapes=escapes_formulas)
        self._changes = ChangeDetector(are_columns_chosen=self._are_chosen)
        if is_deferred and not columns and (problem := problem_with_temporary_folder()):
            raise ClientError(f"{problem}. With --columns, it needs none")
        self._deferred = tempfile.TemporaryFile() if is_deferred and not columns else None  # noqa: SIM115
        # The reader takes any of these for a delimiter, and may skip a leading space.
        self._quoted_characters = f'",;\t|\r\n{delimiter}'
        self._has_quoted_character = re.compile(f"[{re.escape(self._quoted_characters)}]").search

    @property
    def heading(self) -> str | None:
        """The CSV header line, or None if the columns are not known before the first record."""
        return self._join(list(self._columns)).removesuffix("\n") if self._are_chosen else None

    def __call__(self, records: Records) -> bytes:
        """Returns the records as CSV lines. Returns empty bytes if the rows are buffered for `finish` instead.

        Raises ClientError if a record cannot be printed.
        """
        tables: list[_Table] = []
        try:
            for table in self._chosen_tables(records) if self._are_chosen else self._whole_tables(records):
                tables.append(table)
        except _UnprintableError as error:
            offset = records.offsets()[sum(each.rows for each in tables) + error.row]
            raise ClientError(escape_lines(f"The record at offset {offset} of {records.partition} {error}")) from None
        self._changes.check_missing_fields()
        if self._deferred is None:
            return (b"" if self._has_header or not tables else self._header()) + b"".join(map(self._lines, tables))
        try:
            self._deferred.write(_ENCODER.encode_lines(tables))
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
                output.writelines(self._lines(_TABLE.decode(line)) for line in file)
                output.flush()

    def _whole_tables(self, records: Records) -> Iterator[_Table]:
        """Yields tables with the keys and all fields of the records, and adds the columns that they need."""
        keys, values, headers = records.keys(), records.values(), records.headers()
        for start in range(0, len(values), CHUNK_RECORDS):
            part = slice(start, start + CHUNK_RECORDS)
            chunk = Chunk(keys[part], values[part], headers[part], list(map(_fields_of, values[part])))
            columns = {name: _whole_column(name, chunk) for name in self._add_columns(chunk)}
            self._changes.check(chunk, {name: cells for name, cells in columns.items() if name != KEY})
            yield _Table(len(chunk.values), columns)

    def _add_columns(self, chunk: Chunk) -> Iterable[str]:
        """Returns the names of the columns that the records need, after adding the new ones."""
        pairs = zip(chunk.fields, chunk.values, strict=True)
        needed = [fields or (() if value is None else (VALUE,)) for fields, value in pairs]
        names = set(chain.from_iterable(needed))
        if chunk.keys.count(None) < len(chunk.keys):
            names.add(KEY)
        for row, key in enumerate(chunk.keys) if not names <= self._columns.keys() else ():
            new = [name for name in chain(() if key is None else (KEY,), needed[row]) if name not in self._columns]
            if len(self._columns) + len(new) > COLUMNS_MAX:
                raise _UnprintableError(row, f"makes more than {COLUMNS_MAX:,} columns: choose some with --columns")
            if new and self._has_header:
                columns = ",".join([*self._columns, *new])
                raise _UnprintableError(row, f"needs a column that the header lacks: give `--columns {columns}`")
            self._columns |= dict.fromkeys(new)
            self._changes.add_columns(name for name in new if name not in RECORD_COLUMNS)
        return sorted(names)

    def _chosen_tables(self, records: Records) -> Iterator[_Table]:
        listed = list(records)
        fields = [_fields_of(each.value) for each in listed]
        columns = {name: _convert(partial(_chosen_cell, name), listed, fields) for name in self._columns}
        if KEY in columns:  # Other choices of columns are reports, not copies.
            keys, values = [each.key for each in listed], [each.value for each in listed]
            self._changes.check(
                Chunk(keys, values, [each.headers for each in listed], fields),
                {name: cells for name, cells in columns.items() if name == VALUE or name not in RECORD_COLUMNS},
            )
        if listed:
            yield _Table(len(listed), columns)

    def _header(self) -> bytes:
        self._has_header = True
        self._columns = dict.fromkeys(sorted(self._columns, key=lambda name: name != KEY) or [VALUE])
        return self._lines(_Table(1, {name: [name] for name in self._columns}))

    def _lines(self, table: _Table) -> bytes:
        columns = map(table.columns.get, self._columns, repeat([""] * table.rows))
        text = self._join(list(chain.from_iterable(zip(*columns, strict=True))))
        return (escape_lines(text) if self._is_safe else text).encode()

    def _join(self, cells: list[str]) -> str:
        """Returns the lines for the cells of whole rows.

        Few cells need an escape or quotes, and it is much faster to rule that out for all of them at once.
        """
        starts = {cell[:1] for cell in cells}
        if not starts.isdisjoint(FORMULA_STARTS):
            cells = [self._formulas.check(cell) if cell[:1] in FORMULA_STARTS else cell for cell in cells]
        text = "".join(cells)
        if " " in starts or any(each in text for each in self._quoted_characters):
            cells = [
                '"' + cell.replace('"', '""') + '"' if self._has_quoted_character(cell) or cell[:1] == " " else cell
                for cell in cells
            ]
        rows = zip(*[iter(cells)] * len(self._columns), strict=True)
        return "\n".join([line or '""' for line in map(self._delimiter.join, rows)]) + "\n"


def _whole_column(name: str, chunk: Chunk) -> list[str]:
    if name == KEY:
        return _convert(_text, chunk.keys, repeat("key"))
    if name == VALUE:
        values = (None if fields else value for value, fields in zip(chunk.values, chunk.fields, strict=True))
        return _convert(_text, values, repeat("value"))
    texts = b"\0".join([fields.get(name, b"null") for fields in chunk.fields])  # JSON has no zero bytes.
    return [_cell_of(text) for text in texts.decode().split("\0")]


def _convert(to_cell: Callable[..., str], *arguments: Iterable[object]) -> list[str]:
    """Like `map`, but an error tells the row."""
    cells: list[str] = []
    try:
        for cell in map(to_cell, *arguments, strict=False):
            cells.append(cell)
    except ClientError as error:
        raise _UnprintableError(len(cells), str(error)) from None
    return cells


def _chosen_cell(name: str, record: ConsumerRecord, fields: Fields) -> str:
    if name in RECORD_COLUMNS:
        return RECORD_COLUMNS[name](record)
    text = _find_field(fields, name) or _find_field(_fields_of(without_branch_names(record.value)), name) or b"null"
    return _cell_of(text.decode())


def _cell_of(text: str) -> str:
    """Converts the JSON of a field to its cell."""
    if text[0] != '"':
        return "" if text == "null" else msgspec.json.format(text, indent=-1) if text[0] in "{[" else text
    if "\\" not in text:
        return text[1:-1]
    try:
        return _STRING.decode(text)
    except msgspec.DecodeError:
        return text  # Half of a surrogate pair stays an escape.


def _fields_of(value: bytes | None) -> Fields:
    """Returns the top-level fields of a JSON object, by name.

    Returns no fields if the value is not an object, or has a field name that cannot be a column name.
    """
    try:
        fields = _FIELDS.decode(value.decode()) if value and value.lstrip().startswith(b"{") else {}
    except msgspec.DecodeError, UnicodeError, RecursionError:
        return {}
    return fields if _RESERVED_NAMES.isdisjoint(fields) else {}


def _find_field(fields: Fields, name: str) -> bytes:
    """Returns the raw JSON of a field such as `price` or `address.city`, or empty bytes if it is missing."""
    while fields and name not in fields and "." in name:
        outer, _, name = name.partition(".")
        fields = _fields_of(bytes(fields.get(outer, b"")))
    return bytes(fields.get(name, b""))
