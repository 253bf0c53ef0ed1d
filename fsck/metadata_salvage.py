"""Salvages the metadata image and the voters from a damaged metadata log, and lists the lost offsets. Read-only.

This module starts from the newest valid snapshot or the start of the log, and applies every valid batch. A record is
skipped if it refers to something whose own record is lost, such as a topic. If no snapshot is entirely valid, the valid
parts of the newest snapshot are used.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from itertools import zip_longest
from typing import Final

from broker.metadata.committed_end import lacks_committed_records, read_committed_end
from broker.metadata.delta import MetadataDelta
from broker.metadata.image import EMPTY_IMAGE, MetadataImage, MetadataProvenance
from protocol.errors import DecodeError
from protocol.ids import OffsetAndEpoch
from protocol.messages.control_records import LeaderChangeMessage, SnapshotFooterRecord
from protocol.metadata.log import AbortTransactionRecord, BeginTransactionRecord, EndTransactionRecord
from protocol.records.batch import RecordBatch
from protocol.schema import Message
from raft.records import control_records, data_records
from raft.snapshots import SUFFIX, LoadedSnapshot, SnapshotError, file_name, parse_file_name
from raft.voters import VoterSet
from storage.damage.batch_chain import BatchChain, DamagedRange
from storage.damage.unreadable import read_whole_file
from storage.files import ReadableFiles
from storage.leftovers import base_offsets_of
from storage.segment import LOG
from storage.segment import file_name as segment_file_name

_RECORDS_AT_A_TIME: Final = 10_000


class SalvagedMetadata:
    """The readable contents of the metadata log in `directory`."""

    def __init__(self, files: ReadableFiles, directory: str) -> None:
        self._files = files
        self._directory = directory
        self.image: MetadataImage = EMPTY_IMAGE
        self.end_offset = 0
        self.epoch = 0
        self.timestamp = 0
        """The timestamp of the last readable batch in the metadata log."""
        self.kraft_version = 0
        self.voters: VoterSet | None = None
        """The voter set from the log's voters records, which exist since kraft.version 1."""
        self.voter_ids: frozenset[int] = frozenset()
        """The node ids of the voters, from the latest voters record or leader change record.

        If the log has neither, all registered controllers count as voters. The set is empty if no controller
        registration is readable either.
        """
        self.lost: list[tuple[int, int]] = []
        """The first and last offset of each unreadable range of the metadata log. Ranges that the loaded snapshot
        covers are left out.
        """
        self.left_out = 0
        """How many metadata records were skipped because they depend on a lost record.

        For example, a record may refer to a topic whose TopicRecord is lost.
        """
        self.is_beginning_lost = False
        """Whether the start of the log is missing and no snapshot covers it."""
        names = files.list_dir(directory) if files.is_dir(directory) else []
        self.segments = base_offsets_of(names)
        parsed = [each for name in names if (each := parse_file_name(name)) is not None]
        self.snapshots = sorted(each.snapshot_id for each in parsed if each.suffix == SUFFIX)
        self.damaged_snapshots: list[OffsetAndEpoch] = []
        self.whole_snapshots = [each for each in self.snapshots if self._is_whole(each)]
        self.damaged_segments: list[int] = []
        """The base offsets of the metadata log's segments that have an unreadable range."""
        self.lacks_committed_end = False
        """Whether the readable batches end before an offset that is known to have been committed."""
        self._delta = MetadataDelta(EMPTY_IMAGE)
        self._count = 0
        self._transaction: list[Message] | None = None
        """The records of the open metadata transaction, which may span several batches. They are buffered until the
        transaction ends.
        """
        self._load()

    def _is_whole(self, snapshot_id: OffsetAndEpoch) -> bool:
        try:
            snapshot = LoadedSnapshot(snapshot_id, read_whole_file(self._files, self._path(snapshot_id)))
            for _ in snapshot.batches:
                pass
            is_whole = isinstance(snapshot.control_records[-1].message, SnapshotFooterRecord)
        except SnapshotError, OSError:
            is_whole = False
        if not is_whole:
            self.damaged_snapshots.append(snapshot_id)
        return is_whole

    def _path(self, snapshot_id: OffsetAndEpoch) -> str:
        return f"{self._directory}/{file_name(snapshot_id)}"

    def _load(self) -> None:
        first_offset = self.segments[0] if self.segments else 0
        usable = [each for each in self.whole_snapshots if each.offset >= first_offset]
        start = 0
        if usable:
            start = usable[-1].offset
            self._read_snapshot(usable[-1])
        elif first_offset > 0 or (self.snapshots and not self.segments):
            self.is_beginning_lost = True
            start = first_offset
            if self.snapshots:
                start = self.snapshots[-1].offset
                self._read_snapshot(self.snapshots[-1])
        else:
            for each in self.whole_snapshots[:1]:
                self._read_snapshot(each)  # Written by formatting; it has only the voters.
        self.end_offset = max(start, first_offset)
        for base_offset, following in zip_longest(self.segments, self.segments[1:]):
            self._read_segment(base_offset, following, start)
        self._check_committed_end()
        self._apply()
        self.voter_ids = self.voter_ids or frozenset(self.image.cluster.controllers)

    def _check_committed_end(self) -> None:
        committed = read_committed_end(self._files, self._directory)
        has_damaged_end = bool(self.lost) and self.lost[-1][1] + 1 == self.end_offset
        readable_end = self.lost[-1][0] if has_damaged_end else self.end_offset
        if lacks_committed_records(OffsetAndEpoch(readable_end, self.epoch), committed):
            self.lacks_committed_end = True
            self.end_offset = max(self.end_offset, committed.offset)
            self.epoch = committed.epoch
            if has_damaged_end:
                self.lost.pop()
            self.lost.append((readable_end, self.end_offset - 1))

    # batches

    def _read_snapshot(self, snapshot_id: OffsetAndEpoch) -> None:
        path = self._path(snapshot_id)
        for found in BatchChain(self._files.open(path), self._files.file_size(path), 0, None):
            if isinstance(found, RecordBatch):
                self._read_batch(found)
        self._delta.finish_snapshot()
        self._apply()
        self.end_offset, self.epoch = snapshot_id

    def _read_segment(self, base_offset: int, following: int | None, start: int) -> None:
        path = f"{self._directory}/{segment_file_name(base_offset, LOG)}"
        chain = BatchChain(self._files.open(path), self._files.file_size(path), base_offset, following)
        broken: DamagedRange | None = None
        for found in chain:
            if isinstance(found, DamagedRange):
                broken = broken or found
                continue
            if broken is not None:
                self._lose(base_offset, broken.next_offset, found.base_offset, start)
                broken = None
            if found.base_offset >= start:
                self._read_batch(found)
                self.end_offset = found.next_offset
                self.epoch = max(self.epoch, found.partition_leader_epoch)
        if broken is not None:
            self._lose(base_offset, broken.next_offset, following or broken.next_offset + 1, start)
            # A read error is no torn write, so those records may have been committed.
            self.lacks_committed_end |= following is None and chain.is_unreadable(broken.position, chain.position)

    def _lose(self, segment: int, first_offset: int, end_offset: int, start: int) -> None:
        if segment not in self.damaged_segments:
            self.damaged_segments.append(segment)
        if end_offset > max(start, first_offset):
            self.lost.append((max(start, first_offset), end_offset - 1))
            self.end_offset = max(self.end_offset, end_offset)

    def _read_batch(self, batch: RecordBatch) -> None:
        self.timestamp = batch.max_timestamp
        try:
            if not batch.is_control:
                self._replay_all(message for message, _ in data_records(batch))
                return
            for record in control_records(batch):
                if record.voters is not None:
                    self.voters = record.voters
                    self.voter_ids = frozenset(record.voters.ids)
                self.kraft_version = self.kraft_version if record.kraft_version is None else record.kraft_version
                if isinstance(record.message, LeaderChangeMessage):
                    self.voter_ids = frozenset(voter.voter_id for voter in record.message.voters)
        except DecodeError:
            self.left_out += 1

    # records

    def _replay_all(self, records: Iterable[Message]) -> None:
        for record in records:
            if isinstance(record, BeginTransactionRecord):
                self._transaction = []
            elif isinstance(record, EndTransactionRecord | AbortTransactionRecord):
                waiting, self._transaction = self._transaction, None
                if isinstance(record, EndTransactionRecord):
                    self._replay(waiting or ())
            elif self._transaction is not None:
                self._transaction.append(record)
            else:
                self._replay([record])

    def _replay(self, records: Sequence[Message]) -> None:
        for record in records:
            try:
                self._delta.replay(record)
            except KeyError, ValueError:
                self.left_out += 1
            self._count += 1
        if self._count >= _RECORDS_AT_A_TIME:
            self._apply()

    def _apply(self) -> None:
        self.image = self._delta.apply(MetadataProvenance())
        self._delta = MetadataDelta(self.image)
        self._count = 0
