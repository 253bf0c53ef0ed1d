"""The Raft quorum as the controller knows it."""

from __future__ import annotations

from typing import Protocol

from raft.records import DataBatch


class MetadataQuorum(Protocol):
    @property
    def log_end_offset(self) -> int:
        """The offset of the next record. Records that are scheduled and not written yet count."""
        ...

    @property
    def kraft_version(self) -> int: ...

    def schedule_append(self, epoch: int, batch: DataBatch) -> int:
        """Schedules the batch for writing and returns the offset of its last record. Raises NotLeader."""
        ...

    def upgrade_kraft_version(self, epoch: int, kraft_version: int, validate_only: bool) -> None:
        """Raises ApiError if a voter does not support the level."""
        ...
