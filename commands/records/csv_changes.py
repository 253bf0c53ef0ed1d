"""Warns about data that would change if the output of `consume -f csv` were written back with `produce -f csv`.

Each kind of change is reported once.

CSV loses information: a cell has no type, and an empty cell may stand for null, an empty string or a missing field. So
each cell that might change is parsed as `produce` would parse it, and the result is compared with the original value.
"""

from __future__ import annotations

import sys
from collections.abc import Collection, Mapping
from typing import Any, Final

import msgspec

from admin.records import ConsumerRecord
from client.schemas.decoder import DecodedJson
from commands.records.csv_cells import NUMBERS, OMITTED, CellError, CellParser
from common.escaping import escape
from schemas import InvalidValueError, json_values
from schemas.field_types import CONTAINERS, TIMES, FieldType, Kind

WARNINGS_MAX: Final = 10
SCHEMAS_MAX: Final = 1000
_COPY: Final = "`-f json` makes an exact copy"
_TEXT: Final = FieldType(Kind.STRING)


class ChangeDetector:
    def __init__(self, *, are_columns_chosen: bool) -> None:
        self._are_columns_chosen = are_columns_chosen
        self._parser = CellParser(lambda _: (), ",", decimal_mark=".")
        self._warned: set[str] = set()
        self._common_fields: dict[int, tuple[FieldType | None, set[str]]] = {}
        """Tracks, for each schema seen so far, which fields were present in every record with that schema.

        Maps `id()` of the schema's parsed type to (the parsed type, the names of those fields).
        """
        self._has_tombstones = self._has_empty_values = False

    def check_record(
        self, record: ConsumerRecord, fields: Mapping[str, msgspec.Raw] | None, cells: Mapping[str, str]
    ) -> None:
        """Warns about parts of a record that its CSV row does not preserve.

        `cells` holds only the cells that come from the record's value, and not, for example, the key's cell.
        """
        if record.value is None:
            self._has_tombstones = True
            self._warn("tombstone", "A tombstone has empty cells, which `produce -f csv` reads as one only with -Z")
        elif not any(cells.values()):
            self._has_empty_values = True
            if not fields and not self._are_columns_chosen:
                self._change("empty", "an empty value as one with empty fields, if there are columns for fields")
        if self._has_tombstones and self._has_empty_values:
            self._change("empty row", "a value whose cells are all empty as a tombstone, if -Z is given")
        if not self._are_columns_chosen:
            self._check_whole_record(record, cells)
        if fields:
            type_ = record.value.get_type() if isinstance(record.value, DecodedJson) else None
            if id(type_) in self._common_fields or len(self._common_fields) < SCHEMAS_MAX:
                self._common_fields.setdefault(id(type_), (type_, set(fields)))[1].intersection_update(fields)
            for name in cells.keys() & fields.keys():
                self._check_cell(name, bytes(fields[name]), cells[name], type_)

    def check_missing_fields(self, columns: Collection[str]) -> None:
        """Warns if reading the CSV back with `produce` would add a field that the original record lacked.

        If a record lacks a field, the field is printed as an empty cell. `produce` may read that cell as null or as an
        empty string. `columns` names the fields to check.
        """
        for type_, common in self._common_fields.values():
            for name in (each for each in columns if each not in common):
                field = _find_field(type_, name)
                if field is None and len(self._common_fields) > 1:
                    self._change("schemas", f"the field {name!r}, which only some of the schemas have, as empty")
                elif field and (found := self._read("", field)) is not OMITTED:
                    is_unset = found is None and field.number is not None  # Protobuf takes null for "not set".
                    if not is_unset:
                        self._change("missing", f"a missing field, such as {name!r}, as {_show(found)}")

    def _check_whole_record(self, record: ConsumerRecord, cells: Mapping[str, str]) -> None:
        if record.key == b"":
            self._change("key", "an empty key as no key")
        if isinstance(record.key, DecodedJson):
            self._warn("typed key", "The keys have a schema, which `produce -f csv` gives them only with --key-subject")
        if record.headers:
            self._change("headers", "the records without their headers")
        if not (record.key or b"").strip() and not any(map(str.strip, cells.values())):
            self._change("blank", "no record from a row whose cells are all blank")
        if any("\ufeff" in cell for cell in cells.values()) or b"\xef\xbb\xbf" in (record.key or b""):
            self._change("mark", "a line without the byte order mark at its start")

    def _check_cell(self, name: str, raw: bytes, cell: str, type_: FieldType | None) -> None:
        if name != name.strip():
            self._change("name", f"the field {name!r} without the spaces around its name")
        field = _find_field(type_, name)
        if type_ is not None and type_.kind is Kind.UNION:
            self._change("union", "no columns for the fields of a union's branches")
        elif field is None:
            self._change("unknown", f"no column for a field that the schema does not list, such as {name!r}")
        elif type_ is None:
            if not raw.startswith(b'"') or raw == cell.encode():
                self._change("text", f"every cell as a string unless it has a schema, also {_cut(raw)} in {name!r}")
        elif not _is_certain(raw, cell, field):
            found = self._read(cell, field)
            if not _is_same(found, raw):
                self._change(f"cell {name}", f"{_cut(raw)} in {name!r} as {_show(found)}")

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
            print(f"WARN {escape(text)}.", file=sys.stderr, flush=True)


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
    if field.kind in (Kind.STRING, Kind.BYTES):
        return raw.startswith(b'"') and raw != cell.encode()
    if field.kind in CONTAINERS:
        return raw.startswith((b"{", b"["))
    if field.kind in TIMES:
        return field.scale is not None and raw.startswith(b'"')
    return field.kind in NUMBERS and field.kind not in (Kind.INTEGER, Kind.NUMBER)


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
    return raw[:40].decode(errors="ignore") + "..." * (len(raw) > 40)
