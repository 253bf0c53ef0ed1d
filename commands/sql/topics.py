"""Loads the records of a topic, and defines the views `TOPIC` and `latest.TOPIC` over them."""

from __future__ import annotations

import json
from collections import Counter
from collections.abc import Callable, Iterator, Sequence
from contextlib import suppress
from typing import Any, Final

import duckdb
import msgspec

from admin.columns import Data, FetchedRecords
from client.errors import ClientError
from client.schemas.decoder import LenientDecoder
from client.schemas.errors import SchemaLookupError, SerializationError, UnknownSchemaError
from client.schemas.serde import Decoded
from client.schemas.wire import HEAD_BYTES, Headers, SchemaId, Source, schema_header
from commands.sql import shapes
from commands.sql.columns import Origin
from commands.sql.connect_columns import ENVELOPE_FIELDS, ConnectColumns
from commands.sql.fields import FieldCounter, Loss
from commands.sql.history import History
from commands.sql.projection import Projection, Row, find_projection
from commands.sql.resolution import Resolution
from commands.sql.syntax import quote
from commands.sql.table import META, Context, Table
from commands.sql.usage import FieldUsage
from commands.sql.versions import SchemaVersions
from common.quantities import pluralize

PROJECT_AFTER: Final = 100
"""How many values of a schema are decoded whole, before it pays to compile a reader for the query's fields."""


class TopicTable(Table):
    def __init__(self, context: Context, topic: str, decoder: LenientDecoder, *, has_latest: bool) -> None:
        needed = {"_value", *(META[:4] if has_latest else ())}
        meta = [name for name in META if name in needed or context.usage.uses([name])]
        hidden = ["key_lookup_failed", "value_lookup_failed", *["key_bytes"] * has_latest]
        super().__init__(context, topic, Origin.TOPIC, meta, hidden)
        self._decoder, self._has_latest = decoder, has_latest
        self._sources = {part: Source(topic, part) for part in ("key", "value")}
        self._versions: SchemaVersions | None = None
        self._resolutions: dict[tuple[SchemaId, str | None], tuple[Resolution, bool]] = {}
        """Caches how to read the values of each schema, keyed by (schema id, Protobuf message name).

        Each entry is a pair. The first item is the conversion to the newest schema version. The second item is True if
        the schema does not declare all types, as with an untyped map. The missing types must then be inferred from the
        records.
        """
        self._projections: dict[bytes, Projection | None] = {}
        """The fast way to read a value, by the value's first bytes, which are its schema's id."""
        self._decoded_counts: Counter[bytes] = Counter()
        self._connect = ConnectColumns(self.shape, context.usage)
        self._disagreements: set[str] = set()
        self._undecoded: Counter[tuple[str, str]] = Counter()
        self._failed_lookups: set[str] = set()
        """Has `key` or `value` if the registry was unavailable for one."""
        self._unknown_values = 0
        """How many values name a schema that the registry lacks."""
        self._versions_error: ClientError | None = None
        self._has_decoded_keys = False
        self._schemas += ["latest"] * has_latest
        self._partitions: set[int] = set()
        self.count = 0

    def add(self, records: FetchedRecords) -> None:
        values, headers = records.values(), records.headers()
        getters: dict[str, Callable[[], list[Any]]] = {
            "_partition": lambda: [records.partition.partition] * len(records),
            "_offset": records.offsets,
            "_time": records.timestamps,
            "_key": records.keys,
            "_value": lambda: values,
            "_headers": lambda: list(map(_headers_json, headers)),
        }
        columns = {name: getters[name]() for name in self._meta}
        columns["key_lookup_failed"] = [False] * len(values)
        if "_key" in columns:
            keys = columns["_key"]
            found = [self._decode(key, each, "key") for key, each in zip(keys, headers, strict=True)]
            decoded = [key for key, _ in found]
            columns["key_lookup_failed"] = [has_failed for _, has_failed in found]
            columns["_key"] = [key if each is None else each.json for key, each in zip(keys, decoded, strict=True)]
            self._has_decoded_keys |= any(decoded)
        if self._has_latest:
            columns["key_bytes"] = records.keys()
        self._partitions.add(records.partition.partition)
        self.store.add(columns | self._read_values(values, headers))
        self.count += len(values)

    def add_columns_of(self, records: FetchedRecords) -> None:
        """Gives the table the columns that these records have, but not their rows."""
        self._read_values(records.values(), records.headers())

    def add_columns_of_subject(self) -> None:
        """Gives the table the columns of the latest schema of its values, if the registry has one."""
        with suppress(ClientError):
            latest = self._decoder.serde.registry.version(self._sources["value"].subject)
            schema = self._decoder.serde.registry.schema(latest.id, latest.subject)
            self._resolve(Decoded(b"", latest.id, schema.schema_type))

    def _read_values(self, values: list[Data], headers: Sequence[Headers]) -> dict[str, list[Any]]:
        """Returns the stored columns that depend on the records' values."""
        has_schema_header = any(headers) and any(schema_header("value", each) is not None for each in headers)
        count = len(values)
        lookup_failed = [False] * count
        columns: dict[str, list[Any]] = {"value_lookup_failed": lookup_failed}
        if not has_schema_header and self.all_fit(values):
            columns |= {"_value": values, "is_object": [True] * count, "resolved": [None] * count}
        else:
            rows: list[Row] = []
            projections = {} if has_schema_header else self._projections
            for value in values:
                project = projections.get(value[:HEAD_BYTES]) if value else None
                row = project(value) if project and value else None
                if row is None:
                    decoded, lookup_failed[len(rows)] = self._decode(value, headers[len(rows)], "value")
                    row = self._read_value(value, decoded)
                    if value and decoded and not has_schema_header:
                        self._add_projection(value[:HEAD_BYTES], decoded)
                rows.append(row)
            columns |= {name: [row[at] for row in rows] for at, name in enumerate(("_value", "is_object", "resolved"))}
        if ENVELOPE_FIELDS.issubset(self.shape.fields or ()):
            pairs = zip(columns["_value"], columns["resolved"], strict=True)
            columns["resolved"] = [resolved or self._connect.resolve(text or b"") for text, resolved in pairs]
        return columns

    def _add_projection(self, head: bytes, decoded: Decoded) -> None:
        self._decoded_counts[head] += 1
        if self._decoded_counts[head] == PROJECT_AFTER:
            schema = self._decoder.serde.registry.schema(decoded.schema_id, self._sources["value"].subject)
            self._projections[head] = find_projection(schema, self._resolve(decoded)[0], self._context.usage)

    def add_registry_losses(self, *, is_named: bool, has_registry: Callable[[], bool]) -> None:
        """Adds the losses that an unavailable or wrong registry causes. Call it after the last `publish`.

        Without a registry, nothing is lost: binary data only happens to look like schema ids.
        """
        if self._failed_lookups and has_registry():
            self.losses += map(_loss_of_lookups, sorted(self._failed_lookups))
        if is_named and self._unknown_values:
            counter = FieldCounter(self._context.workspace.db, self._source)
            text = "not decoded, because the Schema Registry knows none of their schemas. It may be the wrong one"
            loss = Loss(("_value",), text, lambda rows: rows.count_rows("_value is not null"))
            if loss.count(counter) == self._unknown_values:
                self.losses.append(loss)

    def _count_undecoded_values(self) -> int:
        return sum(count for (part, _), count in self._undecoded.items() if part == "value")

    def _select(self, schema: str, columns: str) -> str:
        select = super()._select(schema, columns)
        if schema != "latest":
            return select
        # A key is in several partitions after partitions were added. Offsets order one partition, times all.
        return f"""{select} where _value is not null and (_partition, _offset) in (
            select unnest(arg_max((p, o), (coalesce(t, '-infinity'), p))) from (
                select key_bytes, _partition p, max(_offset) o, arg_max_null(_time, _offset) t from {self._source}
                where key_bytes is not null group by all) group by key_bytes)"""

    def describe_problems(self) -> Iterator[str]:
        for (part, cause), count in self._undecoded.items():
            yield f"{pluralize(count, part)} not decoded{cause}"
        if self._versions_error and len(self._resolutions) > 1:
            yield (
                f"defaults and aliases are not applied, because the schema versions are unknown: {self._versions_error}"
            )
        yield from sorted(self._disagreements)
        try:
            yield from self._describe_split_keys() if self._has_latest else ()
        except duckdb.OutOfMemoryException:  # The query itself may need less.
            yield "--memory is too small to check whether keys differ only in their bytes or their partition"
        yield from super().describe_problems()

    def _describe_split_keys(self) -> Iterator[str]:
        if self._has_decoded_keys and (count := self._count_repeated_keys()):
            yield (
                f"latest has several rows for {pluralize(count, 'key')}. Their bytes differ, as with two versions of "
                "a schema, so compaction keeps each of them too"
            )
        if (self._has_decoded_keys or len(self._partitions) > 1) and (count := self._count_missed_tombstones()):
            yield (
                f"the tombstone of {pluralize(count, 'key')} has different key bytes or a different partition than an "
                "earlier record, so compaction keeps that record. If the bytes differ, the record also appears in "
                "latest"
            )

    def _count_missed_tombstones(self) -> int:
        """Counts the keys that will survive compaction although their latest record is a tombstone.

        A tombstone removes only the earlier records that are in the same partition and have exactly the same key bytes.
        So an earlier record survives if it is in another partition, or if it encodes the key differently.
        """
        query = f"""select count(*) from (
            select 1 from (
                select any_value(_key) k, arg_max(_value is null, _offset) is_deleted,
                    (arg_max(_time, _offset), max(_offset)) place
                from {self._source}
                where _key in (select _key from {self._source} where _value is null) group by key_bytes, _partition)
            group by k having arg_max(is_deleted, place) and not bool_and(is_deleted))"""
        return int(self._context.workspace.db.execute(query).fetchall()[0][0])

    def _count_repeated_keys(self) -> int:
        repeated = f"select 1 from latest.{quote(self.name)} group by _key having count(*) > 1"
        return int(self._context.workspace.db.execute(f"select count(*) from ({repeated})").fetchall()[0][0])

    def _read_value(self, value: Data, decoded: Decoded | None) -> Row:
        """Adds the fields of a record's value to the table's shape, and returns what is stored of the value."""
        if decoded is None:
            return value, self.inspect(value), None
        resolution, is_open = self._resolve(decoded)
        if resolution.is_json:  # Its values are not validated, and may have more fields.
            return decoded.json, self.inspect(decoded.json), None
        if not decoded.json.startswith(b"{"):
            return decoded.json, False, None
        resolved = resolution.convert(msgspec.json.decode(decoded.json))
        if is_open:
            shapes.add_value(self.shape, resolved, self._context.usage)
        text = msgspec.json.encode(resolved)
        return decoded.json, True, None if text == decoded.json else text

    def _resolve(self, decoded: Decoded) -> tuple[Resolution, bool]:
        key = decoded.schema_id, decoded.message
        if key not in self._resolutions:
            serde, usage = self._decoder.serde, self._context.usage
            self._versions = self._versions or SchemaVersions(serde.registry, self.name)
            try:
                history = self._versions.find_history(*key)
            except ClientError as error:
                writer = serde.registry.schema(decoded.schema_id, self._sources["value"].subject)
                history, self._versions_error = History(writer.value_type(decoded.message)), error
            root = FieldUsage(usage, usage.accesses)
            resolution = Resolution(history, decoded.schema_type, root, self._disagreements)
            self._resolutions[key] = resolution, shapes.add_schema(self.shape, resolution, usage)
        return self._resolutions[key]

    def _decode(self, data: Data, headers: Headers, part: str) -> tuple[Decoded | None, bool]:
        """Decodes a key or value by its schema. Returns the result, and whether the registry was unavailable.

        The result is None for data that has no schema, or cannot be decoded.
        """
        found = self._decoder.decode(data, self._sources[part], headers)
        if not isinstance(found, SerializationError):
            return found, False
        if isinstance(found, SchemaLookupError):
            self._failed_lookups.add(part)
        elif isinstance(found, UnknownSchemaError) and part == "value":
            self._unknown_values += 1
        cause = f": {found}"
        self._undecoded[part, cause if len(self._undecoded) < 10 or (part, cause) in self._undecoded else ""] += 1
        return None, isinstance(found, SchemaLookupError)


def _loss_of_lookups(part: str) -> Loss:
    text = "not decoded, because the Schema Registry is unavailable"
    return Loss((f"_{part}",), text, lambda rows: rows.count_rows(f"{part}_lookup_failed"), part)


def _headers_json(headers: Headers) -> bytes | None:
    """Returns record headers as a JSON object, or None if there are no headers. A header name may occur several times
    in the object.
    """
    pairs = (
        f"{json.dumps(name)}:{json.dumps(None if value is None else value.decode(errors='backslashreplace'))}"
        for name, value in headers
    )
    return f"{{{','.join(pairs)}}}".encode() if headers else None
