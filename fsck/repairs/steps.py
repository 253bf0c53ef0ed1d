"""The steps of a repair. Each step can be described to the operator before it runs, and leaves the files in a valid
state.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import NamedTuple, Protocol

from fsck.repairs.archive import Archive
from protocol.ids import TopicPartition


class LostRecords(NamedTuple):
    """Unreadable records, which the repair discards."""

    topic_partition: TopicPartition
    first_offset: int
    last_offset: int | None
    """The last lost offset. None if everything up to the end of the log is lost, and that end is unknown."""

    def __str__(self) -> str:
        if self.last_offset is None:
            return f"{self.topic_partition}: offset {self.first_offset} and later ones, if there were any"
        if self.last_offset == self.first_offset:
            return f"{self.topic_partition}: offset {self.first_offset}"
        return f"{self.topic_partition}: offsets {self.first_offset} to {self.last_offset}"


class UnrepairedDamage(NamedTuple):
    """Damage that `barnabas fsck` does not repair, with advice for the operator."""

    path: str
    problem: str
    remedy: str


class Step(Protocol):
    @property
    def directory(self) -> str:
        """The log directory in which the step works."""
        ...

    @property
    def path(self) -> str: ...

    @property
    def text(self) -> str:
        """The step's description, printed as `FILE: <text>`."""
        ...

    @property
    def lost(self) -> Sequence[LostRecords]: ...

    @property
    def notes(self) -> Sequence[str]:
        """Warnings that the operator must see before the step runs."""
        ...

    @property
    def size(self) -> int:
        """How many bytes the step writes at most. This includes the backup copies of changed files."""
        ...

    def run(self, archive: Archive) -> None:
        """Runs the step, after saving copies of the affected files in `archive`. Raises OSError and StorageError."""
        ...
