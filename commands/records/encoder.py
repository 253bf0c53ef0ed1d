"""Encodes JSON keys and values as Avro, Protobuf or JSON with a schema id, for `produce`."""

from __future__ import annotations

import argparse
import sys
from collections.abc import Iterable, Iterator
from typing import NamedTuple

from admin.records import ProducerRecord
from client.errors import ClientError
from client.escaping import escape
from client.schemas.errors import InvalidJsonError, SerializationError
from client.schemas.registry import Registry
from client.schemas.serde import Serde
from commands.clusters.arguments import usage_error
from commands.schemas.files import read_schema
from commands.schemas.locator import open_registry
from commands.schemas.subjects import prefix_errors, register, version_of


class _Encoder(NamedTuple):
    serde: Serde
    schema_id: int
    message: str | None

    def value(self, data: bytes) -> bytes:
        try:
            return self.serde.encode_json(data, self.schema_id, self.message)
        except InvalidJsonError as error:
            raise SerializationError(f"{error}; each record must be one line, as `jq -c` writes it") from None

    def key(self, data: bytes) -> bytes:
        """Users write a string key without its quotes."""
        try:
            return self.serde.encode_json(data, self.schema_id, self.message)
        except SerializationError as error:
            try:
                return self.serde.encode(data.decode(), self.schema_id, self.message)
            except (SerializationError, UnicodeError):
                raise error from None


class RecordEncoder:
    def __init__(self, options: argparse.Namespace) -> None:
        """Fetches the schemas, and registers those of files. Raises ClientError."""
        with open_registry(options) as registry:
            key = (options.key_schema, options.key_subject, options.key_schema_id, options.key_message)
            value = (options.schema, options.subject, options.schema_id, options.message)
            self._key = _encoder(options, registry, "key", *key) if any(key) else None
            self._value = _encoder(options, registry, "value", *value) if any(value) or options.encode else None

    def encoded(self, records: Iterable[ProducerRecord]) -> Iterator[ProducerRecord]:
        """Skips blank lines and keeps nulls. Raises ClientError at the first record that does not match its schema."""
        for number, record in enumerate(records, 1):
            key, value, part = record.key, record.value, "key"
            if self._value and not key and value is not None and not value.strip():
                continue
            try:
                key = self._key.key(key) if self._key and key is not None else key
                part = "value"
                value = self._value.value(value) if self._value and value is not None else value
            except SerializationError as error:
                raise ClientError(f"Record {number}: its {part} does not match the schema: {error}") from None
            yield record._replace(key=key, value=value)


def _encoder(
    options: argparse.Namespace,
    registry: Registry,
    part: str,
    file: str | None,
    subject: str | None,
    schema_id: int | None,
    message: str | None,
) -> _Encoder:
    if schema_id is not None and (file or subject):
        usage_error(options, f"the {part}s have a schema's id, and a file or a subject as well")
    if schema_id is None:
        if not (subject or options.topic):
            usage_error(options, f"the schema of the {part}s needs a TOPIC, or its subject")
        subject = subject or f"{options.topic}-{part}"
        schema_id = (
            version_of(registry, subject).id if file is None else _register_schema(registry, subject, file, options)
        )
    registry.schema(schema_id)  # Fail now, so that the first record is not blamed.
    return _Encoder(Serde(registry), schema_id, message)


def _register_schema(registry: Registry, subject: str, file: str, options: argparse.Namespace) -> int:
    definition = read_schema(file, options.type)
    with prefix_errors(file):
        known = registry.look_up(subject, definition)  # A lookup needs no write permission.
    if known is not None:
        return known.id
    schema_id = register(registry, subject, definition, file)
    print(escape(f"Registered {file} under {subject} with id {schema_id}."), file=sys.stderr)
    return schema_id
