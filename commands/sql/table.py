"""Loads records into a DuckDB table, and defines the views `TOPIC` and `latest.TOPIC` over it."""

from __future__ import annotations

import json
from array import array
from collections import Counter
from collections.abc import Callable, Iterator
from contextlib import suppress
from itertools import accumulate
from typing import Any, Final

import duckdb
import msgspec
import nanoarrow

from admin.columns import Data, FetchedRecords
from client.errors import ClientError
from client.schemas.errors import SerializationError
from client.schemas.serde import Serde
from client.schemas.wire import Headers, SchemaId, Source, schema_header, schema_id_in
from commands.sql import types
from commands.sql.syntax import quote

META: Final = ("_partition", "_offset", "_time", "_key", "_value", "_headers")
CHUNK_RECORDS: Final = 120_000
CHUNK_BYTES: Final = 16 << 20
_TEXT: Final = "coalesce(try(decode({0})), {0}::text)"
_STORED: Final = {
    "_partition": ("int", "_partition"),
    "_offset": ("bigint", "_offset"),
    "_time": ("timestamptz", "if(_time < 0, null, try(make_timestamptz(_time * 1000)))"),
    "_key": ("text", _TEXT.format("_key")),
    "_value": ("text", _TEXT.format("_value")),
    "_headers": ("json", "decode(_headers)"),
}
"""The type of each column, and its value in terms of the loaded integers and bytes."""


class TopicTable:
    def __init__(
        self,
        db: duckdb.DuckDBPyConnection,
        topic: str,
        wanted: set[str] | None,
        get_serde: Callable[[], Serde | ClientError],
    ) -> None:
        """`wanted` has the columns that the query may use, in lower case; None for all."""
        self._db, self._topic, self._wanted, self._get_serde = db, topic, wanted, get_serde
        self._table = f"raw.{quote(topic)}"
        self._chunk: dict[str, list[Any]] = {name: [] for name in META if name == "_value" or self._is_wanted(name)}
        self._is_object = bytearray()
        self._chunk_bytes = 0
        self._fields: dict[str, types.Shape] = {}
        self._check = types.compile_check({})
        self._schemas: set[tuple[SchemaId, str | None]] = set()
        self._problems: Counter[str] = Counter()
        self.count = 0
        columns = ", ".join(f"{name} {_STORED[name][0]}" for name in self._chunk)
        db.execute(f"create table {self._table} ({columns}, is_object bool)")

    def add(self, records: FetchedRecords) -> None:
        chunk, values, headers = self._chunk, records.values(), records.headers()
        has_headers = any(headers)
        if "_partition" in chunk:
            chunk["_partition"] += [records.partition.partition] * len(records)
        if "_offset" in chunk:
            chunk["_offset"] += records.offsets()
        if "_time" in chunk:
            chunk["_time"] += records.timestamps()
        if "_key" in chunk:
            chunk["_key"] += [self._decode(*each, "key")[0] for each in zip(records.keys(), headers, strict=True)]
        if "_headers" in chunk:
            chunk["_headers"] += map(_headers_json, headers)
        if not (has_headers and any(schema_header("value", each) for each in headers)) and self._all_fit(values):
            self._is_object += b"\1" * len(values)
        else:
            values = [self._add_value(*each) for each in zip(values, headers, strict=True)]
        chunk["_value"] += values
        self.count += len(values)
        self._chunk_bytes += sum(map(len, filter(None, values)))
        if len(self._is_object) >= CHUNK_RECORDS or self._chunk_bytes >= CHUNK_BYTES:
            self._flush()

    def publish(self) -> None:
        """Makes the records that were added so far visible to the query."""
        self._flush()
        columns, shape = list(self._chunk), self._get_columns()
        if shape:
            fields = f"json_transform(if(is_object, _value, null), {quote(json.dumps(shape), chr(39))})"
            columns.insert(0, f"unnest({fields})")
        name, select = quote(self._topic), f"select {', '.join(columns)} from {self._table}"
        self._db.execute(f"create or replace view main.{name} as {select}")
        if {"_partition", "_offset", "_time", "_key"} <= self._chunk.keys():
            # A key is in several partitions after partitions were added. Offsets order one partition, times all.
            self._db.execute(f"""create or replace view latest.{name} as {select}
                where _value is not null and (_partition, _offset) in (
                    select unnest(arg_max((p, o), (coalesce(t, '-infinity'), p))) from (
                        select _key, _partition p, max(_offset) o, arg_max_null(_time, _offset) t from {self._table}
                        where _key is not null group by all) group by _key)""")

    def describe_problems(self) -> Iterator[str]:
        """Yields a warning for each kind of value that the columns do not have."""
        problems, columns = self._problems.copy(), self._get_columns()
        if columns:
            problems["values are not JSON objects, so their fields are NULL"] = self._count("not is_object")
        for path, kind in types.find_cast_fields(columns):
            texts = f"json_extract_string(if(is_object, _value, null), {quote(path, chr(39))})"
            digits = types.scale_of(kind) if kind.startswith("DECIMAL") else 6
            misfit = rf"try_cast(x as {kind}) is null or regexp_matches(x, '\.\d{{{digits}}}0*[1-9]')"
            texts = texts if "[*]" in path else f"[{texts}]"
            count = self._count(f"len(list_filter({texts}, lambda x: x is not null and ({misfit}))) > 0")
            problems[f"values of {path[2:]} do not fit {kind}, and are NULL or rounded"] = count
        for name in self._fields.keys() - columns.keys():
            if self._is_wanted(name):
                count = self._count(f"list_contains(json_keys(if(is_object, _value, null)), {quote(name, chr(39))})")
                problems[f"values have the field {quote(name)}, whose name is empty or taken by another column"] = count
        for problem, count in problems.items():
            if count:
                yield f"{self._topic}: {count} {problem}"

    def _count(self, condition: str) -> int:
        query = f"select count(_value) from {self._table} where {condition}"
        return int(self._db.execute(query).fetchall()[0][0])

    def _is_wanted(self, name: str) -> bool:
        return self._wanted is None or name.lower() in self._wanted

    def _get_columns(self) -> dict[str, types.Shape]:
        names = Counter(["", *META, *map(str.lower, self._fields)])
        usable = [name for name in self._fields if self._is_wanted(name) and names[name.lower()] == 1]
        return {name: types.finish(self._fields[name]) for name in usable}

    def _all_fit(self, values: list[Data]) -> bool:
        """The fast path: JSON objects with known fields of known types."""
        try:
            return all(map(self._check, values))  # type: ignore[arg-type]  # None raises TypeError.
        except (ValueError, TypeError, RecursionError):
            return False

    def _add_value(self, value: Data, headers: Headers) -> Data:
        value, needs_inspection = self._decode(value, headers, "value")
        if value is None or not needs_inspection:
            is_object = value is not None and value.startswith(b"{")
        elif not (is_object := self._all_fit([value])):
            with suppress(ValueError, RecursionError):
                self._add_fields(types.shape_of_value(msgspec.json.decode(value, type=dict)))
                is_object = True
        self._is_object.append(is_object)
        return value

    def _add_fields(self, shape: types.Shape) -> None:
        fields = dict(self._fields)
        for name, each in shape.items() if isinstance(shape, dict) else ():
            if name in fields or len(fields) < types.FIELDS_MAX or (self._wanted and self._is_wanted(name)):
                fields[name] = types.merge(fields.get(name), each) if self._is_wanted(name) else types.JSON
            elif self._wanted is None:
                self._problems[f"fields are not among the first {types.FIELDS_MAX}, and have no column"] += 1
        if fields != self._fields:
            self._fields, self._check = fields, types.compile_check(fields)

    def _decode(self, data: Data, headers: Headers, part: str) -> tuple[Data, bool]:
        """Returns the JSON of data that has a schema, or else the data, and whether its types are still unknown."""
        if data is None or (schema_id_in(data) is None and schema_header(part, headers) is None):
            return data, True
        serde, source = self._get_serde(), Source(self._topic, part)
        try:
            if isinstance(serde, ClientError):
                raise SerializationError(str(serde))
            decoded = serde.decode_or_explain(data, source, headers)
        except SerializationError as error:
            cause = f": {error}" if len(self._problems) < 10 else ""
            self._problems[f"{part}s are not decoded{cause}"] += 1
            return data, True
        assert decoded is not None
        is_json, key = decoded.schema_type == "JSON", (decoded.schema_id, decoded.message)
        if part == "value" and key not in self._schemas:
            self._schemas.add(key)
            schema = serde.registry.schema(decoded.schema_id, source.subject)
            self._add_fields(types.shape_of_schema(schema.value_type(decoded.message), is_json))
        return decoded.json, is_json

    def _flush(self) -> None:
        arrays = {
            name: _binary_array(items) if name in META[3:] else nanoarrow.c_array(array("q", items), nanoarrow.int64())
            for name, items in self._chunk.items()
        }
        arrays["is_object"] = nanoarrow.c_array(bytes(self._is_object), nanoarrow.uint8())
        kind = nanoarrow.struct({name: each.schema for name, each in arrays.items()})
        chunk = nanoarrow.c_array_from_buffers(kind, len(self._is_object), [None], children=list(arrays.values()))
        self._db.register("_chunk", nanoarrow.Array(chunk))
        columns = ", ".join(_STORED[name][1] for name in self._chunk)
        select = f"select {columns}, is_object = 1 and try(decode(_value)) is not null from _chunk"
        self._db.execute(f"insert into {self._table} {select}")
        self._db.unregister("_chunk")
        self._chunk, self._is_object, self._chunk_bytes = {name: [] for name in self._chunk}, bytearray(), 0


def _headers_json(headers: Headers) -> bytes | None:
    """An object; a repeated name appears repeatedly."""
    pairs = (
        f"{json.dumps(name)}:{json.dumps(None if value is None else value.decode(errors='backslashreplace'))}"
        for name, value in headers
    )
    return f"{{{','.join(pairs)}}}".encode() if headers else None


def _binary_array(items: list[Data]) -> Any:
    validity = nanoarrow.c_buffer([each is not None for each in items], nanoarrow.bool_()) if None in items else None
    values: Any = items if validity is None else [each or b"" for each in items]
    buffers = [validity, array("q", accumulate(map(len, values), initial=0)), b"".join(values)]
    return nanoarrow.c_array_from_buffers(nanoarrow.large_binary(), len(items), buffers)
