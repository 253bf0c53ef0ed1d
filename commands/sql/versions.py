"""Finds the later versions of a record's schema in the registry."""

from __future__ import annotations

from contextlib import suppress
from functools import cache
from typing import Final

from client.schemas.errors import RegistryRefusedError
from client.schemas.registry import Registry
from client.schemas.wire import SchemaId
from schemas import InvalidValueError, Schema
from schemas.field_types import FieldType

VERSIONS_MAX: Final = 100
"""So many of a subject's newest versions are fetched."""


class SchemaVersions:
    def __init__(self, registry: Registry, topic: str) -> None:
        self._registry, self._topic, self._subject = registry, topic, f"{topic}-value"
        self._get_numbers = cache(self._fetch_numbers)
        self._get_schema = cache(self._fetch_schema)

    def find_newer_types(self, schema_id: SchemaId, message: str | None) -> list[FieldType]:
        """Returns the value's type in each later version that is compatible with the one before, newest first.

        Raises ClientError."""
        writer = previous = self._registry.schema(schema_id, self._subject)
        subject, own_number = self._find_place(schema_id, writer)
        types: list[FieldType] = []
        for number in self._get_numbers(subject):
            if number > own_number and _is_compatible(schema := self._get_schema(subject, number), previous):
                with suppress(InvalidValueError):  # The version has dropped the message.
                    types.insert(0, schema.value_type(message or writer.name))
                    previous = schema
        return types

    def _find_place(self, schema_id: SchemaId, schema: Schema) -> tuple[str, int]:
        """Tries the three subject name strategies. A deleted version has no place, and counts as the oldest."""
        places = dict(self._registry.places(schema_id, self._subject))
        subjects = (self._subject, f"{self._topic}-{schema.name}", str(schema.name))
        if subject := next((each for each in subjects if each in places), None):
            return subject, places[subject]
        return min(places.items()) if places and not self._get_numbers(self._subject) else (self._subject, 0)

    def _fetch_numbers(self, subject: str) -> list[int]:
        try:
            return sorted(self._registry.versions(subject))[-VERSIONS_MAX:]
        except RegistryRefusedError as error:
            if error.status != 404:
                raise
            return []

    def _fetch_schema(self, subject: str, number: int) -> Schema:
        return self._registry.schema(self._registry.version(subject, number).id, subject)


def _is_compatible(new: Schema, old: Schema) -> bool:
    """JSON needs no schema to be read, so any later JSON Schema may describe it."""
    if new.schema_type != old.schema_type:
        return False
    return new.schema_type == "JSON" or not new.incompatibilities(old) or not old.incompatibilities(new)
