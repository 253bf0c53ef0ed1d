"""A problem and its remedy."""

from __future__ import annotations

from collections.abc import Iterable
from enum import Enum
from typing import Final, NamedTuple

from common.listing import some_of

NAMED_MAX: Final = 3


class Severity(Enum):
    CRITICAL = "critical"
    """Something does not work, or records may be lost."""
    WARNING = "warning"
    """It works now, but will stop soon or at the next failure."""
    NOTE = "note"
    """Advice, or a check that could not run. No problem is known."""


class Finding(NamedTuple):
    kind: str
    """A stable identifier for programs."""
    severity: Severity
    text: str
    remedy: str
    """The fix: where possible, a command or a configuration line to copy."""


def some(names: Iterable[object]) -> str:
    """Returns the first few names and the number of the rest."""
    return some_of(names, NAMED_MAX)
