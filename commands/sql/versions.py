"""Finds the later versions of a record's schema in the registry."""

from __future__ import annotations

from bisect import bisect_right
from contextlib import suppress
from functools import cache
from typing import Final, NamedTuple

from client.schemas.errors import RegistryRefusedError
from client.schemas.registry import PROTOBUF, Registry
from client.schemas.wire import SchemaId
from commands.sql.history import History
from schemas import InvalidValueError, Schema
from schemas.field_types import FieldType

VERSIONS_MAX: Final = 1000
"""The maximum number of a subject's versions to consider. The oldest versions are left out first."""
CANDIDATES_MAX: Final = 100
"""The maximum number of schema versions to try when searching a subject for the next compatible version."""
_DELETED: Final = 0


class _Version(NamedTuple):
    number: int
    schema: Schema
    type: FieldType


class SchemaVersions:
    def __init__(self, registry: Registry, topic: str) -> None:
        self._registry, self._topic, self._subject = registry, topic, f"{topic}-value"
        self._get_numbers = cache(self._fetch_numbers)
        self._get_schema = cache(self._fetch_schema)
        self._histories: dict[tuple[str, str | None], dict[int, History]] = {}
        """The cached results of `find_history`: (subject, Protobuf message name or None) -> version number -> result.
        """

    def find_history(self, schema_id: SchemaId, message: str | None) -> History:
        """Returns the data type of a schema, followed by the data type in each newer version of that schema. The result
        is a linked list, oldest version first.

        A version is skipped if it is incompatible with the previous version in the list. For example, the list goes
        from version 1 straight to version 3 if only version 2 is incompatible with version 1.

        Raises ClientError if a registry request fails.
        """
        writer = self._registry.schema(schema_id, self._subject)
        subject, number = self._find_place(schema_id, writer)
        name = message or writer.name if writer.schema_type == PROTOBUF else None
        known = self._histories.setdefault((subject, name), {})
        version: _Version | None = _Version(number, writer, writer.value_type(message))
        unknown = []
        while version is not None and version.number not in known:
            unknown.append(version)
            version = self._find_next(subject, version, name)
        history = None if version is None else known[version.number]
        for each in reversed(unknown):
            history = History(each.type, history)
            if each.number != _DELETED:
                known[each.number] = history
        assert history is not None
        return history

    def _find_next(self, subject: str, version: _Version, message: str | None) -> _Version | None:
        numbers = self._get_numbers(subject)
        start = bisect_right(numbers, version.number)
        for number in numbers[start : start + CANDIDATES_MAX]:
            if _is_compatible(schema := self._get_schema(subject, number), version.schema):
                with suppress(InvalidValueError):  # The version has dropped the message.
                    return _Version(number, schema, schema.value_type(message))
        return None

    def _find_place(self, schema_id: SchemaId, schema: Schema) -> tuple[str, int]:
        """Returns the subject and version under which a schema is registered.

        The subjects of the three naming strategies are tried in turn: topic name, topic and record name, and record
        name. A schema that is no longer registered gets version 0, and so counts as the oldest.
        """
        places = dict(self._registry.places(schema_id, self._subject))
        subjects = (self._subject, f"{self._topic}-{schema.name}", str(schema.name))
        if subject := next((each for each in subjects if each in places), None):
            return subject, places[subject]
        return min(places.items()) if places and not self._get_numbers(self._subject) else (self._subject, _DELETED)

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
    """Whether at least one of two schemas can read data that was written with the other.

    Two JSON Schemas always count as compatible, because JSON can be read without a schema.
    """
    if new.schema_type != old.schema_type:
        return False
    return new.schema_type == "JSON" or not new.incompatibilities(old) or not old.incompatibilities(new)
