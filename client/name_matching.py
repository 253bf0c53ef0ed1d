"""Matches the names and glob patterns that a user has typed against the names of a cluster's resources."""

from __future__ import annotations

from collections.abc import Collection, Iterable, Sequence
from typing import Final

from client.errors import ClientError
from protocol.internal_topics import is_hidden_from

_SIMILAR: Final = 0.6
"""The minimum similarity for a "did you mean" suggestion."""
NONE: Final = ": there are none, or none that this user may see"
_OF_PATTERNS: Final = frozenset("*?[")


class UnknownNameError(ClientError):
    """No topic, group or other resource has the name."""


def is_pattern(name: str) -> bool:
    return not _OF_PATTERNS.isdisjoint(name)


def match_names(wanted: Sequence[str], known: Collection[str], kind: str, *, with_internal: bool = False) -> list[str]:
    """Returns the names in `known` that match any item of `wanted`, sorted.

    An item is a name, or a pattern such as `order*`. If `wanted` is empty, everything matches. Raises UnknownNameError
    if an item matches nothing. `kind` is the noun for that error message, such as "topic".

    By default, `*` does not match an internal topic such as `__consumer_offsets`. The pattern must spell out the
    leading underscores, as in `__*`. With `with_internal`, internal topics match like any other topic.
    """
    from fnmatch import fnmatchcase

    if not wanted:
        return sorted(known)
    found: list[str] = []
    for each in wanted:
        if each in known:
            found.append(each)
        elif not is_pattern(each):
            raise unknown_name_error(each, known, kind)
        else:
            fitting = [name for name in known if fnmatchcase(name, each)]
            if kind.endswith("topic") and not with_internal:
                fitting = [name for name in fitting if not is_hidden_from(each, name)]
            if not fitting:
                raise UnknownNameError(f"No {kind} matches {each}")
            found += fitting
    return sorted(set(found))


def unknown_name_error(name: str, known: Iterable[str], kind: str) -> UnknownNameError:
    """Returns the error for an unknown name, with a "did you mean" suggestion from `known`."""
    names = list(known)
    why = did_you_mean(name, names) if names else NONE
    return UnknownNameError(f"There is no {kind} {name}{why}")


def did_you_mean(name: str, known: Iterable[str]) -> str:
    """Returns a "did you mean" hint to append to an error message, or an empty string if no known name is similar."""
    from difflib import get_close_matches  # slow to import, and needed only after a typo

    similar = get_close_matches(name, list(known), 1, _SIMILAR)
    return f"; did you mean {similar[0]}?" if similar else ""
