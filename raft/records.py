"""The records of a metadata log: batches of metadata records, and the control batches that Raft itself writes.

A control batch contains only control records, which have these types:

    LEADER_CHANGE    opens an epoch, and names the leader, the voters, and those who voted for the leader (KIP-595)
    KRAFT_VERSION    sets the level of kraft.version
    KRAFT_VOTERS     sets the voters (KIP-853)
    SNAPSHOT_HEADER  opens a snapshot, and has the timestamp of the last record in the snapshot (KIP-630)
    SNAPSHOT_FOOTER  closes a snapshot, which is incomplete without it

KRAFT_VERSION and KRAFT_VOTERS are written at the first start after formatting, and again when their values change.

A batch gets its offsets and leader epoch when it is built. As in Kafka, batches are not compressed. Counterparts in
Kafka: ControlRecord, BatchAccumulator, BatchBuilder, RecordsIterator, VoterSet.toVotersRecord.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from typing import Any

import msgspec

from protocol import schema
from protocol.errors import DecodeError
from protocol.extensions.tags import Tag, decode_tag, encode_tag
from protocol.messages.control_records import (
    KRaftVersionRecord,
    LeaderChangeMessage,
    SnapshotFooterRecord,
    SnapshotHeaderRecord,
    VotersRecord,
)
from protocol.metadata import serde
from protocol.records.batch import RecordBatch, iter_batches
from protocol.records.builder import RecordsBuilder
from protocol.records.control import ControlRecordType, decode_control_key
from protocol.schema import Message
from raft.events import MAX_BATCH_SIZE_BYTES
from raft.leader import Leader
from raft.log import Buffer
from raft.voters import BOOTSTRAP_OFFSET, Address, Endpoints, Membership, ReplicaKey, VoterNode, VoterSet

# All control messages are at their first version.
CONTROL_RECORD_VERSION = 0

_CLASSES: dict[ControlRecordType, type[Message]] = {
    ControlRecordType.LEADER_CHANGE: LeaderChangeMessage,
    ControlRecordType.SNAPSHOT_HEADER: SnapshotHeaderRecord,
    ControlRecordType.SNAPSHOT_FOOTER: SnapshotFooterRecord,
    ControlRecordType.KRAFT_VERSION: KRaftVersionRecord,
    ControlRecordType.KRAFT_VOTERS: VotersRecord,
}


class ControlRecord(msgspec.Struct, frozen=True):
    """One record of a control batch. `message` is None for a type that this release does not know."""

    type: ControlRecordType
    message: Message | None

    @property
    def voters(self) -> VoterSet | None:
        return voters_from_record(self.message) if isinstance(self.message, VotersRecord) else None

    @property
    def kraft_version(self) -> int | None:
        return self.message.kraft_version if isinstance(self.message, KRaftVersionRecord) else None


# ---- writing


def leader_change_records(leader: Leader, membership: Membership) -> list[ControlRecord]:
    """Returns the control records with which a new leader begins its epoch.

    The first record is always LeaderChange. Under kraft.version 1, a KRaftVersionRecord and a VotersRecord follow if
    the log has no voter set yet, or if the leader's own entry in the voter set is out of date.
    """
    records = [
        ControlRecord(
            ControlRecordType.LEADER_CHANGE,
            LeaderChangeMessage(
                leader_id=leader.leader_id,
                voters=[LeaderChangeMessage.Voter(voter_id=voter_id) for voter_id in membership.voters.ids],
                granting_voters=[LeaderChangeMessage.Voter(voter_id=voter_id) for voter_id in leader.granting_voters],
            ),
        )
    ]
    voters = membership.voters
    if membership.is_reconfiguration_supported and (
        membership.voters_offset == BOOTSTRAP_OFFSET or voters.needs_update(leader.local)
    ):
        updated = voters.update(leader.local)
        assert updated is not None, (voters, leader.local)
        records += [kraft_version_record(membership.kraft_version), voters_record(updated)]
    return records


def kraft_version_record(version: int) -> ControlRecord:
    return ControlRecord(ControlRecordType.KRAFT_VERSION, KRaftVersionRecord(kraft_version=version))


def voters_record(voters: VoterSet) -> ControlRecord:
    message = VotersRecord(voters=[_voter(node) for node in voters])
    if voters.removed:
        encode_tag(message, Tag.REMOVED_VOTERS, voters.removed)
    return ControlRecord(ControlRecordType.KRAFT_VOTERS, message)


def _voter(node: VoterNode) -> VotersRecord.Voter:
    return VotersRecord.Voter(
        voter_id=node.key.id,
        voter_directory_id=node.key.wire_directory_id,
        endpoints=[
            VotersRecord.Endpoint(name=name, host=address.host, port=address.port)
            for name, address in node.listeners.items()
        ],
        kraft_version_feature=VotersRecord.KRaftVersionFeature(
            min_supported_version=node.min_supported_version, max_supported_version=node.max_supported_version
        ),
    )


def voters_from_record(record: VotersRecord) -> VoterSet:
    nodes = (
        VoterNode(
            ReplicaKey.of(voter.voter_id, voter.voter_directory_id),
            Endpoints({endpoint.name: Address(endpoint.host, endpoint.port) for endpoint in voter.endpoints}),
            voter.kraft_version_feature.min_supported_version,
            voter.kraft_version_feature.max_supported_version,
        )
        for voter in record.voters
    )
    return VoterSet(nodes, decode_tag(record, Tag.REMOVED_VOTERS, list[ReplicaKey]) or ())


def control_batch(records: Sequence[ControlRecord], base_offset: int, epoch: int, timestamp: int) -> bytes:
    builder = RecordsBuilder(base_offset, partition_leader_epoch=epoch, is_control=True)
    for record in records:
        assert record.message is not None
        builder.append_control(timestamp, record.type, schema.encode(record.message, CONTROL_RECORD_VERSION))
    return builder.build()


class BatchTooLargeError(Exception):
    """The records do not fit into one batch, so they could not be written atomically."""


class DataBatch:
    """Builds one batch of metadata records, which is written atomically.

    The base offset is needed only by `build`, so records can be added before that offset is known.
    """

    __slots__ = ("_builder", "_max_size_bytes", "records")

    def __init__(
        self, records: Iterable[tuple[Message, int]] = (), *, max_size_bytes: int = MAX_BATCH_SIZE_BYTES
    ) -> None:
        self._builder = RecordsBuilder()
        self._max_size_bytes = max_size_bytes
        self.records: list[tuple[Message, int]] = []
        """The records added so far, as (message, version) pairs."""
        for record in records:
            self.add(record)

    def add(self, record: tuple[Message, int]) -> None:
        """Adds a record. Raises BatchTooLargeError if the batch then exceeds its size limit."""
        self.records.append(record)
        self._builder.append(0, None, encode_metadata_record(*record))
        if self._builder.size > self._max_size_bytes:
            raise BatchTooLargeError(
                f"{len(self.records)} records take more than the {self._max_size_bytes} bytes of a batch"
            )

    def build(self, base_offset: int, epoch: int, timestamp: int) -> bytes:
        """Returns the encoded batch. All its records have the same timestamp."""
        builder = self._builder
        builder.base_offset, builder.last_offset = base_offset, base_offset + len(self.records) - 1
        builder.base_timestamp = builder.max_timestamp = timestamp
        builder.partition_leader_epoch = epoch
        return builder.build()


def data_batch(
    records: Iterable[tuple[Message, int]],
    base_offset: int,
    epoch: int,
    timestamp: int,
    max_size_bytes: int = MAX_BATCH_SIZE_BYTES,
) -> bytes:
    """Builds one batch of (message, version) pairs."""
    return DataBatch(records, max_size_bytes=max_size_bytes).build(base_offset, epoch, timestamp)


encode_metadata_record = serde.encode_record


# ---- reading


def control_records(batch: RecordBatch) -> list[ControlRecord]:
    """Decodes the records of a control batch. Raises DecodeError if one is malformed."""
    return [_control_record(record.key, record.value) for record in batch.records(MAX_BATCH_SIZE_BYTES)]


def _control_record(key: bytes | None, value: bytes | None) -> ControlRecord:
    record_type = decode_control_key(key)
    cls = _CLASSES.get(record_type)
    if cls is None:
        return ControlRecord(record_type, None)
    if value is None:
        raise DecodeError(f"control record {record_type.name} without a value")
    return ControlRecord(record_type, schema.decode(cls, CONTROL_RECORD_VERSION, value))


def data_records(batch: RecordBatch) -> Iterator[tuple[Message, int]]:
    """Yields the metadata records of a batch as (message, version) pairs. Raises DecodeError if one is malformed."""
    for record in batch.records(MAX_BATCH_SIZE_BYTES):
        if record.value is None:
            raise DecodeError(f"the metadata record at offset {record.offset} has no value")
        yield serde.decode_record(record.value)


def valid_prefix(records: Any, next_offset: int, epoch: int, last_epoch: int) -> list[RecordBatch]:
    """Returns the fetched batches that can be appended to this node's log: all batches before the first invalid one.

    A batch is valid if:

    - it is complete, and has a correct CRC;
    - it starts where the previous batch ends, or at `next_offset` if it is the first batch;
    - its epoch is at least the previous batch's epoch, or at least `last_epoch` (the local log's last epoch) if it is
      the first batch;
    - its epoch is at most `epoch`, the leader's epoch.

    The batches that are left out are fetched again later.
    """
    batches: list[RecordBatch] = []
    try:
        for batch in iter_batches(memoryview(as_buffer(records)), partial_tail=True):
            epoch_ok = last_epoch <= batch.partition_leader_epoch <= epoch
            if batch.base_offset != next_offset or not epoch_ok or not batch.is_valid_crc():
                break
            batches.append(batch)
            next_offset, last_epoch = batch.next_offset, batch.partition_leader_epoch
    except DecodeError:
        pass
    return batches


def as_buffer(records: Any) -> Buffer:
    """Returns the value of a records field as one buffer. The value may be None, a buffer, or a sequence of buffers."""
    if records is None:
        return b""
    if isinstance(records, bytes | bytearray | memoryview):
        return records
    return b"".join(records)
