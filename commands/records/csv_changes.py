"""Warns about data that would change if the output of `consume -f csv` were written back with `produce -f csv`.

Each kind of change is reported once.

CSV loses information: a cell has no type, and an empty cell may stand for null, an empty string or a missing field. So
each cell that might change is parsed as `produce` would parse it, and the result is compared with the original value.
"""

from __future__ import annotations

import codecs
from collections.abc import Iterable, Mapping, Sequence
from functools import cache, partial
from typing import Any, Final, NamedTuple

import msgspec

from admin.columns import Data
from client.schemas.decoder import DecodedJson
from commands.records.csv_cells import NUMBERS, OMITTED, TEXTS, CellError, CellParser
from commands.terminal.rows import warn
from protocol.records.record import Header
from schemas import InvalidValueError, json_values
from schemas.field_types import CONTAINERS, TIMES, FieldType, Kind

WARNINGS_MAX: Final = 10
SCHEMAS_MAX: Final = 1000
_COPY: Final = "`-f json` makes an exact copy"
_TEXT: Final = FieldType(Kind.STRING)
_SIZED_NUMBERS: Final = NUMBERS - {Kind.INTEGER, Kind.NUMBER}


type Fields = dict[str, msgspec.Raw]
"""The JSON of each top-level field of a value, by name."""


class Chunk(NamedTuple):
    """Records that are printed together, as columns."""

    keys: Sequence[Data]
    values: Sequence[Data]
    headers: Sequence[Sequence[Header]]
    fields: Sequence[Fields]


class _Schema:
    """What is known about the records that have one schema, or none."""

    def __init__(self, type_: FieldType | None, fields: Iterable[str]) -> None:
        self.type = type_
        self.find_field = cache(partial(_find_field, type_))  # It is only asked for the names of columns.
        self.common = set(fields)
        """The fields that every one of these records had."""
        self.settled: set[str] = set()
        """The fields whose cells cannot lead to any further warning."""
        self.present: list[str] = []
        """The columns that were among `common` at the last check of missing fields."""
        self.checked_columns = 0
        """How many columns there were at that check."""


class ChangeDetector:
    def __init__(self, *, are_columns_chosen: bool) -> None:
        self._are_columns_chosen = are_columns_chosen
        self._parser = CellParser(lambda _: (), ",", decimal_mark=".")
        self._warned: set[str] = set()
        self._schemas: dict[int, _Schema] = {}
        """By the `id()` of the parsed type."""
        self._columns: list[str] = []
        self._has_tombstones = self._has_empty_values = False

    def check(self, chunk: Chunk, columns: Mapping[str, Sequence[str]]) -> None:
        """Warns about parts of records that their CSV rows do not preserve.

        `columns` holds only the cells that come from the records' values, and not, for example, those of the keys.
        """
        texts = map("".join, zip([""] * len(chunk.values), *columns.values(), strict=True))
        for row, (key, value, headers, fields, text) in enumerate(zip(*chunk, texts, strict=True)):
            if not text:
                self._check_empty_row(value, has_fields=bool(fields))
            if not self._are_columns_chosen:
                self._check_whole_record(key, headers, text)
            if not fields:
                continue
            type_ = value.get_type() if isinstance(value, DecodedJson) else None
            schema = self._schemas.get(id(type_)) or self._add_schema(type_, fields)
            if not schema.common <= fields.keys():
                schema.common.intersection_update(fields)
            if not schema.settled.issuperset(fields):
                for name, raw in fields.items():
                    if name not in schema.settled and name in columns:
                        self._check_cell(name, bytes(raw), columns[name][row], schema)

    def add_columns(self, names: Iterable[str]) -> None:
        """Notes fields that have got a column, for `check_missing_fields`."""
        self._columns += names

    def check_missing_fields(self) -> None:
        """Warns if reading the CSV back with `produce` would add a field that the original record lacked.

        If a record lacks a field, the field is printed as an empty cell. `produce` may read that cell as null or as an
        empty string. A missing field is checked only once, because there may be thousands.
        """
        for schema in self._schemas.values():
            names = schema.present + self._columns[schema.checked_columns :]
            schema.present, schema.checked_columns = [], len(self._columns)
            for name in names:
                if name in schema.common:
                    schema.present.append(name)
                else:
                    self._check_missing_field(name, schema.find_field(name))

    def _add_schema(self, type_: FieldType | None, fields: Iterable[str]) -> _Schema:
        schema = _Schema(type_, fields)
        if len(self._schemas) == 1:  # From now on, a field that the first schema lacks is a change too.
            [first] = self._schemas.values()
            first.present, first.checked_columns = [], 0
        if len(self._schemas) < SCHEMAS_MAX:
            self._schemas[id(type_)] = schema
        return schema

    def _check_missing_field(self, name: str, type_: FieldType | None) -> None:
        if type_ is None and len(self._schemas) > 1:
            self._change("schemas", f"the field {name!r}, which only some of the schemas have, as empty")
        elif type_ and (found := self._read("", type_)) is not OMITTED:
            is_unset = found is None and type_.number is not None  # Protobuf takes null for "not set".
            if not is_unset:
                self._change("missing", f"a missing field, such as {name!r}, as {_show(found)}")

    def _check_empty_row(self, value: Data, *, has_fields: bool) -> None:
        if value is None:
            self._has_tombstones = True
            self._warn("tombstone", "A tombstone has empty cells, which `produce -f csv` reads as one only with -Z")
        else:
            self._has_empty_values = True
            if not has_fields and not self._are_columns_chosen:
                self._change("empty", "an empty value as one with empty fields, if there are columns for fields")
        if self._has_tombstones and self._has_empty_values:
            self._change("empty row", "a value whose cells are all empty as a tombstone, if -Z is given")

    def _check_whole_record(self, key: Data, headers: Sequence[Header], text: str) -> None:
        """`text` is the cells of the record's value, joined."""
        if key == b"":
            self._change("key", "an empty key as no key")
        if isinstance(key, DecodedJson):
            self._warn("typed key", "The keys have a schema, which `produce -f csv` gives them only with --key-subject")
        if headers:
            self._change("headers", "the records without their headers")
        if not text.strip() and not (key or b"").strip():
            self._change("blank", "no record from a row whose cells are all blank")
        if "\ufeff" in text or (key and codecs.BOM_UTF8 in key):
            self._change("mark", "a line without the byte order mark at its start")

    def _check_cell(self, name: str, raw: bytes, cell: str, schema: _Schema) -> None:
        if name != name.strip():
            self._change("name", f"the field {name!r} without the spaces around its name")
        if schema.type is None:
            kind = "text"
            if kind not in self._warned and (raw[:1] != b'"' or raw == cell.encode()):
                self._change(kind, f"every cell as a string unless it has a schema, also {_cut(raw)} in {name!r}")
        elif (field := schema.find_field(name)) is not None:
            kind = f"cell {name}"
            if not _is_certain(raw, cell, field) and not _is_same(found := self._read(cell, field), raw):
                self._change(kind, f"{_cut(raw)} in {name!r} as {_show(found)}")
        elif schema.type.kind is Kind.UNION:
            kind = "union"
            self._change(kind, "no columns for the fields of a union's branches")
        else:
            kind = "unknown"
            self._change(kind, f"no column for a field that the schema does not list, such as {name!r}")
        if kind in self._warned:
            schema.settled.add(name)

    def _read(self, cell: str, field: FieldType) -> Any:
        try:
            return self._parser.parse(cell, field)
        except CellError as error:
            return error

    def _change(self, kind: str, text: str) -> None:
        self._warn(kind, f"`produce -f csv` would read {text}. {_COPY}")

    def _warn(self, kind: str, text: str) -> None:
        if kind not in self._warned and len(self._warned) <= WARNINGS_MAX:
            self._warned.add(kind)
            text = text if len(self._warned) <= WARNINGS_MAX else "Further changes are not shown"
            warn(text)


def _find_field(record: FieldType | None, name: str) -> FieldType | None:
    if record is None:
        return _TEXT
    return None if record.kind is Kind.UNION else record.at([name])


def _is_certain(raw: bytes, cell: str, field: FieldType) -> bool:
    """Whether `produce` is certain to parse `cell` back into `raw`, the JSON value from which the cell was printed.

    If so, the caller does not need to parse the cell and compare the result. The function returns True for:

    - text in a string field
    - objects and arrays
    - values of the numeric and time types that only Avro and Protobuf have
    """
    if not cell:
        return False
    if field.kind in TEXTS:
        return raw.startswith(b'"') and raw != cell.encode()
    if field.kind in CONTAINERS:
        return raw.startswith((b"{", b"["))
    if field.kind in TIMES:
        return field.scale is not None and raw.startswith(b'"')
    return field.kind in _SIZED_NUMBERS


def _is_same(found: Any, raw: bytes) -> bool:
    try:
        value = json_values.load(raw)
    except InvalidValueError:
        return False
    return bool(found == value) and isinstance(found, bool) == isinstance(value, bool)


def _show(found: Any) -> str:
    if isinstance(found, CellError):
        return f"an error, because it {str(found).partition(':')[0]}"
    return "a missing field" if found is OMITTED else _cut(json_values.dump(found))


def _cut(raw: bytes) -> str:
    start = raw[:40].decode(errors="ignore")
    return f"{start}..." if len(raw) > 40 else start
