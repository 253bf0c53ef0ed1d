"""Turns the downloaded segments of a partition into a complete log.

The backup contains only batches. Log recovery checks the batches, and builds the indexes, leader epochs and producer
state. Records that the restore itself adds, such as transaction markers, go into a separate segment, and have a new
leader epoch. The whole process can be repeated after a crash, because it begins by removing everything but the
downloaded segments.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from itertools import islice
from typing import Final, NamedTuple

from msgspec.structs import replace

from protocol.coordinator.partitioning import GROUP_METADATA_TOPIC, SHARE_STATE_TOPIC, TRANSACTION_STATE_TOPIC
from protocol.coordinator.serde import CoordinatorRecord, encode_key, encode_value
from protocol.errors import ApiError
from protocol.extensions.topic_id_header import headers_of
from protocol.ids import TopicIdPartition, TopicPartition
from protocol.records.batch import RecordBatch
from protocol.records.builder import RecordsBuilder, build_end_transaction_marker
from protocol.records.control import EndTransactionMarker
from protocol.records.record import Header
from restore.damage import Losses
from restore.epochs import EpochBounds
from restore.errors import DamagedLogError
from restore.groups import lowered_offsets, lowered_share_states, membership_records
from restore.layout import LogLayout
from restore.lost_markers import abort_transactions_at_gaps
from restore.plan import RestorePlan
from restore.segments import Hole, fill_missing_offsets, write_segments
from restore.tiered import TieredPart
from restore.transactions import latest_values, missing_markers
from storage.checkpoints import encode_partition_metadata
from storage.files import Files
from storage.log import Log
from storage.log_config import UNLIMITED, LogConfig
from storage.log_setup import topic_id_path
from storage.rewrite import CheckBudget
from storage.segment import INDEX, LOG, TIME_INDEX
from storage.segment import file_name as segment_file_name

_RECORDS_PER_BATCH: Final = 100


class _ClosingRecord(NamedTuple):
    key: bytes
    value: bytes | None
    headers: list[Header] | None = None


class BuiltLog(NamedTuple):
    log_start_offset: int
    log_end_offset: int


class Download(NamedTuple):
    """The downloaded files of one log."""

    directory: str
    layout: LogLayout
    size: int
    holes: Mapping[str, Sequence[Hole]]
    tiered: TieredPart | None


def build_log(
    files: Files,
    download: Download,
    config: LogConfig,
    plan: RestorePlan,
    stale_ends: Mapping[TopicIdPartition, int],
    losses: Losses,
) -> BuiltLog:
    """Turns a partition's downloaded files into a complete, synced log. Raises DamagedLogError if log recovery rejects
    any downloaded batch.

    In an incomplete backup point, some partitions have older data than the rest. `stale_ends` has the log end offsets
    of these stale partitions. A group's offset may lie beyond the end of a stale partition. If the log being built
    stores such a group offset, the offset is lowered to the stale partition's end.

    Damage in the backup may force the restore to abort a transaction. That transaction is added to `losses`.
    """
    directory, layout, _, _, tiered = download
    name = layout.name.topic_partition
    has_losses = bool(losses.missing_offsets(name))
    try:
        size, aborted = _prepare_segments(files, download, config, plan, losses)
    except ApiError:
        raise _changed_error(name) from None
    last_segment = {segment_file_name(layout.end_offset, suffix): b"" for suffix in (LOG, INDEX, TIME_INDEX)}
    for file_name, content in {**(tiered.seed_files if tiered else {}), **last_segment}.items():
        files.write_bytes(f"{directory}/{file_name}", content, sync=bool(content))
    files.write_bytes(topic_id_path(directory), encode_partition_metadata(layout.name.topic_id), sync=True)
    log = Log.open(
        files,
        directory,
        layout.name.topic_partition,
        replace(config, segment_bytes=UNLIMITED),
        now_ms=plan.time_ms,
        log_start_offset=layout.log_start_offset,
        topic_id=layout.name.topic_id,
        rewrite_from=layout.end_offset,
        check_budget=CheckBudget(UNLIMITED),  # The files were just synced, so they have no old errors to collect.
    )
    try:
        if log.log_end_offset != layout.end_offset or log.size_bytes != size:
            raise _changed_error(name)
        _end_transactions(log, plan, aborted)
        _append_records(log, plan, _closing_records(log, plan, stale_ends))
        if plan.resets_sequences or has_losses:
            _reset_sequences(log)
        log.close(plan.time_ms)
    finally:
        log.close_files()
    snapshots = log.producer_state.snapshots
    for offset in snapshots.offsets:  # A log does not sync those without producers, and fsck would report torn ones.
        files.sync_file(snapshots.path(offset))
    files.sync_dir(directory)
    return BuiltLog(log.log_start_offset, log.log_end_offset)


def _prepare_segments(
    files: Files, download: Download, config: LogConfig, plan: RestorePlan, losses: Losses
) -> tuple[int, set[int]]:
    """Turns the downloaded files into segments.

    Returns a pair:

    - The size in bytes that the finished log must have.
    - The ids of the producers whose transaction must be aborted, because its marker may be among the lost offsets.
    """
    directory, layout, size, holes, tiered = download
    name = layout.name.topic_partition
    # Offsets in front of the local log are lost from tiered storage.
    local_start = tiered.end_offset if tiered and tiered.seed_files else 0
    missing = [range(max(each.start, local_start), each.stop) for each in losses.missing_offsets(name)]
    missing = [each for each in missing if each]
    write_segments(files, directory, layout.end_offset, config, holes, missing, EpochBounds(layout, plan.leader_epoch))
    size += fill_missing_offsets(files, directory, missing, plan.point_time_ms)
    aborted = set()
    if missing:
        open_before = tiered.open_transactions if tiered else {}
        for producer_id, loss in abort_transactions_at_gaps(files, directory, name, missing, open_before):
            aborted.add(producer_id)
            losses.add(loss)
    return size - sum(hole.size for some in holes.values() for hole in some), aborted


def _changed_error(name: TopicPartition) -> DamagedLogError:
    return DamagedLogError(
        f"{name} has a damaged batch, or has lost one, although it was intact when it was downloaded. Run the command "
        "again; if it fails again, check this disk"
    )


def _end_transactions(log: Log, plan: RestorePlan, aborted: Collection[int]) -> None:
    commits = (each for each in plan.commits if each.producer_id not in aborted)
    for marker in missing_markers(log.topic_partition, log.producer_state.producers.values(), commits):
        # A coordinator's epoch is the leader epoch of its partition.
        batch = build_end_transaction_marker(
            EndTransactionMarker(marker.is_commit, plan.leader_epoch),
            timestamp=plan.point_time_ms,
            producer_id=marker.producer_id,
            producer_epoch=marker.producer_epoch,
            base_offset=log.log_end_offset,
            partition_leader_epoch=plan.leader_epoch,
        )
        log.append_as_follower(batch, leader_epoch=plan.leader_epoch, now_ms=plan.time_ms)


def _reset_sequences(log: Log) -> None:
    """Removes the idempotent producers from a restored log's producer state.

    A producer that is still running may have sent more batches after the backup point. The restored log lacks those
    batches, so the producer's next batch seems to skip sequence numbers. A broker that knows the producer would reject
    that batch as out of order. From an unknown producer, a broker accepts any sequence number.

    A replica that copies or replays the log learns of these producers again. `Replica.become_leader` therefore repeats
    the removal.
    """
    state = log.producer_state
    if state.producers:
        state.remove_idempotent_before(log.log_end_offset)
        state.snapshots.write(log.log_end_offset, state.producers.values(), sync=True)


def _closing_records(log: Log, plan: RestorePlan, stale_ends: Mapping[TopicIdPartition, int]) -> list[_ClosingRecord]:
    """Returns the records that the restore appends to the log of an internal topic.

    These records delete the transactional ids, remove all group members, and reserve schema ids. Without them, clients
    that have outlived the original cluster could continue with their old state. Other records lower any group offsets
    that lie beyond `stale_ends`.
    """
    topic = log.topic_partition.topic
    if topic == TRANSACTION_STATE_TOPIC:
        return [
            _ClosingRecord(key, None)
            for key in latest_values(each for batch in _batches(log) for each in batch.records())
        ]
    if topic in plan.highest_schema_ids and log.topic_partition.partition == 0:
        from restore.schema_ids import highest_ids_record  # The registry is slow to import.

        return [_ClosingRecord(*highest_ids_record(plan.highest_schema_ids[topic]))]
    records: list[CoordinatorRecord] = []
    if topic == GROUP_METADATA_TOPIC:
        records += membership_records(_batches(log), plan.time_ms)
        if stale_ends:
            records += lowered_offsets(_batches(log), stale_ends)
    elif topic == SHARE_STATE_TOPIC and stale_ends:
        ends = {(name.topic_id, name.partition): end for name, end in stale_ends.items()}
        records += lowered_share_states(_batches(log), ends)
    return [_encoded(record) for record in records]


def _encoded(record: CoordinatorRecord) -> _ClosingRecord:
    key, value, version = record
    return _ClosingRecord(encode_key(key), None if value is None else encode_value(value, version), headers_of(record))


def _batches(log: Log) -> Iterator[RecordBatch]:
    for segment in log.segments:
        yield from segment.batches(0)


def _append_records(log: Log, plan: RestorePlan, records: Iterable[_ClosingRecord]) -> None:
    remaining = iter(records)
    while some := list(islice(remaining, _RECORDS_PER_BATCH)):
        builder = RecordsBuilder(log.log_end_offset, partition_leader_epoch=plan.leader_epoch)
        for record in some:
            builder.append(plan.time_ms, *record)
        log.append_as_follower(builder.build(), leader_epoch=plan.leader_epoch, now_ms=plan.time_ms)
