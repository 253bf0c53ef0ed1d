"""Reads the metadata of a stopped cluster from its disks, without writing.

The metadata logs of a majority of the controllers are enough. Raft guarantees that the most up-to-date log of any
majority has all committed records, so this module reads that log. If these controllers were restarted, they would
continue with the same log.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final, NamedTuple

from broker.metadata.delta import MetadataDelta
from broker.metadata.image import EMPTY_IMAGE, MetadataImage, MetadataProvenance
from broker.metadata.raft_log import DIRECTORY_NAME
from protocol.errors import DecodeError
from protocol.ids import OffsetAndEpoch
from protocol.metadata.log import AbortTransactionRecord, BeginTransactionRecord, EndTransactionRecord
from protocol.quorum_state import decode_quorum_state
from protocol.records.batch import RecordBatch, iter_batches
from protocol.schema import Message
from raft.quorum_state import FILE_NAME as QUORUM_STATE
from raft.records import data_records
from raft.snapshots import SUFFIX, LoadedSnapshot, SnapshotError, file_name, parse_file_name
from storage.checkpoints import LOCK
from storage.disk_lock import DiskLock
from storage.files import ReadableFiles
from storage.leftovers import base_offsets_of
from storage.segment import LOG
from storage.segment import file_name as segment_file_name
from zookeeper.migration.errors import MigrationError

NO_END: Final = OffsetAndEpoch(0, -1)


class MetadataLog(NamedTuple):
    path: str
    end: OffsetAndEpoch
    last_epoch: int
    """The highest Raft epoch that this controller has seen. The log may have no record from that epoch."""


def find_log(files: ReadableFiles, path: str) -> str:
    """Returns the metadata log's folder, given that folder or its parent. Raises MigrationError if there is none."""
    for each in (path, f"{path}/{DIRECTORY_NAME}"):
        if files.is_dir(each) and (each.endswith(DIRECTORY_NAME) or files.exists(f"{each}/{QUORUM_STATE}")):
            return each
    raise MigrationError(f"{path} has no metadata log ({DIRECTORY_NAME}): name a controller's log directory, or a copy")


def longest_log(files: ReadableFiles, paths: Sequence[str], controllers: int) -> MetadataLog:
    """Returns the most up-to-date metadata log among the controllers' logs. That log has all committed records.

    Raises MigrationError unless the logs come from a majority of the controllers. Also raises it if a running node is
    using one of the logs.
    """
    found = {}
    for path in paths:
        holder = DiskLock.holder_of(f"{path.rpartition('/')[0]}/{LOCK}")
        if holder is not None:
            raise MigrationError(f"{path} is in use by process {holder}: stop all nodes first")
        found[path] = _summary(files, path)
    if 2 * len(found) <= controllers:
        raise MigrationError(
            f"the metadata logs of only {len(found)} of {controllers} controllers were given, and may lack the latest "
            f"changes: give the log directories, or copies, of {controllers // 2 + 1} controllers"
        )
    last_epoch = max(each.last_epoch for each in found.values())
    longest = max(found.values(), key=lambda each: (each.end.epoch, each.end.offset))
    return longest._replace(last_epoch=last_epoch)


def _summary(files: ReadableFiles, path: str) -> MetadataLog:
    end = NO_END
    for snapshot_id in _snapshots(files, path):
        end = max(end, snapshot_id, key=lambda each: (each.epoch, each.offset))
    for batch in _batches(files, path, 0):
        end = OffsetAndEpoch(batch.next_offset, batch.partition_leader_epoch)
    epoch = end.epoch
    if files.exists(f"{path}/{QUORUM_STATE}"):
        try:
            epoch = max(epoch, decode_quorum_state(files.read_bytes(f"{path}/{QUORUM_STATE}"))[0].leader_epoch)
        except DecodeError as error:
            raise MigrationError(f"{path}/{QUORUM_STATE}: {error}") from None
    return MetadataLog(path, end, epoch)


def _snapshots(files: ReadableFiles, path: str) -> list[OffsetAndEpoch]:
    parsed = [found for name in files.list_dir(path) if (found := parse_file_name(name)) is not None]
    return sorted(found.snapshot_id for found in parsed if found.suffix == SUFFIX)


def _batches(files: ReadableFiles, path: str, from_offset: int) -> Sequence[RecordBatch]:
    """Returns the record batches of a metadata log, starting at `from_offset`.

    Reading stops at the first incomplete or corrupt batch, because nothing after such a batch was committed.
    """
    batches: list[RecordBatch] = []
    for base_offset in sorted(base_offsets_of(files.list_dir(path))):
        try:
            for batch in iter_batches(
                memoryview(files.read_bytes(f"{path}/{segment_file_name(base_offset, LOG)}")), partial_tail=True
            ):
                if not isinstance(batch, RecordBatch) or not batch.is_valid_crc():
                    return batches
                if batch.base_offset >= from_offset:
                    batches.append(batch)
        except DecodeError:
            return batches
    return batches


def read_image(files: ReadableFiles, metadata_log: MetadataLog) -> MetadataImage:
    """Returns the metadata as of the end of the log. Raises MigrationError."""
    try:
        return _replay(files, metadata_log.path)
    except (SnapshotError, DecodeError, ValueError) as error:
        raise MigrationError(f"{metadata_log.path} is damaged: {error}") from error


def _replay(files: ReadableFiles, path: str) -> MetadataImage:
    image, from_offset = EMPTY_IMAGE, 0
    snapshots = _snapshots(files, path)
    if snapshots:
        newest = snapshots[-1]
        delta = MetadataDelta(image)
        for records in LoadedSnapshot(newest, files.read_bytes(f"{path}/{file_name(newest)}")).batches:
            for record, _ in records:
                delta.replay(record)
        image, from_offset = delta.apply(MetadataProvenance(newest.offset - 1, newest.epoch)), newest.offset
    delta = MetadataDelta(image)
    transaction: list[Message] | None = None
    for batch in _batches(files, path, from_offset):
        for record, _ in () if batch.is_control else data_records(batch):
            match record:
                case BeginTransactionRecord():
                    transaction = []
                case AbortTransactionRecord():
                    transaction = None
                case EndTransactionRecord():
                    for each in transaction or ():
                        delta.replay(each)
                    transaction = None
                case _ if transaction is not None:
                    transaction.append(record)
                case _:
                    delta.replay(record)
    return delta.apply(MetadataProvenance())
