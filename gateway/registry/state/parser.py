"""Parses schemas and checks their compatibility on demand, and caches the results.

The parser's callers hold the lock on the registry's state. But a schema that is slow to process must not delay other
requests. So a caller can open a `Parser.releasing` block, in which the parser releases the lock during each parse and
comparison. In such a block, any call to the parser lets other threads change the state. The caller must therefore
iterate over copies of the state's dicts and lists.
"""

from __future__ import annotations

import threading
from collections.abc import Callable, Iterable, Iterator
from contextlib import contextmanager
from functools import partial
from hashlib import sha256
from itertools import islice
from typing import Final, NamedTuple

import msgspec

from client.schemas.cache import Cache
from gateway.http.api import ApiError
from gateway.registry.state.errors import invalid_schema
from gateway.registry.state.records import AVRO, Version
from gateway.registry.state.subjects import context_of, within
from schemas import InvalidSchemaError, Schema, parse
from schemas.levels import Conflict, Level, check
from schemas.limits import MAX_REFERENCES, MAX_SCHEMA_CHARACTERS
from schemas.protobuf.enum_order import with_zero_first
from schemas.schema import Incompatibility

KEPT_CHARACTERS_MAX: Final = MAX_SCHEMA_CHARACTERS // 2
"""The size limit for the cache of parsed schemas. The size is the total length of the schemas' texts, including the
texts of the schemas that they reference.

A single schema above the limit is still cached, but evicts all others.
"""
WEIGHT_MIN: Final = 1024
"""In the cache of parsed schemas, each schema counts as at least this many characters.

Even a schema with a very short text takes some memory once it is parsed.
"""
COMPARISONS_MAX: Final = 10_000
REFERRED_CHARACTERS_MAX: Final = 2 * MAX_SCHEMA_CHARACTERS


class Fingerprints(NamedTuple):
    """Several hashes of one stored schema, one for each form in which a client may send that schema.

    To find out whether a client's schema is already stored, the registry hashes the client's schema and compares the
    result with these hashes.
    """

    plain: bytes = b""
    normalized: bytes = b""
    """The hash of the schema's normalized text.

    For an Avro schema, this hash is computed on demand (see `fields`).

    Other schemas have this hash only if their stored text looks like the output of Karapace, another schema registry.
    Karapace sorts a schema's JSON keys before storing the schema. A client's text may then match the stored text only
    after both texts are normalized.
    """
    resolved: bytes = b""
    """The hash of an Avro schema with its references inlined, which is the form that Java's serializer sends."""
    fields: bytes = b""
    """A hash of an Avro schema's field names. It is empty once `normalized` has been computed.

    Computing `normalized` is slow, so it is put off until a client looks up a schema with the same field names.
    """


class _Kept(NamedTuple):
    schema: Schema
    is_checked: bool


def digest(text: str) -> bytes:
    return sha256(text.encode()).digest()[:16]


def fields_digest(schema: Schema) -> bytes:
    return digest(" ".join(schema.field_names))


class Parser:
    def __init__(self, find: Callable[[str, int], Version | None]) -> None:
        self._find = find
        self._kept: Cache[object, _Kept] = Cache(KEPT_CHARACTERS_MAX)
        self._prints: dict[tuple[str, int], Fingerprints] = {}
        """The cached hashes of the stored schemas, by (schema context, schema id)."""
        self._comparisons: Cache[object, list[Incompatibility]] = Cache(COMPARISONS_MAX)
        self._thread = threading.local()

    @contextmanager
    def releasing(self, lock: threading.Condition) -> Iterator[None]:
        """A context manager in which the parser releases `lock` during this thread's slow work, such as parsing.

        Other threads may therefore change the registry's state during any such work.
        """
        self._thread.lock = lock
        try:
            yield
        finally:
            self._thread.lock = None

    def compute[T](self, work: Callable[[], T]) -> T:
        """Runs slow work, such as parsing a schema, and returns its result. The work must not use the registry's state.

        If this thread is inside a `with parser.releasing(lock)` block, that lock is released while the work runs.
        """
        lock = getattr(self._thread, "lock", None)
        if lock is None:
            return work()
        lock.release()
        try:
            return work()
        finally:
            lock.acquire()

    def schema(self, version: Version, is_new: bool = False) -> Schema:
        """Returns a version's parsed schema, from the cache if possible. Raises ApiError.

        With `is_new`, parsing is stricter: it also rejects the mistakes that older registries tolerated.
        """
        key, cache = _key(version), self._kept  # `forget` may replace the cache meanwhile.
        kept = cache.get(key)
        if kept is not None and (kept.is_checked or not is_new):
            return kept.schema
        referred = self._dependencies(version)

        def parse_all() -> Schema:
            parsed: dict[tuple[str, int], Schema] = {}
            for each in referred:
                known = cache.get(_key(each))
                parsed[each.subject, each.version] = known.schema if known else _parsed(each, parsed, False)
            return _parsed(version, parsed, is_new)

        schema = self.compute(parse_all)
        cache.put(key, _Kept(schema, is_new), sum(max(len(each.schema), WEIGHT_MIN) for each in (version, *referred)))
        return schema

    def prints(self, version: Version, wanted_fields: bytes = b"") -> Fingerprints:
        """Returns the hashes by which a lookup can find the stored schema `version`.

        The hashes are empty if the schema cannot be parsed.

        `wanted_fields` is a hash of the field names in the schema that the client is looking up. An Avro schema with
        other field names cannot match. For such a schema, this method skips the slow computation of
        `Fingerprints.normalized`.
        """
        key, cache = (context_of(version.subject), version.id), self._kept
        prints = self._prints.get(key)
        if prints is None or (wanted_fields and prints.fields == wanted_fields):
            try:
                schema = self.schema(version)
                prints = self.compute(lambda: _prints(version, schema, wanted_fields))
            except ApiError, InvalidSchemaError:
                return Fingerprints()
            if cache is self._kept and self._is_stored(version):
                self._prints[key] = prints
        return prints

    def conflict(
        self, level: Level, new: Version, schema: Schema, earlier: Iterable[Version], lenient: bool
    ) -> Conflict | None:
        """Checks whether the version `new` is compatible with the `earlier` versions.

        Returns the first conflict, or None. Raises ApiError.

        `schema` is the parsed form of `new`. This works like `levels.check`, but caches its results.

        The cache helps because a schema that is being registered is checked twice: first in a dry run, and then on the
        single writer thread. The second check must be quick, because it delays all other changes to the registry.
        """
        if level is Level.NONE:
            return None
        cache = self._comparisons
        own = (digest(schema.text), new.schema_type, new.references, level.backward, level.forward, lenient)
        for old in earlier if level.transitive else islice(earlier, 1):
            key = (own, context_of(old.subject), old.id)
            found = cache.get(key)
            if found is None:
                conflict = self.compute(
                    partial(check, level, schema, [(old.version, self.schema(old))], lenient=lenient)
                )
                found = [] if conflict is None else conflict.incompatibilities
                if self._is_stored(old):
                    cache.put(key, found, 1 + 10 * len(found))
            if found:
                return Conflict(old.version, self.schema(old), found)
        return None

    def is_respelled(self, known: Version, other: Version) -> bool:
        """Whether two versions have the same schema, apart from how its text is formatted."""
        if known.language != other.language:
            return False
        try:
            if known.language != "PROTOBUF" and _json(known.schema) == _json(other.schema):
                return True
            return self.schema(known).normalized() == self.schema(other).normalized()
        except ApiError, InvalidSchemaError, msgspec.DecodeError, RecursionError:
            return False

    def forget(self, version: Version) -> None:
        """Clears the caches after `version` was removed from the registry.

        A schema references another one by subject and version number. Suppose that version 3 of `address` is removed,
        and a different schema is later stored as version 3. A cached schema that references version 3 would still
        contain the removed schema.
        """
        self._prints.pop((context_of(version.subject), version.id), None)
        self._kept, self._comparisons = Cache(KEPT_CHARACTERS_MAX), Cache(COMPARISONS_MAX)

    def _is_stored(self, version: Version) -> bool:
        """Whether `version` is still stored in the registry.

        Another thread may have deleted or replaced the version while this thread did not hold the lock on the state.
        """
        return self._find(version.subject, version.version) is version

    def _dependencies(self, root: Version) -> list[Version]:
        """Returns all versions that a schema references directly or indirectly, dependencies first."""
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
    references = [(name, parsed[target]) for name, target in zip(names, _targets(version), strict=True)]
    try:
        return parse(version.language, version.schema, references, stored=not is_new)
    except InvalidSchemaError as error:
        origin = f" That is version {version.version} of {version.subject!r}." if version.id > 0 and not is_new else ""
        raise invalid_schema(f"{error}{origin}") from None


def _prints(version: Version, schema: Schema, wanted_fields: bytes) -> Fingerprints:
    # Karapace's canonical form of a JSON Schema differs from the usual one only in key order.
    is_foreign = version.schema != schema.text or (version.language == "JSON" and schema.text == schema.normalized())
    fields = fields_digest(schema)
    is_put_off = version.language == AVRO and fields != wanted_fields
    return Fingerprints(
        digest(with_zero_first(schema.text)),
        digest(schema.normalized()) if (is_foreign or version.language == AVRO) and not is_put_off else b"",
        digest(schema.formatted("resolved")) if version.references and version.language == AVRO else b"",
        fields if is_put_off else b"",
    )


def _json(text: str) -> bytes:
    return msgspec.json.encode(msgspec.json.decode(text), order="sorted")
