"""Converts a key or value to JSON if it carries a schema id.

Data without a schema id causes no call to the Schema Registry.
"""

from __future__ import annotations

from client.errors import ClientError
from client.schemas.decoder import DecodedJson, LenientDecoder
from client.schemas.serde import Decoded, Serde
from client.schemas.wire import Headers, SchemaId, Source, names_schema, schema_header, schema_id_in
from protocol.records.record import Record


class Json(DecodedJson):
    """A key or value that has been decoded into JSON. The stored bytes are kept too, because the console shows both
    forms."""

    stored: bytes

    @property
    def schema_id(self) -> SchemaId:
        return self.decoded.schema_id

    @property
    def schema_type(self) -> str:
        return self.decoded.schema_type


def for_copy(data: bytes | None) -> bytes | None:
    """Returns the bytes with which to prefill the produce form when the user copies a record's key or value.

    Normally this is `data` itself. The exception is a Protobuf message that was decoded to JSON. A Protobuf schema can
    define several message types, and JSON is encoded as the first type by default. For a message of any other type, the
    JSON gets an `@type` field, so that the copy keeps the original's type.
    """
    return data.decoded.json_with_message if isinstance(data, Json) else data


class RecordDecoder:
    def __init__(self, serde: Serde, topic: str) -> None:
        self._decoder = LenientDecoder(lambda: serde)
        self._keys, self._values = Source(topic, "key"), Source(topic, "value")

    def decoded(self, record: Record) -> Record:
        """Decodes the record's key and value to JSON in place, and returns the record.

        A key or value is left unchanged if its schema is unavailable, or if the data does not match the schema.
        """
        record.key = self._json(record.key, self._keys, record.headers)
        record.value = self._json(record.value, self._values, record.headers)
        return record

    def why_not(self, data: bytes | None, headers: Headers = (), part: str = "value") -> str:
        """Explains why a key or value was not decoded, although it carries a schema id.

        Returns an empty string if the data was decoded, or has no schema id.
        """
        if data is None or isinstance(data, Json) or not names_schema(data, headers, part):
            return ""
        try:
            self._decoder.serde.read(data, self._keys if part == "key" else self._values, headers)
        except ClientError as error:
            if schema_header(part, headers) is not None:
                return f"A header names the schema of the {part}, but {error}"
            return (
                f"The {part} begins like one with schema {schema_id_in(data)}. {str(error)[0].upper()}{str(error)[1:]}"
            )
        return ""

    def _json(self, data: bytes | None, source: Source, headers: Headers) -> bytes | None:
        found = self._decoder.decode(data, source, headers)
        if data is None or not isinstance(found, Decoded):
            return data
        json = Json.of(found, source, self._decoder)
        json.stored = data
        return json
