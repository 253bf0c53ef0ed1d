"""Decodes keys and values that may or may not have a schema, for `consume`, `sql` and the console."""

from __future__ import annotations

from collections.abc import Callable
from functools import cached_property, lru_cache
from typing import TYPE_CHECKING, Final, Self

from client.errors import ClientError
from client.schemas.errors import SchemaLookupError, SerializationError
from client.schemas.wire import MAGIC, Headers, SchemaId, Source, names_schema

if TYPE_CHECKING:
    from client.schemas.serde import Decoded, Serde
    from schemas.field_types import FieldType

SCHEMAS_MAX: Final = 1000


class DecodedJson(bytes):
    """A key or value that was decoded to JSON by its schema. It takes the place of the original bytes in a record
    object."""

    decoded: Decoded
    source: Source
    decoder: LenientDecoder

    @classmethod
    def of(cls, decoded: Decoded, source: Source, decoder: LenientDecoder) -> Self:
        json = cls(decoded.json)
        json.decoded, json.source, json.decoder = decoded, source, decoder
        return json

    def get_type(self) -> FieldType:
        return self.decoder.describe(self.decoded.schema_id, self.source, self.decoded.message)[0]

    @cached_property
    def without_branch_names(self) -> bytes | None:
        type_, names = self.decoder.describe(self.decoded.schema_id, self.source, self.decoded.message)
        if not any(each in self.decoded.json for each in names):
            return None
        from schemas import branches, json_values

        return json_values.dump(branches.remove_branch_names(type_, self.decoded.value))


def without_branch_names(data: bytes | None) -> bytes | None:
    """Returns the JSON of a decoded Avro value, without the wrappers that name union branches.

    For example, `{"pet": {"Cat": {"age": 3}}}` becomes `{"pet": {"age": 3}}`. The JSON path `pet.age` then works for
    every kind of pet. Returns None if the data has no such wrappers.
    """
    return data.without_branch_names if isinstance(data, DecodedJson) and data.decoded.schema_type == "AVRO" else None


class LenientDecoder:
    """Decodes keys and values by their schemas, and returns errors instead of raising them.

    The decoder does not contact the schema registry until it sees a key or value with a schema id.
    """

    def __init__(self, open_serde: Callable[[], Serde]) -> None:
        """Creates a decoder, without contacting the registry.

        `open_serde` is called at most once, when data with a schema id is first seen. That function must raise
        ClientError if there is no registry.
        """
        self._open_serde = open_serde
        self.describe = lru_cache(SCHEMAS_MAX)(self._describe)

    def decode(self, data: bytes | None, source: Source, headers: Headers) -> Decoded | SerializationError | None:
        """Returns the decoded key or value, or the error that prevented decoding.

        Returns None if neither `data` nor `headers` has a schema id for this key or value.
        """
        if data is None or not (headers or data[:1] == MAGIC) or not names_schema(data, headers, source.part):
            return None
        try:
            return self.serde.decode_or_explain(data, source, headers)
        except SerializationError as error:
            return error

    @property
    def serde(self) -> Serde:
        """The `Serde`, which is created on first use. Raises SchemaLookupError if there is no registry."""
        if isinstance(self._serde_or_cause, str):
            raise SchemaLookupError(self._serde_or_cause)
        return self._serde_or_cause

    def _describe(self, schema_id: SchemaId, source: Source, message: str | None) -> tuple[FieldType, set[bytes]]:
        """Returns a pair: (the type that a schema describes, the JSON prefixes of the schema's union values).

        Avro's JSON encoding wraps a union value in an object that names its branch, as in `{"Cat": {...}}`. The set has
        a prefix such as `{"Cat":` for each branch of each union in the schema.
        """
        from schemas.branches import find_unions

        type_ = self.serde.registry.schema(schema_id, source.subject).value_type(message)
        return type_, {b'{"%b":' % label.encode() for union in find_unions(type_) for label in union.members}

    @cached_property
    def _serde_or_cause(self) -> Serde | str:
        try:
            return self._open_serde()
        except ClientError as error:
            return str(error)
