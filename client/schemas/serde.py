"""Converts keys and values between Confluent's wire format and JSON. A `Serde` is thread-safe.

`read` is for callers that expect a schema. It raises an error if the data cannot be decoded.

`decode` is for callers that do not know whether a record has a schema. It limits its requests to the registry:

- If the registry is down or rejects a request, the registry is not contacted for PAUSE_S seconds.
- If the registry does not know an id, that id is not requested again for PAUSE_S seconds.
- Plain numbers and hashes can look like schema ids, so every record of a topic may seem to have a new id. After many
  unknown ids, the lookups for that topic's keys (or values) are limited to one per second.
"""

from __future__ import annotations

import math
import time
from collections.abc import Callable
from typing import TYPE_CHECKING, Any, Final, NamedTuple

import msgspec

from client.errors import ClientError
from client.schemas.cache import Cache
from client.schemas.errors import (
    InvalidJsonError,
    RegistryRefusedError,
    SchemaLookupError,
    SerializationError,
    UnknownSchemaError,
    UnusableSchemaError,
)
from client.schemas.wire import HEADERS, Headers, SchemaId, Source, framed, schema_header, unframed

if TYPE_CHECKING:
    from client.schemas.registry import Registry
    from schemas import Schema

PAUSE_S: Final = 30.0
MISSES_FREE: Final = 20
"""How many unknown schema ids may be looked up without a rate limit.

The lookups are counted separately for each topic's keys and for its values.

Once a count reaches the limit, one more lookup is allowed every MISS_S seconds.
"""
MISS_S: Final = 1.0
REMEMBERED_MAX: Final = 1000


class Decoded(NamedTuple):
    json: bytes
    """The decoded data as one line of JSON. Numbers keep all their digits."""
    schema_id: SchemaId
    schema_type: str
    message: str | None = None
    """The name of the Protobuf message type. None if the type is the first message type in the schema."""

    @property
    def value(self) -> Any:
        """The data as Python objects, like the result of `json.loads`.

        A number that would lose precision as a float is a Decimal instead.
        """
        from schemas.json_values import load_plain

        return load_plain(self.json)

    @property
    def json_with_message(self) -> bytes:
        """The JSON, including the name of its Protobuf message type if an encoder would need that name.

        A Protobuf schema can define several message types, and the encoder assumes the first. For any other type, the
        JSON gets an `@type` field with the type's name.
        """
        if self.message is None or not self.json.startswith(b"{") or self.json.startswith(b'{"@type"'):
            return self.json
        return b'{"@type":"%b"%b%b' % (self.message.encode(), b"" if self.json == b"{}" else b",", self.json[1:])


class Target(NamedTuple):
    """The schema with which a key or value is to be encoded."""

    schema_id: SchemaId
    subject: str | None = None
    """The schema id is looked up in this subject's schema context."""
    message: str | None = None
    """The name of the Protobuf message type to encode. None selects the schema's first message type."""


class Serde:
    def __init__(
        self,
        registry: Registry,
        warn: Callable[[ClientError], None] = lambda error: None,
        clock: Callable[[], float] = time.monotonic,
        *,
        avro_json: bool = False,
    ) -> None:
        """Creates a serializer that gets its schemas from `registry`.

        If the registry cannot be used, `decode` calls `warn` with the cause. With `avro_json`, Avro values use Avro's
        own JSON encoding, which labels each union value with its type.
        """
        self._avro_json = avro_json
        self.registry = registry
        self._warn = warn
        self._clock = clock
        self._down = (-math.inf, "")
        """The pause in requests after a registry failure, as (the time when the pause ends, the error text)."""
        self._unknown: Cache[tuple[SchemaId, Source | None], tuple[float, str]] = Cache(REMEMBERED_MAX)
        self._misses_paid: Cache[Source | None, float] = Cache(REMEMBERED_MAX)
        """The state of the rate limit on lookups of unknown schema ids, by source (a topic's keys, or its values).

        A source starts with an allowance of MISSES_FREE lookups. Each unknown id uses up one, and one is regained every
        MISS_S seconds. The cache holds the time at which each source's allowance will be full again.
        """

    def decode(self, data: bytes | None, source: Source | None = None, headers: Headers = ()) -> Decoded | None:
        """Decodes a key or value to JSON.

        Returns None in three cases:

        - The data has no schema id.
        - The schema is unavailable.
        - The data does not match the schema.
        """
        try:
            return self.decode_or_explain(data, source, headers)
        except SerializationError:
            return None

    def decode_or_explain(
        self, data: bytes | None, source: Source | None = None, headers: Headers = ()
    ) -> Decoded | None:
        """Decodes a key or value to JSON.

        Returns None if the data has no schema id, and raises SerializationError for any other failure.
        """
        found = None if data is None else unframed(data, source and schema_header(source.part, headers))
        return None if found is None else self._decode_payload(*found, self._schema(found[0], source))

    def read(self, data: bytes, source: Source | None = None, headers: Headers = ()) -> Decoded:
        """Decodes a key or value that must have a schema. Raises SerializationError, or the errors of the registry."""
        found = unframed(data, source and schema_header(source.part, headers))
        if found is None:
            raise SerializationError("it does not begin with a zero byte and a schema's id")
        try:
            schema = self.registry.schema(found[0], source and source.subject)
        except RegistryRefusedError as error:
            if error.status != 404:
                raise
            raise UnknownSchemaError(_no_such_schema(found[0])) from None
        return self._decode_payload(*found, schema)

    def encode(self, text: bytes, target: Target) -> bytes:
        """Encodes JSON text in Confluent's wire format. Raises SerializationError, or the errors of the registry."""
        return framed(target.schema_id, self._encode_payload(text, target)[1])

    def encode_part(self, text: bytes, target: Target, part: str, headers: Headers) -> tuple[bytes, Headers]:
        """Encodes JSON text as a record's key or value.

        `part` is `key` or `value`. Returns the encoded data and the record's updated headers.

        The schema id normally goes at the start of the data. It goes into a record header instead in two cases:

        - The id is a GUID.
        - The record already has a schema id header. Consumers trust that header over an id in the data, so the header
          must be updated.
        """
        header = schema_header(part, headers)
        if header is None and isinstance(target.schema_id, int):
            return self.encode(text, target), headers
        schema, payload = self._encode_payload(text, target)
        indexes, data = schema.split_indexes(payload)
        named = (HEADERS[part], framed(self._guid_for(schema, header) or target.schema_id, indexes))
        if header is None:
            return data, [*headers, named]
        return data, [named if each[0] == named[0] else each for each in headers]

    def _guid_for(self, schema: Schema, header: bytes | None) -> str | None:
        """Returns the schema GUID in a record header if it identifies `schema`, and otherwise None."""
        try:
            guid, _ = unframed(b"", header) or (None, None)
            is_same = isinstance(guid, str) and self._schema(guid, None).text == schema.text
        except SerializationError:
            return None
        return str(guid) if is_same and not schema.references else None

    def _encode_payload(self, text: bytes, target: Target) -> tuple[Schema, bytes]:
        schema = self.registry.schema(target.schema_id, target.subject)
        try:
            return schema, schema.encode_json(text, target.message, avro_json=self._avro_json)
        except ValueError as error:
            from schemas import NotJsonError

            if isinstance(error, NotJsonError):
                raise InvalidJsonError(f"it is not JSON in UTF-8 ({error.cause})") from None
            raise SerializationError(str(error)) from None

    def _decode_payload(self, schema_id: SchemaId, payload: bytes, schema: Schema) -> Decoded:
        try:
            json = schema.decode_json(payload, avro_json=self._avro_json)
        except ValueError as error:
            raise SerializationError(f"it does not match schema {schema_id}: {error}") from None
        message = schema.message_of(payload)
        return Decoded(json, schema_id, schema.schema_type, None if message == schema.name else message)

    def _schema(self, schema_id: SchemaId, source: Source | None) -> Schema:
        """Returns a schema from the cache or the registry. Raises SerializationError if the schema is unavailable.

        After failed lookups, further requests to the registry are rate-limited.
        """
        subject = source and source.subject
        schema = self.registry.cached(schema_id, subject)
        if schema is not None:
            return schema
        now = self._clock()
        paid = max(self._misses_paid.get(source) or now, now)
        too_many = (paid - (MISSES_FREE - 1) * MISS_S, "too many records name schemas that the registry lacks")
        if now < self._down[0]:
            raise SchemaLookupError(self._down[1])
        for until, cause in (self._unknown.get((schema_id, source)) or (now, ""), too_many):
            if now < until:
                raise UnknownSchemaError(cause)
        try:
            return self.registry.schema(schema_id, subject)
        except ClientError as error:
            is_unknown = isinstance(error, RegistryRefusedError) and error.status == 404
            is_unusable = isinstance(error, UnusableSchemaError)
            failure = UnusableSchemaError(f"Schema {schema_id}: {error}") if is_unusable else error
            cause = _no_such_schema(schema_id) if is_unknown else str(failure)
            if is_unknown or is_unusable:
                self._unknown.put((schema_id, source), (now + PAUSE_S, cause))
                self._misses_paid.put(source, paid + MISS_S)
            else:
                self._down = (self._clock() + PAUSE_S, cause)
            if not is_unknown:
                self._warn(failure)
            raise (UnknownSchemaError if is_unknown or is_unusable else SchemaLookupError)(cause) from None


def _no_such_schema(schema_id: SchemaId) -> str:
    return f"the registry has no schema {schema_id}"


def value_of(text: bytes) -> Any:
    """Parses JSON text. Raises InvalidJsonError."""
    try:
        return msgspec.json.decode(text)
    except (msgspec.DecodeError, UnicodeError, RecursionError) as error:
        raise InvalidJsonError(f"it is not JSON in UTF-8 ({error})") from None
