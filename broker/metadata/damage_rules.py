"""Decides how a starting node handles damage in its metadata log. `log_damage.py` gathers the facts, and carries out
the decision.

- A write of the last, unsynced records was interrupted: ordinary recovery truncates the log there.
- A snapshot is damaged, but its records are still in the log: the snapshot is moved out of the way.
- Committed records are missing at the end, and there are other voters: the existing records are kept. The node saves
  the log's former end offset, and fetches the missing records again.
- Any other damage, and there are other voters: the whole log is moved out of the way. The node saves the log's former
  end offset, and fetches the whole log again.
- Any other damage on the only voter: the node does not start.

Two kinds of damage never count as an interrupted write:

- Damage to a record that is known to be committed and synced. These are the records below the offset that
  `committed_end.py` stores.
- A sector that the disk fails to read.
"""

from __future__ import annotations

from enum import Enum, auto
from typing import Final, NamedTuple

from broker.metadata.committed_end import NO_BOUND, lacks_committed_records
from protocol.ids import OffsetAndEpoch
from raft.events import UNKNOWN_END

UNSYNCED_MS_MAX: Final = 1000
"""The longest plausible time between the first and the last unsynced record of the metadata log. A voter syncs every
append, so this time is short.

A power failure can damage only unsynced records. So if the intact records after a damaged spot span a longer time, a
power failure does not explain the damage.
"""


class Damage(Enum):
    """The kind of damage that is found where the metadata log first stops being intact."""

    NONE = auto()
    UNWRITTEN = auto()
    """The file has zeros in place of data, or is cut short. A power failure can cause either."""
    CORRUPT = auto()
    UNREADABLE = auto()


class LaterBatches(NamedTuple):
    """A summary of the intact batches that follow the first damaged spot in the metadata log."""

    end: OffsetAndEpoch
    span_ms: int
    """The time between the first and the last intact batch after the damage."""
    changes_span_ms: int
    """The time from the first metadata change after the damage to the last intact batch.

    Any record other than a NoOpRecord counts as a change. The value is 0 if only NoOpRecords follow the damage.
    """


class VoterFacts(NamedTuple):
    node_id: int
    are_others_configured: bool = False
    names_other_controllers: bool = False
    """Whether the node's configuration lists several bootstrap servers for the quorum. That suggests other voters, but
    does not prove that they exist."""
    stored_ids: list[int] | None = None
    """The voter ids in the last readable voters record; None if there is no such record."""
    last_leader_id: int | None = None


class DamageFacts(NamedTuple):
    voters: VoterFacts
    start_offset: int
    """The end offset of the newest intact snapshot. The log is needed only from this offset on."""
    intact_end: OffsetAndEpoch
    damage: Damage = Damage.NONE
    later: LaterBatches | None = None
    damaged_snapshots: tuple[OffsetAndEpoch, ...] = ()
    """The ids of the damaged snapshots that are newer than the newest intact one."""
    has_lost_segments: bool = False
    is_end_lost: bool = False
    """Whether the end of the metadata log is lost: its last segment is gone, or its last batch has an impossible
    epoch."""
    committed: OffsetAndEpoch = NO_BOUND


class Action(Enum):
    RECOVER = auto()
    """Move the damaged snapshots out of the way. Opening the log then truncates any incomplete write at its end."""
    FETCH_AGAIN = auto()
    REFUSE = auto()
    LEAVE = auto()
    """Change no files. Opening the log then fails, and reports the missing or damaged snapshot."""


class Decision(NamedTuple):
    action: Action
    removes_bound: bool = False
    lost_ends: tuple[OffsetAndEpoch, ...] = ()
    """If the metadata log has lost records: the end offsets that it is known to have reached, each with its epoch."""


def decide_repair(facts: DamageFacts) -> Decision:
    lacks_committed = lacks_committed_records(facts.intact_end, facts.committed)
    is_bound_beyond_end = facts.intact_end.offset < facts.committed.offset
    if _has_other_voters(facts):
        lost_ends = (facts.committed,) if lacks_committed else ()
        has_committed_hole = lacks_committed and facts.later is not None
        if facts.is_end_lost or has_committed_hole or not _is_recoverable(facts):
            return Decision(Action.FETCH_AGAIN, True, (*lost_ends, _find_former_end(facts)))
        return Decision(Action.RECOVER, is_bound_beyond_end, lost_ends)
    if lacks_committed:
        return Decision(Action.REFUSE)  # The bound stays, so that every start is refused until `fsck` has run.
    # From here on, a bound beyond the end means that another program has truncated the log.
    if _is_recoverable(facts):
        return Decision(Action.RECOVER, is_bound_beyond_end)
    if facts.damaged_snapshots or facts.intact_end.offset < facts.start_offset:
        return Decision(Action.LEAVE, is_bound_beyond_end)
    return Decision(Action.REFUSE, is_bound_beyond_end)


def _has_other_voters(facts: DamageFacts) -> bool:
    voters = facts.voters
    if voters.are_others_configured:
        return True
    if voters.stored_ids is not None:
        return voters.stored_ids != [voters.node_id]
    if not facts.damaged_snapshots:
        return False
    # The voters were only in the damaged snapshot.
    return voters.names_other_controllers or voters.last_leader_id not in (None, voters.node_id)


def _is_recoverable(facts: DamageFacts) -> bool:
    """Whether the metadata log can be recovered in the ordinary way, by truncating it at the damage.

    Two conditions must hold. First, if a snapshot is damaged, the log must still have the records that the snapshot
    covers. Second, a power failure must be able to explain any damage in the log itself.
    """
    if not all(0 < each.offset <= facts.intact_end.offset for each in facts.damaged_snapshots):
        return False
    if facts.later is None:
        return facts.damage is not Damage.UNREADABLE
    return facts.damage is Damage.UNWRITTEN and not facts.has_lost_segments and _may_be_unsynced(facts, facts.later)


def _may_be_unsynced(facts: DamageFacts, later: LaterBatches) -> bool:
    """Whether the intact batches after the damage may all have been unsynced when the node stopped.

    Only then can a power failure explain the damage. Syncing any of these batches would also have synced the damaged
    spot before them, and a power failure cannot damage synced data.
    """
    if _has_other_voters(facts):
        return later.span_ms <= UNSYNCED_MS_MAX
    if facts.committed.epoch == later.end.epoch:
        return True  # The run that wrote them kept the bound, which is better evidence than time on a slow disk.
    return later.changes_span_ms <= UNSYNCED_MS_MAX  # The only voter syncs its NoOpRecords late.


def _find_former_end(facts: DamageFacts) -> OffsetAndEpoch:
    if facts.is_end_lost:
        return UNKNOWN_END
    ends = [each for each in facts.damaged_snapshots if each.offset > facts.intact_end.offset]
    if facts.later is not None:
        ends.append(facts.later.end)
    return max(ends, default=UNKNOWN_END)
