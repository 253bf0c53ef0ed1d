"""The private API call behind `barnabas cluster keep-replica`, which repairs a partition whose replicas have different
records.

The operator chooses the replica to keep, and that replica leads the partition. The call then makes a follower copy its
whole log again from the leader. If the leader has records that are missing from tiered storage, the call also makes the
leader save a copy of them.

The command repeats the call to learn the progress. Each call names a leader epoch, and the copy is tied to that epoch.
So an old or repeated call is harmless after a leader change. It cannot make a follower copy from a replica that the
operator has not chosen.
"""

from __future__ import annotations

from enum import StrEnum

import msgspec

from protocol.ids import Uuid

OffsetRange = tuple[int, int]
"""An inclusive range of offsets: (first, last)."""


class RecopyLog(msgspec.Struct, frozen=True, kw_only=True, tag=True):
    topic_id: Uuid
    partition: int
    offset: int
    """An offset that the leader's log is known to contain, unless retention has removed it."""
    leader_id: int
    leader_epoch: int
    starts: bool = False
    """Whether the follower should start to copy its log again from the leader.

    Nothing is started if a copy for this leader epoch is already running or done.
    """
    is_chosen: bool = False
    """Whether the operator has chosen the current leader as the replica to keep.

    A call to any broker may have this flag. If a call to the leader has both this flag and `starts`, the leader
    compares its log with the segments in tiered storage.
    """
    discards: bool = False
    """Whether the operator gave `--discard` to `barnabas cluster keep-replica`. Brokers read this only through
    `lets_reassignment_delete_log` and `lets_leader_skip_saving`.
    """

    @property
    def lets_reassignment_delete_log(self) -> bool:
        """Whether a reassignment in this leader epoch may delete a follower's log that differs from the leader's."""
        return self.discards and not self.is_chosen

    @property
    def lets_leader_skip_saving(self) -> bool:
        """Whether the leader may continue a replica repair without saving a copy of some records.

        Normally the leader first saves the records that it has, but that are missing from tiered storage. If this
        property is True, the leader skips that step when its disk has no room for the copy.
        """
        return self.discards and self.is_chosen


class RecopyState(StrEnum):
    IDLE = "idle"
    COPYING = "copying"
    DONE = "done"
    FAILED = "failed"


class RecopyReply(msgspec.Struct, frozen=True, kw_only=True):
    state: str = RecopyState.IDLE
    problem: str | None = None
    """Why copying the leader's log has failed, or why it cannot start at the moment."""
    log_dir: str = ""
    size_bytes: int = 0
    usable_bytes: int | None = None
    """The space in `log_dir` that a new copy of the partition's log may use; None if it is unknown."""
    copied_bytes: int = 0
    stray_path: str | None = None
    """The path to which `barnabas cluster keep-replica` has saved data on this broker. For a follower, the data is its
    old log. For a leader, it is the records that the leader has set aside.

    None until the broker has finished copying.
    """
    is_tiered: bool = False
    has_backup: bool = False
    stores_choices: bool = False
    """Whether the broker supports the fields `is_chosen` and `discards` of the `RecopyLog` call. Release 0.6 ignores
    both, and leaves this False.
    """
    wrong_offsets: tuple[OffsetRange, ...] = ()
    """The offset ranges in which tiered storage has different records than the leader."""
    unchecked_offsets: tuple[OffsetRange, ...] = ()
    """The offset ranges that could not be compared, because either tiered storage or the leader's log was
    unreadable.
    """
