"""Compares the leader epochs in a log's batches with its leader-epoch-checkpoint.

Followers truncate by that file, so a wrong entry loses records later. An epoch without batches is legal: its leader
wrote none, or compaction removed them.

The CRC does not cover a batch's epoch. But epochs never decrease in a log, so a single outlier is a damaged batch, and
only an epoch that the next batch confirms is compared with the file.
"""

from __future__ import annotations

from collections.abc import Sequence
from itertools import pairwise
from typing import Final, NamedTuple

from fsck.checks.findings import FindingKind, Findings
from fsck.checks.remedies import COPY_ANEW, REMOVE
from protocol.errors import DecodeError
from protocol.records.batch import RecordBatch
from storage.checkpoints import LEADER_EPOCH_CHECKPOINT, EpochEntry, decode_leader_epochs
from storage.files import ReadableFiles

_NO_EPOCH: Final = -1
_NEVER: Final = 2**63
LEAP_MAX: Final = 1 << 16
"""A larger jump in the epoch between two batches is implausible."""


class _EpochSample(NamedTuple):
    """A batch and its leader epoch."""

    path: str
    position: int
    offset: int
    epoch: int


class LeaderEpochCheck:
    """Receives the batches of a log in order."""

    def __init__(
        self, files: ReadableFiles, directory: str, findings: Findings, first_offset: int, end_offset: int | None
    ) -> None:
        """The file must be correct from `first_offset` up to `end_offset`, or to the end of the log if that is None."""
        self._path = f"{directory}/{LEADER_EPOCH_CHECKPOINT}"
        self._findings = findings
        self._first_offset = first_offset
        self._end_offset = _NEVER if end_offset is None else end_offset
        self._epoch = _NO_EPOCH
        """The epoch of the latest batch that a later one has confirmed."""
        self._unconfirmed: _EpochSample | None = None
        """The latest batch, if it is the only one so far with its epoch."""
        self._agrees_until = 0
        """Below this offset, the file is known to agree with `_epoch` or need not be consulted."""
        self._is_wrong = False
        """Whether the file is known to be wrong. One finding is enough."""
        self._slot = -1
        entries = self._read(files)
        self._is_there = entries is not None
        self._entries: Sequence[EpochEntry] = entries or ()
        if entries and end_offset is not None:
            # Deleting records trims this file at once, but a crash may precede the checkpoint of the new log start
            # offset.
            self._first_offset = max(first_offset, entries[0].start_offset)

    def _read(self, files: ReadableFiles) -> list[EpochEntry] | None:
        if not files.exists(self._path):
            return None
        try:
            entries = decode_leader_epochs(files.read_bytes(self._path))
        except DecodeError as error:
            self._findings.add(FindingKind.REPAIR, self._path, f"{error}; the next start writes it again")
            self._is_wrong = True
            return None
        for before, after in pairwise(entries):
            if not (before.epoch < after.epoch and before.start_offset < after.start_offset):
                self._report_file(f"epoch {after.epoch} follows epoch {before.epoch}", after.start_offset)
                break
        return entries

    def add(self, path: str, batch: RecordBatch) -> None:
        epoch, offset = batch.partition_leader_epoch, batch.base_offset
        if epoch == _NO_EPOCH and batch.records_count == 0:
            return  # A repair inserted it in place of lost records.
        if epoch == self._epoch:
            if self._unconfirmed is not None:
                self._report_batch(self._unconfirmed)
                self._unconfirmed = None
            if offset >= self._agrees_until:
                self._compare(offset, epoch)
        elif epoch != _NO_EPOCH:
            unconfirmed, self._unconfirmed = self._unconfirmed, _EpochSample(path, batch.position, offset, epoch)
            if unconfirmed is not None:
                self._judge(unconfirmed, offset, epoch)

    def _judge(self, unconfirmed: _EpochSample, offset: int, epoch: int) -> None:
        """Decides by the following batch whether a batch's epoch is valid."""
        if epoch != unconfirmed.epoch and not self._epoch < unconfirmed.epoch < epoch:
            self._report_batch(unconfirmed)
            return
        if unconfirmed.epoch < self._epoch:
            self._report_batch(unconfirmed)  # The log continues in an earlier epoch.
        self._epoch = unconfirmed.epoch
        self._compare(unconfirmed.offset, unconfirmed.epoch)
        if epoch == unconfirmed.epoch:
            self._unconfirmed = None
            if offset >= self._agrees_until:
                self._compare(offset, epoch)

    def _compare(self, offset: int, epoch: int) -> None:
        """Compares the epoch of an offset with the file."""
        if offset < self._first_offset:
            self._agrees_until = self._first_offset
            return
        self._agrees_until = _NEVER
        if offset >= self._end_offset or self._is_wrong:
            return
        recorded, until = self._checkpoint_epoch(offset)
        if recorded == epoch:
            self._agrees_until = until
        elif recorded == _NO_EPOCH and self._entries:
            # The crash that lost the new log start offset may predate the last clean shutdown.
            self._first_offset = self._agrees_until = until
            problem = f"it begins at offset {until}, as after a crash that has undone a deletion of earlier records"
            self._findings.add(FindingKind.NOTE, self._path, problem, REMOVE, offset=offset)
        elif self._is_there:
            tells = "nothing" if recorded == _NO_EPOCH else f"epoch {recorded}"
            self._report_file(f"it has {tells} for offset {offset}, where a batch has epoch {epoch}", offset)
        else:
            self._is_wrong = True
            self._findings.add(FindingKind.REPAIR, self._path, "it is missing; the next start writes it again")

    def _checkpoint_epoch(self, offset: int) -> tuple[int, int]:
        """Returns the file's epoch for an offset, and the start of the next epoch. Offsets must not decrease."""
        entries = self._entries
        while self._slot + 1 < len(entries) and entries[self._slot + 1].start_offset <= offset:
            self._slot += 1
        until = entries[self._slot + 1].start_offset if self._slot + 1 < len(entries) else _NEVER
        return entries[self._slot].epoch if self._slot >= 0 else _NO_EPOCH, until

    def end(self) -> None:
        """Judges the last batch, if no other has its epoch."""
        unconfirmed = self._unconfirmed
        if unconfirmed is None:
            return
        recorded, _ = self._checkpoint_epoch(unconfirmed.offset)
        before = max(self._epoch, recorded)
        if unconfirmed.epoch < self._epoch or (
            recorded != unconfirmed.epoch and _NO_EPOCH < before < unconfirmed.epoch - LEAP_MAX
        ):
            self._report_batch(unconfirmed)
        else:
            self._compare(unconfirmed.offset, unconfirmed.epoch)

    def _report_file(self, problem: str, offset: int) -> None:
        self._is_wrong = True
        self._findings.add(FindingKind.DAMAGE, self._path, problem, REMOVE, offset=offset)

    def _report_batch(self, unconfirmed: _EpochSample) -> None:
        others = "" if self._epoch == _NO_EPOCH else f" among others of epoch {self._epoch}"
        problem = f"a batch has leader epoch {unconfirmed.epoch}{others}"
        self._findings.add(
            FindingKind.DAMAGE,
            unconfirmed.path,
            problem,
            COPY_ANEW,
            position=unconfirmed.position,
            offset=unconfirmed.offset,
        )
