"""Tracks the offsets that seem to be missing from a log, and the progress of the log's repair.

A range that is certainly damaged is called a hole. Holes are not tracked here, but in `Segment.holes`.
"""

from __future__ import annotations

from typing import NamedTuple

from storage.damage.holes import Defect, Verdict


class LostStart(NamedTuple):
    """Describes the segments whose files are missing from the start of a log.

    The log remembers these segments, because an operator may put the files back.
    """

    log_start_offset: int
    """The log start offset before the segments were lost. Records below this offset were deleted on purpose."""
    segments: tuple[int, ...]


class DamageState:
    """The missing offsets of one log, and the progress of its repair.

    Only this class's methods and `Log` change the fields. Nearly all logs are undamaged and never set a field, so the
    fields' defaults are class attributes, which need no memory per log.
    """

    missing: Defect | None = None
    """The most recently found range of offsets that seems to be missing.

    Unlike a hole (`Segment.holes`), this range is only suspected to be damaged. So a read does not fail at the range,
    but continues with the next available record.
    """
    _missing_until = 0
    shared_gaps: frozenset[int] = frozenset()
    """The offset gaps that all replicas have, each identified by its end offset.

    Such a gap can come from compaction, or from an accepted loss of records.
    """
    is_being_merged = False
    """Whether a repair has begun to merge another replica's batches into this compacted log."""
    accepted: tuple[Defect, ...] = ()
    """The offset ranges whose loss was accepted since the node started. Only the latest range is kept for each kind of
    `Evidence`.

    A loss is accepted only if the partition has no other replica to copy the records from. The log then continues
    without those records; see lost_ends.py.
    """
    _lost_start: LostStart | None = None
    _lost_start_until = 0
    recorded_end = 0
    """How far the log is known to have once reached. When the log is loaded, this is set to the highest offset in its
    recovery point, producer snapshots and leader epochs. It stays 0 if the log is loaded without a manifest.
    """
    has_lost_active_segment = False
    """Whether the newest segment in the manifest was missing when the log was loaded."""

    def note_missing(self, defect: Defect, local_start_offset: int) -> None:
        """Records that the log seems to lack a range of offsets.

        The broker's repair service later reports the range to the operator. If the evidence is weak
        (`Verdict.COMPARE`), the service first looks for the records on the other replicas.
        """
        assert defect.verdict is not Verdict.HOLE, defect
        self._missing_until = max(defect.end_offset, local_start_offset + 1)
        self.missing = defect

    def find_missing(self, log_start_offset: int) -> Defect | None:
        """Returns the range of offsets that seems to be missing from the log, or None.

        A range is no longer returned once retention would have deleted its records anyway. That requires two things:

        - `log_start_offset` has reached the end of the range.
        - `log_start_offset` is above the `local_start_offset` that was passed to `note_missing`.

        The second condition matters if the log's first segments were lost. Such a log already starts at the end of the
        range, so the first condition alone would hide the loss.
        """
        return self.missing if log_start_offset < self._missing_until else None

    def clear_missing(self) -> None:
        """Stops reporting offsets as missing. Call this when the missing records have been copied from another replica,
        or when their loss is accepted.
        """
        self.missing = None

    def confirm_gap(self, gap: Defect, log_start_offset: int) -> None:
        """Records that the other replicas have the same offset gap, and stops reporting the gap's offsets as
        missing.
        """
        assert gap.verdict is Verdict.COMPARE, gap
        self.shared_gaps = frozenset(each for each in (*self.shared_gaps, gap.end_offset) if each > log_start_offset)
        if self.missing == gap:
            self.missing = None

    def accept(self, loss: Defect) -> None:
        """Records that the loss of an offset range is accepted, so that the log continues without those records."""
        assert loss.verdict is Verdict.REPORT and loss.start_offset < loss.end_offset, loss
        for earlier in self.accepted:
            if earlier.evidence is loss.evidence and earlier.end_offset == loss.start_offset:
                loss = loss._replace(start_offset=earlier.start_offset)
        self.accepted = (*(each for each in self.accepted if each.evidence is not loss.evidence), loss)

    def note_lost_start(self, lost: LostStart, local_start_offset: int) -> None:
        """Records that the files of the log's first segments were lost.

        `local_start_offset` is the first offset that the log has on disk now. Segments in `lost` that begin at or after
        that offset are ignored.
        """
        absent = tuple(each for each in lost.segments if each < local_start_offset)
        self._lost_start = lost._replace(segments=absent) if absent else None
        self._lost_start_until = local_start_offset

    def find_lost_start(self, local_start_offset: int) -> LostStart | None:
        """Returns the lost segments that `note_lost_start` has recorded, or None if there are none.

        The result is also None if `local_start_offset` differs from the value that was passed to `note_lost_start`.
        """
        return self._lost_start if local_start_offset == self._lost_start_until else None
