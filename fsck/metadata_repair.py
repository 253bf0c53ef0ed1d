"""Repairs a node's metadata log where possible. Also supplies the cluster metadata for repairing other logs.

The first of these cases that applies decides the repair:

- The node is only an observer. The whole log is removed, and the node fetches it from the controllers.
- A valid snapshot covers the damage. The damaged files are removed.
- The node is the only controller. The readable records are written to a new snapshot, and a new log begins after that
  snapshot.
- There are other controllers. The log is not repaired, because a quorum must not forget committed records.

The third case can lose metadata. If a topic's records in the metadata log are lost but its folders exist, the new
snapshot recreates the topic. Its settings are unknown, so it keeps all its data until it is reconfigured. Other topics
may have lost their retention settings too, so the snapshot also pauses retention for the whole cluster.

broker/metadata/raft_log.py describes the metadata log's files.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from itertools import islice
from typing import Final

from broker.metadata.bootstrap import BOOTSTRAP_CHECKPOINT, default_bootstrap, read_bootstrap
from broker.metadata.delta import MetadataDelta
from broker.metadata.image import ConfigResourceType, MetadataImage, MetadataProvenance
from broker.metadata.image_records import image_records
from broker.metadata.raft_log import DIRECTORY_NAME, KafkaMetadataLog, MetadataLogConfig
from broker.metadata.registrations import UNASSIGNED_DIRECTORY
from broker.metadata.snapshot_files import SnapshotFileWriter
from common.listing import some_of
from config.internal_retention import list_keeping_settings
from config.tiered_topics import ENABLE
from fsck.checks.directory import DirectoryReport
from fsck.checks.findings import Finding, FindingKind
from fsck.metadata_salvage import SalvagedMetadata
from fsck.repairs.archive import Archive
from fsck.repairs.checkpoints import read_offsets
from fsck.repairs.directory import ClusterInfo
from fsck.repairs.steps import LostRecords, Step, UnrepairedDamage
from protocol.errors import DecodeError
from protocol.extensions.files import COMMITTED_METADATA_END
from protocol.ids import METADATA_TOPIC_ID, OffsetAndEpoch, TopicPartition, Uuid
from protocol.internal_topics import INTERNAL_TOPICS, REMOTE_LOG_METADATA_TOPIC
from protocol.metadata.configs import ConfigRecord, FeatureLevelRecord
from protocol.metadata.producer_ids import ProducerIdsRecord
from protocol.metadata.topics import PartitionRecord, TopicRecord
from protocol.quorum_state import decode_quorum_state
from raft.quorum_state import FILE_NAME as QUORUM_STATE
from raft.snapshots import MembershipAt, SnapshotWriter, file_name
from raft.voters import Address, Endpoints, ReplicaKey, VoterNode, VoterSet
from storage.checkpoints import (
    LEADER_EPOCH_CHECKPOINT,
    LOG_START_OFFSET_CHECKPOINT,
    PARTITION_METADATA,
    decode_leader_epochs,
    decode_partition_metadata,
)
from storage.damage.unreadable import read_whole_file
from storage.files import Files, ReadableFiles
from storage.leftovers import segment_files
from storage.log_setup import remote_end_offset

_LOG: Final = TopicPartition(DIRECTORY_NAME.rpartition("-")[0], 0)
_PRODUCER_IDS_SKIPPED: Final = 1_000_000
"""How many producer ids to skip when a damaged metadata log is rebuilt.

The log's lost records may have allocated producer ids that are now in use. The rebuilt log skips more ids than those
records could have allocated, so no id is assigned twice.
"""
_KEEP_ALL: Final = {"retention.ms": "-1", "retention.bytes": "-1"}
_SETTINGS: Final[Mapping[str, Mapping[str, str]]] = {
    name: list_keeping_settings(is_compacted=topic.is_compacted) for name, topic in INTERNAL_TOPICS.items()
}
_TIERED: Final = {**_KEEP_ALL, ENABLE: "true"}
_PAUSED: Final = "barnabas.retention.paused"
_RECORDS_AT_A_TIME: Final = 256
_REPLACE: Final = (
    "replace this controller as if its disk was lost, while a majority of the others runs: `barnabas format -t"
    " CLUSTER_ID -c FILE --no-initial-controllers` on an empty directory, start it, then"
    " `barnabas cluster add-controller`; or go back to a backup"
)


def known_cluster(metadata: SalvagedMetadata, node_id: int | None) -> ClusterInfo:
    """Returns facts about the cluster from a salvaged metadata log, such as topic ids and replica locations.

    These facts are needed to repair the partitions' logs.
    """
    image = metadata.image
    others, places = {}, {}
    for topic, number, partition in image.topics.partitions():
        name = TopicPartition(topic.name, number)
        others[name] = [each for each in partition.replicas if each != node_id]
        if node_id in partition.replicas:
            places[name] = partition.directories[partition.replicas.index(node_id)]
    brokers = image.cluster.brokers
    return ClusterInfo(
        topics={topic.name: topic.id for topic in image.topics.by_id.values()},
        others=others,
        places=places,
        registered={each.id: each.directories for each in brokers.values()},
        node_id=node_id,
        main_id=_voting_directory(metadata, node_id),
        is_alone=node_id is not None and _is_only_voter(metadata, node_id) and set(brokers) <= {node_id},
    )


def _voting_directory(metadata: SalvagedMetadata, node_id: int | None) -> Uuid | None:
    voter = None if metadata.voters is None or node_id is None else metadata.voters.get(node_id)
    return None if voter is None else voter.key.directory_id


def _is_only_voter(metadata: SalvagedMetadata, node_id: int) -> bool:
    return metadata.voter_ids == {node_id}


class MetadataStep:
    """A repair step that changes the files of the metadata log.

    The step backs up the files, and then calls the function `repair`. If `now_ms` is given, the step ends by opening
    and closing the log, as a node's start and clean shutdown would.
    """

    def __init__(
        self,
        files: Files,
        directory: str,
        names: Sequence[str],
        text: str,
        repair: Callable[[], object] | None = None,
        *,
        lost: Sequence[tuple[int, int]] = (),
        notes: Sequence[str] = (),
        now_ms: int | None = None,
    ) -> None:
        """Creates a step that calls `repair`, and then removes the files in `names` from the metadata log's folder.

        If `now_ms` is given, the step ends by opening and closing the log, as a node's start and clean shutdown would.
        """
        self.directory = directory
        self.path = f"{directory}/{DIRECTORY_NAME}"
        self.text = text
        self.lost = [LostRecords(_LOG, *offsets) for offsets in lost]
        self.notes = notes
        self._files = files
        self._names = names
        self._repair = repair
        self._now_ms = now_ms

    @property
    def size(self) -> int:
        return 2 * sum(self._files.file_size(f"{self.path}/{name}") for name in self._files.list_dir(self.path))

    def run(self, archive: Archive) -> None:
        there = self._files.list_dir(self.path)
        archive.keep(*(f"{DIRECTORY_NAME}/{name}" for name in there))
        if self._repair is not None:
            self._repair()
        for name in self._names:
            if name in there:
                self._files.remove(f"{self.path}/{name}")
        self._files.sync_dir(self.path)
        now_ms = self._now_ms
        if now_ms is not None:
            KafkaMetadataLog.open(self._files, self.directory, MetadataLogConfig(), now_ms=lambda: now_ms).close()


def plan_metadata(
    files: Files,
    directory: str,
    metadata: SalvagedMetadata,
    findings: Sequence[Finding],
    reports: Mapping[str, DirectoryReport],
    *,
    node_id: int | None,
    directory_ids: Mapping[str, Uuid],
    now_ms: int,
    is_only_replica: bool = False,
) -> tuple[list[Step], list[UnrepairedDamage]]:
    """Plans the repair of a directory's metadata log from the findings of `barnabas fsck`.

    Returns the steps, and the damage that cannot be repaired.
    """
    planner = _Planner(files, directory, metadata, reports, node_id, directory_ids, now_ms, is_alone=is_only_replica)
    return planner.plan(findings)


class _Planner:
    def __init__(
        self,
        files: Files,
        directory: str,
        metadata: SalvagedMetadata,
        reports: Mapping[str, DirectoryReport],
        node_id: int | None,
        directory_ids: Mapping[str, Uuid],
        now_ms: int,
        *,
        is_alone: bool,
    ) -> None:
        """Creates the planner.

        `is_alone` says whether this node is the only controller. It is used only if the quorum's voters cannot be read.
        """
        self._files = files
        self._directory = directory
        self._path = f"{directory}/{DIRECTORY_NAME}"
        self._metadata = metadata
        self._reports = reports
        self._node_id = node_id
        self._directory_ids = directory_ids
        self._now_ms = now_ms
        voters = metadata.voter_ids or _voters_in(files, f"{self._path}/{QUORUM_STATE}")
        self._is_alone = voters == {node_id} or (not voters and is_alone)
        self._is_follower = bool(voters) and node_id is not None and node_id not in voters

    def plan(self, findings: Sequence[Finding]) -> tuple[list[Step], list[UnrepairedDamage]]:
        steps: list[Step] = []
        bootstrap = f"{self._directory}/{BOOTSTRAP_CHECKPOINT}"
        if any(each.path == bootstrap and each.kind is FindingKind.DAMAGE for each in findings):
            steps.append(_Removal(self._files, self._directory, BOOTSTRAP_CHECKPOINT))
        found = [each for each in findings if each.kind is not FindingKind.NOTE and each.path.startswith(self._path)]
        if not found:
            return steps, []
        if self._is_follower:
            text = "discards this copy, and the next start fetches it from the controllers"
            return [*steps, MetadataStep(self._files, self._directory, self._files.list_dir(self._path), text)], []
        needless = self._needless()
        if needless is None:
            if not self._is_alone or self._node_id is None:
                return steps, [UnrepairedDamage(self._path, "records of the metadata are damaged", _REPLACE)]
            return [*steps, self._rebuild_log()], []
        names = needless
        vote = f"{self._path}/{QUORUM_STATE}"
        if any(each.path == vote and each.kind is FindingKind.DAMAGE for each in found):
            if not self._is_alone:
                return steps, [UnrepairedDamage(vote, "this controller has lost the record of its vote", _REPLACE)]
            names.append(QUORUM_STATE)
        # The auxiliary files are rebuilt from the batches.
        there = self._files.list_dir(self._path)
        names += [f"{base:020d}{suffix}" for base, suffix in segment_files(there) if suffix != ".log"]
        names += [LEADER_EPOCH_CHECKPOINT] if self._metadata.damaged_segments else []
        if _topic_id(self._files, self._path) != METADATA_TOPIC_ID:
            names.append(PARTITION_METADATA)
        text = "removes damaged files that are not needed, and writes its indexes and other files again"
        return [*steps, MetadataStep(self._files, self._directory, names, text, now_ms=self._now_ms)], []

    def _needless(self) -> list[str] | None:
        """Returns the files whose deletion repairs the metadata log, or None if deleting files would lose metadata.

        The files are:

        - The damaged snapshots.
        - The damaged segments. A valid snapshot must cover all their records.
        - All segments before a damaged segment, so that the remaining log has no gap.
        - The snapshots that are too old for the remaining log: a gap would separate them from its first segment.
        """
        metadata = self._metadata
        if metadata.is_beginning_lost or metadata.left_out or metadata.lacks_committed_end:
            return None
        names = [file_name(each) for each in metadata.damaged_snapshots]
        lost_end = self._is_torn_end()
        damaged = [] if lost_end else metadata.damaged_segments
        if not damaged:
            return names
        following = [each for each in metadata.segments if each > max(damaged)]
        newest = metadata.whole_snapshots[-1].offset if metadata.whole_snapshots else 0
        if not following or following[0] > newest:
            return None
        names += [f"{each:020d}.log" for each in metadata.segments if each < following[0]]
        return names + [file_name(each) for each in metadata.whole_snapshots if each.offset < following[0]]

    def _is_torn_end(self) -> bool:
        """Whether the only damage is a partly written, unsynced end of the metadata log, which the node's next start
        would truncate.
        """
        metadata = self._metadata
        is_last = metadata.damaged_segments == metadata.segments[-1:]
        return is_last and len(metadata.lost) == 1 and metadata.lost[0][1] + 1 == metadata.end_offset

    # rebuilding the log

    def _rebuild_log(self) -> MetadataStep:
        metadata = self._metadata
        image, restored = self._with_folders(metadata.image)
        snapshot_id = OffsetAndEpoch(metadata.end_offset + 1, max(metadata.epoch, 1))
        names = [
            *(each for each in self._files.list_dir(self._path) if list(segment_files([each]))),
            *(file_name(each) for each in metadata.snapshots),
            LEADER_EPOCH_CHECKPOINT,
            PARTITION_METADATA,
            COMMITTED_METADATA_END,
        ]
        notes = []
        if metadata.is_beginning_lost:
            notes.append("settings, users and ACLs from before are lost, as no snapshot of them is whole")
        if metadata.left_out:
            notes.append(f"{metadata.left_out} records of the metadata belong to lost ones, and are left out")
        plain = [name for name in restored if name not in _SETTINGS]
        if plain:
            notes.append(
                f"only folders are left of the topics {some_of(plain)}: they keep all records until retention.ms is set"
            )
        if self._may_have_lost_settings():
            notes.append(f"retention is paused: check the settings, then `barnabas config unset cluster {_PAUSED}`")
        text = "writes all readable metadata into a new snapshot, where the log begins"
        return MetadataStep(
            self._files,
            self._directory,
            names,
            text,
            lambda: self._write(image, snapshot_id),
            lost=metadata.lost,
            notes=notes,
            now_ms=self._now_ms,
        )

    def _write(self, image: MetadataImage, snapshot_id: OffsetAndEpoch) -> None:
        metadata = self._metadata
        raw = SnapshotFileWriter(self._files, self._path, snapshot_id)
        membership = MembershipAt(metadata.kraft_version, metadata.voters)
        if metadata.voters is None and self._votes_by_directory():
            # The node completes its own entry when it leads.
            assert self._node_id is not None
            key = ReplicaKey(self._node_id, self._directory_ids.get(self._directory))
            membership = MembershipAt(1, VoterSet([VoterNode(key, self._endpoints(), 0, 1)]))
        writer = SnapshotWriter(raw, max(metadata.timestamp, 0), self._now_ms, membership)
        records = image_records(image)
        while part := list(islice(records, _RECORDS_AT_A_TIME)):
            writer.append(part)
        writer.finish()
        raw.freeze()

    def _votes_by_directory(self) -> bool:
        """Whether the quorum uses kraft.version 1.

        At that version, the voters are stored only in the metadata log, and not in the quorum-state file.
        """
        try:
            _, version = decode_quorum_state(read_whole_file(self._files, f"{self._path}/{QUORUM_STATE}"))
        except DecodeError, OSError:
            return False
        return version > 0

    def _endpoints(self) -> Endpoints:
        registration = self._metadata.image.cluster.controllers.get(self._node_id or 0)
        listeners = {} if registration is None else registration.listeners
        return Endpoints({name: Address(each.host, each.port) for name, each in listeners.items()})

    def _with_folders(self, image: MetadataImage) -> tuple[MetadataImage, list[str]]:
        """Adds to `image` the topics and partitions that have folders on disk but are missing from the metadata. Also
        skips the producer ids that may be in use, and pauses retention if settings may have been lost.

        Returns the new image, and the names of the added topics.
        """
        delta = MetadataDelta(image)
        if image.features.metadata_version_level is None:
            for feature, level in self._bootstrap_levels():
                delta.replay(FeatureLevelRecord(name=feature, feature_level=level))
        next_producer_id = max(image.producer_ids.next_producer_id, 0) + _PRODUCER_IDS_SKIPPED
        delta.replay(ProducerIdsRecord(broker_id=-1, broker_epoch=-1, next_producer_id=next_producer_id))
        topics = {topic.name: topic.id for topic in image.topics.by_id.values()}
        restored = []
        tiered = self._tiered_topics()
        if self._may_have_lost_settings():
            delta.replay(
                ConfigRecord(resource_type=ConfigResourceType.BROKER, resource_name="", name=_PAUSED, value="true")
            )
        for topic in sorted(tiered & topics.keys()):
            # A log that has lost this setting would give up its remote part.
            delta.replay(
                ConfigRecord(resource_type=ConfigResourceType.TOPIC, resource_name=topic, name=ENABLE, value="true")
            )
        for path, report in self._reports.items():
            for name, log in sorted(report.logs.items()):
                topic_id = topics.get(name.topic, log.topic_id)
                if topic_id is None or image.topics.partition(topic_id, name.partition) is not None:
                    continue
                if name.topic not in topics:
                    topics[name.topic] = topic_id
                    restored.append(name.topic)
                    delta.replay(TopicRecord(name=name.topic, topic_id=topic_id))
                    for key, value in _SETTINGS.get(name.topic, _TIERED if name.topic in tiered else _KEEP_ALL).items():
                        delta.replay(
                            ConfigRecord(
                                resource_type=ConfigResourceType.TOPIC, resource_name=name.topic, name=key, value=value
                            )
                        )
                delta.replay(self._partition(topic_id, name, path))
        return delta.apply(MetadataProvenance()), restored

    def _may_have_lost_settings(self) -> bool:
        """Whether the damage to the metadata log may have destroyed any topic's retention settings.

        Nobody can tell what the lost records held. So the result is True whenever a topic could be affected:

        - The readable metadata has a topic. A lost record may have changed that topic's settings.
        - The cluster uses tiered storage. A tiered topic may have vanished from the metadata together with its
          settings.
        """
        return bool(self._metadata.image.topics.by_id) or self._has_tiering()

    def _has_tiering(self) -> bool:
        return any(name.topic == REMOTE_LOG_METADATA_TOPIC for each in self._reports.values() for name in each.logs)

    def _tiered_topics(self) -> set[str]:
        """Returns the topics that use tiered storage.

        The topics' settings may be lost, so the answer comes from each log's files. A log counts as tiered if it begins
        before its first local segment. Both the log start offset and the first entry of the leader epoch checkpoint
        must be below that segment's base offset.
        """
        topics = set()
        has_tiering = self._has_tiering()
        for path, report in self._reports.items():
            starts, _ = read_offsets(self._files, f"{path}/{LOG_START_OFFSET_CHECKPOINT}")
            if has_tiering:
                # A start of 0 gets its first checkpoint only after a local segment is deleted.
                starts = {**dict.fromkeys(report.logs, 0), **starts}
            for name, start_offset in starts.items():
                if (
                    name in report.logs
                    and name.topic not in _SETTINGS
                    and start_offset < (remote_end_offset(self._files, f"{path}/{name}") or 0)
                ):
                    topics.add(name.topic)
        return topics

    def _partition(self, topic_id: Uuid, name: TopicPartition, path: str) -> PartitionRecord:
        node_id = self._node_id
        assert node_id is not None
        return PartitionRecord(
            partition_id=name.partition,
            topic_id=topic_id,
            replicas=[node_id],
            isr=[node_id],
            leader=node_id,
            leader_epoch=_latest_epoch(self._files, f"{path}/{name}") + 1,
            partition_epoch=0,
            directories=[self._directory_ids.get(path, UNASSIGNED_DIRECTORY)],
        )

    def _bootstrap_levels(self) -> Sequence[tuple[str, int]]:
        try:
            return read_bootstrap(self._files, self._directory).levels()
        except DecodeError, OSError:
            return default_bootstrap().levels()


class _Removal:
    """A repair step that removes a damaged `bootstrap.checkpoint`, which only a cluster's first start needs."""

    lost: Sequence[LostRecords] = ()
    notes: Sequence[str] = ()
    text = "removes it: only the first start of a cluster needs it"

    def __init__(self, files: Files, directory: str, name: str) -> None:
        self.directory = directory
        self.path = f"{directory}/{name}"
        self.size = files.file_size(self.path)
        self._files = files
        self._name = name

    def run(self, archive: Archive) -> None:
        archive.keep(self._name)
        self._files.remove(self.path)
        self._files.sync_dir(self.directory)


def _voters_in(files: ReadableFiles, path: str) -> frozenset[int]:
    """Returns the voter ids in the quorum-state file. The file lists them only under kraft.version 0."""
    try:
        state, _ = decode_quorum_state(read_whole_file(files, path))
    except DecodeError, OSError:
        return frozenset()
    return frozenset(voter.voter_id for voter in state.current_voters or ())


def _topic_id(files: ReadableFiles, path: str) -> Uuid | None:
    try:
        return decode_partition_metadata(read_whole_file(files, f"{path}/{PARTITION_METADATA}"))
    except DecodeError, OSError:
        return None


def _latest_epoch(files: ReadableFiles, path: str) -> int:
    try:
        entries = decode_leader_epochs(read_whole_file(files, f"{path}/{LEADER_EPOCH_CHECKPOINT}"))
    except DecodeError, OSError:
        return 0
    return max((each.epoch for each in entries), default=0)
