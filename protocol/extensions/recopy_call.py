"""The call of the private API with which `barnabas cluster keep-replica` makes a follower copy its log again, and
the leader save the records that tiered storage lacks.

The command repeats the call to learn the progress. A copy belongs to one leader epoch, so an old or repeated call never
copies from a leader that the operator has not chosen.
"""

from __future__ import annotations

from enum import StrEnum

import msgspec

from protocol.ids import Uuid

OffsetRange = tuple[int, int]
"""The first and the last offset."""


class RecopyLog(msgspec.Struct, frozen=True, kw_only=True, tag=True):
    topic_id: Uuid
    partition: int
    offset: int
    """An offset that the leader has, unless its retention has removed it."""
    leader_id: int
    leader_epoch: int
    starts: bool = False
    """Whether to start a copy, unless one of this epoch runs or is done."""
    is_chosen: bool = False
    """Tells any broker that this leader's records are kept. With `starts`, the leader compares its tiered copies."""
    discards: bool = False
    """The operator's `--discard`. Brokers read it through the two properties below."""

    @property
    def lets_reassignment_delete_log(self) -> bool:
        """Whether a reassignment in this leader epoch may delete the follower's log, although it has other records."""
        return self.discards and not self.is_chosen

    @property
    def lets_leader_skip_saving(self) -> bool:
        """Whether the leader may give up the records that tiered storage lacks, if its disk has no room for them."""
        return self.discards and self.is_chosen


class RecopyState(StrEnum):
    IDLE = "idle"
    COPYING = "copying"
    DONE = "done"
    FAILED = "failed"


class RecopyReply(msgspec.Struct, frozen=True, kw_only=True):
    state: str = RecopyState.IDLE
    problem: str | None = None
    """Why the copy has failed, or why none can start at the moment."""
    log_dir: str = ""
    size_bytes: int = 0
    usable_bytes: int | None = None
    """The space for copies in that directory; None if it is unknown."""
    copied_bytes: int = 0
    stray_path: str | None = None
    """A follower's old log, or the records that a leader has saved, once the copy is done."""
    is_tiered: bool = False
    has_backup: bool = False
    stores_choices: bool = False
    """False from release 0.6, which ignores `is_chosen` and `discards`."""
    wrong_offsets: tuple[OffsetRange, ...] = ()
    """Where tiered storage has other records than the leader."""
    unchecked_offsets: tuple[OffsetRange, ...] = ()
    """Where it may have, because one of the two could not be read."""
