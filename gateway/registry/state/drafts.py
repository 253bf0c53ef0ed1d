"""Turns the schema in a request into a candidate version, and checks whether an equal version is already stored."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import suppress
from functools import cached_property

from msgspec.structs import replace

from gateway.http.api import ApiError
from gateway.registry.state.contracts import (
    VERSION_PROPERTY,
    Json,
    Metadata,
    RuleSet,
    merge_layers,
    property_of,
    without_version,
)
from gateway.registry.state.errors import INVALID_SCHEMA, invalid_schema, no_schema
from gateway.registry.state.lookup import missing, namesakes, numbered
from gateway.registry.state.parser import check_references, digest, fields_digest, no_reference
from gateway.registry.state.records import Reference, Version
from gateway.registry.state.state import State
from gateway.registry.state.subjects import context_of, within
from schemas import InvalidSchemaError
from schemas.protobuf.enum_order import with_zero_first


class RegisterSchemaRequest(Json):
    """The body of a request that submits a schema, for example for a registration or a lookup."""

    schema: str | None = None
    schema_type: str | None = None
    references: list[Reference] | None = None
    metadata: Metadata | None = None
    rule_set: RuleSet | None = None
    version: int | None = None
    id: int | None = None
    schema_tags_to_add: list[object] | None = None
    schema_tags_to_remove: list[object] | None = None
    propagate_schema_tags: bool | None = None

    @property
    def is_empty(self) -> bool:
        return not self.schema or self.schema.isspace()


class Draft:
    """The schema from a request, parsed and in canonical form.

    The attribute `version` holds the schema as a `Version` object, whose version number and schema id are still 0.
    `as_sent` is the same with the request's own text.
    """

    def __init__(
        self, state: State, subject: str, request: RegisterSchemaRequest, normalizes: bool, is_new: bool
    ) -> None:
        """Parses a request's schema. Raises ApiError.

        Set `is_new` if the schema is being registered. The schema is then validated more strictly, and may not refer to
        deleted versions.
        """
        if request.is_empty:
            raise ApiError(INVALID_SCHEMA, "Empty schema")
        self._state = state
        self.config = state.config_in(subject)
        is_new = is_new and self.config.validate_new_schemas is not False
        self.as_sent = raw = Version(
            subject=subject,
            version=0,
            id=0,
            schema_type=(request.schema_type or "").strip().upper(),
            references=_resolve_references(state, subject, request.references or [], is_new),
            metadata=request.metadata,
            rule_set=request.rule_set,
            schema=request.schema or "",
        )
        self.schema = state.parser.schema(raw, is_new)
        self.version = replace(raw, schema=self.schema.text)
        self.may_be_stored_normalized = (
            raw.language == "PROTOBUF" and not normalizes and not self.schema.is_renumbered_by_normalizing
        )
        """`barnabas apply` stores the normalized form, and a client that sends the file's text must still find it."""
        if normalizes or self.config.normalize:
            references = sorted(set(raw.references or ()), key=lambda each: (each.subject, each.version, each.name))
            self.version = replace(raw, schema=self._normalized, references=tuple(references) or None)

    def inheriting(self) -> Version:
        """Returns the submitted schema as a `Version`, with its inherited metadata and rule set.

        If the request has no metadata or no rule set, the missing part comes from the subject's latest version. The
        configured defaults and overrides are then applied.
        """
        own, config = self.version, self.config
        before = self._state.latest(own.subject) or own
        metadata = before.metadata if own.metadata is None else own.metadata
        rule_set = before.rule_set if own.rule_set is None else own.rule_set
        return replace(
            own,
            metadata=merge_layers(config.default_metadata, metadata, config.override_metadata),
            rule_set=merge_layers(config.default_rule_set, rule_set, config.override_rule_set),
        )

    def find(self, with_deleted: bool) -> Version | None:
        """Returns the stored version that a lookup of this schema finds."""
        for version in (self.version, self.inheriting()):
            for found in self.same(version, with_deleted):
                return found
        return None

    def same(self, version: Version, with_deleted: bool = False) -> Iterator[Version]:
        """Yields the subject's stored versions that are equivalent to `version`, exact matches first."""
        state = self._state
        for known in self.equals(version):
            versions = state.uses(context_of(known.subject), known.id).get(version.subject, ())
            yield from (each for each in reversed(versions) if with_deleted or not each.deleted)
        plain = digest(with_zero_first(version.schema))
        for stored in state.newest_first(version.subject, with_deleted):
            if self._has_schema(stored, plain) and self._has_contract(stored, version):
                yield stored

    def equals(self, version: Version) -> list[Version]:
        """Finds the stored schemas that have exactly the same content as `version`.

        All subjects in the schema context of `version` are searched. Returns one stored `Version` for each matching
        schema id, even if several versions have that id.
        """
        context = context_of(version.subject)
        found = self._state.with_guid(version.guid())
        return [each for each in found if context_of(each.subject) == context and each.content == version.content]

    def _has_schema(self, stored: Version, plain: bytes) -> bool:
        if stored.schema_type != self.version.schema_type:
            return False
        if stored.references != self.version.references:
            return self.version.references is None and self._state.parser.prints(stored).resolved == plain
        prints = self._state.parser.prints(stored, self._fields_digest)
        return prints.plain == plain or bool(prints.normalized and prints.normalized == self._normalized_digest)

    def _has_contract(self, stored: Version, version: Version) -> bool:
        """Whether the version `stored` has the same metadata and rules as the requested `version`.

        The metadata property `confluent:version` is a special case. In the request, it must be missing, be 0, or equal
        the version number of `stored`.
        """
        named = property_of(self.version.metadata, VERSION_PROPERTY)
        return (
            named in (None, "0", str(stored.version))
            and without_version(stored.metadata) == without_version(version.metadata)
            and (stored.rule_set or RuleSet()) == (version.rule_set or RuleSet())
        )

    @cached_property
    def _normalized(self) -> str:
        try:
            return self._state.parser.compute(self.schema.normalized)
        except InvalidSchemaError as error:
            raise invalid_schema(str(error)) from None

    @cached_property
    def _fields_digest(self) -> bytes:
        return fields_digest(self.schema)

    @cached_property
    def _normalized_digest(self) -> bytes:
        return digest(self._normalized)


def lenient_draft(state: State, subject: str, request: RegisterSchemaRequest, normalizes: bool) -> Draft:
    """Parses a request's schema for a lookup. The schema need not pass the strict validation for new schemas.

    The strict validation is still tried first, because the client may register the schema next, and the registration
    can reuse the cached result. If the strict validation fails, the schema is validated as leniently as a stored
    schema.
    """
    try:
        return Draft(state, subject, request, normalizes, is_new=True)
    except ApiError:
        return Draft(state, subject, request, normalizes, is_new=False)


def look_up(
    state: State, subject: str, request: RegisterSchemaRequest, normalizes: bool, with_deleted: bool
) -> Version:
    """Searches the stored versions of `subject` for the request's schema, and returns the matching version. Raises
    ApiError if there is none.
    """
    for each in namesakes(state, subject):
        if request.is_empty or state.latest(each, with_deleted) is None:
            continue
        draft = lenient_draft(state, each, request, normalizes)
        if found := draft.find(with_deleted):
            return found
        if draft.may_be_stored_normalized:
            with suppress(ApiError):
                if found := lenient_draft(state, each, request, normalizes=True).find(with_deleted):
                    return found
    raise missing(state, subject, with_deleted, no_schema())


def _resolve_references(state: State, subject: str, references: list[Reference], is_new: bool) -> tuple[Reference, ...]:
    """Returns the schema references with actual version numbers in place of -1, which means "latest"."""
    check_references(len(references))
    resolved = []
    for each in references:
        found = numbered(state, within(context_of(subject), each.subject), each.version, with_deleted=not is_new)
        if found is None:
            raise no_reference(each.subject, each.version)
        resolved.append(replace(each, version=found.version))
    return tuple(resolved)
