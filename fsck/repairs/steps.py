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
    """None means up to the unknown end of the log."""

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
        """The log directory in which it works."""
        ...

    @property
    def path(self) -> str: ...

    @property
    def text(self) -> str:
        """Its description, printed as `FILE: <text>`."""
        ...

    @property
    def lost(self) -> Sequence[LostRecords]: ...

    @property
    def notes(self) -> Sequence[str]:
        """Warnings that the operator must see first."""
        ...

    @property
    def size(self) -> int:
        """The maximum number of bytes that it writes, including the backup."""
        ...

    def run(self, archive: Archive) -> None:
        """Raises OSError and StorageError."""
        ...
