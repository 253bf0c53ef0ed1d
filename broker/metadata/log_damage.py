"""Deals with damage in the metadata log and its snapshots, before the log is opened.

| damage                                        | action                                                        |
|-----------------------------------------------|---------------------------------------------------------------|
| a torn write at the end                       | recovery cuts it off                                          |
| only in files that the others make redundant  | those are set aside                                           |
| anywhere else, with other voters              | the log is set aside and fetched again; its old end is stored |
| anywhere else, on the only voter              | the node does not start                                       |

A voter that has lost records has still acknowledged them. Until it has them again, it votes as if its log had the old
end, and does not stand for election. Apache Kafka cuts the log at the damage, and votes at once.
"""

from __future__ import annotations

import logging
from contextlib import suppress
from itertools import zip_longest
from typing import Final

from protocol.errors import DecodeError
from protocol.extensions.files import DAMAGED_METADATA_PREFIX, LOST_METADATA_END
from protocol.ids import OffsetAndEpoch
from protocol.messages.control_records import SnapshotFooterRecord
from protocol.records.batch import RecordBatch
from raft import quorum_state
from raft.events import METADATA_TOPIC_PARTITION, UNKNOWN_END
from raft.log import BOOTSTRAP_SNAPSHOT_ID
from raft.records import ControlRecord, control_records
from raft.snapshots import SUFFIX, SnapshotError, file_name, parse_file_name, read_control_records
from storage import segment
from storage.checkpoints import LEADER_EPOCH_CHECKPOINT
from storage.damage.batch_chain import BatchChain
from storage.damage.lost_segments import find_lost_segments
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
        records = read_control_records(snapshot_id, files.read_bytes(f"{directory}/{file_name(snapshot_id)}"))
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
        offset, epoch = map(int, files.read_bytes(f"{log_dir}/{LOST_METADATA_END}").split())
    except FileNotFoundError:
        return None
    except ValueError:
        return UNKNOWN_END
    return OffsetAndEpoch(offset, epoch)


class _MetadataFiles:
    def __init__(self, files: Files, log_dir: str) -> None:
        self._files = files
        self._log_dir = log_dir
        self._directory = directory = f"{log_dir}/{METADATA_TOPIC_PARTITION}"
        self._names = files.list_dir(directory)
        self._bases = base_offsets_of(self._names)
        parsed = filter(None, map(parse_file_name, self._names))
        self._snapshots = sorted(each.snapshot_id for each in parsed if each.suffix == SUFFIX)
        self._unconfirmed_epoch = -1
        """The epoch of the last batch, if the batch before it has another."""

    def _path(self, base_offset: int) -> str:
        return f"{self._directory}/{segment.file_name(base_offset, segment.LOG)}"

    def repair(self, node_id: int, has_other_voters: bool, names_other_controllers: bool) -> None:
        files, damaged, records, start_offset = self._files, [], None, 0
        for snapshot_id in reversed(self._snapshots):
            if (records := read_intact_snapshot(files, self._directory, snapshot_id)) is not None:
                start_offset = snapshot_id.offset
                break
            damaged.append(snapshot_id)
        # Every start also reads the snapshot that formatting wrote.
        if start_offset and self._snapshots[0] == BOOTSTRAP_SNAPSHOT_ID:
            is_intact = read_intact_snapshot(files, self._directory, BOOTSTRAP_SNAPSHOT_ID) is not None
            self._set_aside([] if is_intact else [file_name(BOOTSTRAP_SNAPSHOT_ID)])
        needed = self._bases[sum(each <= start_offset for each in self._bases[1:]) :]
        intact_end, is_broken, is_unwritten = self._find_intact_end(needed, start_offset)
        lost = find_lost_segments(files, self._directory, self._names, start_offset, is_clean=True)
        is_end_lost = any(each >= max(self._bases, default=0) for each in lost)
        if (election := self._read_election()) is not None:
            # The checksum does not cover a batch's epoch, but a node stores each epoch before it appends in it.
            is_end_lost |= self._unconfirmed_epoch > election.epoch
        if not (damaged or is_broken or lost or is_end_lost):
            return
        later, records = self._read_rest(needed, intact_end, records or [])
        voters = [each.voters for each in records if each.voters is not None]
        if voters:
            has_other_voters |= voters[-1].ids != [node_id]
        elif damaged:  # The voters were only in that snapshot.
            was_follower = election is not None and election.leader_id not in (None, node_id)
            has_other_voters |= names_other_controllers or was_follower
        is_brief = not later or later[-1].max_timestamp - later[0].max_timestamp <= UNSYNCED_MS_MAX
        is_torn = not later or (is_unwritten and not lost and (is_brief or not has_other_voters))
        is_redundant = all(0 < each.offset <= intact_end for each in damaged)
        if is_torn and is_redundant and not (is_end_lost and has_other_voters):
            self._set_aside([file_name(each) for each in damaged])
        elif has_other_voters:
            ends = [*damaged, *(OffsetAndEpoch(each.next_offset, each.partition_leader_epoch) for each in later)]
            is_known = not is_end_lost and (later or any(each.offset > intact_end for each in damaged))
            self._store_lost_end(max(ends) if is_known else UNKNOWN_END)
            names = [segment.file_name(*each) for each in segment_files(self._names)]
            self._set_aside([*names, LEADER_EPOCH_CHECKPOINT, *map(file_name, damaged)])
        elif not damaged and intact_end >= start_offset:  # Opening the log judges the other cases.
            problem = f"the metadata log is damaged at offset {intact_end}, and no other controller has it"
            raise CorruptLogError(self._directory, f"{problem}. {repair_advice(self._directory)}")

    def _find_intact_end(self, bases: list[int], start_offset: int) -> tuple[int, bool, bool]:
        """Returns the offset of the first missing record, whether anything follows, and whether a power failure could
        have left that."""
        offset = min((start_offset, *bases[:1]))
        for base_offset, following in zip_longest(bases, bases[1:]):
            if base_offset != offset:
                return offset, True, base_offset != bases[0]
            file = self._files.open(self._path(base_offset))
            check = SegmentVerification(
                file, file.size(), base_offset, following, LeaderEpochs(), is_compacted=False
            ).run()
            for hole in (*check.holes, *check.doubts):
                data = file.pread(min(hole.end_position - hole.position, 1 << 20), hole.position)
                return hole.start_offset, True, _UNWRITTEN in data or hole.end_position == file.size()
            offset = check.next_offset
            if (batch := check.last_epoch_start) is not None:
                self._unconfirmed_epoch = batch.partition_leader_epoch if batch.next_offset == offset else -1
        return offset, False, False

    def _read_election(self) -> quorum_state.ElectionState | None:
        with suppress(FileNotFoundError, quorum_state.QuorumStateError):
            return quorum_state.decode(self._files.read_bytes(f"{self._directory}/{quorum_state.FILE_NAME}"))
        return None

    def _read_rest(
        self, bases: list[int], offset: int, records: list[ControlRecord]
    ) -> tuple[list[RecordBatch], list[ControlRecord]]:
        """Returns the first and the last intact batch after the offset, and all control records."""
        later: list[RecordBatch] = []
        for base_offset in bases:
            file = self._files.open(self._path(base_offset))
            for batch in BatchChain(file, file.size(), base_offset, None).with_holes():
                if isinstance(batch, RecordBatch):
                    later[1:] = [batch] if batch.base_offset >= offset else []
                    with suppress(DecodeError):
                        records += control_records(batch) if batch.is_control else ()
        return later, records

    def _store_lost_end(self, end: OffsetAndEpoch) -> None:
        end = max(end, _read_lost_end(self._files, self._log_dir) or end, key=lambda each: (each.epoch, each.offset))
        self._files.write_atomically(f"{self._log_dir}/{LOST_METADATA_END}", b"%d %d\n" % (end.offset, end.epoch))

    def _set_aside(self, names: list[str]) -> None:
        for name in filter(self._names.__contains__, names):
            if name.endswith((segment.LOG, SUFFIX)):
                kept = f"{self._log_dir}/{DAMAGED_METADATA_PREFIX}{name}"
                logger.warning("The metadata in %s is damaged; %s is moved to %s", self._directory, name, kept)
                self._files.rename(f"{self._directory}/{name}", kept)
            else:
                self._files.remove(f"{self._directory}/{name}")
        if names:
            self._files.sync_dir(self._log_dir)
            self._files.sync_dir(self._directory)
