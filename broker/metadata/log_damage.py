"""Deals with damage in the metadata log and its snapshots, before the log is opened.

| damage                                        | action                                                        |
|-----------------------------------------------|---------------------------------------------------------------|
| a torn write in the unsynced end              | recovery cuts it off                                          |
| a committed end is gone, with other voters    | the rest stays, and that end is stored and fetched again      |
| only in files that the others make redundant  | those are set aside                                           |
| anywhere else, with other voters              | the log is set aside and fetched again; its old end is stored |
| anywhere else, on the only voter              | the node does not start                                       |

No write below the stored bound of the committed offset (`committed_end.py`) can be torn. Neither can a sector
that the disk fails to read.

A voter that has lost records has still acknowledged them. Until it has them again, it votes as if its log had the old
end, and does not stand for election. Apache Kafka cuts the log at the damage, and votes at once.
"""

from __future__ import annotations

import logging
from contextlib import suppress
from itertools import zip_longest
from typing import Final, NamedTuple

from broker.metadata.committed_end import lacks_committed_records, read_committed_end
from protocol.errors import DecodeError
from protocol.extensions.files import COMMITTED_METADATA_END, DAMAGED_METADATA_PREFIX, LOST_METADATA_END
from protocol.ids import OffsetAndEpoch
from protocol.messages.control_records import SnapshotFooterRecord
from protocol.metadata.log import NoOpRecord
from protocol.records.batch import RecordBatch
from raft import quorum_state
from raft.events import METADATA_TOPIC_PARTITION, UNKNOWN_END
from raft.log import BOOTSTRAP_SNAPSHOT_ID
from raft.records import ControlRecord, control_records, data_records
from raft.snapshots import SUFFIX, SnapshotError, file_name, parse_file_name, read_control_records
from storage import segment
from storage.checkpoints import LEADER_EPOCH_CHECKPOINT, PARTITION_METADATA, decode_partition_metadata
from storage.damage.batch_chain import BatchChain
from storage.damage.holes import Evidence
from storage.damage.lost_segments import find_lost_segments
from storage.damage.unreadable import read_whole_file, require_readable_folder
from storage.damage.verification import SegmentVerification
from storage.failures import CorruptLogError, repair_advice
from storage.files import Files
from storage.leader_epochs import LeaderEpochs
from storage.leftovers import base_offsets_of, segment_files

logger = logging.getLogger(__name__)

UNSYNCED_MS_MAX: Final = 1000
"""A voter syncs every append, so the records that were in flight at a power failure span less time."""
_UNWRITTEN: Final = bytes(24)
"""Blocks that never reached the disk read as zeros."""


def read_intact_snapshot(files: Files, directory: str, snapshot_id: OffsetAndEpoch) -> list[ControlRecord] | None:
    """Returns its control records, or None if it is damaged."""
    with suppress(SnapshotError):
        records = read_control_records(snapshot_id, read_whole_file(files, f"{directory}/{file_name(snapshot_id)}"))
        if isinstance(records[-1].message, SnapshotFooterRecord):
            return records
    return None


def set_damage_aside(
    files: Files, log_dir: str, node_id: int, *, has_other_voters: bool, names_other_controllers: bool
) -> OffsetAndEpoch | None:
    """Returns the end that the log had before it lost records, now or at an earlier start. The two flags are what
    the configuration shows. Raises CorruptLogError."""
    if files.is_dir(f"{log_dir}/{METADATA_TOPIC_PARTITION}"):
        _MetadataFiles(files, log_dir).repair(node_id, has_other_voters, names_other_controllers)
    return _read_lost_end(files, log_dir)


def _read_lost_end(files: Files, log_dir: str) -> OffsetAndEpoch | None:
    try:
        offset, epoch = map(int, read_whole_file(files, f"{log_dir}/{LOST_METADATA_END}").split())
    except FileNotFoundError:
        return None
    except ValueError:
        return UNKNOWN_END
    return OffsetAndEpoch(offset, epoch)


def _is_no_op(batch: RecordBatch) -> bool:
    with suppress(DecodeError):
        return not batch.is_control and all(isinstance(each, NoOpRecord) for each, _ in data_records(batch))
    return False


class _IntactBatches(NamedTuple):
    """What the intact batches around the first damage show."""

    epoch_before: int
    later: list[RecordBatch]
    """The first and the last batch after the damage."""
    first_change: RecordBatch | None
    """The first batch after the damage that has more than NoOpRecords."""
    control_records: list[ControlRecord]

    def may_be_unsynced(self, committed: OffsetAndEpoch, has_other_voters: bool) -> bool:
        """Whether all batches after the damage can have been waiting for a sync at the same time."""
        last = self.later[-1]
        if has_other_voters:
            return last.max_timestamp - self.later[0].max_timestamp <= UNSYNCED_MS_MAX
        if committed.epoch == last.partition_leader_epoch:
            return True  # The run that wrote them kept the bound, which is better evidence than time on a slow disk.
        # The only voter syncs its NoOpRecords late.
        return self.first_change is None or last.max_timestamp - self.first_change.max_timestamp <= UNSYNCED_MS_MAX


class _MetadataFiles:
    def __init__(self, files: Files, log_dir: str) -> None:
        self._files = files
        self._log_dir = log_dir
        self._directory = directory = f"{log_dir}/{METADATA_TOPIC_PARTITION}"
        self._names = files.list_dir(directory)
        self._bases = base_offsets_of(self._names)
        parsed = filter(None, map(parse_file_name, self._names))
        self._snapshots = sorted(each.snapshot_id for each in parsed if each.suffix == SUFFIX)
        self._is_unreadable = False
        """Whether the first damage that `_find_intact_end` has found is a bad sector."""
        self._unconfirmed_epoch = -1
        """The epoch of the last batch, if the batch before it has another."""

    def _path(self, base_offset: int) -> str:
        return f"{self._directory}/{segment.file_name(base_offset, segment.LOG)}"

    def repair(self, node_id: int, has_other_voters: bool, names_other_controllers: bool) -> None:
        files, damaged, records, start_offset = self._files, [], None, 0
        start_epoch = 0
        self._check_topic_id()
        for snapshot_id in reversed(self._snapshots):
            if (records := read_intact_snapshot(files, self._directory, snapshot_id)) is not None:
                start_offset, start_epoch = snapshot_id
                break
            damaged.append(snapshot_id)
        # Every start also reads the snapshot that formatting wrote.
        if start_offset and self._snapshots[0] == BOOTSTRAP_SNAPSHOT_ID:
            is_intact = read_intact_snapshot(files, self._directory, BOOTSTRAP_SNAPSHOT_ID) is not None
            self._set_aside([] if is_intact else [file_name(BOOTSTRAP_SNAPSHOT_ID)])
        needed = self._bases[sum(each <= start_offset for each in self._bases[1:]) :]
        self._check_redundant_segments(needed)
        intact_end, is_broken, is_unwritten = self._find_intact_end(needed, start_offset)
        lost = find_lost_segments(files, self._directory, self._names, start_offset, is_clean=True)
        is_end_lost = any(each >= max(self._bases, default=0) for each in lost)
        if (election := self._read_election()) is not None:
            # The checksum does not cover a batch's epoch, but a node stores each epoch before it appends in it.
            is_end_lost |= self._unconfirmed_epoch > election.epoch
        committed = read_committed_end(files, self._directory)
        if not (damaged or is_broken or lost or is_end_lost or intact_end < committed.offset):
            return
        batches = self._read_intact_batches(needed, intact_end, start_epoch)
        later = batches.later
        voters = [each.voters for each in (*(records or ()), *batches.control_records) if each.voters is not None]
        if voters:
            has_other_voters |= voters[-1].ids != [node_id]
        elif damaged:  # The voters were only in that snapshot.
            was_follower = election is not None and election.leader_id not in (None, node_id)
            has_other_voters |= names_other_controllers or was_follower
        is_torn = not later or (is_unwritten and not lost and batches.may_be_unsynced(committed, has_other_voters))
        lacks_committed = self._check_bound(
            OffsetAndEpoch(intact_end, batches.epoch_before), committed, has_other_voters
        )
        if self._is_unreadable or (lacks_committed and (later or not has_other_voters)):
            is_torn = False
        is_redundant = all(0 < each.offset <= intact_end for each in damaged)
        if is_torn and is_redundant and not (is_end_lost and has_other_voters):
            self._set_aside([file_name(each) for each in damaged])
        elif has_other_voters:
            ends = [*damaged, *(OffsetAndEpoch(each.next_offset, each.partition_leader_epoch) for each in later)]
            is_known = not is_end_lost and (later or any(each.offset > intact_end for each in damaged))
            self._store_lost_end(max(ends) if is_known else UNKNOWN_END)
            names = [segment.file_name(*each) for each in segment_files(self._names)]
            self._set_aside([COMMITTED_METADATA_END, *names, LEADER_EPOCH_CHECKPOINT, *map(file_name, damaged)])
        elif lacks_committed or (not damaged and intact_end >= start_offset):  # Opening the log judges the others.
            problem = f"the metadata log is damaged at offset {intact_end}, and no other controller has it"
            raise CorruptLogError(self._directory, f"{problem}. {repair_advice(self._directory)}")

    def _check_topic_id(self) -> None:
        """Removes a damaged partition.metadata. The id is a constant, so opening the log writes it again."""
        if PARTITION_METADATA in self._names:
            try:
                decode_partition_metadata(read_whole_file(self._files, f"{self._directory}/{PARTITION_METADATA}"))
            except DecodeError:
                require_readable_folder(self._files, self._directory)
                self._set_aside([PARTITION_METADATA])

    def _check_bound(self, intact_end: OffsetAndEpoch, committed: OffsetAndEpoch, has_other_voters: bool) -> bool:
        """Returns whether committed records are missing. Removes a bound that no longer describes this log, unless the
        node is the only voter: it then has to refuse every start until `fsck` has run."""
        if not lacks_committed_records(intact_end, committed):
            if intact_end.offset < committed.offset:
                self._set_aside([COMMITTED_METADATA_END])  # Another program has truncated the log.
            return False
        if has_other_voters:
            self._store_lost_end(committed)
            self._set_aside([COMMITTED_METADATA_END])
        return True

    def _check_redundant_segments(self, needed: list[int]) -> None:
        """Sets the segments before the needed ones aside, unless they are intact and lead up to those. The snapshot
        has their records, but recovery may read them, and would end the log at their damage."""
        redundant = self._bases[: -len(needed)]
        if not redundant:
            return
        end_offset, is_broken, _ = self._find_intact_end(redundant, redundant[0])
        if is_broken or end_offset != needed[0]:
            self._set_aside([segment.file_name(base, each) for base in redundant for each in segment.SUFFIXES[::-1]])
            self._bases = needed

    def _find_intact_end(self, bases: list[int], start_offset: int) -> tuple[int, bool, bool]:
        """Returns the offset of the first missing record, whether anything follows, and whether a power failure could
        have left that."""
        self._is_unreadable = False
        self._unconfirmed_epoch = -1
        offset = min((start_offset, *bases[:1]))
        for base_offset, following in zip_longest(bases, bases[1:]):
            if base_offset != offset:
                return offset, True, base_offset != bases[0]
            file = self._files.open(self._path(base_offset))
            check = SegmentVerification(
                file, file.size(), base_offset, following, LeaderEpochs(), is_compacted=False
            ).run()
            for hole in (*check.holes, *check.doubts):
                if hole.evidence is Evidence.UNREADABLE:
                    self._is_unreadable = True
                    return hole.start_offset, True, False
                data = file.pread(min(hole.end_position - hole.position, 1 << 20), hole.position)
                return hole.start_offset, True, _UNWRITTEN in data or hole.end_position == file.size()
            offset = check.next_offset
            if (batch := check.last_epoch_start) is not None:
                self._unconfirmed_epoch = batch.partition_leader_epoch if batch.next_offset == offset else -1
        return offset, False, False

    def _read_election(self) -> quorum_state.ElectionState | None:
        with suppress(FileNotFoundError, quorum_state.QuorumStateError):
            return quorum_state.decode(read_whole_file(self._files, f"{self._directory}/{quorum_state.FILE_NAME}"))
        return None

    def _read_intact_batches(self, bases: list[int], damaged_offset: int, start_epoch: int) -> _IntactBatches:
        epoch_before = start_epoch
        later: list[RecordBatch] = []
        first_change = None
        records: list[ControlRecord] = []
        for base_offset in bases:
            file = self._files.open(self._path(base_offset))
            for batch in BatchChain(file, file.size(), base_offset, None).with_holes():
                if not isinstance(batch, RecordBatch):
                    continue
                if batch.base_offset < damaged_offset:
                    epoch_before = batch.partition_leader_epoch
                else:
                    later[1:] = [batch]
                    if first_change is None and not _is_no_op(batch):
                        first_change = batch
                with suppress(DecodeError):
                    records += control_records(batch) if batch.is_control else ()
        return _IntactBatches(epoch_before, later, first_change, records)

    def _store_lost_end(self, end: OffsetAndEpoch) -> None:
        end = max(end, _read_lost_end(self._files, self._log_dir) or end, key=lambda each: (each.epoch, each.offset))
        self._files.write_atomically(f"{self._log_dir}/{LOST_METADATA_END}", b"%d %d\n" % (end.offset, end.epoch))

    def _set_aside(self, names: list[str]) -> None:
        for name in filter(self._names.__contains__, names):
            self._names.remove(name)
            if name.endswith((segment.LOG, SUFFIX)):
                kept = f"{self._log_dir}/{DAMAGED_METADATA_PREFIX}{name}"
                logger.warning("The metadata in %s is damaged; %s is moved to %s", self._directory, name, kept)
                self._files.rename(f"{self._directory}/{name}", kept)
            else:
                self._files.remove(f"{self._directory}/{name}")
        if names:
            self._files.sync_dir(self._log_dir)
            self._files.sync_dir(self._directory)
