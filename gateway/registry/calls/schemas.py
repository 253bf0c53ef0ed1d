"""The registry's API calls under `/schemas`, `/contexts` and `/associations`."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Any, Final

from gateway.http.api import NO_CONTENT, ApiError, Response
from gateway.registry.calls.call import Call
from gateway.registry.state import deletion, errors
from gateway.registry.state.lookup import by_id, subjects_with
from gateway.registry.state.records import Outcome, Version
from gateway.registry.state.subjects import context_named, context_of, within
from schemas import SCHEMA_TYPES

LISTED: Final = 1000
"""How many schemas `GET /schemas` returns if the request sets no limit."""
_OWN_FIELDS: Final = ("tenant", "createTs")
"""The fields of an association that API responses leave out.

An association links a subject to a resource such as a topic, and is stored in `_schemas`.
"""


def _find_version(call: Call) -> Version:
    subject = within(call.context, call.request.text("subject") or "")
    return by_id(call.state, call.id, call.state.behind_alias(subject))


def schema(call: Call) -> dict[str, Any]:
    version = _find_version(call)
    fields = call.content_of(version)
    if call.takes_new_fields and call.request.text("subject"):
        fields = {"subject": version.subject, "version": version.version, **fields}
    if call.request.flag("fetchMaxId"):
        fields["maxId"] = call.state.highest_ids[context_of(version.subject)]
    if call.request.flag("includeSubjects"):  # Karapace has this option.
        fields["subjects"] = subjects(call)
    return fields


def text(call: Call) -> Response:
    return Response(200, call.text_of(_find_version(call)).encode())


def _uses(call: Call) -> list[tuple[str, int]]:
    found = _find_version(call)
    uses = call.state.uses(context_of(found.subject), found.id)
    with_deleted = call.with_deleted
    return [(subject, each.version) for subject in uses for each in uses[subject] if with_deleted or not each.deleted]


def versions(call: Call) -> list[dict[str, Any]]:
    return [{"subject": subject, "version": number} for subject, number in call.page(_uses(call))]


def subjects(call: Call) -> list[str]:
    return call.page(dict.fromkeys(subject for subject, _ in _uses(call)))


def by_guid(call: Call) -> dict[str, Any]:
    guid = call.request.names["guid"].lower()
    versions = call.state.with_guid(guid)
    if not versions:
        raise errors.no_schema(guid)
    return {"guid": guid, **call.content_of(versions[0])}


def ids_of_guid(call: Call) -> list[dict[str, Any]]:
    found = call.state.with_guid(call.request.names["guid"].lower())
    return [
        {"context": context, "id": id} for context, id in sorted((context_of(each.subject), each.id) for each in found)
    ]


def types(call: Call) -> list[str]:
    return sorted(SCHEMA_TYPES)


def listing(call: Call) -> list[dict[str, Any]]:
    rule_type = call.request.text("ruleType")
    found = _list_versions(call)
    if rule_type:
        found = (
            each for each in found if each.rule_set and any(rule.type == rule_type for rule in each.rule_set.rules())
        )
    aliases: dict[str, list[str]] = {}
    for scope in sorted(call.state.configs) if call.request.flag("aliases") else ():
        if (subject := call.state.behind_alias(scope)) != scope:
            aliases.setdefault(subject, []).append(scope)
    return [
        call.whole(each) | ({"aliases": aliases[each.subject]} if each.subject in aliases else {})
        for each in call.page(found, LISTED)
    ]


def _list_versions(call: Call) -> Iterator[Version]:
    with_deleted, is_latest_only = call.with_deleted, call.request.flag("latestOnly")
    for subject in subjects_with(call.state, within(call.context, call.request.text("subjectPrefix") or "")):
        found = list(call.state.newest_first(subject, with_deleted))
        yield from found[:1] if is_latest_only else reversed(found)


def contexts(call: Call) -> list[str]:
    prefix = call.request.text("contextPrefix") or ""
    return call.page(each for each in call.state.contexts() if each.startswith(prefix))


def delete_context(call: Call) -> Outcome[Response]:
    return Outcome(NO_CONTENT, deletion.delete_context(call.state, context_named(call.request.names["name"])).changes)


def associations(call: Call) -> list[dict[str, Any]]:
    """Lists the associations between subjects and resources such as topics.

    A serializer calls this to find the subject for a topic. If the topic has no association, the serializer uses the
    subject `{topic}-value`.

    This registry only reads associations, and never creates them. The reason is that it may share `_schemas` with
    version 7 of Confluent's registry. That version would stop reading `_schemas` at the first association record.
    """
    request = call.request
    wanted = {name: [value] for name, value in request.names.items() if name.startswith("resource") and value != "-"}
    wanted |= {
        name: request.query[name] for name in ("resourceType", "associationType", "lifecycle") if name in request.query
    }
    if "subject" in request.names:
        wanted["subject"] = [call.subject]
    found = (
        each for each in call.state.associations.values() if all(each.get(name) in wanted[name] for name in wanted)
    )
    return [{name: value for name, value in each.items() if name not in _OWN_FIELDS} for each in call.page(found)]


def change_associations(call: Call) -> None:
    raise ApiError(errors.NOT_PERMITTED, "This registry serves the associations in its topic, and does not change them")
