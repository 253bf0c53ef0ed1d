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
    """Whether the operator has chosen to keep the current leader's replica, with `barnabas cluster keep-replica`.

    Any broker that receives this flag records the choice. If `starts` is set too, a follower copies the leader's log as
    usual, whereas the leader compares its own log with the segments in tiered storage.
    """
    discards: bool = False
    """Whether the operator has allowed records to be discarded, by passing `--discard` to `barnabas cluster
    keep-replica`.

    Which records may be discarded depends on `is_chosen`. So brokers do not read this field directly, but use the
    properties `lets_reassignment_delete_log` and `lets_leader_skip_saving`.
    """

    @property
    def lets_reassignment_delete_log(self) -> bool:
        """Whether the broker may delete its log when a reassignment moves the replica to another broker.

        Normally the broker keeps the log if its records are known to differ from another replica's, because the
        operator may still want them. The permission to delete the log is valid only in this call's leader epoch.
        """
        return self.discards and not self.is_chosen

    @property
    def lets_leader_skip_saving(self) -> bool:
        """Whether the leader may give up some of its records if its disk has no room to save a copy of them.

        During `barnabas cluster keep-replica`, the leader may turn out to have records that are missing from tiered
        storage. It saves a copy of these records on its disk. If the disk is too full, the repair fails, unless this
        property is True.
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
    """The folder in which this broker has saved records that `barnabas cluster keep-replica` would otherwise lose. It
    is None if the broker is still copying, or has saved nothing.

    On a follower, the folder has the replaced log. On the leader, it has the leader's records that tiered storage may
    lack.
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
    """The offset ranges in which the leader could not compare its log with tiered storage, because one of the two was
    unreadable.
    """
