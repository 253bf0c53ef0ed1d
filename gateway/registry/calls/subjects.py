"""The registry's API calls under `/subjects` and `/compatibility`."""

from __future__ import annotations

from typing import Any

from gateway.http.api import ApiError, Response
from gateway.registry.calls.call import Call
from gateway.registry.state import deletion, drafts, errors, registration
from gateway.registry.state.lookup import LATEST, by_metadata, by_number, numbered, subjects_with
from gateway.registry.state.records import Outcome, Version
from gateway.registry.state.subjects import ALL_CONTEXTS, DEFAULT_CONTEXT, within


def listing(call: Call) -> list[str]:
    prefix = call.request.text("subjectPrefix")
    everywhere = prefix is None and call.context == DEFAULT_CONTEXT
    found = subjects_with(call.state, ALL_CONTEXTS if everywhere else within(call.context, prefix or ""))
    is_deleted_only = call.request.flag("deletedOnly")
    if call.with_deleted and not is_deleted_only:
        return call.page(found)
    return call.page(each for each in found if (call.state.latest(each) is None) == is_deleted_only)


def versions(call: Call) -> list[int]:
    subject, is_deleted_only = call.subject, call.request.flag("deletedOnly")
    if call.state.latest(subject, call.with_deleted or is_deleted_only) is None:
        raise errors.no_subject(subject)
    found = call.state.subjects[subject].values()
    if call.request.flag("deletedAsNegative"):
        return call.page(-each.version if each.deleted else each.version for each in found)
    shown = {True} if is_deleted_only else {False, call.with_deleted}
    return call.page(each.version for each in found if each.deleted in shown)


def version(call: Call) -> dict[str, Any]:
    return call.whole(by_number(call.state, call.subject, call.number, call.with_deleted))


def text(call: Call) -> Response:
    return Response(200, call.text_of(by_number(call.state, call.subject, call.number, call.with_deleted)).encode())


def referrers(call: Call) -> list[int]:
    found = by_number(call.state, call.subject, call.number, with_deleted=True)
    return call.page(sorted({each.id for each in call.state.referrers(found, call.with_deleted)}))


def with_metadata(call: Call) -> dict[str, Any]:
    query = call.request.query
    wanted = dict(zip(query.get("key", ()), query.get("value", ()), strict=False))
    return call.whole(by_metadata(call.state, call.subject, wanted, call.with_deleted))


def look_up(call: Call) -> dict[str, Any]:
    return call.whole(
        drafts.look_up(call.state, call.subject, call.schema_request(), call.normalizes, call.with_deleted)
    )


def registered(call: Call) -> dict[str, Any] | None:
    schema_request = call.schema_request()
    found = registration.registered(call.state, call.subject, schema_request, call.normalizes)
    return None if found is None else _receipt(call, schema_request, found)


def register(call: Call) -> Outcome[dict[str, Any]]:
    schema_request = call.schema_request()
    new, changes = registration.register(
        call.state, call.subject, schema_request, call.normalizes, keeps_text=call.request.flag("asStored")
    )
    return Outcome(_receipt(call, schema_request, new), changes)


def _receipt(call: Call, schema_request: drafts.RegisterSchemaRequest, stored: Version) -> dict[str, Any]:
    """Builds the response to a schema registration: either the whole stored version, or only its schema id.

    The whole version is returned in two cases:

    - The client accepts the response fields that newer registries have added.
    - The stored metadata or rules differ from those in the request. Clients have to apply the stored rules to their
      data, so even an old client must receive them.
    """
    if call.takes_new_fields or (stored.metadata, stored.rule_set) != (
        schema_request.metadata,
        schema_request.rule_set,
    ):
        return {"id": stored.id, "version": stored.version, **call.content_of(stored)}
    return {"id": stored.id}


def delete_version(call: Call) -> Outcome[int]:
    return deletion.delete_version(call.state, call.subject, call.number, call.request.flag("permanent"))


def delete_subject(call: Call) -> Outcome[list[int]]:
    return deletion.delete_subject(call.state, call.subject, call.request.flag("permanent"))


def check(call: Call) -> dict[str, Any]:
    state, is_verbose = call.state, call.request.flag("verbose")
    earlier, schema_request = _versions_to_compare(call), call.schema_request()
    try:
        draft = drafts.Draft(state, call.subject, schema_request, call.normalizes, is_new=True)
        failure = registration.check_compatibility(state, draft, draft.inheriting(), earlier)
        messages = [] if failure is None else failure.messages
    except ApiError as error:
        if not is_verbose:
            raise
        messages = [str(error)]
    return {"is_compatible": not messages, "messages": messages} if is_verbose else {"is_compatible": not messages}


def _versions_to_compare(call: Call) -> list[Version]:
    if "version" not in call.request.names:
        return list(call.state.newest_first(call.subject))
    found = numbered(call.state, call.subject, call.number)
    if found is None and call.number != LATEST:
        raise errors.no_version(call.number)
    return [] if found is None else [found]
