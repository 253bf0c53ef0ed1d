"""Deals with damage in the metadata log and its snapshots, before the log is opened.

This module reads the files, lets `damage_rules.py` decide what to do, and only then changes any file.

Damage can make a voter lose records that it had acknowledged. The leader may have committed these records because of
that acknowledgement. If the voter then voted with its shortened log, it could help elect a leader that lacks committed
records. So the voter follows two rules until it has fetched the records again. It does not stand for election, and it
votes as if its log were as long as before. Apache Kafka truncates the log at the damage, and votes with the shortened
log right away.
"""

from __future__ import annotations

import logging
from contextlib import suppress
from itertools import zip_longest
from typing import Final, NamedTuple

from broker.metadata.committed_end import read_committed_end
from broker.metadata.damage_rules import Action, Damage, DamageFacts, LaterBatches, VoterFacts, decide_repair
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

_UNWRITTEN: Final = bytes(24)
"""The shortest run of zeros that counts as a sign of an unwritten disk block. Such blocks read as zeros."""


def read_intact_snapshot(files: Files, directory: str, snapshot_id: OffsetAndEpoch) -> list[ControlRecord] | None:
    """Returns the control records of a snapshot, or None if the snapshot is damaged."""
    with suppress(SnapshotError):
        records = read_control_records(snapshot_id, read_whole_file(files, f"{directory}/{file_name(snapshot_id)}"))
        if isinstance(records[-1].message, SnapshotFooterRecord):
            return records
    return None


def set_damage_aside(
    files: Files, log_dir: str, node_id: int, *, has_other_voters: bool, names_other_controllers: bool
) -> OffsetAndEpoch | None:
    """Checks the metadata log at startup, and moves damaged files out of the way. Raises CorruptLogError if no other
    controller can supply the damaged records.

    If the log has lost records, returns the end offset and epoch that the log had before the loss. The loss may have
    been found at an earlier start. Returns None if no records are lost.

    Two flags tell whether other controllers may have intact copies of those records:

    - `has_other_voters`: the configuration proves that other voters exist. Either it lists several voters, or this node
      is not a controller.
    - `names_other_controllers`: the configuration lists several bootstrap servers for the quorum. This is only a hint
      that other voters exist.
    """
    if files.is_dir(f"{log_dir}/{METADATA_TOPIC_PARTITION}"):
        _MetadataFiles(files, log_dir).repair(VoterFacts(node_id, has_other_voters, names_other_controllers))
    return read_lost_end(files, log_dir)


def read_lost_end(files: Files, log_dir: str) -> OffsetAndEpoch | None:
    try:
        offset, epoch = map(int, read_whole_file(files, f"{log_dir}/{LOST_METADATA_END}").split())
    except FileNotFoundError:
        return None
    except ValueError:
        return UNKNOWN_END
    return OffsetAndEpoch(offset, epoch)


def write_lost_end(files: Files, log_dir: str, end: OffsetAndEpoch) -> None:
    files.write_atomically(f"{log_dir}/{LOST_METADATA_END}", b"%d %d\n" % (end.offset, end.epoch))


def is_no_op(batch: RecordBatch) -> bool:
    with suppress(DecodeError):
        return not batch.is_control and all(isinstance(each, NoOpRecord) for each, _ in data_records(batch))
    return False


class _IntactBatches(NamedTuple):
    """A summary of the metadata log's intact batches, on both sides of the first damaged place."""

    epoch_before: int
    later: LaterBatches | None
    control_records: list[ControlRecord]


class _IntactEnd(NamedTuple):
    offset: int
    """The offset of the first missing or damaged record."""
    damage: Damage
    unconfirmed_epoch: int
    """The epoch of the last intact batch, if no other batch has that epoch; otherwise -1. A batch's checksum does not
    cover its epoch, so an epoch that occurs only once may be the result of damage."""


class _Snapshots(NamedTuple):
    """The newest intact metadata snapshot, and any newer snapshots, which are damaged."""

    intact: OffsetAndEpoch
    control_records: list[ControlRecord]
    damaged: tuple[OffsetAndEpoch, ...]


class _MetadataFiles:
    def __init__(self, files: Files, log_dir: str) -> None:
        self._files = files
        self._log_dir = log_dir
        self._directory = directory = f"{log_dir}/{METADATA_TOPIC_PARTITION}"
        self._names = files.list_dir(directory)
        self._bases = base_offsets_of(self._names)
        parsed = filter(None, map(parse_file_name, self._names))
        self._snapshots = sorted(each.snapshot_id for each in parsed if each.suffix == SUFFIX)

    def _path(self, base_offset: int) -> str:
        return f"{self._directory}/{segment.file_name(base_offset, segment.LOG)}"

    def repair(self, voters: VoterFacts) -> None:
        snapshots = self._read_snapshots()
        covered_count = sum(each <= snapshots.intact.offset for each in self._bases[1:])
        needed = self._bases[covered_count:]
        redundant = self._find_redundant_damage(snapshots.intact, self._bases[:covered_count], needed)
        facts = self._gather_facts(voters, snapshots, needed, [each for each in self._names if each not in redundant])
        self._set_aside(redundant)
        if facts is not None:
            self._apply_decision(facts)

    def _apply_decision(self, facts: DamageFacts) -> None:
        decision = decide_repair(facts)
        # The end is stored first, so that no crash lets this node vote with a shorter log.
        for end in decision.lost_ends:
            self._store_lost_end(end)
        if decision.removes_bound:
            self._set_aside([COMMITTED_METADATA_END])
        snapshots = [file_name(each) for each in facts.damaged_snapshots]
        if decision.action is Action.RECOVER:
            self._set_aside(snapshots)
        elif decision.action is Action.FETCH_AGAIN:
            segments = [segment.file_name(*each) for each in segment_files(self._names)]
            self._set_aside([*segments, LEADER_EPOCH_CHECKPOINT, *snapshots])
        elif decision.action is Action.REFUSE:
            problem = f"the metadata log is damaged at offset {facts.intact_end.offset}, and no other controller has it"
            raise CorruptLogError(self._directory, f"{problem}. {repair_advice(self._directory)}")

    def _gather_facts(
        self, voters: VoterFacts, snapshots: _Snapshots, needed: list[int], names: list[str]
    ) -> DamageFacts | None:
        """Collects the facts about damage that `decide_repair` needs.

        Returns None early if nothing is damaged. An ordinary start then does not read the log a second time.
        """
        start = snapshots.intact
        end = self._find_intact_end(needed, start.offset)
        lost = find_lost_segments(self._files, self._directory, names, start.offset, is_clean=True)
        is_end_lost = any(each >= max(needed, default=0) for each in lost)
        if (election := self._read_election()) is not None:
            # The checksum does not cover a batch's epoch, but a node stores each epoch before it appends in it.
            is_end_lost |= end.unconfirmed_epoch > election.epoch
            voters = voters._replace(last_leader_id=election.leader_id)
        committed = read_committed_end(self._files, self._directory)
        is_complete = end.damage is Damage.NONE and end.offset >= committed.offset
        if is_complete and not (snapshots.damaged or lost or is_end_lost):
            return None
        batches = self._read_intact_batches(needed, end.offset, start.epoch)
        for record in (*snapshots.control_records, *batches.control_records):
            if record.voters is not None:
                voters = voters._replace(stored_ids=record.voters.ids)
        return DamageFacts(
            voters=voters,
            start_offset=start.offset,
            intact_end=OffsetAndEpoch(end.offset, batches.epoch_before),
            damage=end.damage,
            later=batches.later,
            damaged_snapshots=snapshots.damaged,
            has_lost_segments=bool(lost),
            is_end_lost=is_end_lost,
            committed=committed,
        )

    def _read_snapshots(self) -> _Snapshots:
        damaged: list[OffsetAndEpoch] = []
        for snapshot_id in reversed(self._snapshots):
            if (records := read_intact_snapshot(self._files, self._directory, snapshot_id)) is not None:
                return _Snapshots(snapshot_id, records, tuple(damaged))
            damaged.append(snapshot_id)
        return _Snapshots(OffsetAndEpoch(0, 0), [], tuple(damaged))

    def _find_redundant_damage(self, snapshot_id: OffsetAndEpoch, covered: list[int], needed: list[int]) -> list[str]:
        """Returns the names of damaged files that can be removed without losing metadata, such as segments whose
        records are all in a snapshot. These files must be removed, because opening the log would run into their damage.
        """
        names = []
        if self._is_topic_id_damaged():
            names.append(PARTITION_METADATA)  # The id is a constant, so opening the log writes it again.
        has_old_bootstrap = snapshot_id.offset > 0 and BOOTSTRAP_SNAPSHOT_ID in self._snapshots
        if has_old_bootstrap and read_intact_snapshot(self._files, self._directory, BOOTSTRAP_SNAPSHOT_ID) is None:
            names.append(file_name(BOOTSTRAP_SNAPSHOT_ID))
        if covered:
            # The snapshot has their records, but recovery would end the log at their damage.
            end = self._find_intact_end(covered, covered[0])
            if end.damage is not Damage.NONE or end.offset != needed[0]:
                names += [segment.file_name(base, each) for base in covered for each in segment.SUFFIXES[::-1]]
        return names

    def _is_topic_id_damaged(self) -> bool:
        if PARTITION_METADATA in self._names:
            try:
                decode_partition_metadata(read_whole_file(self._files, f"{self._directory}/{PARTITION_METADATA}"))
            except DecodeError:
                require_readable_folder(self._files, self._directory)
                return True
        return False

    def _find_intact_end(self, bases: list[int], start_offset: int) -> _IntactEnd:
        epoch = -1
        offset = min((start_offset, *bases[:1]))
        for base_offset, following in zip_longest(bases, bases[1:]):
            if base_offset != offset:
                return _IntactEnd(offset, Damage.CORRUPT if base_offset == bases[0] else Damage.UNWRITTEN, epoch)
            file = self._files.open(self._path(base_offset))
            check = SegmentVerification(
                file, file.size(), base_offset, following, LeaderEpochs(), is_compacted=False
            ).run()
            if defects := (*check.holes, *check.doubts):
                hole = defects[0]
                if hole.evidence is Evidence.UNREADABLE:
                    return _IntactEnd(hole.start_offset, Damage.UNREADABLE, epoch)
                data = file.pread(min(hole.end_position - hole.position, 1 << 20), hole.position)
                is_unwritten = _UNWRITTEN in data or hole.end_position == file.size()
                return _IntactEnd(hole.start_offset, Damage.UNWRITTEN if is_unwritten else Damage.CORRUPT, epoch)
            offset = check.next_offset
            if (batch := check.last_epoch_start) is not None:
                epoch = batch.partition_leader_epoch if batch.next_offset == offset else -1
        return _IntactEnd(offset, Damage.NONE, epoch)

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
                    if first_change is None and not is_no_op(batch):
                        first_change = batch
                with suppress(DecodeError):
                    records += control_records(batch) if batch.is_control else ()
        if not later:
            return _IntactBatches(epoch_before, None, records)
        last = later[-1]
        summary = LaterBatches(
            end=OffsetAndEpoch(last.next_offset, last.partition_leader_epoch),
            span_ms=last.max_timestamp - later[0].max_timestamp,
            changes_span_ms=0 if first_change is None else last.max_timestamp - first_change.max_timestamp,
        )
        return _IntactBatches(epoch_before, summary, records)

    def _store_lost_end(self, end: OffsetAndEpoch) -> None:
        end = max(end, read_lost_end(self._files, self._log_dir) or end, key=lambda each: (each.epoch, each.offset))
        write_lost_end(self._files, self._log_dir, end)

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
