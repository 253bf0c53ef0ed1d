"""Encodes JSON keys and values as Avro, Protobuf or JSON with a schema id, for `produce`."""

from __future__ import annotations

import argparse
import json
import sys
from collections.abc import Iterable, Iterator
from contextlib import suppress
from typing import NamedTuple

from msgspec.structs import replace

from admin.records import ProducerRecord
from client.errors import ClientError
from client.schemas.errors import InvalidJsonError, SerializationError
from client.schemas.registry import Registry
from client.schemas.serde import Serde, Target
from client.schemas.wire import Headers, Source
from commands.arguments import usage_error
from commands.schemas.files import read_schema
from commands.schemas.locator import open_registry
from commands.schemas.subjects import look_up_either_form, prefix_errors, register, version_of
from commands.terminal.rows import warn
from common.escaping import escape
from schemas.branches import find_changed_branch, find_unions
from schemas.field_types import FieldType, Kind


class PartEncoder(NamedTuple):
    """Uses one schema to encode one part of each record: either the key or the value."""

    serde: Serde
    target: Target
    part: str

    @property
    def language(self) -> str:
        return self.serde.registry.schema(self.target.schema_id, self.target.subject).schema_type

    def value_type(self) -> FieldType:
        """Returns the type of the values that this encoder's schema accepts.

        Raises ClientError if the schema, or the Protobuf message type that the user chose from it, is not found.
        """
        try:
            return self.serde.registry.schema(self.target.schema_id, self.target.subject).value_type(
                self.target.message
            )
        except ValueError as error:
            raise ClientError(str(error)) from None

    def find_changed_branch(self, origin: str) -> tuple[str, str] | None:
        """Checks whether a union value could end up in the wrong branch when records are copied from the topic
        `origin`.

        To be copied, a record is decoded with the writer's schema, and encoded again with this encoder's schema. If the
        schemas differ, the value may now fit another branch better. The writer's schema is unknown, so the method tries
        every schema version in two registry subjects: that of the topic `origin`, and this encoder's own.

        Returns the names of the old and the new branch, or None if no such case is found.
        """
        registry, target = self.serde.registry, self.value_type()
        if not any(find_unions(target)):
            return None
        for subject in filter(None, dict.fromkeys([Source(origin, self.part).subject, self.target.subject])):
            with suppress(ClientError):  # The topic may be that of another cluster.
                for number in registry.versions(subject, deleted=True):
                    writer = registry.schema(registry.version(subject, number, deleted=True).id, subject)
                    if pair := find_changed_branch(writer.value_type(), target):
                        return pair
        return None

    def encode(self, data: bytes, headers: Headers) -> tuple[bytes, Headers]:
        try:
            return self.serde.encode_part(data, self.target, self.part, headers)
        except SerializationError as error:
            # Users write a string key without its quotes. In a union, an object is meant for another branch.
            if self.part == "key" and not (data.startswith(b"{") and self.value_type().kind is Kind.UNION):
                with suppress(SerializationError, UnicodeError):
                    return self.serde.encode_part(json.dumps(data.decode()).encode(), self.target, self.part, headers)
            elif isinstance(error, InvalidJsonError):
                raise SerializationError(f"{error}; each record must be one line, as `jq -c` writes it") from None
            raise


class RecordEncoder:
    def __init__(self, options: argparse.Namespace) -> None:
        """Fetches the key and value schemas from the registry. A schema given as a file is registered first. Raises
        ClientError if any of this fails.
        """
        with open_registry(options) as registry:
            key = (options.key_schema, options.key_subject, options.key_schema_id, options.key_message)
            value = (options.schema, options.subject, options.schema_id, options.message)
            self.key = _encoder(options, registry, "key", *key) if any(key) else None
            self.value = _encoder(options, registry, "value", *value) if any(value) or options.encode else None

    def encoded(self, records: Iterable[ProducerRecord]) -> Iterator[ProducerRecord]:
        """Yields the records with their keys and values encoded according to their schemas.

        A null key or value stays null. If a value schema is set, a record from a blank input line is skipped. Raises
        ClientError at the first record that does not match its schema.
        """
        for number, record in enumerate(records, 1):
            if number == 1 and record.topic is not None:
                self._warn_about_copy(record.topic)
            key, value, part = record.key, record.value, "key"
            headers: Headers = record.headers
            if self.value and not key and value is not None and not value.strip():
                continue
            try:
                if self.key and key is not None:
                    key, headers = self.key.encode(key, headers)
                part = "value"
                if self.value and value is not None:
                    value, headers = self.value.encode(value, headers)
            except SerializationError as error:
                raise ClientError(f"{record.place(number)}: its {part} does not match the schema: {error}") from None
            yield replace(record, key=key, value=value, headers=list(headers))

    def _warn_about_copy(self, origin: str) -> None:
        """Warns if copying records from the topic `origin` may move a union value to a different branch of its union.

        `consume --decode` prints a union value without its branch name, unless the value is ambiguous in the writer's
        schema. So the encoder has to pick the branch from the value's fields. The encoder and the writer may use
        different versions of the schema. In the encoder's version, the fields may fit a different branch better.
        """
        for part in filter(None, (self.key, self.value)):
            if pair := part.find_changed_branch(origin):
                warn(
                    f"a {part.part} that an older schema wrote as {pair[0]} becomes {pair[1]}, which has those "
                    "fields. A copy of the stored bytes, without --decode and --encode, keeps every branch"
                )


def _encoder(
    options: argparse.Namespace,
    registry: Registry,
    part: str,
    file: str | None,
    subject: str | None,
    schema_id: int | None,
    message: str | None,
) -> PartEncoder:
    if schema_id is not None and (file or subject):
        usage_error(options, f"the {part}s have a schema's id, and a file or a subject as well")
    subject = subject or (options.topic and Source(options.topic, part).subject)
    if schema_id is None:
        if not subject:
            usage_error(options, f"the schema of the {part}s needs a TOPIC, or its subject")
        if file is None:
            version = version_of(registry, subject)
            schema_id, subject = version.id, version.subject
        else:
            schema_id, subject = _register_schema(registry, subject, file, options)
    registry.schema(schema_id, subject)  # Fail now, so that the first record is not blamed.
    return PartEncoder(Serde(registry, avro_json=options.avro_json), Target(schema_id, subject, message), part)


def _register_schema(registry: Registry, subject: str, file: str, options: argparse.Namespace) -> tuple[int, str]:
    definition = read_schema(file, options.type)
    with prefix_errors(file):
        known = look_up_either_form(registry, subject, definition)  # A lookup needs no write permission.
    if known is not None:
        return known.id, known.subject
    schema_id = register(registry, subject, definition, file)
    print(escape(f"Registered {file} under {subject} with id {schema_id}."), file=sys.stderr)
    return schema_id, subject
