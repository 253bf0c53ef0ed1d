"""A client for the REST API of a Schema Registry.

Several threads may share a `Registry`. Counterpart: CachedSchemaRegistryClient.

A failed request raises RegistryUnavailableError or RegistryRefusedError. Only lookups by id are cached, because an id
always refers to the same schema, whereas everything else can change.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Collection, Mapping, Sequence
from functools import cached_property
from typing import TYPE_CHECKING, Any, Final, NamedTuple
from urllib.parse import quote, urlencode

import msgspec

from client.schemas.access import Access
from client.schemas.cache import Cache
from client.schemas.errors import REFERENCE_EXISTS, RegistryRefusedError, RegistryUnavailableError, UnusableSchemaError
from client.schemas.transport import Transport
from client.schemas.wire import SchemaId
from common.read_ahead import read_ahead
from protocol.extensions.audit_call import CLAIMED_NAME_HEADER

if TYPE_CHECKING:
    from schemas import Schema


AVRO: Final = "AVRO"
JSON: Final = "JSON"
PROTOBUF: Final = "PROTOBUF"
PERMISSIONS_PATH: Final = "/barnabas/permissions"
LATEST: Final = "latest"
TIMEOUT_S: Final = 30.0
NAMED_REFERRERS_MAX: Final = 5
_REFERRED: Final = re.compile(r"keytype=SCHEMA,subject=(.+),version=([0-9]+)\}")
CACHED_CHARACTERS: Final = 1 << 20
"""The limit on the total text length of the cached schemas.

A parsed schema takes many times more memory than its text.
"""
LEAST_WEIGHT: Final = 1000
REFERENCES_MAX: Final = 1000
"""The maximum number of schemas that one schema may refer to, directly or indirectly."""
DEPTH_MAX: Final = 100


class Reference(msgspec.Struct, frozen=True):
    name: str
    subject: str
    version: int


class Definition(msgspec.Struct, frozen=True, rename="camel"):
    """A schema as the registry's API represents it."""

    schema: str
    schema_type: str = AVRO
    references: tuple[Reference, ...] | None = None


class Version(Definition, frozen=True, kw_only=True):
    """One version of a subject: its schema, version number and schema id."""

    subject: str
    version: int
    id: int


class AnnotatedVersion(Version, frozen=True, kw_only=True):
    """A schema version together with its metadata and rule set.

    The same schema text with different metadata or rules gets a different schema id.
    """

    metadata: dict[str, Any] | None = None
    rule_set: dict[str, Any] | None = None
    guid: str | None = None
    """None if the registry has no GUIDs."""


class Association(msgspec.Struct, frozen=True, rename="camel"):
    """A link from a topic's keys or values to the subject that Confluent's serializers then use for them."""

    subject: str
    resource_name: str
    association_type: str = "value"
    frozen: bool | None = None


_DESCRIPTION: Final = re.compile(r"""description:['"](.*?)(?:', additionalInfo:'.*)?['"]\}$""", re.DOTALL)
_DETAILS: Final = ("{oldSchema", "{validateFields", "{compatibility")


class Verdict(NamedTuple):
    is_compatible: bool
    messages: list[str]

    @property
    def reasons(self) -> list[str]:
        """The reasons for an incompatibility as sentences, without the copy of the old schema that `messages` has."""
        messages = [each for each in self.messages if not each.startswith(_DETAILS)]
        return list(dict.fromkeys(found[1] if (found := _DESCRIPTION.search(each)) else each for each in messages))


class _Verdict(msgspec.Struct):
    is_compatible: bool
    messages: list[str] | None = None


class _Id(msgspec.Struct):
    id: int


class _SubjectVersion(msgspec.Struct):
    subject: str
    version: int


class _ContextId(msgspec.Struct):
    context: str
    id: int

    @property
    def prefix(self) -> str:
        return "" if self.context == "." else f":{self.context}:"


class _Config(msgspec.Struct, rename="camel"):
    compatibility_level: str | None = None


class _Mode(msgspec.Struct):
    mode: str | None = None


class _Permissions(msgspec.Struct, rename="camel"):
    may_change: bool


class Registry:
    def __init__(self, url: str, access: Access = Access(), timeout_s: float = TIMEOUT_S) -> None:  # noqa: B008
        """Creates a client for the registry at `url`, which may be a comma-separated list of URLs.

        Raises ClientError for an invalid URL.
        """
        self._transport = Transport(url, access, timeout_s)
        self._claimed_name = access.claimed_name
        self._schemas: Cache[tuple[SchemaId, str | None], Schema] = Cache(CACHED_CHARACTERS)

    def __enter__(self) -> Registry:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    def close(self) -> None:
        self._transport.close()

    @property
    def url(self) -> str:
        """The registry's URL, without a password."""
        return self._transport.url

    def map_by_key[K, T](self, call: Callable[[K], T], keys: Collection[K]) -> dict[K, T]:
        """Calls `call` for each key, several at a time on separate connections, and returns the results by key.

        If calls fail, raises the error of the failed call that comes first in the order of `keys`.
        """
        return dict(zip(keys, read_ahead(call, keys), strict=True))

    def may_change(self) -> bool:
        """Whether the user may change schemas. Only Barnabas's registry tells; with others this raises ClientError."""
        return self._ask(_Permissions, "GET", PERMISSIONS_PATH).may_change

    def definition(self, schema_id: SchemaId, subject: str | None = None) -> Definition:
        """Fetches a schema by id or GUID.

        A registry can have several schema contexts, and the same id can mean a different schema in each. Pass the
        `subject` that uses the schema, so that the registry can pick the right context. Passing the subject helps even
        if the subject's name does not include its context.
        """
        if isinstance(schema_id, str):
            return self._ask(Definition, "GET", f"/schemas/guids/{_part(schema_id)}")
        return self._ask(Definition, "GET", f"/schemas/ids/{schema_id}", subject=subject or "")

    def schema(self, schema_id: SchemaId, subject: str | None = None) -> Schema:
        """Returns the parsed schema that has the given id or GUID. The cache is used if possible.

        Raises UnusableSchemaError if the schema cannot be parsed.
        """
        schema = self.cached(schema_id, subject)
        if schema is None:
            definition = self.definition(schema_id, subject)
            resolving = _ReferenceResolver(self)
            context = self._context_of(schema_id, subject) if definition.references else ""
            schema = resolving.parsed(definition, context)
            self._schemas.put(_cache_key(schema_id, subject), schema, max(resolving.characters, LEAST_WEIGHT))
        return schema

    def cached(self, schema_id: SchemaId, subject: str | None = None) -> Schema | None:
        """Returns the parsed schema with the given id if it is cached, and otherwise None."""
        return self._schemas.get(_cache_key(schema_id, subject))

    def _ids_of(self, guid: str) -> list[_ContextId]:
        return self._ask(list[_ContextId], "GET", f"/schemas/guids/{_part(guid)}/ids")

    def _context_of(self, schema_id: SchemaId, subject: str | None) -> str:
        """Returns the prefix of the schema context in which a schema's references are resolved."""
        if isinstance(schema_id, str):
            return next((each.prefix for each in self._ids_of(schema_id)), "")
        if subject is None or context_prefix(subject):
            return context_prefix(subject or "")
        try:
            path = f"/schemas/ids/{schema_id}/versions"
            places = self._ask(list[_SubjectVersion], "GET", path, subject=subject, deleted=True)
        except RegistryRefusedError as error:
            if error.status not in (403, 404, 405):
                raise
            return ""  # Some registries lack this call, or allow it to fewer users.
        return context_prefix(places[0].subject) if places else ""

    def parsed(self, definition: Definition, subject: str = "", *, is_new: bool = False) -> Schema:
        """Parses a schema, fetching the schemas that it refers to. Raises UnusableSchemaError if the schema is invalid.

        Some mistakes in a schema are normally tolerated, because older registries accepted them. If the schema is not
        registered yet, set `is_new` to reject those mistakes too.
        """
        return _ReferenceResolver(self).parsed(definition, context_prefix(subject), is_new=is_new)

    def places(self, schema_id: SchemaId, subject: str = "") -> list[tuple[str, int]]:
        """Returns the (subject, version) pairs that use a schema.

        If `schema_id` is a numeric id, it is looked up in the schema context of `subject`. A GUID is looked up in all
        contexts.
        """
        if isinstance(schema_id, str):
            return sorted(place for each in self._ids_of(schema_id) for place in self.places(each.id, each.prefix))
        places = self._ask(list[_SubjectVersion], "GET", f"/schemas/ids/{schema_id}/versions", subject=subject)
        return sorted((each.subject, each.version) for each in places)

    def cluster_id(self) -> str | None:
        """Returns the id of the Kafka cluster in which the registry stores its schemas."""
        found = self._ask(dict[str, Any], "GET", "/v1/metadata/id").get("id")
        return found if isinstance(found, str) and found else None

    def subjects(self, *, deleted: bool = False) -> list[str]:
        """Returns the sorted names of all subjects. With `deleted`, soft-deleted subjects are included."""
        return sorted(self._ask(list[str], "GET", "/subjects", deleted=deleted))

    def versions(self, subject: str, *, deleted: bool = False) -> list[int]:
        return sorted(self._ask(list[int], "GET", f"{_of(subject)}/versions", deleted=deleted))

    def version(self, subject: str, version: int | str = LATEST, *, deleted: bool = False) -> Version:
        return self._ask(Version, "GET", f"{_of(subject)}/versions/{_part(version)}", deleted=deleted)

    def annotations(self, subject: str, version: int) -> list[str]:
        """Returns which of the optional fields `metadata` and `ruleSet` are set on a subject's version."""
        return [key for key, value in _annotations(self.annotated_version(subject, version)).items() if value]

    def annotated_version(self, subject: str, version: int) -> AnnotatedVersion:
        """Fetches one version of a subject, including its metadata and rules. The version may be soft-deleted.

        The registry is asked for the schema text exactly as stored. A schema's GUID is computed from its text, so a
        reformatted text would give another GUID.
        """
        return self._ask(AnnotatedVersion, "GET", f"{_of(subject)}/versions/{version}", deleted=True, asStored=True)

    def import_version(self, version: AnnotatedVersion) -> int:
        """Registers `version` under its subject, keeping its schema id and version number. Returns the schema id.

        The subject must be in IMPORT mode. The registry is asked to store the text as it is, to keep the GUID.
        """
        body = {**_body(version), **_annotations(version), "id": version.id, "version": version.version}
        return self._change(_Id, "POST", f"{_of(version.subject)}/versions", body, asStored=True).id

    def associations(self, subject: str) -> list[Association]:
        """Returns the associations of a subject. The list is empty if the registry has no such API."""
        try:
            return self._ask(list[Association], "GET", f"/associations/subjects/{_part(subject)}")
        except RegistryRefusedError as error:
            if error.status not in (404, 405, 501):
                raise
            return []

    def referrers(self, subject: str, version: int | str) -> list[int]:
        """Returns the ids of the schemas that refer to the given subject version."""
        return self._ask(list[int], "GET", f"{_of(subject)}/versions/{_part(version)}/referencedby")

    def register(self, subject: str, definition: Definition, *, normalize: bool = False) -> int:
        """Registers a schema under a subject, and returns its id.

        A schema that the subject already has keeps its id and version.
        """
        return self._change(_Id, "POST", f"{_of(subject)}/versions", _body(definition), normalize=normalize).id

    def look_up(self, subject: str, definition: Definition, *, normalize: bool = False) -> Version | None:
        """Searches the subject's versions for the schema `definition`. Returns the matching version, or None."""
        try:
            return self._ask(Version, "POST", _of(subject), _body(definition), normalize=normalize)
        except RegistryRefusedError as error:
            if error.status == 404:
                return None
            raise

    def check(self, subject: str, definition: Definition, version: int | str | None = None) -> Verdict:
        """Checks whether a schema is compatible with a subject.

        If `version` is given, the schema is compared with that version only. Otherwise it is compared with as many of
        the subject's versions as the compatibility level requires.
        """
        path = f"/compatibility{_of(subject)}/versions{'' if version is None else f'/{_part(version)}'}"
        verdict = self._ask(_Verdict, "POST", path, _body(definition), verbose=True)
        return Verdict(verdict.is_compatible, verdict.messages or [])

    def delete_subject(self, subject: str, *, permanent: bool = False) -> list[int]:
        """Deletes a subject, and returns its version numbers.

        A subject can be deleted permanently only after it was soft-deleted.
        """
        return self._delete(list[int], _of(subject), permanent)

    def delete_version(self, subject: str, version: int | str, *, permanent: bool = False) -> int:
        return self._delete(int, f"{_of(subject)}/versions/{_part(version)}", permanent)

    def level(self, subject: str | None = None) -> str | None:
        """Returns the compatibility level that is set on `subject`, or the registry's level if no subject is given.

        Returns None if the subject has no level of its own.
        """
        try:
            return self._ask(_Config, "GET", _config(subject)).compatibility_level
        except RegistryRefusedError as error:
            if error.status == 404 and subject is not None:
                return None
            raise

    def effective_level(self, subject: str) -> str:
        """Returns the compatibility level that applies to a subject: its own, its context's, or the registry's."""
        context = context_prefix(subject)
        return self.level(subject) or (context and self.level(context)) or self.level() or "BACKWARD"

    def mode(self, subject: str, *, is_own: bool = False) -> str | None:
        """Returns a subject's effective mode, such as READWRITE.

        Returns None if the registry does not support modes, or rejects the request.

        With `is_own`, also returns None if the subject only inherits its mode.
        """
        try:
            return self._ask(_Mode, "GET", f"/mode/{_part(subject)}", defaultToGlobal=not is_own).mode
        except RegistryRefusedError as error:
            if error.status >= 500:
                raise
            return None

    def set_mode(self, subject: str, mode: str | None) -> None:
        """Sets a subject's mode, such as IMPORT. None makes the subject inherit its mode."""
        if mode is None:
            self._change(object, "DELETE", f"/mode/{_part(subject)}")
        else:
            # Without `force`, IMPORT needs an empty subject, and erases its soft-deleted versions.
            self._change(object, "PUT", f"/mode/{_part(subject)}?force=true", {"mode": mode})

    def settings(self, scope: str | None) -> dict[str, Any]:
        """Returns the settings that are set directly on `scope`: a subject, a context, or None for the whole registry.

        The result has the same keys that `set_settings` takes.
        """
        try:
            found = self._ask(dict[str, Any], "GET", _config(scope))
        except RegistryRefusedError as error:
            if error.status == 404 and scope is not None:
                return {}
            raise
        found["compatibility"] = found.pop("compatibilityLevel", None)
        return {key: value for key, value in found.items() if value is not None}

    def set_settings(self, scope: str | None, settings: Mapping[str, Any]) -> None:
        self._change(object, "PUT", _config(scope), settings)

    def set_level(self, level: str, subject: str | None = None) -> None:
        self._change(object, "PUT", _config(subject), {"compatibility": level})

    def unset_level(self, subject: str | None = None) -> None:
        self._change(object, "DELETE", _config(subject))

    def _delete[T](self, response_type: type[T], path: str, permanent: bool) -> T:
        """Sends a request that deletes a subject or a version.

        The registry refuses to delete a schema that other schemas refer to, but its error does not name those schemas.
        This method looks them up, and adds them to the error.
        """
        try:
            return self._change(response_type, "DELETE", path, permanent=permanent)
        except RegistryRefusedError as error:
            referred = _REFERRED.search(str(error)) if error.code == REFERENCE_EXISTS else None
            if referred is None:
                raise
            subject, version = referred.groups()
            names = ", ".join(self._describe_referrers(subject, version, permanent)) or "them"
            message = f"Other schemas refer to version {version} of '{subject}'. Delete {names} first."
            raise RegistryRefusedError(error.status, error.code, message) from None

    def _describe_referrers(self, subject: str, version: str, deleted: bool) -> list[str]:
        ids = self._ask(list[int], "GET", f"{_of(subject)}/versions/{version}/referencedby", deleted=deleted)
        paths = (f"/schemas/ids/{each}/versions" for each in ids[:NAMED_REFERRERS_MAX])
        places = (
            each
            for path in paths
            for each in self._ask(list[_SubjectVersion], "GET", path, subject=subject, deleted=deleted)
        )
        return [f"version {each.version} of '{each.subject}'" for each in places][:NAMED_REFERRERS_MAX]

    @cached_property
    def _claim_headers(self) -> Mapping[str, str]:
        """The headers for changes. Another vendor's registry has no use for a person's name, so it does not get it."""
        if not self._claimed_name:
            return {}
        try:
            self.may_change()
        except RegistryRefusedError, RegistryUnavailableError:  # Some registries answer an unknown path with HTML.
            return {}
        return {CLAIMED_NAME_HEADER: quote(self._claimed_name, errors="replace")}

    def _change[T](
        self, response_type: type[T], method: str, path: str, body: object = None, **fields: bool | str
    ) -> T:
        return self._send(response_type, method, path, body, fields, self._claim_headers)

    def _ask[T](self, response_type: type[T], method: str, path: str, body: object = None, **fields: bool | str) -> T:
        return self._send(response_type, method, path, body, fields, {})

    def _send[T](
        self,
        response_type: type[T],
        method: str,
        path: str,
        body: object,
        fields: Mapping[str, bool | str],
        headers: Mapping[str, str],
    ) -> T:
        query = urlencode({name: "true" if value is True else value for name, value in fields.items() if value})
        found = self._transport.ask(method, f"{path}?{query}" if query else path, body, headers)
        try:
            return msgspec.convert(found, response_type)
        except msgspec.ValidationError as error:
            raise RegistryUnavailableError(f"{self.url} does not answer as a Schema Registry does: {error}") from None


class _ReferenceResolver:
    """Parses one schema together with all the schemas that it refers to. Each of these is fetched only once."""

    def __init__(self, registry: Registry) -> None:
        self._registry = registry
        self._parsed: dict[tuple[str, int], Schema | None] = {}
        """The parsed references by subject and version.

        None marks a version whose own references are still being fetched.
        """
        self.characters = 0

    def parsed(self, definition: Definition, context: str, depth: int = 0, *, is_new: bool = False) -> Schema:
        from schemas import InvalidSchemaError, parse

        self.characters += len(definition.schema)
        references = self._references(definition.references or (), context, depth + 1)
        try:
            return parse(definition.schema_type, definition.schema, references, stored=not is_new)
        except InvalidSchemaError as error:
            raise UnusableSchemaError(str(error)) from None

    def _references(self, references: Sequence[Reference], context: str, depth: int) -> list[tuple[str, Schema]]:
        """Returns the name and parsed schema of each reference.

        A subject without a context prefix is looked up in `context`, which is the schema context of the referring
        schema.
        """
        found = []
        for each in references:
            subject = each.subject if context_prefix(each.subject) else context + each.subject
            found.append((each.name, self._resolve_reference(subject, each.version, depth)))
        return found

    def _resolve_reference(self, subject: str, version: int, depth: int) -> Schema:
        if (subject, version) not in self._parsed:
            if depth > DEPTH_MAX or len(self._parsed) >= REFERENCES_MAX:
                raise UnusableSchemaError(
                    f"The schema has more than {REFERENCES_MAX} references, or {DEPTH_MAX} in a chain"
                )
            self._parsed[subject, version] = None
            definition = self._registry.version(subject, version, deleted=version > 0)
            self._parsed[subject, version] = self.parsed(definition, context_prefix(definition.subject), depth)
        schema = self._parsed[subject, version]
        if schema is None:
            raise UnusableSchemaError(f"The references of version {version} of {subject} lead back to it")
        return schema


def context_prefix(subject: str) -> str:
    """Returns a subject's schema context prefix, such as `:.team:` for `:.team:orders`. Empty if there is none."""
    return subject[: subject.find(":", 1) + 1] if subject.startswith(":.") else ""


def _cache_key(schema_id: SchemaId, subject: str | None) -> tuple[SchemaId, str | None]:
    return schema_id, None if isinstance(schema_id, str) else subject


def _part(name: str | int) -> str:
    return quote(str(name), safe="", errors="surrogateescape")


def _of(subject: str) -> str:
    return f"/subjects/{_part(subject)}"


def _config(subject: str | None) -> str:
    return "/config" if subject is None else f"/config/{_part(subject)}"


def _annotations(version: AnnotatedVersion) -> dict[str, Any]:
    """Returns the metadata and rules of a version, if it has them. Empty ones count, because they change its GUID."""
    fields = {"metadata": version.metadata, "ruleSet": version.rule_set}
    return {key: value for key, value in fields.items() if value is not None}


def _body(definition: Definition) -> dict[str, Any]:
    body: dict[str, Any] = {"schema": definition.schema, "schemaType": definition.schema_type}
    if definition.references:
        body["references"] = msgspec.to_builtins(definition.references)
    return body
