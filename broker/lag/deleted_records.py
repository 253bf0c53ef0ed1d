"""Counts how many records were deleted from one partition before a monitored group had read them. Does no I/O.

A committed offset below the log start offset does not prove a loss. A consumer may have fetched the records and not
committed them yet. So deleted offsets count as lost only if the group then fails to commit for too long, or if its next
commit skips them. Compaction is not counted, because it does not move the log start offset.

A loss is reported as either certain or uncertain. It is uncertain in these cases:

- A member may have fetched the records before they were deleted.
- The group has no members. A consumer can read and commit without being a member, so it may have fetched the records
  unnoticed. The deleted records are still counted as lost.
"""

from __future__ import annotations

from typing import Final, NamedTuple

import msgspec

MARKERS_MAX: Final = 10
"""If at most this many unread offsets were deleted, they are assumed to be transaction markers, and are not reported as
lost.

Consumers never receive markers, so deleting a marker loses nothing. The assumption is dropped if a real record is known
to be among the deleted offsets.
"""
JUMP_STEPS: Final = 2
"""A factor for guessing whether a consumer has skipped deleted records.

Suppose that records are deleted, and the group then commits an offset beyond them. The consumer has either processed
the records before their deletion, or skipped them. The guess is based on the consumer's pace. Say that the previous
commit advanced by 100 offsets. With a factor of 2, the consumer is assumed to have processed at most 200 offsets since
then. If more than 200 uncommitted offsets were deleted, they all count as skipped.
"""


class Loss(NamedTuple):
    offsets: int
    is_certain: bool


class DeletedRecords(msgspec.Struct, eq=False, gc=False):
    lost: int = 0
    """How many offsets the group's commits have skipped because the records were deleted. This number is reset to 0
    when the loss is reported.
    """
    is_lost_certain: bool = False
    pending: int = 0
    """The number of offsets that were deleted before the group's committed offset passed them. They are not counted as
    lost yet, because the group may have fetched them before the deletion."""
    has_record: bool = False
    """Whether the deleted offsets in `pending` are known to include a record that is not a transaction marker."""
    has_record_without_members: bool = False
    """Whether `pending` includes a real record that was deleted while the group had no members.

    A transaction marker is not a real record.
    """
    is_confirmed: bool = False
    """Whether `pending` was already above 0 before the latest sample of the log start offset.

    The offsets in `pending` are reported as lost only after this confirmation by a second sample. A single sample can
    mislead: Kafka Streams deletes records right after committing their offsets, and the sample may see the deletion but
    not yet the commit.
    """
    pending_to: int = 0
    settled_to: int = 0
    """Deletions below this offset do not count as new losses. They were already reported, or happened while the group
    was not monitored.
    """
    step: int = 0
    """The consumer's pace: how far the group's last commit advanced the committed offset. Offsets that were skipped
    because of a deletion do not count.

    The value is 0 if the group is keeping up with the producers. JUMP_STEPS is then not applied to the next commit.
    """

    def note_commit(self, before: int, after: int, start: int, *, is_behind: bool, had_members: bool) -> None:
        """Records that the committed offset moved from `before` to `after`. If the commit skipped deleted offsets, they
        are added to `lost`.

        `start` is the log start offset. The caller must have obtained this value while the committed offset was still
        `before`.
        """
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
        """Records a new log start offset. Offsets from `first_unread` up to `start` were deleted before the group
        committed them, and are added to `pending`.

        `is_readable` is True if the offset `first_unread` is known to have held a record that a consumer would receive,
        rather than, for example, a transaction marker.
        """
        self.is_confirmed = self.pending > 0
        if (count := start - max(first_unread, self.pending_to)) > 0:
            self.pending += count
            self.pending_to = start
            self.has_record |= is_readable
            self.has_record_without_members |= is_readable and not has_members

    def skip_to(self, start: int) -> None:
        """Records a new log start offset without counting the newly deleted records as lost.

        This is used, for example, for a group that is not being monitored. Earlier deletions stay counted in `pending`.
        """
        self.is_confirmed = self.pending > 0
        self.settled_to = self.pending_to = max(start, self.pending_to)

    def discard(self) -> None:
        self.lost = 0
        self._settle(self.pending_to)

    def take(self, *, is_commit_overdue: bool, had_members: bool) -> Loss:
        """Returns how many offsets were deleted before the group read them. Later calls do not count the same offsets
        again.

        The result's `is_certain` is False if a consumer may have fetched the records before their deletion.
        """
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
