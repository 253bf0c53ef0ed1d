"""Loads kraft.version, the voters, and a checksum for each recent epoch from the metadata log at startup.

Loading blocks on the disk, so the Raft driver runs it off the event loop, before anything else uses the log.
Counterpart in Kafka: KRaftControlRecordStateMachine.updateState.
"""

from __future__ import annotations

from collections.abc import Iterable
from contextlib import suppress

from protocol.errors import ApiError, DecodeError
from protocol.records.batch import iter_batches
from protocol.records.control import ControlRecordType
from raft.log import FIRST_CHECKSUMS_MAX, LogOutline, ReplicatedLog
from raft.records import ControlRecord, control_records
from raft.snapshots import SnapshotError, read_all, read_control_records
from raft.voters import BOOTSTRAP_OFFSET, Membership, VoterSet

READ_SIZE_BYTES = 1024 * 1024


def load_membership(log: ReplicatedLog, outline: LogOutline, static_voters: VoterSet) -> Membership:
    """Reads the voters and kraft.version from the latest snapshot and the whole log after it, including uncommitted
    records. Raises SnapshotError or DecodeError."""
    membership = Membership(static_voters)
    offset = outline.start_offset
    snapshot_id = outline.latest_snapshot
    if snapshot_id is not None:
        raw = log.open_snapshot(snapshot_id)
        if raw is None:
            raise SnapshotError(f"snapshot {snapshot_id} is gone")
        for record in read_control_records(snapshot_id, read_all(raw)):
            _apply(membership, max(snapshot_id.offset - 1, BOOTSTRAP_OFFSET), record)
        offset = snapshot_id.offset
    while offset < outline.end_offset:
        offset = _load_log(log, outline, offset, membership)
    return membership


def load_first_checksums(log: ReplicatedLog, outline: LogOutline) -> None:
    """Reads the CRC of each recent epoch's first batch into `outline.first_checksums`.

    Raft replicas compare these CRCs to detect logs that have different records in the same epoch. If an epoch's first
    batch is deleted or damaged, the epoch gets no entry, and is not compared.
    """
    for epoch, start_offset in outline.epochs[-FIRST_CHECKSUMS_MAX:]:
        with suppress(ApiError, DecodeError):
            content = log.read(start_offset, 1, outline.end_offset).read()
            batch = next(iter_batches(content, partial_tail=True), None)
            records = control_records(batch) if batch and batch.is_control and batch.is_valid_crc() else []
            if batch and any(each.type == ControlRecordType.LEADER_CHANGE for each in records):
                outline.set_first_checksum(epoch, batch.crc)


def _load_log(log: ReplicatedLog, outline: LogOutline, offset: int, membership: Membership) -> int:
    next_offset = offset
    content = memoryview(log.read(offset, READ_SIZE_BYTES, outline.end_offset).read())
    for batch in iter_batches(content, partial_tail=True):
        if batch.base_offset >= offset and batch.is_control:
            _apply_all(membership, batch.base_offset, control_records(batch))
        next_offset = batch.next_offset
    if next_offset <= offset:
        raise DecodeError(f"the metadata log cannot be read at offset {offset}")
    return next_offset


def _apply_all(membership: Membership, base_offset: int, records: Iterable[ControlRecord]) -> None:
    for offset, record in enumerate(records, base_offset):
        _apply(membership, offset, record)


def _apply(membership: Membership, offset: int, record: ControlRecord) -> None:
    voters, kraft_version = record.voters, record.kraft_version
    if voters is not None:
        membership.add_voters(offset, voters)
    if kraft_version is not None:
        membership.add_kraft_version(offset, kraft_version)
