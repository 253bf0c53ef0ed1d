"""Gives the payload of Kafka Connect's JSON a column for each field, with its decimals, dates and times converted. Does
no I/O.
"""

from __future__ import annotations

from typing import Any, Final

import msgspec

from commands.sql import shapes
from commands.sql.history import History
from commands.sql.resolution import Resolution
from commands.sql.table import META
from commands.sql.usage import FieldUsage, Usage
from schemas import json_values
from schemas.connect import SCHEMAS_MAX, Envelope, read_envelope
from schemas.field_types import FieldType, Kind

ENVELOPE_FIELDS: Final = frozenset({"schema", "payload"})


class ConnectColumns:
    def __init__(self, shape: shapes.Shape, usage: Usage) -> None:
        """Columns are added to `shape` as their schemas appear."""
        self._shape, self._usage = shape, usage
        self._used_fields: dict[bytes, list[str]] = {}
        """The payload's fields that the query uses, by the text of the schema."""
        self._taken = {*ENVELOPE_FIELDS, *META, *_find_names_of_others(usage)}
        self._used_parts = {name for name in ENVELOPE_FIELDS if usage.uses([name])}

    def resolve(self, value: bytes) -> bytes | None:
        """Returns the JSON object from which a value's columns are read, or None if that is the value itself."""
        envelope = read_envelope(value)
        if envelope is None or envelope.schema.type.kind is not Kind.RECORD:
            return None
        names = self._find_used_fields(envelope)
        if not names:
            return None
        payload = envelope.read_payload()
        if not isinstance(payload, dict):
            return None
        fields: dict[str, Any] = {}
        for name in names:
            fields[name], fits = envelope.schema.fields[name].try_convert(payload.get(name))
            if not fits:  # The rules for mixed types then report what the column cannot hold.
                shapes.add_value(self._shape, {name: fields[name]}, self._usage)
        parts = {"schema": envelope.schema_json, "payload": envelope.payload_json}
        return json_values.dump(fields | {name: msgspec.Raw(parts[name]) for name in self._used_parts})

    def _find_used_fields(self, envelope: Envelope) -> list[str]:
        if envelope.schema_json not in self._used_fields:
            if len(self._used_fields) >= SCHEMAS_MAX:
                self._used_fields.clear()
            declared = envelope.schema.type.members
            members = {name: each for name, each in declared.items() if name.lower() not in self._taken}
            history = History(FieldType(Kind.RECORD, load_members=lambda: members))
            resolution = Resolution(history, "CONNECT", FieldUsage(self._usage, self._usage.accesses), set())
            shapes.add_schema(self._shape, resolution, self._usage)
            self._used_fields[envelope.schema_json] = [name for name in members if self._usage.uses([name])]
        return self._used_fields[envelope.schema_json]


def _find_names_of_others(usage: Usage) -> set[str]:
    """Returns the names that may mean something else in a query which reads the stored form, and so get no column.

    DuckDB prefers a table's column to an alias, and to a column of an outer query. With a column `status`, the
    condition in `select lower(payload.status) as status ... where status = 'paid'` would no longer mean the alias.
    """
    if usage.names.isdisjoint(("payload", "_value")):
        return set()
    names = set(usage.ambiguous)
    for alias, references in usage.aliases:
        outside_envelope = [path for path in references if ENVELOPE_FIELDS.isdisjoint(path)]
        if not any(alias in path for path in outside_envelope):
            names.add(alias)
    return names
