"""Builds the SQL expressions that format DuckDB's values as exact JSON text, for `produce`. Does no I/O.

DuckDB's own `to_json` writes no ISO 8601, no Base64, and NaN without quotes, and it knows nothing of the
schema that will encode the value. Each expression is NULL if its value is. The connection's time zone must be UTC.
"""

from __future__ import annotations

import json
from collections.abc import Iterable
from typing import Any, Final

from commands.sql.syntax import quote
from schemas.field_types import ELEMENT, FieldType, Kind

LOCAL_TIME_MARK: Final = "\x01"
"""Stands before and after a time that still needs its zone. JSON has this character only as an escape."""
ANY: Final = FieldType(Kind.ANY, is_nullable=True)
"""The target of a value that has no schema."""

INSTANTS: Final = ("TIMESTAMP WITH TIME ZONE", "TIMESTAMPTZ_NS")
LOCAL_TIMES: Final = ("TIMESTAMP", "TIMESTAMP_S", "TIMESTAMP_MS", "TIMESTAMP_NS")
FLOATS: Final = ("FLOAT", "DOUBLE")
_PLAIN_TEXTS: Final = ("DATE", "TIME", "TIME_NS", "TIME WITH TIME ZONE", "UUID", "INTERVAL")
_NESTED: Final = ("struct", "list", "array", "map")

type SqlType = Any
"""A `DuckDBPyType`."""


class UnsupportedTypeError(ValueError):
    """Raised with the name of a type that has no exact form in JSON."""


class JsonExpressions:
    def __init__(self, language: str | None, *, is_utc: bool) -> None:
        """`language` is that of the schema, if there is one. `is_utc` says that times without a zone are in UTC."""
        self._language = language
        self._is_utc = is_utc
        self._variables = 0
        self.has_marks = False
        """Whether an expression so far can contain LOCAL_TIME_MARK."""

    def of_value(self, value: str, type_: SqlType, target: FieldType) -> str:
        """Returns the SQL for the JSON of the expression `value`, in the form that a field of type `target` takes."""
        if type_.id in _NESTED:
            return f"if({value} is null, null, {self._of_nested(value, type_, target)})"
        name, text = str(type_), self._text(value, type_, target)
        if target.kind is not Kind.STRING:
            if name in FLOATS:
                return f"if(isfinite({value}), {text}, {_quoted(_non_finite_name(value))})"
            if name in ("BOOLEAN", "JSON") or _is_exact_number(type_):
                return text
        if name == "BLOB" and self._language == "AVRO" and target.kind is not Kind.STRING:
            return _quoted(rf"regexp_replace(hex({value}), '(..)', '\\u00\1', 'g')")
        return f"to_json({text})::text" if name in ("VARCHAR", "JSON", "BLOB") else _quoted(text)

    def of_plain(self, value: str, type_: SqlType) -> str:
        """Returns the SQL for a whole key or value without a schema, as a BLOB. Text has no quotes there."""
        if str(type_) == "BLOB":
            return value
        text = self.of_value(value, type_, ANY) if type_.id in _NESTED else self._text(value, type_, ANY)
        return f"encode({text})"

    def _of_nested(self, value: str, type_: SqlType, target: FieldType) -> str:
        if type_.id == "struct":
            members = []
            for name, inner_type in type_.children:
                inner_target = target.at([name]) or ANY
                inner = self.of_value(f"struct_extract({value}, {_literal(name)})", inner_type, inner_target)
                members.append((name, inner, inner_target))
            return object_of(members)
        self._variables += 1
        item = f"_item{self._variables}"
        item_target = target.members[ELEMENT] if target.kind in (Kind.ARRAY, Kind.MAP) else ANY
        if type_.id != "map":
            element = self.of_value(item, type_.children[0][1], item_target)
            return _joined("[", value, item, f"coalesce({element}, 'null')", "]")
        (_, key_type), (_, value_type) = type_.children
        key = self._text(f"struct_extract({item}, 'key')", key_type, ANY)
        entry = self.of_value(f"struct_extract({item}, 'value')", value_type, item_target)
        return _joined("{", f"map_entries({value})", item, f"to_json({key}) || ':' || coalesce({entry}, 'null')", "}")

    def _text(self, value: str, type_: SqlType, target: FieldType) -> str:
        name = str(type_)
        if name == "TIMESTAMPTZ_NS":
            return f"replace({_iso_text(value)}, '+00', 'Z')"
        if name in INSTANTS:  # Its own text comes from the time zone library, which is slow.
            in_utc = _iso_text(f"make_timestamp(epoch_us({value}))")
            return f"if(isfinite({value}), {in_utc} || 'Z', {value}::text)"
        if name in LOCAL_TIMES or (name == "DATE" and target.kind in (Kind.TIMESTAMP, Kind.LOCAL_TIMESTAMP)):
            return self._local_time_text(f"{value}::timestamp" if name == "DATE" else value, target)
        if name == "TIME WITH TIME ZONE" and target.kind is Kind.TIME and target.scale is not None:
            return f"{value}::time::text"  # Parquet's only zone is UTC, and Avro's times have none.
        if name == "BLOB":
            return f"decode({value})" if target.kind is Kind.STRING else f"base64({value})"
        if type_.id == "decimal":  # DuckDB writes .5 if the type has no digit before the point.
            return rf"regexp_replace({value}::text, '^(-?)\.', '\10.')"
        if name in ("VARCHAR", "JSON", "BOOLEAN", '"NULL"', *FLOATS, *_PLAIN_TEXTS) or _is_exact_number(type_):
            return f"{value}::text"
        raise UnsupportedTypeError(name)

    def _local_time_text(self, value: str, target: FieldType) -> str:
        text = _iso_text(value)
        if target.kind is Kind.DATE:  # pandas has no type for dates.
            return f"replace({text}, 'T00:00:00', '')"
        if target.kind is not Kind.TIMESTAMP:
            return text
        if self._is_utc:
            return f"{text} || 'Z'"
        self.has_marks = True
        mark = f"chr({ord(LOCAL_TIME_MARK)})"
        return f"{mark} || {text} || {mark}"


def object_of(members: Iterable[tuple[str, str, FieldType]]) -> str:
    """Returns the SQL for a JSON object, given the name, the JSON expression and the target type of each member.

    A NULL is left out if its field does not take null, but may be absent.
    """
    parts = []
    for name, value, target in members:
        keeps_null = target.is_nullable or target.is_required
        label = _literal(json.dumps(name, ensure_ascii=False) + ":")
        parts.append(f"{label} || coalesce({value}, 'null')" if keeps_null else f"{label} || {value}")
    return f"'{{' || concat_ws(',', {', '.join(parts) or 'null::text'}) || '}}'"


def _joined(opening: str, items: str, item: str, text_of_item: str, closing: str) -> str:
    texts = f"list_transform({items}, lambda {item}: {text_of_item})"
    return f"concat('{opening}', array_to_string({texts}, ','), '{closing}')"


def _is_exact_number(type_: SqlType) -> bool:
    return bool(type_.id == "decimal" or type_.id.endswith(("int", "integer")))


def _iso_text(timestamp: str) -> str:
    return f"replace({timestamp}::text, ' ', 'T')"


def _non_finite_name(value: str) -> str:
    return f"case when isnan({value}) then 'NaN' when {value} > 0 then 'Infinity' when {value} < 0 then '-Infinity' end"


def _quoted(text: str) -> str:
    return f"""('"' || {text} || '"')"""


def _literal(text: str) -> str:
    return quote(text, "'")
