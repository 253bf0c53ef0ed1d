"""Compares the leader epochs in a log's batches with its leader-epoch-checkpoint.

Followers use that file to decide where to truncate, so a wrong entry can make them lose records later. An epoch without
batches is valid: its leader wrote no batches, or compaction removed them.

The CRC does not cover a batch's epoch, so a disagreement can be the fault of either the batch or the file. If only one
batch contradicts the file, the batch counts as damaged. If two consecutive batches contradict it, the file counts as
wrong. Batches whose epochs are out of order within their segment never reach this module, because
storage/damage/batch_chain.py has already filtered them out.
"""

from __future__ import annotations

from itertools import pairwise
from typing import Final, NamedTuple

from fsck.checks.findings import FindingKind, Findings
from fsck.checks.remedies import REMOVE, SCRUB_OR_REPAIR
from protocol.constants import NO_EPOCH
from protocol.errors import DecodeError
from protocol.records.batch import RecordBatch
from storage.checkpoints import LEADER_EPOCH_CHECKPOINT, EpochEntry, decode_leader_epochs
from storage.damage.unreadable import read_whole_file
from storage.files import ReadableFiles
from storage.leader_epochs import LeaderEpochs

_NEVER: Final = 2**63
LEAP_MAX: Final = 1 << 16
"""The largest plausible jump in the leader epoch between two consecutive batches."""


class _EpochSample(NamedTuple):
    """A batch and its leader epoch."""

    path: str
    position: int
    offset: int
    epoch: int


class LeaderEpochCheck:
    """Compares the leader epochs of a log's batches with the log's leader-epoch-checkpoint. The caller adds the batches
    in order.
    """

    def __init__(
        self, files: ReadableFiles, directory: str, findings: Findings, first_offset: int, end_offset: int | None
    ) -> None:
        """Reads the log's leader-epoch-checkpoint.

        The checkpoint is checked for the offsets from `first_offset` up to `end_offset`. An `end_offset` of None stands
        for the end of the log.
        """
        self._path = f"{directory}/{LEADER_EPOCH_CHECKPOINT}"
        self._findings = findings
        self._first_offset = first_offset
        self._end_offset = _NEVER if end_offset is None else end_offset
        self._epoch = NO_EPOCH
        """The leader epoch of the last batch whose epoch this check considered correct."""
        self._suspect: _EpochSample | None = None
        """The previous batch, if its leader epoch was unexpected. The next batch shows whether the previous batch or
        the checkpoint is wrong.
        """
        self._is_wrong = False
        """Whether the leader-epoch-checkpoint has already been reported as wrong. It is reported only once."""
        entries = self._read(files)
        self._is_there = entries is not None
        self._epochs = LeaderEpochs(entries if entries and not self._is_wrong else ())
        if entries and end_offset is not None:
            # Deleting records trims this file at once, but a crash may precede the checkpoint of the new log start
            # offset.
            self._first_offset = max(first_offset, entries[0].start_offset)

    def _read(self, files: ReadableFiles) -> list[EpochEntry] | None:
        if not files.exists(self._path):
            return None
        try:
            entries = decode_leader_epochs(read_whole_file(files, self._path))
        except DecodeError as error:
            self._findings.add(FindingKind.REPAIR, self._path, f"{error}; the next start writes it again")
            self._is_wrong = True
            return None
        for before, after in pairwise(entries):
            if not (before.epoch < after.epoch and before.start_offset < after.start_offset):
                self._report_file(f"epoch {after.epoch} follows epoch {before.epoch}", after.start_offset)
                break
        return entries

    def epoch_at(self, offset: int) -> int | None:
        """Returns the leader epoch of `offset` according to the leader-epoch-checkpoint.

        Returns None if the offset is outside the checked range, or if the file has been found to be wrong.
        """
        is_covered = self._first_offset <= offset < self._end_offset and not self._is_wrong
        return self._epochs.epoch_for_offset(offset) if is_covered else None

    def add(self, path: str, batch: RecordBatch) -> None:
        epoch = batch.partition_leader_epoch
        offset = batch.base_offset
        if epoch == NO_EPOCH:
            return  # It has an old format, or a repair has inserted it in place of lost records.
        recorded = self.epoch_at(offset)
        if recorded is None and self._first_offset <= offset < self._end_offset and not self._is_wrong:
            self._report_missing_entry(offset, epoch)
        is_expected = self._is_plausible(epoch) if recorded is None else epoch == recorded
        suspect = self._suspect
        if suspect is None and not is_expected:
            self._suspect = _EpochSample(path, batch.position, offset, epoch)
            return
        if suspect is not None:
            self._judge(suspect, is_alone=is_expected)
        self._suspect = None
        self._epoch = epoch

    def _is_plausible(self, epoch: int) -> bool:
        return self._epoch == NO_EPOCH or 0 <= epoch - self._epoch <= LEAP_MAX

    def end(self) -> None:
        if self._suspect is not None:
            self._report_batch(self._suspect)

    def _judge(self, suspect: _EpochSample, *, is_alone: bool) -> None:
        """Reports that a batch (`suspect`) and the leader epoch checkpoint disagree about the batch's epoch.

        `is_alone` means that the disagreement is limited to this batch: the next batch has the expected epoch.

        The finding blames the batch if `is_alone` is set, or if the batch has a lower epoch than the previous batch.
        Otherwise the finding blames the checkpoint.
        """
        if is_alone or suspect.epoch < self._epoch:
            self._report_batch(suspect)
        elif (recorded := self.epoch_at(suspect.offset)) is not None:
            problem = f"it has epoch {recorded} for offset {suspect.offset}, where a batch has epoch {suspect.epoch}"
            self._report_file(problem, suspect.offset)

    def _report_missing_entry(self, offset: int, epoch: int) -> None:
        if (earliest := self._epochs.earliest) is not None:
            # The crash that lost the new log start offset may predate the last clean shutdown.
            self._first_offset = start = earliest.start_offset
            problem = f"it begins at offset {start}, as after a crash that has undone a deletion of earlier records"
            self._findings.add(FindingKind.NOTE, self._path, problem, REMOVE, offset=offset)
        elif self._is_there:
            self._report_file(f"it has nothing for offset {offset}, where a batch has epoch {epoch}", offset)
        else:
            self._is_wrong = True
            self._findings.add(FindingKind.REPAIR, self._path, "it is missing; the next start writes it again")

    def _report_file(self, problem: str, offset: int) -> None:
        self._is_wrong = True
        self._findings.add(FindingKind.DAMAGE, self._path, problem, REMOVE, offset=offset)

    def _report_batch(self, batch: _EpochSample) -> None:
        recorded = self.epoch_at(batch.offset)
        expected = f"after epoch {self._epoch}" if recorded is None else f"where the checkpoint has {recorded}"
        problem = f"a batch has leader epoch {batch.epoch} {expected}"
        self._findings.add(
            FindingKind.DAMAGE, batch.path, problem, SCRUB_OR_REPAIR, position=batch.position, offset=batch.offset
        )
