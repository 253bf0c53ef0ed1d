"""Finds schema versions by number, id or metadata.

If a subject's name has no context prefix, the default schema context is searched first, and then all other contexts, as
in Confluent's registry.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from typing import Final

from gateway.http.api import ApiError
from gateway.registry.state.contracts import property_of
from gateway.registry.state.errors import no_schema, no_subject, no_version
from gateway.registry.state.records import Version
from gateway.registry.state.state import State
from gateway.registry.state.subjects import ALL_CONTEXTS, DEFAULT_CONTEXT, context_of, joined, split

LATEST: Final = -1


def namesakes(state: State, subject: str) -> Iterator[str]:
    """Yields `subject`. If `subject` is in the default schema context, this function also yields the subject of the
    same name in every other context.
    """
    yield subject
    if subject and context_of(subject) == DEFAULT_CONTEXT:
        yield from (joined(context, subject) for context in state.contexts()[1:])


def missing(state: State, subject: str, with_deleted: bool, otherwise: ApiError) -> ApiError:
    """Returns the error for a failed lookup: "subject not found" if the subject has no versions, else `otherwise`."""
    return no_subject(subject) if state.latest(subject, with_deleted) is None else otherwise


def numbered(state: State, subject: str, number: int, with_deleted: bool = False) -> Version | None:
    """Returns version `number` of a subject, or None if there is no such version.

    If `number` is LATEST, the result is never a deleted version, even with `with_deleted`.
    """
    found = state.latest(subject) if number == LATEST else state.version(subject, number)
    return found if found is not None and (with_deleted or not found.deleted) else None


def by_number(state: State, subject: str, number: int, with_deleted: bool) -> Version:
    for each in namesakes(state, subject):
        if (found := numbered(state, each, number, with_deleted)) is not None:
            return found
    raise missing(state, subject, with_deleted, no_version(number))


def by_id(state: State, id: int, subject: str) -> Version:
    """Returns a version with this schema id, preferably of `subject`. Raises ApiError if there is none.

    `subject` determines the schema context in which the id is looked up. It may also name only a context, such as
    `:.team:`.
    """
    for each in namesakes(state, subject):
        if versions := state.uses(context_of(each), id).get(each):
            return versions[-1]
    if (found := state.with_id(context_of(subject), id)) is None:
        raise no_schema(id)
    return found


def by_metadata(state: State, subject: str, wanted: Mapping[str, str], with_deleted: bool) -> Version:
    for each in state.newest_first(subject, with_deleted):
        if each.metadata is not None and all(property_of(each.metadata, key) == wanted[key] for key in wanted):
            return each
    raise missing(state, subject, with_deleted, no_schema())


def subjects_with(state: State, prefix: str) -> list[str]:
    """Returns the subjects that start with `prefix`, in sorted order and including soft-deleted subjects.

    If `prefix` begins with `:*:`, all schema contexts are searched.
    """
    if prefix.startswith(ALL_CONTEXTS):
        start = prefix.removeprefix(ALL_CONTEXTS)
        return sorted(each for each in state.subjects if split(each)[1].startswith(start))
    context = context_of(prefix)
    return sorted(each for each in state.subjects if each.startswith(prefix) and context_of(each) == context)
