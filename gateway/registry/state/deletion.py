"""Deletes schema versions, subjects and schema contexts.

A soft deletion hides a version, but clients can still look the schema up by id. A version can be deleted permanently
only after a soft deletion, and its id is never reused.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

from msgspec.structs import replace

from gateway.http.api import ApiError
from gateway.registry.state import errors
from gateway.registry.state.lookup import missing, numbered
from gateway.registry.state.records import (
    CONFIG,
    DELETE_SUBJECT,
    MODE,
    NOOP,
    Deletion,
    HighestIds,
    Key,
    Outcome,
    TopicRecord,
    Version,
    change,
    context_key,
    schema_key,
    scope_key,
)
from gateway.registry.state.state import State
from gateway.registry.state.subjects import joined

_PERMANENTLY: Final = "Set permanent=true to delete permanently"
_SOFT_FIRST: Final = "was not deleted first before being permanently deleted"


def check_writable(state: State, scope: str) -> None:
    if state.mode_in(scope).startswith("READONLY"):
        name = f"Subject {scope}" if scope else "The registry"
        raise ApiError(errors.NOT_PERMITTED, f"{name} is in read-only mode")


def check_unreferenced(state: State, versions: Sequence[Version], with_deleted: bool) -> None:
    """Raises ApiError if any of `versions` is referenced by another schema. References among `versions` do not
    count."""
    going = {(each.subject, each.version) for each in versions}
    for version in versions:
        for other in state.referrers(version, with_deleted):
            if (other.subject, other.version) not in going:
                raise ApiError(
                    errors.REFERENCE_EXISTS,
                    "One or more references exist to the schema "
                    f"{{magic=1,keytype=SCHEMA,subject={version.subject},version={version.version}}}.",
                )


def erase_records(state: State, versions: Sequence[Version]) -> list[TopicRecord]:
    """Returns the `_schemas` records that delete `versions` permanently.

    The first record preserves the highest used ids. The versions are then deleted newest first, because a version may
    refer to an older one.
    """
    if not versions:
        return []
    highest = change(Key(keytype=NOOP), HighestIds(state.highest_ids))
    return [highest, *state.tombstones(schema_key(each) for each in reversed(versions))]


def delete_version(state: State, subject: str, number: int, is_permanent: bool) -> Outcome[int]:
    version = numbered(state, subject, number, with_deleted=True)
    if version is None:
        raise missing(state, subject, True, errors.no_version(number))
    name = f"Subject '{subject}' Version {version.version}"
    if version.deleted and not is_permanent:
        raise ApiError(errors.VERSION_SOFT_DELETED, f"{name} was soft deleted. {_PERMANENTLY}")
    check_writable(state, subject)
    check_unreferenced(state, [version], is_permanent)
    if not is_permanent:
        return Outcome(version.version, [change(schema_key(version), replace(version, deleted=True))])
    if not version.deleted:
        raise ApiError(errors.VERSION_NOT_SOFT_DELETED, f"{name} {_SOFT_FIRST}")
    is_last = len(state.subjects[subject]) == 1
    return Outcome(
        version.version, erase_records(state, [version]) + (_without_settings(state, subject) if is_last else [])
    )


def delete_subject(state: State, subject: str, is_permanent: bool) -> Outcome[list[int]]:
    versions = list(state.subjects.get(subject, {}).values())
    live = [each for each in versions if not each.deleted]
    if not versions:
        raise errors.no_subject(subject)
    if not live and not is_permanent:
        raise ApiError(errors.SUBJECT_SOFT_DELETED, f"Subject '{subject}' was soft deleted.{_PERMANENTLY}")
    check_writable(state, subject)
    check_unreferenced(state, versions if is_permanent else live, is_permanent)
    if not is_permanent:
        # Compaction keeps only the last such record, so it covers the versions that an earlier one has deleted.
        deletion = change(scope_key(DELETE_SUBJECT, subject), Deletion(subject, versions[-1].version))
        return Outcome([each.version for each in live], [deletion])
    if live:
        raise ApiError(errors.SUBJECT_NOT_SOFT_DELETED, f"Subject '{subject}' {_SOFT_FIRST}")
    return Outcome(
        [each.version for each in versions], erase_records(state, versions) + _without_settings(state, subject)
    )


def delete_context(state: State, context: str) -> Outcome[None]:
    if state.versions_in(joined(context)):
        raise ApiError(errors.CONTEXT_NOT_EMPTY, f"The context '{context}' has subjects: delete them permanently first")
    return Outcome(None, state.tombstones([context_key(context)] if context in state.recorded_contexts else []))


def _without_settings(state: State, subject: str) -> list[TopicRecord]:
    kinds = {MODE: subject in state.modes, CONFIG: subject in state.configs}
    return state.tombstones(scope_key(kind, subject) for kind, is_set in kinds.items() if is_set)
