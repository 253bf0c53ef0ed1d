"""The steps of a repair. Each can be described before it runs, and leaves valid files."""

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
    """The last lost offset, or None if the loss reaches to the unknown end of the log."""

    def __str__(self) -> str:
        if self.last_offset is None:
            return f"{self.topic_partition}: offset {self.first_offset} and later ones, if there were any"
        if self.last_offset == self.first_offset:
            return f"{self.topic_partition}: offset {self.first_offset}"
        return f"{self.topic_partition}: offsets {self.first_offset} to {self.last_offset}"


class UnrepairedDamage(NamedTuple):
    """Damage that is not repaired, with its remedy."""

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
        """The maximum number of bytes that the step writes, including the backup."""
        ...

    def run(self, archive: Archive) -> None:
        """Runs the step, first backing up the files that it changes in `archive`. Raises OSError and StorageError."""
        ...
