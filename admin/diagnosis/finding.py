"""One thing that is wrong, and what to do about it."""

from __future__ import annotations

from collections.abc import Iterable
from enum import Enum
from typing import Final, NamedTuple

from client.listing import some_of

NAMED_MAX: Final = 3


class Severity(Enum):
    CRITICAL = "critical"
    """Something does not work, or records may be lost."""
    WARNING = "warning"
    """It works, and will not for long, or not if one more thing fails."""
    NOTE = "note"
    """It could not be looked at. Nothing is known to be wrong."""


class Finding(NamedTuple):
    kind: str
    """A name for programs, which stays the same."""
    severity: Severity
    text: str
    remedy: str
    """What to do: a command to copy, or the line of a file, wherever there is one."""


def some(names: Iterable[object]) -> str:
    """Returns the first of the names, and how many more there are."""
    return some_of(names, NAMED_MAX)
