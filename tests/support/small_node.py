"""Writes the log directory of a stopped single-node cluster, without running a process."""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from typing import Final

from broker.metadata.bootstrap import BOOTSTRAP_CHECKPOINT, default_bootstrap, encode_bootstrap
from broker.metadata.image import ConfigResourceType
from broker.metadata.raft_log import DIRECTORY_NAME, KafkaMetadataLog, MetadataLogConfig
from protocol.features import LATEST_METADATA_VERSION, METADATA_VERSION
from protocol.ids import OffsetAndEpoch, Uuid
from protocol.messages.control_records import LeaderChangeMessage
from protocol.metadata.brokers import RegisterBrokerRecord
from protocol.metadata.configs import ConfigRecord, FeatureLevelRecord
from protocol.metadata.log import NoOpRecord
from protocol.metadata.topics import PartitionRecord, TopicRecord
from protocol.records.control import ControlRecordType
from protocol.schema import Message
from raft.quorum_state import FILE_NAME, ElectionState, QuorumStateFile
from raft.records import ControlRecord, control_batch, data_batch
from raft.snapshots import MembershipAt, SnapshotWriter
from storage.checkpoints import META_PROPERTIES, MetaProperties, encode_meta_properties
from storage.files import Files

NODE_ID = 1
EPOCH = 3
CLUSTER_ID = "MkU3OEVBNTcwNTJENDM2Qk"
METADATA = DIRECTORY_NAME
VERSIONS: Final[Mapping[type[Message], int]] = {PartitionRecord: 1, RegisterBrokerRecord: 3}


def directory_id(path: str) -> Uuid:
    return Uuid(path.encode().ljust(16, b"x")[-16:])


def topic_records(name: str, topic_id: Uuid, path: str, replicas: Sequence[int] = (NODE_ID,)) -> list[Message]:
    partition = PartitionRecord(
        partition_id=0,
        topic_id=topic_id,
        replicas=list(replicas),
        isr=list(replicas),
        leader=replicas[0],
        leader_epoch=EPOCH,
        partition_epoch=0,
        directories=[directory_id(path)] * len(replicas),
    )
    config = ConfigRecord(resource_type=ConfigResourceType.TOPIC, resource_name=name, name="retention.ms", value="-1")
    return [TopicRecord(name=name, topic_id=topic_id), partition, config]


def write_metadata(
    files: Files,
    path: str,
    topics: Mapping[str, Uuid],
    now_ms: Callable[[], int],
    *,
    voters: Sequence[int] = (NODE_ID,),
    replicas: Sequence[int] = (NODE_ID,),
    snapshot_behind: int | None = None,
    others: Sequence[str] = (),
) -> None:
    """Writes everything except the partition logs. The broker has registered this log directory and `others`. Each
    topic is a batch of its own, followed by a no-op batch. `snapshot_behind` is the number of topics after which there
    is a snapshot."""
    files.make_dirs(path)
    identity = MetaProperties(CLUSTER_ID, NODE_ID, directory_id(path))
    files.write_bytes(f"{path}/{META_PROPERTIES}", encode_meta_properties(identity), sync=True)
    files.write_bytes(f"{path}/{BOOTSTRAP_CHECKPOINT}", encode_bootstrap(default_bootstrap(), now_ms()), sync=True)
    log = KafkaMetadataLog.open(files, path, MetadataLogConfig(), now_ms=now_ms)
    leader = LeaderChangeMessage(
        leader_id=voters[0],
        voters=[LeaderChangeMessage.Voter(voter_id=each) for each in voters],
        granting_voters=[LeaderChangeMessage.Voter(voter_id=voters[0])],
    )
    log.append_as_leader(
        control_batch([ControlRecord(ControlRecordType.LEADER_CHANGE, leader)], 0, EPOCH, now_ms()), EPOCH
    )
    told: list[Message] = []

    def append(records: list[Message]) -> None:
        told.extend(records)
        versioned = [(each, VERSIONS.get(type(each), 0)) for each in records]
        log.append_as_leader(data_batch(versioned, log.end_offset, EPOCH, now_ms()), EPOCH)

    append([FeatureLevelRecord(name=METADATA_VERSION, feature_level=LATEST_METADATA_VERSION)])
    if others:
        directories = [directory_id(each) for each in (path, *others)]
        append([RegisterBrokerRecord(broker_id=NODE_ID, log_dirs=directories, fenced=True)])
    for number, (name, topic_id) in enumerate(topics.items()):
        append(topic_records(name, topic_id, path, replicas))
        append([NoOpRecord()])
        if number + 1 == snapshot_behind:
            _write_snapshot(log, told, now_ms())
    log.close()
    QuorumStateFile(files, f"{path}/{METADATA}/{FILE_NAME}").write(
        ElectionState(EPOCH, voters[0], voter_ids=tuple(voters)), 0
    )


def _write_snapshot(log: KafkaMetadataLog, records: Sequence[Message], now_ms: int) -> None:
    log.begin_sync()()
    log.end_sync()
    raw = log.create_snapshot(OffsetAndEpoch(log.end_offset, EPOCH))
    writer = SnapshotWriter(raw, now_ms, now_ms, MembershipAt(0, None))
    for each in records:
        if not isinstance(each, NoOpRecord):
            writer.append([(each, VERSIONS.get(type(each), 0))])
    writer.finish()
    raw.freeze()
    log.add_snapshot(raw.snapshot_id)
