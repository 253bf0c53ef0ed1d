"""Registers schemas, after checking that they are compatible with earlier versions and use no reserved field names.

Within a schema context, equal schemas share one id, whichever subjects they belong to. A new id is one more than the
highest id ever assigned.
"""

from __future__ import annotations

from collections.abc import Iterable
from contextlib import suppress
from itertools import chain, islice
from typing import Final, NamedTuple

from msgspec.structs import replace

from gateway.http.api import ApiError
from gateway.registry.state import errors
from gateway.registry.state.configs import FORWARD, IMPORT, level_named
from gateway.registry.state.contracts import VERSION_PROPERTY, Metadata, check_rules, merge_layers, property_of
from gateway.registry.state.deletion import check_writable
from gateway.registry.state.drafts import Draft, RegisterSchemaRequest, lenient_draft
from gateway.registry.state.errors import invalid_schema
from gateway.registry.state.lookup import LATEST
from gateway.registry.state.records import (
    NUMBER_MAX,
    TENANT,
    Outcome,
    TopicRecord,
    Version,
    change,
    context_key,
    schema_key,
)
from gateway.registry.state.state import State
from gateway.registry.state.subjects import DEFAULT_CONTEXT, check_subject, context_of
from schemas import Schema
from schemas.errors import shown
from schemas.levels import Conflict, Level
from schemas.limits import MAX_INCOMPATIBILITIES

SENTENCES_MAX: Final = 5
"""Limits the plain-language summary that starts the error for an incompatible schema.

The summary has at most this many sentences about reserved fields, and at most this many about the conflict with an
earlier version. The error's details still list all reasons.
"""
RESERVED_PROPERTY: Final = "confluent:reserved"
RESERVED_PREFIX: Final = "$$"


class CompatibilityFailure(NamedTuple):
    reasons: str
    """Why the schema is incompatible, in plain words."""
    messages: list[str]
    """The incompatibilities, in the format of Confluent's registry."""


def registered(state: State, subject: str, request: RegisterSchemaRequest, normalizes: bool) -> Version | None:
    """Returns the subject's existing version that matches a registration request, or None if there is none.

    This changes nothing, so follower registries can call it too. Raises ApiError.
    """
    _check_request(subject, request)
    latest = state.latest(subject)
    if latest is None:
        return None
    draft = lenient_draft(state, subject, _complete_request(request, latest), normalizes)
    config = draft.config
    has_layers = (
        config.default_metadata or config.override_metadata or config.default_rule_set or config.override_rule_set
    )
    whole = draft.version if _imports(state, subject) else draft.inheriting()
    number = latest.version if request.version == LATEST else request.version
    for version in (whole,) if has_layers or whole == draft.version else (draft.version, whole):
        for found in draft.same(version):
            if number in (None, 0, found.version) and _id_of(request) in (None, found.id):
                return found
    if draft.may_be_stored_normalized:
        with suppress(ApiError):
            return registered(state, subject, request, normalizes=True)
    return None


def register(
    state: State, subject: str, request: RegisterSchemaRequest, normalizes: bool, *, keeps_text: bool = False
) -> Outcome[Version]:
    """Registers a schema, and returns its version and the records to write.

    There are no records if the schema is already registered. With `keeps_text`, an import is stored as it was sent,
    and not in canonical form, which would have another GUID. Raises ApiError.
    """
    known = registered(state, subject, request, normalizes)
    if known is not None:
        return Outcome(known)
    imports = _check_mode(state, subject, request)
    draft = Draft(state, subject, _complete_request(request, state.latest(subject)), normalizes, is_new=not imports)
    imported = draft.as_sent if keeps_text else draft.version
    new = _assign_version(state, imported if imports else draft.inheriting(), request, imports)
    if not imports and (failure := check_compatibility(state, draft, new, state.newest_first(subject))) is not None:
        raise ApiError(
            errors.INCOMPATIBLE,
            f'Schema being registered is incompatible with an earlier schema for subject "{subject}" '
            f"({failure.reasons}), details: [{', '.join(failure.messages)}]",
        )
    new = replace(new, id=_id_for(state, draft, new, _id_of(request)))
    # The new record comes first, so that readers know the id at every moment.
    return Outcome(
        new,
        [
            *_new_context_records(state, context_of(subject)),
            change(schema_key(new), new),
            *_superseded_tombstones(state, new),
        ],
    )


def check_compatibility(
    state: State, draft: Draft, new: Version, earlier: Iterable[Version]
) -> CompatibilityFailure | None:
    """Returns why a schema is incompatible with the `earlier` versions (newest first), or None. Raises ApiError."""
    config, earlier = draft.config, iter(earlier)
    newest = list(islice(earlier, 1))
    messages = breaches(draft.schema, new, next(iter(newest), None)) if config.validate_fields else []
    reasons = messages[:SENTENCES_MAX]
    if (conflict := _conflict_of(state, draft, new, chain(newest, earlier))) is not None:
        reasons.append(f"version {conflict.version}: {' '.join(conflict.sentences()[:SENTENCES_MAX])}")
        messages += conflict.messages()
    validates = "true" if config.validate_fields else "false"
    settings = f"{{validateFields: '{validates}', compatibility: '{config.compatibility_level}'}}"
    return CompatibilityFailure(" ".join(reasons), [*messages, settings]) if messages else None


def _conflict_of(state: State, draft: Draft, new: Version, earlier: Iterable[Version]) -> Conflict | None:
    """Returns the first incompatibility between `new` and one of the `earlier` versions, or None.

    The setting `compatibilityGroup` may name a metadata property. An earlier version is then compared only if it has
    the same value for that property as `new`.
    """
    group = draft.config.compatibility_group
    if group:
        earlier = (each for each in earlier if property_of(each.metadata, group) == property_of(new.metadata, group))
    level = Level(level_named(draft.config.compatibility_level or ""))
    lenient = (draft.config.compatibility_policy or "").upper() == "LENIENT"
    return state.parser.conflict(level, new, draft.schema, earlier, lenient)


def _check_request(subject: str, request: RegisterSchemaRequest) -> None:
    check_subject(subject)
    check_rules(request.rule_set)
    if request.schema_tags_to_add or request.schema_tags_to_remove or request.propagate_schema_tags:
        raise ApiError(errors.NOT_PERMITTED, "This registry does not edit tags: write them into the schema itself")


def _complete_request(request: RegisterSchemaRequest, latest: Version | None) -> RegisterSchemaRequest:
    """Adds the latest version's schema to a request that has only metadata or rules."""
    if latest is None or not request.is_empty or (request.metadata is None and request.rule_set is None):
        return request
    references = list(latest.references or ())
    return replace(request, schema=latest.schema, schema_type=latest.schema_type, references=references)


def _id_of(request: RegisterSchemaRequest) -> int | None:
    return None if request.id is None or request.id < 0 else request.id


def _imports(state: State, subject: str) -> bool:
    return state.mode_in(subject) in (IMPORT, FORWARD)


def _check_mode(state: State, subject: str, request: RegisterSchemaRequest) -> bool:
    """Raises ApiError if the subject's mode forbids this registration.

    Otherwise returns whether the registration is an import, which sets its own schema id.
    """
    check_writable(state, subject)
    imports = _imports(state, subject)
    if imports and _id_of(request) is None:
        raise ApiError(errors.NOT_PERMITTED, f"Subject {subject} is not in read-write mode: an import needs an id")
    if not imports and _id_of(request) is not None:
        raise ApiError(
            errors.NOT_PERMITTED, f"Subject {subject} is not in import mode, so the request cannot have an id"
        )
    return imports


def _assign_version(state: State, new: Version, request: RegisterSchemaRequest, imports: bool) -> Version:
    last = state.latest(new.subject, with_deleted=True)
    following = 1 if last is None else last.version + 1
    number = request.version if request.version is not None and request.version > 0 else following
    if number > NUMBER_MAX:
        raise ApiError(errors.INVALID_VERSION, f"A version can be {NUMBER_MAX} at most")
    if imports:
        taken = state.version(new.subject, number)
        if taken is not None and taken.id != request.id:
            raise ApiError(errors.NOT_PERMITTED, f"Version {number} of {new.subject} exists, with the id {taken.id}")
    elif number != following:
        raise errors.invalid_schema(f"Version is not one more than previous version: the next one is {following}.")
    elif request.version or property_of(new.metadata, VERSION_PROPERTY) is not None:
        new = replace(new, metadata=merge_layers(new.metadata, Metadata(properties={VERSION_PROPERTY: number})))
    return replace(new, version=number)


def _id_for(state: State, draft: Draft, new: Version, wanted: int | None) -> int:
    context = context_of(new.subject)
    equal = [each.id for each in draft.equals(new)]
    id = (equal[0] if equal else state.highest_ids.get(context, 0) + 1) if wanted is None else wanted
    if id > NUMBER_MAX:
        raise ApiError(errors.NOT_PERMITTED, f"An id can be {NUMBER_MAX} at most")
    if id not in equal and state.with_id(context, id) is not None:
        raise ApiError(
            errors.NOT_PERMITTED, f"Overwrite new schema with id {id} is not permitted: another schema has it"
        )
    return id


def _new_context_records(state: State, context: str) -> list[TopicRecord]:
    if context == DEFAULT_CONTEXT or context in state.recorded_contexts:
        return []
    return [change(context_key(context), {"tenant": TENANT, "context": context})]


def _superseded_tombstones(state: State, new: Version) -> list[TopicRecord]:
    """Returns tombstones for the soft-deleted versions that `new` makes redundant.

    These are the subject's earlier versions with the same schema id. A version gets no tombstone if another schema
    refers to it.
    """
    versions = state.uses(context_of(new.subject), new.id).get(new.subject, ())
    old = (each for each in versions if each.deleted and each.version < new.version and not state.referrers(each, True))
    return state.tombstones(map(schema_key, old))


def breaches(schema: Schema, new: Version, latest: Version | None) -> list[str]:
    """Returns a message for each violation of a subject's reserved field names. Raises ApiError.

    With the `validateFields` setting, a subject's metadata can reserve field names. A new version must neither use a
    reserved name nor drop a reservation.
    """
    for name in schema.field_names:
        if name.startswith(RESERVED_PREFIX):
            raise invalid_schema(f"The name of the field {shown(name)} begins with {RESERVED_PREFIX}.")
    reserved = _reserved_names(new)
    given_up = set() if latest is None else _reserved_names(latest) - reserved
    used = reserved.intersection(schema.field_names)
    return [
        *(f"The new schema no longer has {shown(name)} in {RESERVED_PROPERTY}." for name in sorted(given_up)),
        *(f"The new schema has the field {shown(name)}, which is in {RESERVED_PROPERTY}." for name in sorted(used)),
    ][:MAX_INCOMPATIBILITIES]


def _reserved_names(version: Version) -> set[str]:
    names = str(property_of(version.metadata, RESERVED_PROPERTY) or "")
    return {each.strip() for each in names.split(",")} - {""}
