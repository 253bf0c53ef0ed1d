"""Restores the part of a log that is in tiered storage.

The backup contains only the records that follow the tiered part. The earlier records are in the original cluster's
remote segments, and the restored cluster normally keeps reading them there. The restore then downloads only the leader
epochs and the producer state of the last remote segment.

A fork (an independent copy of the cluster) must not depend on remote segments, because the original cluster will delete
them. So restoring a fork downloads the segments, and the fork's topics are no longer tiered.

A cluster keeps a remote segment for as long as a backup point needs the segment. At first, the cluster only marks the
segment for deletion. The segment is deleted once all backup points from before the marking have expired. Three kinds of
event make the times of backup points unreliable for this purpose:

- An earlier point is restored.
- A restore is undone.
- The clock goes back by over a minute.

After such an event, no segment is deleted until every point from before the event has expired.

Segments that the original cluster uploaded after the restored point stay in the bucket unused.

In an incomplete backup point, some partitions have older data than the rest. If `__remote_log_metadata` has older data,
the restore cannot find the newest remote segments. The records of those segments may be missing from the backup too,
because the leader had already deleted its local copy. The restore reports such records as damage.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator
from functools import cached_property
from typing import Final, NamedTuple

from broker.environment.errors import StartupError
from config.node_config import NodeConfig
from protocol.ids import TopicIdPartition, TopicPartition
from protocol.internal_topics import REMOTE_LOG_METADATA_TOPIC
from protocol.records.batch import RecordBatch
from protocol.wire import Buffer
from restore.damage import Damage, Losses, intact_batches
from restore.errors import RestoreError
from restore.plan import Mode
from restore.remote_reader import RemoteSegmentReader
from restore.segments import download_name
from restore.source import BackupPoint, report_gaps
from storage.backup.points import PartitionBackup
from storage.checkpoints import LEADER_EPOCH_CHECKPOINT
from storage.files import Files
from storage.producer_snapshot import SUFFIX as SNAPSHOT_SUFFIX
from storage.remote.errors import DamagedCopyError
from storage.remote.location import StoreLocation
from storage.remote.log_continuation import FindCopyDamage, last_remote_segment, state_at_end
from storage.remote.object_store import ObjectStore
from storage.remote.opening import open_store
from storage.remote.partition_state import Lineage, RemoteLogState, RemotePartition
from storage.remote.segment_format import LOG_SUFFIX, KeyPair, segment_name
from storage.remote.segment_jobs import FetchIndexes
from storage.remote.segment_metadata import RemoteSegment, decode_event
from storage.segment import file_name

type OpenStore = Callable[[StoreLocation, Files], ObjectStore]

_WRITE_BYTES: Final = 1 << 20


class TieredAccess(NamedTuple):
    """What a restore needs to open the original cluster's tiered storage: a node's configuration, a file system, and a
    function that opens an object store.

    All three are used only if the backup point refers to remote segments.
    """

    config: NodeConfig
    files: Files
    open_store: OpenStore = open_store


class RemoteRange(NamedTuple):
    segment: RemoteSegment
    start_offset: int
    end_offset: int


class TieredPart(NamedTuple):
    end_offset: int
    """The offset at which the log's records in tiered storage end. The records from here on come from the backup."""
    seed_files: dict[str, bytes]
    """The contents of the producer snapshot and the leader epoch checkpoint, by file name.

    The restored log needs these files, because it has no local records before `end_offset` to rebuild them from.
    """
    downloads: list[RemoteRange]
    open_transactions: dict[int, int]
    """The transactions that are open where the tiered part ends. Maps each producer id to the transaction's first
    offset.
    """
    log_start_offset: int = 0
    """Normally 0. If the backup of `__remote_log_metadata` is damaged, the oldest remote segments may be unknown. This
    is then the first offset that a known segment provides, and the restored log starts there."""

    @property
    def download_size(self) -> int:
        return sum(each.segment.size for each in self.downloads)


class LogSource(NamedTuple):
    name: TopicIdPartition
    backup: PartitionBackup
    tiered: TieredPart | None


class TieredSource:
    """Finds and reads the remote segments that a backup point relies on.

    Its methods raise RestoreError and StoreError.
    """

    def __init__(self, point: BackupPoint, access: TieredAccess | None, mode: Mode) -> None:
        self._point = point
        self._settings = access
        self._mode = mode
        self._state: RemoteLogState | None = None
        self._is_state_whole = True

    def _remote_state(self, losses: Losses) -> RemoteLogState:
        if self._state is None:
            records = [record for _, record in self._point.records(REMOTE_LOG_METADATA_TOPIC, losses)]
            self._state = RemoteLogState()
            self._is_state_whole = all(each.topic != REMOTE_LOG_METADATA_TOPIC for each in losses)
            # All records of a segment are in one partition, so their offsets give their order.
            for record in sorted(records, key=lambda each: each.offset):
                if record.value is not None and (event := decode_event(record.value)) is not None:
                    self._state.apply(event)
        return self._state

    @cached_property
    def _access(self) -> tuple[ObjectStore, tuple[KeyPair, ...]]:
        from broker.tiering.store_settings import store_settings

        access = self._settings
        if access is None or not access.config.is_tiering_enabled:
            raise RestoreError(
                "the backup has tiered topics, so the command needs the original's settings for tiered storage: give "
                "its server.properties with -c FILE, or --override barnabas.tiered.url=URL"
            )
        try:
            settings = store_settings(access.config)
        except StartupError as error:
            raise RestoreError(str(error)) from None
        return access.open_store(settings.location, access.files), settings.key_pairs

    def log_sources(self, names: Iterable[TopicIdPartition], losses: Losses) -> Iterator[LogSource]:
        """Yields, for each partition, which of its records come from the backup and which from tiered storage.

        Offsets that are missing from both are reported to `losses`.
        """
        for name, backup in self._point.partitions(names):
            report_gaps(name, backup, losses)
            yield LogSource(name, backup, self.part_of(name, backup, losses))

    def part_of(self, name: TopicIdPartition, backup: PartitionBackup, losses: Losses) -> TieredPart | None:
        """Returns the part of a partition's log that is in tiered storage, or None if the backup has the whole log.

        If the newest remote segments are missing or damaged, the returned part ends before those segments, and their
        offsets are reported to `losses`.
        """
        start_offset = backup.log_start_offset
        if backup.tiered_end_offset <= start_offset:
            return None
        state = self._remote_state(losses)
        remote = state.partition(*backup.key)
        if not any(each.start_offset <= start_offset for each in remote.ending_from(start_offset)):
            # A new leader's log may start before segments that its predecessor has deleted.
            start_offset = max(start_offset, min(state.deleted_ends.get(backup.key, 0), backup.tiered_end_offset))
        remote.drop_replaced_copies(lambda each: FindCopyDamage(each, self._access[1]).run(self._access[0]))
        ranges_start = min(backup.ranges[0].start_offset, backup.tiered_end_offset) if backup.ranges else None
        offset = backup.tiered_end_offset - 1
        problem = _no_segment_text(name.topic_partition, offset)
        part, lineage = TieredPart(start_offset, {}, [], {}), Lineage([], start_offset)
        while offset >= start_offset:
            last = last_remote_segment(remote, offset, backup.end_offset)
            if last is not None:
                try:
                    part, lineage = self._part_up_to(last)
                    break
                except DamagedCopyError as error:
                    problem = str(error)
            offset = max((each.end_offset for each in remote.finished if each.end_offset < offset), default=-1)
        lost_end = backup.tiered_end_offset if ranges_start is None else ranges_start
        losses.report(name.topic_partition, Damage(part.end_offset, lost_end, problem))
        if self._mode is Mode.FORK:
            return TieredPart(part.end_offset, {}, _ranges(name, remote, start_offset, lineage, losses), {})
        if not self._is_state_whole:
            # This reports the segments that are no longer known. The log starts at the first one that is.
            known = _ranges(name, remote, start_offset, lineage, losses)
            return part._replace(log_start_offset=known[0].start_offset if known else 0)
        return part

    def _part_up_to(self, last: RemoteSegment) -> tuple[TieredPart, Lineage]:
        store, key_pairs = self._access
        end_offset, indexes = last.end_offset + 1, FetchIndexes(last, key_pairs).run(store, ())
        lineage, producers = state_at_end(last, indexes)
        seed_files = {
            file_name(end_offset, SNAPSHOT_SUFFIX): indexes.producer_snapshot,
            LEADER_EPOCH_CHECKPOINT: indexes.leader_epochs,
        }
        first_offsets = {each.producer_id: each.current_txn_first_offset for each in producers}
        open_transactions = {key: offset for key, offset in first_offsets.items() if offset is not None}
        return TieredPart(end_offset, seed_files, [], open_transactions), lineage

    def batches(self, wanted: RemoteRange, losses: Losses) -> Iterator[RecordBatch]:
        """Yields the intact batches in an offset range of a remote segment. Damaged offsets are reported to
        `losses`.
        """
        (store, key_pairs), segment = self._access, wanted.segment
        name = TopicPartition(segment.topic, segment.partition)
        try:
            reader = RemoteSegmentReader(store, segment, key_pairs, self._point.map)
        except DamagedCopyError as error:
            losses.report(name, Damage(wanted.start_offset, wanted.end_offset, str(error)))
            return
        offsets = range(segment.start_offset, segment.end_offset + 1)
        for found in intact_batches(reader, segment.size, offsets, segment.last_epoch):
            if isinstance(found, Damage):
                reason = reader.problem or f"{segment_name(segment)}{LOG_SUFFIX} is damaged: {found.reason}"
                damage = Damage(found.start_offset, min(found.end_offset, wanted.end_offset), reason)
                losses.report(name, damage, wanted.start_offset)
            elif wanted.start_offset <= found.last_offset < wanted.end_offset:
                yield found

    def download(
        self, wanted: RemoteRange, files: Files, directory: str, losses: Losses, before_rename: Callable[[], None]
    ) -> None:
        """Downloads a range of a remote segment into a local file in `directory`, unless an earlier attempt has already
        done so."""
        path = f"{directory}/{download_name(wanted.start_offset)}"
        if files.exists(path):
            return
        file = files.open(f"{path}.tmp", create=True)
        try:
            file.truncate(0)
            position = size = 0
            pending: list[Buffer] = []
            for batch in self.batches(wanted, losses):
                pending.append(batch.buffer)
                size += batch.size
                if size - position >= _WRITE_BYTES:
                    file.pwritev([b"".join(pending)], position)
                    position, pending = size, []
            file.pwritev([b"".join(pending)], position)
            file.sync()
        finally:
            file.close()
        before_rename()
        files.rename(f"{path}.tmp", path)


def _ranges(
    name: TopicIdPartition, remote: RemotePartition, offset: int, lineage: Lineage, losses: Losses
) -> list[RemoteRange]:
    """Finds the remote segments that hold a partition's log from `offset` on, and returns the range to use from each.
    Offsets that no segment covers are reported to `losses`."""
    ranges = []
    while offset < lineage.end_offset:
        segment = remote.find(offset, lineage)
        if segment is None:
            starts = (each.start_offset for each in remote.ending_from(offset) if each.start_offset > offset)
            end_offset = min(lineage.end_offset, min(starts, default=lineage.end_offset))
            losses.report(
                name.topic_partition, Damage(offset, end_offset, _no_segment_text(name.topic_partition, offset))
            )
        else:
            end_offset = lineage.common_end(segment)
            ranges.append(RemoteRange(segment, offset, end_offset))
        offset = end_offset
    return ranges


def _no_segment_text(name: TopicPartition, offset: int) -> str:
    return f"no remote segment has offset {offset} of {name}"
