"""The findings of `barnabas fsck`. Each has a location, a problem and a remedy.

A file full of garbage would yield a finding every few bytes. So only each file's first findings are reported, and the
rest are counted.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable
from enum import Enum
from typing import Final, NamedTuple

FINDINGS_OF_A_FILE_MAX: Final = 20


class FindingKind(Enum):
    DAMAGE = "damage"
    """Real damage.

    At least one of these applies:

    - Records or settings are lost, or the node's next start will lose them.
    - The node will return wrong data.
    - The node will fail to start.
    """
    REPAIR = "repair"
    """A problem that the node repairs by itself at its next start. The repair causes no further loss of data."""
    NOTE = "note"
    """A valid state that the operator may still want to know about."""


class Finding(NamedTuple):
    kind: FindingKind
    path: str
    problem: str
    remedy: str = ""
    """Advice for the operator; empty if there is nothing to do."""
    position: int | None = None
    """The byte position of the problem in the file."""
    offset: int | None = None
    """The first offset of the log that is affected."""


class Findings:
    """Collects the problems that `barnabas fsck` finds, and passes each one to the callback `report` immediately."""

    def __init__(self, report: Callable[[Finding], None]) -> None:
        self._report = report
        self._of_file: Counter[tuple[FindingKind, str]] = Counter()
        self.counts: Counter[FindingKind] = Counter()

    def add(
        self,
        kind: FindingKind,
        path: str,
        problem: str,
        remedy: str = "",
        *,
        position: int | None = None,
        offset: int | None = None,
    ) -> None:
        self.counts[kind] += 1
        self._of_file[kind, path] += 1
        if self._of_file[kind, path] <= FINDINGS_OF_A_FILE_MAX:
            self._report(Finding(kind, path, problem, remedy, position, offset))

    def end_of(self, path: str) -> None:
        """Finishes the check of one file. If the file had too many findings to list, this reports the number of
        unlisted findings.
        """
        for kind in FindingKind:
            count = self._of_file.pop((kind, path), 0) - FINDINGS_OF_A_FILE_MAX
            if count > 0:
                self._report(Finding(kind, path, f"{count} more places like these"))
