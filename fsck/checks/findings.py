"""What a check finds: where, what is wrong, and what can be done about it.

A file that is full of rubbish would give a finding for every few bytes. So of each file only the first are told, and
the rest are counted.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable
from enum import Enum
from typing import Final, NamedTuple

FINDINGS_OF_A_FILE_MAX: Final = 20


class FindingKind(Enum):
    DAMAGE = "damage"
    """Records or settings are lost, or will be at the next start; or a node will answer wrongly, or not start."""
    REPAIR = "repair"
    """The next start puts it right, and nothing is lost by that but what a crash has taken already."""
    NOTE = "note"
    """It is as it may be, and good to know."""


class Finding(NamedTuple):
    kind: FindingKind
    path: str
    problem: str
    remedy: str = ""
    """What whoever runs the node can do about it; empty where there is nothing to do."""
    position: int | None = None
    """Where in the file the trouble begins, in bytes."""
    offset: int | None = None
    """The first offset of the log that is affected."""


class Findings:
    """Collects findings, and hands each to `report` as it comes."""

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
        """Say how many more findings there are of a file that has been checked to its end."""
        for kind in FindingKind:
            count = self._of_file.pop((kind, path), 0) - FINDINGS_OF_A_FILE_MAX
            if count > 0:
                self._report(Finding(kind, path, f"{count} more places like these"))
