"""Which of the things in a cluster are meant by the names and patterns of a command line."""

from __future__ import annotations

from collections.abc import Collection, Iterable, Sequence
from typing import Final

from client.errors import ClientError
from client.topics import INTERNAL

_SIMILAR: Final = 0.6
"""How similar a name must be to have been meant."""
NONE: Final = ": there are none, or none that this user may see"
_OF_PATTERNS: Final = frozenset("*?[")


class UnknownNameError(ClientError):
    """There is nothing of such a name."""


def is_pattern(name: str) -> bool:
    return not _OF_PATTERNS.isdisjoint(name)


def match_names(wanted: Sequence[str], known: Collection[str], kind: str, *, with_internal: bool = False) -> list[str]:
    """Returns what is meant, in order: names as they are, and what fits patterns such as `order*`.

    Nothing wanted means all that is known. Kafka's own topics only fit patterns that begin like them, unless
    `with_internal` says otherwise. `kind` says what they are, as in "topic". Raises Unknown."""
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
            hidden = () if with_internal or each.startswith("__") else INTERNAL
            fitting = [name for name in known if name not in hidden and fnmatchcase(name, each)]
            if not fitting:
                raise UnknownNameError(f"No {kind} fits {each}")
            found += fitting
    return sorted(set(found))


def unknown_name_error(name: str, known: Iterable[str], kind: str) -> UnknownNameError:
    """Returns the error for a name that is not known, with the one that may have been meant."""
    names = list(known)
    why = did_you_mean(name, names) if names else NONE
    return UnknownNameError(f"There is no {kind} {name}{why}")


def did_you_mean(name: str, known: Iterable[str]) -> str:
    """Returns the end of a sentence: the name that is most like this one, or nothing."""
    from difflib import get_close_matches  # slow to import, and for those alone who have made a mistake

    similar = get_close_matches(name, list(known), 1, _SIMILAR)
    return f"; did you mean {similar[0]}?" if similar else ""
