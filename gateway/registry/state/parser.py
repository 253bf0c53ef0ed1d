"""Parses schemas with their references, when a call first needs them. It serves one thread at a time."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from hashlib import sha256
from typing import Final, NamedTuple

import msgspec

from client.schemas.cache import Cache
from gateway.http.api import ApiError
from gateway.registry.state.errors import invalid_schema
from gateway.registry.state.records import AVRO, Version
from gateway.registry.state.subjects import context_of, within
from schemas import InvalidSchemaError, Schema, parse
from schemas.limits import MAX_REFERENCES, MAX_SCHEMA_CHARACTERS

KEPT_CHARACTERS_MAX: Final = MAX_SCHEMA_CHARACTERS // 2
"""The total text length of cached schemas and their references. A single larger schema is cached alone."""
WEIGHT_MIN: Final = 4096
"""A small schema takes more memory than its text shows."""
REFERRED_CHARACTERS_MAX: Final = 2 * MAX_SCHEMA_CHARACTERS


class Fingerprints(NamedTuple):
    """Digests of the texts under which a stored schema is found."""

    plain: bytes = b""
    normalized: bytes = b""
    """Set where key order must not matter: in Avro, and in text that may come from Karapace, which sorts keys."""
    resolved: bytes = b""
    """It is set for Avro with references, which Java's serializer sends written out."""


class _Kept(NamedTuple):
    schema: Schema
    is_checked: bool


def digest(text: str) -> bytes:
    return sha256(text.encode()).digest()[:16]


class Parser:
    def __init__(self, find: Callable[[str, int], Version | None]) -> None:
        self._find = find
        self._kept: Cache[object, _Kept] = Cache(KEPT_CHARACTERS_MAX)
        self._prints: dict[tuple[str, int], Fingerprints] = {}
        """By context and id."""

    def schema(self, version: Version, is_new: bool = False) -> Schema:
        """A new schema must not have the faults that older registries let through. Raises ApiError."""
        key = _key(version)
        kept = self._kept.get(key)
        if kept is not None and (kept.is_checked or not is_new):
            return kept.schema
        referred = self._dependencies(version)
        parsed: dict[tuple[str, int], Schema] = {}
        for each in referred:
            known = self._kept.get(_key(each))
            parsed[each.subject, each.version] = known.schema if known else _parsed(each, parsed, False)
        schema = _parsed(version, parsed, is_new)
        self._kept.put(
            key, _Kept(schema, is_new), sum(max(len(each.schema), WEIGHT_MIN) for each in (version, *referred))
        )
        return schema

    def prints(self, version: Version) -> Fingerprints:
        """A schema that cannot be parsed has none."""
        key = context_of(version.subject), version.id
        if key not in self._prints:
            try:
                self._prints[key] = _prints(version, self.schema(version))
            except (ApiError, InvalidSchemaError):
                return Fingerprints()
        return self._prints[key]

    def is_respelled(self, known: Version, other: Version) -> bool:
        """Returns whether two versions are the same schema, printed differently."""
        if known.language != other.language:
            return False
        try:
            if known.language != "PROTOBUF" and _json(known.schema) == _json(other.schema):
                return True
            return self.schema(known).normalized() == self.schema(other).normalized()
        except (ApiError, InvalidSchemaError, msgspec.DecodeError, RecursionError):
            return False

    def forget(self, version: Version) -> None:
        """Another schema may take the place of this version, also in the references of others."""
        self._prints.pop((context_of(version.subject), version.id), None)
        self._kept = Cache(KEPT_CHARACTERS_MAX)

    def _dependencies(self, root: Version) -> list[Version]:
        """Returns the versions that a schema needs, each after those that it needs itself."""
        done: dict[tuple[str, int], Version] = {}
        path: dict[tuple[str, int], tuple[Version, Iterator[tuple[str, int]]]] = {}
        left, characters = _targets(root), 0
        while True:
            version, targets = next(reversed(path.values()), (root, left))
            target = next((each for each in targets if each not in done), None)
            if target is None:
                if not path:
                    return list(done.values())
                done[path.popitem()[0]] = version
                continue
            if target in path:
                raise invalid_schema(f"Its references form a cycle through version {target[1]} of {target[0]!r}.")
            found = self._find(*target)
            if found is None:
                raise no_reference(*target)
            path[target] = found, _targets(found)
            characters += len(found.schema)
            check_references(len(done) + len(path), characters)


def no_reference(subject: str, number: int) -> ApiError:
    return invalid_schema(f'No schema reference found for subject "{subject}" and version {number}.')


def check_references(count: int, characters: int = 0) -> None:
    if count > MAX_REFERENCES:
        raise invalid_schema(f"The schema has more than the limit of {MAX_REFERENCES:,} references.")
    if characters > REFERRED_CHARACTERS_MAX:
        raise invalid_schema(f"Its references have more than the limit of {REFERRED_CHARACTERS_MAX:,} characters.")


def _key(version: Version) -> object:
    return context_of(version.subject), version.schema_type, version.schema, version.references


def _targets(version: Version) -> Iterator[tuple[str, int]]:
    context = context_of(version.subject)
    return ((within(context, each.subject), each.version) for each in version.references or ())


def _parsed(version: Version, parsed: dict[tuple[str, int], Schema], is_new: bool) -> Schema:
    names = (each.name for each in version.references or ())
    references = {name: parsed[target] for name, target in zip(names, _targets(version), strict=True)}
    try:
        return parse(version.language, version.schema, references, stored=not is_new)
    except InvalidSchemaError as error:
        origin = f" That is version {version.version} of {version.subject!r}." if version.id > 0 and not is_new else ""
        raise invalid_schema(f"{error}{origin}") from None


def _prints(version: Version, schema: Schema) -> Fingerprints:
    # Karapace's canonical form of a JSON Schema differs from the usual one only in key order.
    is_foreign = version.schema != schema.text or (version.language == "JSON" and schema.text == schema.normalized())
    return Fingerprints(
        digest(schema.text),
        digest(schema.normalized()) if is_foreign or version.language == AVRO else b"",
        digest(schema.formatted("resolved")) if version.references and version.language == AVRO else b"",
    )


def _json(text: str) -> bytes:
    return msgspec.json.encode(msgspec.json.decode(text), order="sorted")
