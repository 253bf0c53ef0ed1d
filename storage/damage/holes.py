"""Defines what counts as evidence that a log lacks records. The table `VERDICTS` says how a node reacts to each kind of
evidence.

A *hole* is a range of offsets whose records should be in a segment, but are damaged or missing. A gap in the offsets
proves nothing, because compaction and `fsck --repair` leave gaps too.
"""

from __future__ import annotations

from collections.abc import Iterable
from enum import Enum, auto
from typing import Final, NamedTuple

from protocol.errors import ApiError, ErrorCode


class Evidence(Enum):
    """The reason to believe that some offsets are damaged or missing. The enum's values are shown to users."""

    DAMAGED_BYTES = "the batches are damaged"
    UNREADABLE = "the disk cannot read them"
    LOST_SEGMENT = "the segment file is missing or empty"
    SHORTENED_SEGMENT = "the segment file is truncated"
    GAP = "the log skips them, and the topic is not compacted"
    OTHER_EPOCH = "their leader epoch does not match the checkpoint"
    EARLIER_EPOCHS = "its first segments were missing when the node started"
    LATER_CHECKPOINT = "they were synced before the node crashed"
    LOST_FOLDER = "its folder was missing after the node crashed"
    LOST_START = "its first segments are missing, and it has no other replica"
    LOST_END = "its last segments are missing, and it has no other replica"


class BatchFault(Enum):
    """Why some bytes are not a valid batch. Causes that need no special handling are all `OTHER`."""

    TORN = auto()
    """The file ends within the batch."""
    WRONG_EPOCH = auto()
    OTHER = auto()


class Verdict(Enum):
    """How a node treats a range of offsets that may be damaged or missing. It depends on how strong the evidence is."""

    HOLE = auto()
    """Reads stop at the damaged offsets until their records are copied from another replica, or until an operator
    accepts the loss.
    """
    COMPARE = auto()
    """The records may be damaged or missing, but the evidence is weak. Reads continue, and the node compares the offset
    range with other replicas. If another replica has a record at every offset of the range, the node repairs its own
    log from that replica.
    """
    REPORT = auto()
    """No repair is started, because the missing offsets lie before the log start offset or after the log end offset.

    A follower gets the records that it needs through normal replication. A leader reports the offsets as lost.
    """


VERDICTS: Final = {
    Evidence.DAMAGED_BYTES: Verdict.HOLE,
    Evidence.UNREADABLE: Verdict.HOLE,
    Evidence.LOST_SEGMENT: Verdict.HOLE,
    Evidence.SHORTENED_SEGMENT: Verdict.HOLE,
    Evidence.GAP: Verdict.COMPARE,
    Evidence.OTHER_EPOCH: Verdict.COMPARE,
    # These rest on a checkpoint without a checksum, which may also be out of date.
    Evidence.EARLIER_EPOCHS: Verdict.REPORT,
    Evidence.LATER_CHECKPOINT: Verdict.REPORT,
    Evidence.LOST_FOLDER: Verdict.REPORT,
    # The only replica has given these up (lost_ends.py).
    Evidence.LOST_START: Verdict.REPORT,
    Evidence.LOST_END: Verdict.REPORT,
}
assert VERDICTS.keys() == set(Evidence)


class Defect(NamedTuple):
    """A range of offsets whose records are damaged or missing, or are suspected to be.

    `position` and `end_position` give the corresponding byte range of the segment file, which may be empty.
    `end_offset` and `end_position` are exclusive.
    """

    evidence: Evidence
    start_offset: int
    end_offset: int
    position: int = 0
    end_position: int = 0
    problem: str = ""
    """A description of the damage, used only in messages."""
    fault: BatchFault = BatchFault.OTHER

    @property
    def verdict(self) -> Verdict:
        return VERDICTS[self.evidence]

    @property
    def is_hole(self) -> bool:
        return self.verdict is Verdict.HOLE

    @property
    def is_disk_fault(self) -> bool:
        """Whether the segment file has damaged or unreadable bytes here, as opposed to being missing or cut short."""
        return self.evidence in (Evidence.DAMAGED_BYTES, Evidence.UNREADABLE)

    def __str__(self) -> str:
        problem = self.problem or self.evidence.value
        if self.start_offset == self.end_offset:
            return f"the bytes before offset {self.end_offset}: {problem}"
        return f"the offsets {self.start_offset} to {self.end_offset - 1}: {problem}"


def check_holes(holes: Iterable[Defect], base_offset: int, size: int) -> None:
    """Asserts that a segment's holes (damaged or missing ranges) are in order, disjoint, and inside the segment."""
    offset = base_offset
    position = 0
    for hole in holes:
        assert hole.is_hole, hole
        assert offset <= hole.start_offset <= hole.end_offset, (offset, hole)
        assert position <= hole.position <= hole.end_position <= size, (position, hole, size)
        offset = hole.end_offset
        position = hole.end_position


class HoleError(ApiError):
    """A read has reached a hole: a range of offsets that is damaged or missing in this replica.

    Clients get KAFKA_STORAGE_ERROR, which makes them refresh their metadata and retry. Unlike a StorageError, a
    HoleError does not take the log directory offline.
    """

    def __init__(self, cause: object) -> None:
        super().__init__(ErrorCode.KAFKA_STORAGE_ERROR, f"this replica cannot read {cause}")
