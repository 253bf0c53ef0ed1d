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
    """The offset at which the replicas were found to differ. The leader's log has this offset, unless retention has
    removed it since.
    """
    leader_id: int
    leader_epoch: int
    starts: bool = False
    """Whether the follower should start to copy its log again from the leader.

    Nothing is started if a copy for this leader epoch is already running or done.
    """
    is_chosen: bool = False
    """Whether the operator has chosen to keep the current leader's replica, with `barnabas cluster keep-replica`.

    Any broker that receives this flag stores the choice. If the leader receives both this flag and `starts`, it
    compares its log with the segments in tiered storage.
    """
    discards: bool = False
    """Whether the operator has allowed records to be discarded, by passing `--discard` to `barnabas cluster
    keep-replica`.

    Without `is_chosen`, the flag makes `lets_reassignment_delete_log` true. With `is_chosen`, it makes
    `lets_leader_skip_saving` true. Brokers read these two properties instead of the flag.
    """

    @property
    def lets_reassignment_delete_log(self) -> bool:
        """Whether the broker may delete its log when a reassignment moves the replica to another broker.

        Normally a broker does not delete a log that is known to differ from another replica, because the operator may
        still want the log's records. A `RecopyLog` call can lift that protection, but only while the partition's leader
        epoch is `leader_epoch`.
        """
        return self.discards and not self.is_chosen

    @property
    def lets_leader_skip_saving(self) -> bool:
        """Whether `barnabas cluster keep-replica` may continue if the leader has no disk space to save records.

        During that command, the leader may find that some of its records are missing from tiered storage. The leader
        then saves a copy of these records on its disk. A full disk normally makes the repair fail. If this property is
        True, the repair continues without the copy, and the records may be lost.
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
    """The folder in which this broker has saved records during `barnabas cluster keep-replica`. None if the broker is
    still copying, or has saved nothing.

    A follower saves its old log there. The leader saves the records that may be missing from tiered storage.
    """
    is_tiered: bool = False
    has_backup: bool = False
    wrong_offsets: tuple[OffsetRange, ...] = ()
    """The offset ranges in which the records in tiered storage differ from the leader's records."""
    unchecked_offsets: tuple[OffsetRange, ...] = ()
    """The offset ranges in which the leader could not compare its log with tiered storage, because one of the two was
    unreadable.
    """
