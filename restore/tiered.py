"""Restores the part of a log that is in tiered storage.

The backup has only the records after that part. The restored cluster reads the rest from the original's remote
segments, and needs just the leader epochs and producers from the last of them. A fork must not depend on objects that
the original deletes, so it downloads those segments, and its topics are no longer tiered.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator
from functools import cached_property, partial
from typing import Final, NamedTuple, TypeAlias, cast

from broker.environment.errors import StartupError
from config.node_config import NodeConfig
from protocol.ids import TopicIdPartition
from protocol.internal_topics import REMOTE_LOG_METADATA_TOPIC
from protocol.records.batch import iter_batches
from protocol.wire import Buffer
from restore.errors import RestoreError
from restore.logs import download_name
from restore.plan import Mode
from restore.source import BackupPoint
from storage.backup.points import PartitionBackup
from storage.checkpoints import LEADER_EPOCH_CHECKPOINT, decode_leader_epochs
from storage.files import File, Files
from storage.remote.location import StoreLocation
from storage.remote.object_store import ObjectStore
from storage.remote.partition_state import Lineage, RemoteLogState
from storage.remote.segment_format import KeyPair, SegmentIndexes, segment_name
from storage.remote.segment_jobs import DownloadRange, FetchIndexes, read_manifest
from storage.remote.segment_metadata import RemoteSegment, decode_event
from storage.segment import file_name

OpenStore: TypeAlias = Callable[[StoreLocation, Files], ObjectStore]

_BLOCK_BYTES: Final = 8 << 20
_SNAPSHOT: Final = ".snapshot"


class RemoteRange(NamedTuple):
    segment: RemoteSegment
    start_offset: int
    end_offset: int


class TieredPart(NamedTuple):
    end_offset: int
    """The backup's records are used from here on."""
    seed_files: dict[str, bytes]
    """The files that a log needs if it has only the later records, by name."""
    downloads: list[RemoteRange]

    @property
    def download_size(self) -> int:
        return sum(each.segment.size for each in self.downloads)


class TieredSource:
    """The remote segments as of a backup point. Raises RestoreError and StoreError."""

    def __init__(self, point: BackupPoint, config: NodeConfig, files: Files, mode: Mode, open_store: OpenStore) -> None:
        """`config` has the settings of the original's tiered storage. They are needed only if it has segments."""
        self._point = point
        self._config = config
        self._files = files
        self._mode = mode
        self._open_store = open_store

    @cached_property
    def _state(self) -> RemoteLogState:
        state = RemoteLogState()
        # All records of a segment are in one partition, so their offsets give their order.
        for record in sorted(self._point.records(REMOTE_LOG_METADATA_TOPIC), key=lambda each: each.offset):
            if record.value is not None and (event := decode_event(record.value)) is not None:
                state.apply(event)
        return state

    @cached_property
    def _access(self) -> tuple[ObjectStore, tuple[KeyPair, ...]]:
        from broker.tiering.store_settings import store_settings

        if not self._config.is_tiering_enabled:
            raise RestoreError(
                "the backup has tiered topics, so the restore needs the original's settings for tiered storage: give "
                "its server.properties with -c FILE, or --override barnabas.tiered.url=URL"
            )
        try:
            settings = store_settings(self._config)
        except StartupError as error:
            raise RestoreError(str(error)) from None
        return self._open_store(settings.location, self._files), settings.key_pairs

    def part_of(self, name: TopicIdPartition, backup: PartitionBackup) -> TieredPart | None:
        """Returns None if the backup has the whole log."""
        if backup.tiered_end_offset <= backup.log_start_offset:
            return None
        remote, offset = self._state.partition(name.topic_id, name.partition), backup.tiered_end_offset - 1
        candidates = [each for each in remote.ending_from(offset) if each.start_offset <= offset]
        # After an unclean election the segments of the former leader remain for a while, with lower epochs.
        last = max(
            (each for each in candidates if each.end_offset < backup.end_offset),
            key=lambda each: (each.epoch_at(offset), -each.end_offset),
            default=None,
        )
        if last is None:
            raise RestoreError(f"no remote segment of this point has offset {offset} of {name.topic_partition}")
        end_offset, indexes = last.end_offset + 1, self._indexes(last)
        if self._mode is not Mode.FORK:
            snapshot = file_name(end_offset, _SNAPSHOT)
            seed_files = {snapshot: indexes.producer_snapshot, LEADER_EPOCH_CHECKPOINT: indexes.leader_epochs}
            return TieredPart(end_offset, seed_files, [])
        lineage = Lineage(decode_leader_epochs(indexes.leader_epochs), end_offset)
        downloads, offset = [], backup.log_start_offset
        while offset < end_offset:
            segment = remote.find(offset, lineage)
            if segment is None:
                raise RestoreError(f"no remote segment of this point has offset {offset} of {name.topic_partition}")
            downloads.append(RemoteRange(segment, offset, lineage.common_end(segment)))
            offset = downloads[-1].end_offset
        return TieredPart(end_offset, {}, downloads)

    def _indexes(self, segment: RemoteSegment) -> SegmentIndexes:
        store, key_pairs = self._access
        return FetchIndexes(segment, key_pairs).run(store, ())

    def download(self, wanted: RemoteRange, files: Files, directory: str, on_bytes: Callable[[int], None]) -> None:
        """Writes the batches of the range as a segment, unless an earlier attempt has done that."""
        path = f"{directory}/{download_name(wanted.start_offset)}"
        if files.exists(path):
            on_bytes(wanted.segment.size)
            return
        file = files.open(f"{path}.tmp", create=True)
        try:
            file.truncate(0)
            position, rest = 0, b""
            for block in self._blocks(wanted.segment):
                data = rest + block
                batches = list(iter_batches(data, partial_tail=True))
                rest = data[sum(batch.size for batch in batches) :]
                kept = [each.buffer for each in batches if wanted.start_offset <= each.last_offset < wanted.end_offset]
                position += file.pwritev(kept, position) if kept else 0
                on_bytes(len(block))
            if rest:
                raise RestoreError(f"the remote segment {segment_name(wanted.segment)} ends within a batch")
            file.sync()
        finally:
            file.close()
        files.rename(f"{path}.tmp", path)

    def _blocks(self, segment: RemoteSegment) -> Iterator[bytes]:
        store, key_pairs = self._access
        name = segment_name(segment)
        manifest = read_manifest(store, segment)
        step = (
            _BLOCK_BYTES if manifest.is_plain else max(_BLOCK_BYTES // manifest.chunk_bytes, 1) * manifest.chunk_bytes
        )
        jobs = (
            DownloadRange.of(name, manifest, position, min(step, manifest.size - position), key_pairs)
            for position in range(0, manifest.size, step)
        )
        return self._point.map(partial(_download_block, store), jobs)


class _BlockBuffer:
    """Stands in for the file of a download job, which only appends to it."""

    def __init__(self) -> None:
        self.parts: list[Buffer] = []

    def pwritev(self, buffers: list[Buffer], offset: int) -> int:
        self.parts += buffers
        return sum(map(len, buffers))


def _download_block(store: ObjectStore, job: DownloadRange) -> bytes:
    block = _BlockBuffer()
    job.run(store, [cast(File, block)])
    return b"".join(block.parts)
