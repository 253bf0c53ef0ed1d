"""The `Schema` interface that Avro, JSON Schema and Protobuf implement."""

from __future__ import annotations

from abc import ABC, abstractmethod
from collections.abc import Callable, Collection, Iterable, Sequence
from dataclasses import dataclass
from typing import Any, ClassVar, NamedTuple, Self

from schemas import json_values
from schemas.errors import InvalidSchemaError, InvalidValueError
from schemas.field_types import FieldType
from schemas.limits import (
    LIMIT_ERRORS,
    MAX_INCOMPATIBILITIES,
    MAX_REFERENCES,
    LimitExceededError,
    describe_limit_error,
    translate_limit_errors,
)

type References = Sequence[tuple[str, Schema]]
"""A schema's direct references, as (name, schema) pairs.

The same name may occur twice, because a registration request may repeat it.
"""
type FieldReader = Callable[[bytes, int], dict[str, Any] | None]
"""Decodes some fields of the value that begins at a position. Returns None for a value that needs `Schema.decode`."""


@dataclass(frozen=True, slots=True)
class Incompatibility:
    """One reason why a reader schema cannot read the data of a writer schema."""

    error_type: str
    # An element of `messages` under `verbose=true`, in the form that Confluent's registry gives it.
    message: str
    # The same for people; it names the field.
    sentence: str


class Sides(NamedTuple):
    """The words that error messages use for the reader's and the writer's schema: "new" and "old", in either order."""

    reader: str
    writer: str


class Schema(ABC):
    """A parsed schema. It does not change, so threads and caches may share it."""

    schema_type: ClassVar[str]
    # The canonical form. Two schemas with the same references are equal if their canonical forms are.
    text: str
    # The types or files that the schema takes from its references.
    imports: tuple[str, ...]
    # The full name of the record or of the first message, or the title; subject name strategies use it.
    name: str | None
    # The fields of the outermost record or messages, or the names in the outermost `properties`.
    field_names: tuple[str, ...]

    def __init__(self, references: References) -> None:
        self._direct = references
        self.references = dict(references)

    def __repr__(self) -> str:
        return f"<{self.schema_type} schema {self.name or self.text[:40]}>"

    def normalized(self) -> str:
        """Returns the canonical text that the registry uses under `normalize=true`."""
        with translate_limit_errors(InvalidSchemaError):
            return self._normalized()

    @property
    def is_renumbered_by_normalizing(self) -> bool:
        """Whether the indexes with which a value names its message would name another one in the normalized form."""
        return False

    def formatted(self, format: str | None) -> str:
        """Returns the schema's text in the form that the registry's `format` parameter requests.

        For an unsupported format, the schema's ordinary text is returned, as in Confluent's registry.
        """
        with translate_limit_errors(InvalidSchemaError):
            return self._formatted((format or "").strip().lower())

    def incompatibilities(
        self, writer: Schema, *, reader_is_new: bool = True, lenient: bool = False
    ) -> list[Incompatibility]:
        """Returns the reasons why this schema cannot read data written with `writer`. Empty if it can.

        `reader_is_new` affects only the wording of the reasons. `lenient` selects JSON Schema's `compatibilityPolicy`
        LENIENT. If the comparison is too complex to finish within its limits, the schemas count as incompatible.
        """
        sides = Sides("new", "old") if reader_is_new else Sides("old", "new")
        if not isinstance(writer, type(self)):
            sentence = (
                f"The {sides.reader} schema is {self.schema_type}, and the {sides.writer} one {writer.schema_type}."
            )
            return [Incompatibility("SCHEMA_TYPE_CHANGED", "Incompatible because of different schema type", sentence)]
        try:
            with translate_limit_errors(LimitExceededError):
                return self._incompatibilities(writer, sides, lenient)[:MAX_INCOMPATIBILITIES]
        except LimitExceededError as over:
            return [
                Incompatibility("LIMIT_EXCEEDED", f"{{errorType:'LIMIT_EXCEEDED', description:'{over}'}}", str(over))
            ]

    def encode(self, value: Any, message: str | None = None, *, avro_json: bool = False) -> bytes:
        """Encodes a JSON value as the bytes that follow a record's magic byte and schema id. Raises InvalidValueError.

        For Protobuf, `message` names the message type. The default is the first one in the schema.

        For Avro, the value may be plain JSON or Avro's JSON encoding. Some values are valid in both, with different
        meanings. They are read as plain JSON, unless `avro_json` is set.
        """
        try:  # A context manager would cost as much as a small record.
            return self._encode(value, message, avro_json)
        except LIMIT_ERRORS as error:
            raise InvalidValueError(describe_limit_error(error)) from None

    def encode_json(self, text: bytes, message: str | None = None, *, avro_json: bool = False) -> bytes:
        """Like `encode`, but takes the value as JSON text.

        Numbers keep all their digits. Invalid JSON raises NotJsonError.
        """
        return self.encode(json_values.load(text), message, avro_json=avro_json)

    def decode(self, data: bytes, *, avro_json: bool = False) -> Any:
        """Decodes a key or value to a JSON value, or raises InvalidValueError.

        `data` is what follows the magic byte and the schema id.

        `avro_json` asks for the JSON of Confluent's REST proxy. For Avro, this is Avro's JSON encoding: a union is
        `{"branch": value}`, and logical types are not interpreted. For Protobuf, the fields then have their JSON names,
        in lowerCamelCase.
        """
        try:
            return self._decode(bytes(data), avro_json)
        except LIMIT_ERRORS as error:
            raise InvalidValueError(describe_limit_error(error)) from None

    def decode_json(self, data: bytes, *, avro_json: bool = False) -> bytes:
        """Decodes a record's bytes like `decode`, but returns one line of JSON text.

        Passing that text to `encode_json` encodes the same value again.
        """
        return json_values.dump(self.decode(data, avro_json=avro_json))

    def field_reader(self, names: Collection[str]) -> FieldReader | None:
        """Returns a fast way to get the fields `names` of what `decode` returns, or None if this schema has none.

        Creating it costs as much as decoding hundreds of values. It returns no value with NaN or infinity.
        """
        return None

    @abstractmethod
    def value_type(self, message: str | None = None) -> FieldType:
        """Returns the top-level type of the schema's values; `value_type().at(path)` gives the type of a field.

        Raises InvalidValueError if, for example, the Protobuf `message` does not exist.
        """

    def split_indexes(self, data: bytes) -> tuple[bytes, bytes]:
        """Splits the result of `encode` into (message indexes, payload).

        The indexes say which message type of a Protobuf schema was used. They are stored next to the schema id. For
        Avro and JSON Schema they are empty.
        """
        return b"", data

    def message_of(self, data: bytes) -> str | None:
        """Returns the name of the Protobuf message in `data`, for use with `encode`. Returns None for Avro and JSON
        Schema.

        Call this only with data that `decode` has accepted.
        """
        return None

    def all_references(self) -> dict[str, Self]:
        """Returns all direct and indirect references, keyed by name. Each schema is listed after the schemas that it
        refers to.

        If two references have the same name, only the first one found is included.
        """
        found: dict[str, Any] = {}
        seen: set[str] = set()
        stack = [(name, schema, False) for name, schema in reversed(self.references.items())]
        while stack:
            name, schema, done = stack.pop()
            if done:
                found[name] = schema
            elif name not in seen:
                seen.add(name)
                if len(seen) > MAX_REFERENCES:
                    raise InvalidSchemaError(f"The schema has more than the limit of {MAX_REFERENCES:,} references.")
                stack.append((name, schema, True))
                stack += [(*each, False) for each in reversed(schema.references.items())]
        return found

    @abstractmethod
    def find_conflict(self) -> str | None:
        """Finds a type or file that has conflicting definitions in the schema and its references. Returns its name, or
        None if there is no conflict.
        """

    def _every_reference(self) -> list[tuple[str, Self]]:
        """Returns all direct and indirect references as (name, schema) pairs.

        If several schemas are referred to by the same name, all of them are included. `all_references` keeps only the
        first.
        """
        found: list[tuple[str, Any]] = list(dict.fromkeys(self._direct))
        seen = set(found)
        for _, schema in found:
            new = [each for each in schema._direct if each not in seen]
            seen.update(new)
            found += new
        return found

    @abstractmethod
    def _normalized(self) -> str: ...

    def _formatted(self, format: str) -> str:
        return self.text

    @abstractmethod
    def _incompatibilities(self, writer: Self, sides: Sides, lenient: bool) -> list[Incompatibility]: ...

    @abstractmethod
    def _encode(self, value: Any, message: str | None, avro_json: bool) -> bytes: ...

    @abstractmethod
    def _decode(self, data: bytes, avro_json: bool) -> Any: ...


def find_conflicting_file(references: Iterable[tuple[str, Schema]]) -> str | None:
    """Returns a reference name that `references` uses for two different schemas, or None if there is no such name."""
    by_name: dict[str, Schema] = {}
    for name, schema in references:
        first = by_name.setdefault(name, schema)
        if first.text != schema.text and first.normalized() != schema.normalized():
            return name
    return None
