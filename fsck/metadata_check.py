"""Checks a stopped node's metadata log: its records, snapshots, quorum state and bootstrap checkpoint.

The segments are checked like those of any other log (fsck/checks). It does not matter whether the node shut down
cleanly, because every start replays the log from the newest snapshot. To start, a node needs its quorum state, the
newest snapshot, and every record after that snapshot.
"""

from __future__ import annotations

from collections.abc import Iterable
from typing import Final

from broker.metadata.bootstrap import BOOTSTRAP_CHECKPOINT, decode_bootstrap
from broker.metadata.committed_end import lacks_committed_records, read_committed_end
from broker.metadata.raft_log import recovery_point
from broker.metadata.registrations import is_reserved_directory
from fsck.checks.directory import MetadataReport
from fsck.checks.findings import FindingKind, Findings
from fsck.checks.log import LogCheck, LogState
from fsck.checks.remedies import REMOVE
from protocol.errors import DecodeError
from protocol.ids import METADATA_TOPIC_ID, OffsetAndEpoch, TopicPartition, Uuid
from protocol.messages.control_records import SnapshotFooterRecord, VotersRecord
from protocol.metadata.brokers import RegisterBrokerRecord
from protocol.metadata.topics import PartitionChangeRecord, PartitionRecord, RemoveTopicRecord, TopicRecord
from protocol.quorum_state import decode_quorum_state
from protocol.records.batch import RecordBatch
from protocol.schema import Message
from raft.quorum_state import FILE_NAME as QUORUM_STATE
from raft.records import ControlRecord, control_records, data_records
from raft.snapshots import SUFFIX, LoadedSnapshot, SnapshotError, file_name, parse_file_name
from storage.checkpoints import PARTITION_METADATA
from storage.damage.unreadable import read_whole_file
from storage.files import ReadableFiles

FROM_OTHERS: Final = (
    "where other controllers are a majority, replace this one as if its disk was lost; otherwise restore a backup"
)


def check_metadata_log(files: ReadableFiles, directory: str, findings: Findings) -> MetadataReport:
    """Checks the folder of a metadata log, and the file bootstrap.checkpoint next to that folder."""
    return _MetadataCheck(files, directory, findings).run()


class _MetadataCheck:
    def __init__(self, files: ReadableFiles, directory: str, findings: Findings) -> None:
        self._files = files
        self._directory = directory
        self._findings = findings
        self._topics: dict[str, Uuid] = {}
        self._names: dict[Uuid, str] = {}
        self._replicas: dict[tuple[Uuid, int], tuple[list[int], list[Uuid]]] = {}
        """Maps (topic id, partition number) to the partition's (broker ids, directory ids). It may include deleted
        topics.
        """
        self._voters: dict[int, Uuid] = {}
        self._broker_epochs: dict[int, int] = {}
        self._known_up_to = 0
        """The end offset of the newest snapshot. The snapshot covers all records below this offset."""
        self._epoch = 0
        """The leader epoch of the last batch that was read from the metadata log."""

    def run(self) -> MetadataReport:
        snapshots = self._find_snapshots()
        for snapshot_id in snapshots:
            self._check_snapshot(snapshot_id)
        # Records from before the oldest snapshot may still be there, but not their epochs.
        state = LogState(
            recovery_point=recovery_point(self._files, self._directory, snapshots),
            log_start_offset=min((each.offset for each in snapshots), default=0),
            completes_all_indexes=True,
        )
        log = LogCheck(self._files, self._directory, state, self._findings, look_at=self._look_at).run()
        if log.start_offset > 0 and not any(each.offset >= log.start_offset for each in snapshots):
            problem = f"the log begins at offset {log.start_offset}, and no snapshot has the records before"
            self._findings.add(FindingKind.DAMAGE, self._directory, problem, FROM_OTHERS, offset=log.start_offset)
        if log.topic_id not in (None, METADATA_TOPIC_ID):
            path = f"{self._directory}/{PARTITION_METADATA}"
            self._findings.add(
                FindingKind.DAMAGE, path, "it has the id of another topic, and no node starts with it", REMOVE
            )
        self._check_committed_end(max(log.end_offset, self._known_up_to))
        self._check_quorum_state()
        self._check_bootstrap()
        return MetadataReport(log.size, self._topics, self._voters, self._sole_replicas(), self._broker_epochs.values())

    # records

    def _look_at(self, path: str, batch: RecordBatch) -> None:
        self._epoch = batch.partition_leader_epoch
        try:
            if batch.is_control:
                records = control_records(batch)
                if batch.base_offset >= self._known_up_to:
                    self._learn_voters(records)
            elif batch.base_offset >= self._known_up_to:
                self._replay(message for message, _ in data_records(batch))
            else:
                for _ in data_records(batch):
                    pass
        except DecodeError as error:
            problem = f"a record is not known: {error}"
            self._findings.add(
                FindingKind.DAMAGE, path, problem, FROM_OTHERS, position=batch.position, offset=batch.base_offset
            )

    def _replay(self, records: Iterable[Message]) -> None:
        """Updates the check's view of the topics, their replicas and the brokers from these metadata records."""
        for record in records:
            if isinstance(record, TopicRecord):
                self._topics[record.name] = record.topic_id
                self._names[record.topic_id] = record.name
            elif isinstance(record, RegisterBrokerRecord):
                self._broker_epochs[record.broker_id] = record.broker_epoch
            elif isinstance(record, RemoveTopicRecord):
                self._topics.pop(self._names.pop(record.topic_id, ""), None)
            elif isinstance(record, PartitionRecord):
                self._replicas[record.topic_id, record.partition_id] = record.replicas, record.directories
            elif isinstance(record, PartitionChangeRecord) and record.replicas is not None:
                self._replicas[record.topic_id, record.partition_id] = record.replicas, record.directories or []
            elif isinstance(record, PartitionChangeRecord) and record.directories is not None:
                replicas, _ = self._replicas.get((record.topic_id, record.partition_id), ([], []))
                self._replicas[record.topic_id, record.partition_id] = replicas, record.directories

    def _sole_replicas(self) -> dict[TopicPartition, tuple[int, Uuid | None]]:
        found: dict[TopicPartition, tuple[int, Uuid | None]] = {}
        for (topic_id, partition), (replicas, directories) in self._replicas.items():
            if len(replicas) == 1 and topic_id in self._names:
                known = directories[0] if directories and not is_reserved_directory(directories[0]) else None
                found[TopicPartition(self._names[topic_id], partition)] = replicas[0], known
        return found

    def _learn_voters(self, records: Iterable[ControlRecord]) -> None:
        for record in records:
            if isinstance(record.message, VotersRecord):
                self._voters = {each.voter_id: each.voter_directory_id for each in record.message.voters}

    # snapshots

    def _find_snapshots(self) -> list[OffsetAndEpoch]:
        names = self._files.list_dir(self._directory)
        parsed = [found for name in names if (found := parse_file_name(name)) is not None]
        finished = [found.snapshot_id for found in parsed if found.suffix == SUFFIX]
        others = len(parsed) - len(finished)
        if others:
            problem = f"{others} snapshots that were being written or deleted, which the next start removes"
            self._findings.add(FindingKind.NOTE, self._directory, problem)
        return sorted(finished)

    def _check_snapshot(self, snapshot_id: OffsetAndEpoch) -> None:
        path = f"{self._directory}/{file_name(snapshot_id)}"
        self._topics.clear()
        self._names.clear()
        self._replicas.clear()
        try:
            snapshot = LoadedSnapshot(snapshot_id, read_whole_file(self._files, path))
            for records in snapshot.batches:
                self._replay(message for message, _ in records)
        except (SnapshotError, OSError) as error:
            self._findings.add(FindingKind.DAMAGE, path, str(error), FROM_OTHERS)
            return
        self._learn_voters(snapshot.control_records)
        self._known_up_to = snapshot_id.offset
        if not isinstance(snapshot.control_records[-1].message, SnapshotFooterRecord):
            self._findings.add(FindingKind.DAMAGE, path, "it is truncated", FROM_OTHERS)

    # other files

    def _check_committed_end(self, end_offset: int) -> None:
        committed = read_committed_end(self._files, self._directory)
        if lacks_committed_records(OffsetAndEpoch(end_offset, self._epoch), committed):
            problem = f"the log is intact up to offset {end_offset}, but was committed up to {committed.offset}"
            self._findings.add(FindingKind.DAMAGE, self._directory, problem, FROM_OTHERS, offset=end_offset)

    def _check_quorum_state(self) -> None:
        path = f"{self._directory}/{QUORUM_STATE}"
        if not self._files.exists(path):
            return  # The node has not taken part in an election yet.
        try:
            state, _ = decode_quorum_state(read_whole_file(self._files, path))
        except (DecodeError, OSError) as error:
            problem = f"{error}; a node that has forgotten its vote does not start"
            self._findings.add(FindingKind.DAMAGE, path, problem, FROM_OTHERS)
            return
        if state.leader_epoch < self._epoch:
            problem = f"it is of epoch {state.leader_epoch}, and the log of epoch {self._epoch}, where the node goes on"
            self._findings.add(FindingKind.REPAIR, path, problem)

    def _check_bootstrap(self) -> None:
        path = f"{self._directory.rpartition('/')[0]}/{BOOTSTRAP_CHECKPOINT}"
        if not self._files.exists(path):
            return
        try:
            decode_bootstrap(read_whole_file(self._files, path), BOOTSTRAP_CHECKPOINT)
        except (DecodeError, OSError) as error:
            remedy = "remove the file: only the first start of a cluster needs it"
            self._findings.add(FindingKind.DAMAGE, path, str(error), remedy)
