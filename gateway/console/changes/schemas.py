"""Forms that check, register and delete schemas, and set compatibility levels."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Any, Final, NamedTuple

from client.errors import ClientError
from client.schemas.errors import RegistryRefusedError
from client.schemas.registry import AVRO, JSON, PROTOBUF, Definition, Reference, Registry, Verdict
from gateway.console.changes.previews import Preview
from gateway.console.pages import address
from gateway.console.request_context import Fields, RequestContext
from gateway.console.views.lists import int_of
from gateway.console.views.schemas import changed_lines, level_of, spread
from schemas import levels
from schemas.errors import InvalidSchemaError
from schemas.levels import Level

TYPES: Final = {AVRO: "Avro", JSON: "JSON Schema", PROTOBUF: "Protobuf"}
CONFLICTS_MAX: Final = 10
_CLOSED_MODES: Final = ("READONLY", "READONLY_OVERRIDE", "IMPORT")


def draft(context: RequestContext) -> Mapping[str, Any]:
    """Returns the template values of the form that registers a schema. It starts with the subject's latest schema."""
    registry, fields = context.serde.registry, context.fields
    if fields["subject"] and "schema" not in fields:
        latest = registry.version(fields["subject"])
        references = "\n".join(f"{each.name}={each.subject}:{each.version}" for each in latest.references or ())
        filled = {"schema": spread(latest), "type": latest.schema_type, "references": references}
        fields = Fields(fields | filled)
    return {"draft": fields, "types": TYPES}


class CheckedSchema(NamedTuple):
    version: int
    """The number that the schema will get."""
    level: str | None
    """The subject's compatibility level. None for a subject without versions, or if the login may not read it."""
    lines: list[tuple[str, str]]
    """The difference from the latest version."""
    conflicts: list[str]
    """What breaks for readers of the latest version's records. Only the level NONE accepts that."""


def check(context: RequestContext) -> Preview | None:
    """Raises ClientError if the registry would not register the entered schema."""
    if "schema" not in context.fields:
        return None
    registry, subject, definition = context.serde.registry, _subject(context.fields), _definition(context.fields)
    if (mode := registry.mode(subject)) in _CLOSED_MODES:
        raise ClientError(f"The subject is in the mode {mode}, so it accepts no new schema")
    versions = _list_versions(registry, subject, deleted=False)
    if not versions:
        registry.parsed(definition, subject, is_new=True)  # Some registries check nothing without a version.
    elif known := registry.look_up(subject, definition):
        raise ClientError(f"The subject already has this schema, as version {known.version}")
    level = _read_level(registry, subject) if versions else None
    try:
        verdict = registry.check(subject, definition)
    except RegistryRefusedError as error:
        if versions or error.status not in (404, 405):
            raise
        verdict = Verdict(True, [])
    if not verdict.is_compatible:
        reasons = _list_conflicts(registry, subject, definition, level, versions) or verdict.reasons
        text = "; ".join(each.rstrip(".") for each in reasons) or "the registry gives no reason"
        problem = "is not compatible with the subject's earlier versions" if versions else "is not valid"
        raise ClientError(f"The schema {problem}: {text}")
    number = max(_list_versions(registry, subject, deleted=True), default=0) + 1
    latest = registry.version(subject, versions[-1]) if versions else None
    lines = list(changed_lines(latest, definition)) if latest else []
    conflicts = _list_conflicts(registry, subject, definition, "BACKWARD", versions) if level == "NONE" else []
    checked = CheckedSchema(number, level, lines, conflicts)
    return Preview(checked, ("subject", "type", "schema", "references"), (number, level, latest and latest.id))


def _list_versions(registry: Registry, subject: str, *, deleted: bool) -> list[int]:
    try:
        return registry.versions(subject, deleted=deleted)
    except RegistryRefusedError as error:
        if error.status != 404:
            raise
        return []


def _read_level(registry: Registry, subject: str) -> str | None:
    try:
        return registry.effective_level(subject)
    except RegistryRefusedError:
        return None


def _list_conflicts(
    registry: Registry, subject: str, definition: Definition, level: str | None, versions: Sequence[int]
) -> list[str]:
    """Compares the schemas here, because a registry's own messages name neither the field nor its types."""
    if level is None or level not in Level:
        return []
    earlier = ((each, registry.parsed(registry.version(subject, each), subject)) for each in reversed(versions))
    try:
        conflict = levels.check(Level(level), registry.parsed(definition, subject, is_new=True), earlier)
    except ClientError, InvalidSchemaError:
        return []
    return conflict.sentences()[:CONFLICTS_MAX] if conflict else []


def register(context: RequestContext) -> str:
    subject = _subject(context.fields)
    context.serde.registry.register(subject, _definition(context.fields))
    return address("/schema", {"subject": subject})


def _subject(fields: Fields) -> str:
    if not fields["subject"].strip():
        raise ClientError("A schema needs a subject, such as orders-value for the values of the topic orders")
    return fields["subject"].strip()


def _definition(fields: Fields) -> Definition:
    references = tuple(_reference(line.strip()) for line in fields["references"].splitlines() if line.strip())
    return Definition(fields["schema"].replace("\r\n", "\n"), fields["type"] or AVRO, references or None)


def _reference(line: str) -> Reference:
    name, _, place = line.partition("=")
    subject, _, version = place.rpartition(":")
    if not name or not subject or not (number := int_of(version, 0)):
        raise ClientError(f"{line!r} is not a reference: write NAME=SUBJECT:VERSION, each on its own line")
    return Reference(name.strip(), subject.strip(), number)


def level(context: RequestContext) -> Mapping[str, Any]:
    """Returns the template values of the form that sets a compatibility level.

    The level applies to the given subject. Without a subject, it applies to the whole registry.
    """
    registry = context.serde.registry
    return {
        "own": registry.level(context.fields["subject"] or None),
        "usual": level_of(registry, None),
        "levels": Level,
    }


def set_level(context: RequestContext) -> str:
    registry, subject = context.serde.registry, context.fields["subject"] or None
    if context.fields["level"]:
        registry.set_level(context.fields["level"], subject)
    elif subject is not None and registry.level(subject) is not None:
        registry.unset_level(subject)
    return "/schemas" if subject is None else address("/schema", {"subject": subject})


def preview_deletion(context: RequestContext) -> Preview:
    versions = context.serde.registry.versions(context.fields["subject"] or _subject(context.fields))
    return Preview(len(versions), ("subject", "version"), versions)


def delete(context: RequestContext) -> str:
    """Deletes a schema version, or the whole subject if no version is given.

    A permanent deletion is preceded by a soft deletion.
    """
    registry, fields = context.serde.registry, context.fields
    subject, version = fields["subject"] or _subject(fields), fields["version"]
    has_others = bool(version) and len(registry.versions(subject)) > 1
    for permanent in (False, True) if fields["permanent"] else (False,):
        if version:
            registry.delete_version(subject, int_of(version, 0), permanent=permanent)
        else:
            registry.delete_subject(subject, permanent=permanent)
    return address("/schema", {"subject": subject}) if has_others else "/schemas"
