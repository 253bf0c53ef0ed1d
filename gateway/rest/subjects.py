"""Finds the schema that a produce request selects: by id, version or text, or as a subject's latest version."""

from __future__ import annotations

import time
from collections.abc import Callable
from typing import Final, NamedTuple

import msgspec

from client.schemas.cache import Cache
from client.schemas.registry import LATEST, Definition, Registry, Version
from client.schemas.serde import Serde, Target
from client.schemas.wire import Headers, Source
from gateway.http.api import ApiError
from gateway.rest.errors import BAD_REQUEST, SERIALIZATION_FAILED

CACHED_S: Final = 60.0
"""How long a resolved schema is cached. A lookup of a subject's latest version is never cached."""
CACHED_CHARACTERS: Final = 1 << 20
LEAST_WEIGHT: Final = 1000
TOPIC_NAME: Final = "TOPIC_NAME"
RECORD_NAME: Final = "RECORD_NAME"
TOPIC_RECORD_NAME: Final = "TOPIC_RECORD_NAME"


class SchemaSelector(NamedTuple):
    topic: str
    part: str
    """The part of the record that the schema is for: `key` or `value`."""
    schema_id: int | None = None
    definition: Definition | None = None
    version: int | None = None
    subject: str | None = None
    strategy: str = TOPIC_NAME


class ResolvedSchema(NamedTuple):
    subject: str
    version: int
    id: int
    schema_type: str

    @property
    def target(self) -> Target:
        return Target(self.id, self.subject)


class Subjects:
    def __init__(self, registry: Registry, clock: Callable[[], float] = time.monotonic) -> None:
        self.serde = Serde(registry, avro_json=True)
        self._registry = registry
        self._clock = clock
        self._chosen: Cache[SchemaSelector, tuple[float, ResolvedSchema]] = Cache(CACHED_CHARACTERS)

    def chosen(self, choice: SchemaSelector) -> ResolvedSchema:
        """Looks up the schema that a produce request selects. If the request has the schema's text, this also registers
        the schema.

        Raises ApiError or registry errors.
        """
        known = self._chosen.get(choice)
        if known is not None and self._clock() < known[0]:
            return known[1]
        found = self._query_registry(choice)
        chosen = ResolvedSchema(found.subject, found.version, found.id, found.schema_type)
        if choice.schema_id or choice.definition or (choice.version or 0) > 0:
            weight = LEAST_WEIGHT + len(choice.definition.schema if choice.definition else "")
            self._chosen.put(choice, (self._clock() + CACHED_S, chosen), weight)
        return chosen

    def value_of(self, data: bytes, source: Source, headers: Headers) -> msgspec.Raw:
        """Decodes a key or value with its schema, and returns it as JSON.

        Raises SerializationError, or the registry's error if the registry is unavailable.
        """
        return msgspec.Raw(self.serde.read(data, source, headers).json)

    def _query_registry(self, choice: SchemaSelector) -> Version:
        definition = choice.definition
        if choice.schema_id is not None:
            definition = self._registry.definition(choice.schema_id, choice.subject or f"{choice.topic}-{choice.part}")
        subject = choice.subject or self._subject(choice, definition)
        if definition is None:
            return self._registry.version(subject, LATEST if choice.version is None else choice.version)
        found = self._registry.look_up(subject, definition)
        if found is None and choice.schema_id is None:
            self._registry.register(subject, definition)
            found = self._registry.look_up(subject, definition)
        if found is None:
            raise ApiError(
                SERIALIZATION_FAILED, f"The schema is not a version of the subject {subject}: register it there"
            )
        return found

    def _subject(self, choice: SchemaSelector, definition: Definition | None) -> str:
        if choice.strategy == TOPIC_NAME:
            return f"{choice.topic}-{choice.part}"
        name = None if definition is None else self._registry.parsed(definition).name
        if not name:
            raise ApiError(BAD_REQUEST, f"{choice.strategy} needs a schema or a schema_id, and a name in that schema")
        return name if choice.strategy == RECORD_NAME else f"{choice.topic}-{name}"
