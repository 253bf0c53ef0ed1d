"""Turns keys and values that name a schema into JSON. Only they make the console call the registry."""

from __future__ import annotations

import msgspec

from client.errors import ClientError
from client.schemas.serde import Serde
from client.schemas.wire import schema_id_in
from protocol.records.record import Record


class Json(bytes):
    """The JSON of a key or a value. It takes the place of the stored bytes in a record."""

    schema_id: int
    schema_type: str
    stored: bytes


class RecordDecoder:
    def __init__(self, serde: Serde, topic: str) -> None:
        self._serde = serde
        self._topic = topic

    def decoded(self, record: Record) -> Record:
        """Decodes the record in place and returns it. Data is unchanged if its schema is unavailable or does not
        match."""
        if record.key and not record.key[0]:
            record.key = self._json(record.key, "key")
        if record.value and not record.value[0]:
            record.value = self._json(record.value, "value")
        return record

    def why_not(self, data: bytes | None) -> str:
        """Returns why data that names a schema was not decoded."""
        if data is None or (schema_id := schema_id_in(data)) is None:
            return ""
        try:
            self._serde.read(data)
        except ClientError as error:
            return f"The value begins like one with schema {schema_id}. {error}"
        return ""

    def _json(self, data: bytes, part: str) -> bytes:
        found = self._serde.decode(data, (self._topic, part))
        if found is None:
            return data
        try:
            json = Json(msgspec.json.encode(found.value))
        except (UnicodeEncodeError, RecursionError):
            return data
        json.schema_id, json.schema_type, json.stored = found.schema_id, found.schema_type, data
        return json
