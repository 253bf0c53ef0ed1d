"""What a repair consists of: steps that can be told before they are done, each of which leaves sound files."""

from __future__ import annotations

from collections.abc import Sequence
from typing import NamedTuple, Protocol

from fsck.repairs.archive import Archive
from protocol.ids import TopicPartition


class LostRecords(NamedTuple):
    """Records that nobody can read any more, and that are gone after the repair."""

    topic_partition: TopicPartition
    first_offset: int
    last_offset: int | None
    """None: up to the end of the log, wherever that was."""

    def __str__(self) -> str:
        if self.last_offset is None:
            return f"{self.topic_partition}: offset {self.first_offset} and later ones, if there were any"
        if self.last_offset == self.first_offset:
            return f"{self.topic_partition}: offset {self.first_offset}"
        return f"{self.topic_partition}: offsets {self.first_offset} to {self.last_offset}"


class UnrepairedDamage(NamedTuple):
    """Damage that is not mended, and what to do about it."""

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
        """What it does, as in `FILE: <text>`."""
        ...

    @property
    def lost(self) -> Sequence[LostRecords]: ...

    @property
    def notes(self) -> Sequence[str]:
        """What else whoever runs the node has to know before."""
        ...

    @property
    def size(self) -> int:
        """How many bytes it writes at most, with the copy."""
        ...

    def run(self, archive: Archive) -> None:
        """Do it. Raises OSError and StorageError."""
        ...
