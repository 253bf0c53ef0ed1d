"""Counts the records of one partition that were deleted before a watched group had read them. Pure.

A commit below the log's start is no loss in itself, because consumers fetch long before they commit. So deleted offsets
count once the group's commit is overdue, or if a commit jumps over them. Compaction does not move the log's start.

Without members, nothing shows that a consumer was running between two commits. It is assumed that none was, and the
loss is uncertain. So is one of records that a member may have fetched.
"""

from __future__ import annotations

from typing import Final, NamedTuple

import msgspec

MARKERS_MAX: Final = 10
"""So many deleted offsets may all have been transaction markers, unless a search had found a record."""
JUMP_STEPS: Final = 2
"""A commit has skipped deleted offsets if they are more than so many times those of the commit before."""


class Loss(NamedTuple):
    offsets: int
    is_certain: bool


class DeletedRecords(msgspec.Struct, eq=False, gc=False):
    lost: int = 0
    """The offsets that a commit has skipped, and that are not yet reported."""
    is_lost_certain: bool = False
    pending: int = 0
    """The deleted offsets that the group may still commit."""
    has_record: bool = False
    """Whether a search had found a record among those."""
    has_record_without_members: bool = False
    """Whether such a record was deleted while the group had no members."""
    is_confirmed: bool = False
    """Whether they were pending at the sample before. Kafka Streams deletes what it has committed a moment ago."""
    pending_to: int = 0
    settled_to: int = 0
    """The offsets before this one are reported, or were deleted while the group was not watched."""
    step: int = 0
    """How far the last commit has moved, if it has left the group behind."""

    def note_commit(self, before: int, after: int, start: int, *, is_behind: bool, had_members: bool) -> None:
        """`start` is a log start offset that was read earlier than the commit `before` was last seen."""
        deleted = start - max(before, self.settled_to)
        has_jumped = self.step > 0 and after >= start and deleted > JUMP_STEPS * self.step
        # A commit of exactly the log's start is that of an application which deletes what it has processed.
        has_resumed = self.has_record_without_members and self.is_confirmed and after > self.pending_to
        skipped = max(0, deleted) if has_jumped or has_resumed else 0
        self.lost += skipped
        self.is_lost_certain = has_jumped or (has_resumed and had_members)
        self.step = max(0, after - before - skipped) if is_behind else 0
        self._settle(self.settled_to)

    def note_start(self, start: int, first_unread: int, *, is_readable: bool, has_members: bool) -> None:
        """`is_readable` says whether a record is known to be at `first_unread`."""
        self.is_confirmed = self.pending > 0
        if (count := start - max(first_unread, self.pending_to)) > 0:
            self.pending += count
            self.pending_to = start
            self.has_record |= is_readable
            self.has_record_without_members |= is_readable and not has_members

    def skip_to(self, start: int) -> None:
        """Ignores the deletions up to `start`, as while the group is not watched. Pending ones stay."""
        self.is_confirmed = self.pending > 0
        self.settled_to = self.pending_to = max(start, self.pending_to)

    def discard(self) -> None:
        self.lost = 0
        self._settle(self.pending_to)

    def take(self, *, is_commit_overdue: bool, had_members: bool) -> Loss:
        """Returns how many offsets are lost, each only once."""
        lost, self.lost = self.lost, 0
        is_certain = lost > 0 and self.is_lost_certain
        if is_commit_overdue and self.is_confirmed and (self.has_record or self.pending > MARKERS_MAX):
            lost += self.pending
            is_certain |= had_members and self.has_record_without_members
            self._settle(self.pending_to)
        return Loss(lost, is_certain)

    def _settle(self, offset: int) -> None:
        self.settled_to = self.pending_to = offset
        self.pending = 0
        self.has_record = self.has_record_without_members = self.is_confirmed = False
