"""Forms that check, register and delete schemas, and set compatibility levels."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any, Final

from client.errors import ClientError
from client.schemas.errors import RegistryRefusedError
from client.schemas.registry import AVRO, JSON, PROTOBUF, Definition, Reference
from gateway.console.changes.previews import Preview
from gateway.console.pages import address
from gateway.console.request_context import Fields, RequestContext
from gateway.console.views.lists import int_of
from gateway.console.views.schemas import changed_lines, level_of, spread
from schemas.levels import Level

TYPES: Final = {AVRO: "Avro", JSON: "JSON Schema", PROTOBUF: "Protobuf"}


def draft(context: RequestContext) -> Mapping[str, Any]:
    """Returns the template values of the form that registers a schema. It starts with the subject's latest schema."""
    registry, fields = context.serde.registry, context.fields
    if fields["subject"] and "schema" not in fields:
        latest = registry.version(fields["subject"])
        references = "\n".join(f"{each.name}={each.subject}:{each.version}" for each in latest.references or ())
        filled = {"schema": spread(latest), "type": latest.schema_type, "references": references}
        fields = Fields(fields | filled)
    return {"draft": fields, "types": TYPES}


def check(context: RequestContext) -> Preview | None:
    """Checks the entered schema. The preview shows its changed lines, or None if the subject is new."""
    if "schema" not in context.fields:
        return None
    registry, subject, definition = context.serde.registry, _subject(context.fields), _definition(context.fields)
    inputs = ("subject", "type", "schema", "references")
    try:
        latest = registry.version(subject)
    except RegistryRefusedError as error:
        if error.status != 404:
            raise
        registry.parsed(definition, subject)
        return Preview(None, inputs, state=None)
    if known := registry.look_up(subject, definition):
        raise ClientError(f"The subject already has this schema, as version {known.version}")
    verdict = registry.check(subject, definition)
    if not verdict.is_compatible:
        reasons = "; ".join(each.rstrip(".") for each in verdict.reasons) or "the registry gives no reason"
        raise ClientError(f"The schema is not compatible with the subject's earlier versions: {reasons}")
    return Preview(list(changed_lines(latest, definition)), inputs, state=(latest.version, latest.id))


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
