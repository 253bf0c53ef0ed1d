"""Restores one node: downloads the partitions that the node will lead, builds their logs, and formats the node's
directories.
"""

from __future__ import annotations

import hashlib
from collections.abc import Callable, Iterator
from contextlib import ExitStack
from typing import Any, Final, NamedTuple

from msgspec.structs import replace

from broker.metadata.image import MetadataImage
from broker.replication.topic_settings import effective_overrides, topic_settings
from common.escaping import find_escaped
from config.dynamic import ConfigLayers
from protocol.ids import TopicIdPartition, TopicPartition
from protocol.wire import Buffer
from raft.voters import VoterSet
from restore.damage import Losses, RangeContent
from restore.directories import NodeDirectories, Progress
from restore.errors import DamagedLogError, RestoreError
from restore.layout import LogLayout, batches_from, lay_out, plan_reads
from restore.logs import BuiltLog, Download, build_log
from restore.plan import RestorePlan
from restore.segments import Hole, download_name, downloaded_size
from restore.source import BackupPoint
from restore.tiered import TieredPart, TieredSource
from storage.backup.points import PartitionKey, Range
from storage.directory_names import log_name
from storage.log_config import LogConfig
from storage.range_checksums import RangeChecksum, checksum_range
from storage.rewrite import bring_to_disk

SYNC_BYTES: Final = 1 << 30
"""How many bytes a restore downloads between two syncs. This is also roughly the most that must be downloaded again
after an interruption.
"""


class _Destination(NamedTuple):
    path: str
    position: int
    size: int
    trim_offset: int | None
    name: TopicPartition
    start_offset: int
    """The first offset that the restored log takes from the backup. Damaged batches below this offset are not reported
    as lost.
    """


class _Log(NamedTuple):
    layout: LogLayout
    config: LogConfig
    tiered: TieredPart | None
    log_dir: str = ""

    @property
    def directory(self) -> str:
        return f"{self.log_dir}/{log_name(self.layout.name.topic_partition)}"

    @property
    def size(self) -> int:
        return self.layout.size + (0 if self.tiered is None else self.tiered.download_size)


class NodeRestore:
    def __init__(
        self,
        node: NodeDirectories,
        plan: RestorePlan,
        point: BackupPoint,
        image: MetadataImage,
        voters: VoterSet | None,
        tiered: TieredSource,
        *,
        skips_damage: bool,
    ) -> None:
        """Plans one node's download without writing anything.

        `image` is the restored metadata, and `voters` is None for a static quorum.
        """
        self.node = node
        self._files = node.files
        self._plan = plan
        self._point = point
        self._image = image
        self._voters = voters
        self._tiered = tiered
        self.progress = Progress(plan, "", "")
        self.losses = Losses(skips_damage=skips_damage)
        self._holes: dict[str, list[Hole]] = {}
        self._may_repeat_writes = False
        """Whether this download has resumed an interrupted attempt, and has not synced its files yet.

        The interrupted attempt may have ended with a failed sync, and this download may write the same bytes again.
        After a failed sync, the next sync of those bytes can report success without storing them. So this download
        verifies its first sync by reading the data from the disk.
        """
        self._logs = _spread(list(self._led_logs(image)), node.config.log_dirs)
        self._reads = list(plan_reads(self._destinations()))
        self.size = sum(log.size for log in self._logs)
        self.partitions_count = len(self._logs)

    def _led_logs(self, image: MetadataImage) -> Iterator[_Log]:
        node_id = self.node.config.node_id
        layers = ConfigLayers(self.node.config, image.configs.of_cluster(), image.configs.of_broker(node_id))
        names = [
            TopicIdPartition(topic.id, topic.name, number)
            for topic, number, partition in image.topics.partitions()
            if partition.preferred_replica == node_id
        ]
        configs = {
            topic: topic_settings(layers, effective_overrides(topic, image.configs.of_topic(topic))).log_config
            for topic in {each.topic for each in names}
        }
        for name, backup, part in self._tiered.log_sources(names, self.losses):
            config = configs[name.topic]
            start_offset = max(backup.log_start_offset, 0 if part is None else part.log_start_offset)
            yield _Log(
                lay_out(
                    name,
                    replace(backup, log_start_offset=start_offset),
                    config.segment_bytes,
                    0 if part is None else part.end_offset,
                ),
                config,
                part,
            )

    def _destinations(self) -> Iterator[tuple[Range, _Destination]]:
        for log in self._logs:
            name = log.layout.name.topic_partition
            start_offset = log.layout.log_start_offset if log.tiered is None else log.tiered.end_offset
            for segment in log.layout.segments:
                path, position = f"{log.directory}/{download_name(segment.base_offset)}", 0
                trim_offset = segment.base_offset if segment.is_trimmed else None
                for each in segment.ranges:
                    yield each, _Destination(path, position, each.size, trim_offset, name, start_offset)
                    position += each.size

    def claim_directories(self, locks: ExitStack, interrupted: Progress | None) -> None:
        """Locks the node's directories for the restore, and checks that they can be used.

        `interrupted` is the progress of an earlier attempt, or None if there was none. The caller read that progress
        without a lock, so another restore may have written to the directories since. This method therefore reads the
        progress again, and raises RestoreError if it has changed.

        If there was no earlier attempt, the method also checks that there is enough disk space.
        """
        self.node.lock(locks)
        if self.node.read_progress() != interrupted:
            raise RestoreError(f"another restore has written to {self.node.paths[0]} meanwhile")
        if interrupted is None:
            for path in self.node.config.log_dirs:
                self.node.check_space(path, sum(log.size for log in self._logs if log.log_dir == path))

    def begin(self, interrupted: Progress | None, attempt: str) -> None:
        """Prepares the node's directories for the download.

        The directories may hold an interrupted attempt to restore. Its download is resumed if all of these are true:

        - Both attempts have the same plan.
        - Both attempts write each part of the backup to the same place in the same local file.
        - If the interrupted attempt has skipped damaged records, the new attempt is allowed to skip damage too.

        Otherwise the files of the interrupted attempt are removed, and the download starts over.
        """
        digest = hashlib.sha256(repr([log.directory for log in self._logs]).encode())
        for read in self._reads:
            digest.update(repr(read).encode())
        self.progress = Progress(self._plan, attempt, digest.hexdigest())
        if interrupted is not None and interrupted.plan == self._plan:
            # A run that skips no damage begins again, because the store may have been repaired.
            if interrupted.layout == self.progress.layout and (self.losses.skips_damage or not interrupted.losses):
                paths = {destination.path for read in self._reads for _, destination in read.ranges}
                self._holes = {find_escaped(path, paths): some for path, some in interrupted.holes.items()}
                self.progress = interrupted
                self._may_repeat_writes = True
                for loss in interrupted.losses:
                    self.losses.add(loss)
                return
            self.progress = replace(self.progress, attempt=interrupted.attempt)
        self.node.write_progress(replace(self.progress, layout=""))
        for path in self.node.paths:
            self.node.remove_logs(path)
        for log in self._logs:
            self._files.make_dirs(log.directory)
        for path in self.node.paths:
            self._files.sync_dir(path)
        self.node.write_progress(self.progress)

    def download(self, on_bytes: Callable[[int], None]) -> None:
        if self.progress.log_sizes is not None:
            on_bytes(self.size)
            return
        self._download_ranges(on_bytes)
        for log in self._logs:
            if log.tiered is not None and log.tiered.downloads:
                for wanted in log.tiered.downloads:
                    self._tiered.download(wanted, self._files, log.directory, self.losses, self._save_new_losses)
                    on_bytes(wanted.segment.size)
                self._files.sync_dir(log.directory)
        self._save(log_sizes=[downloaded_size(self._files, log.directory) for log in self._logs])

    def _save(self, **changes: Any) -> None:
        self.progress = replace(self.progress, losses=tuple(self.losses), holes=self._holes, **changes)
        self.node.write_progress(self.progress)

    def _save_new_losses(self) -> None:
        if tuple(self.losses) != self.progress.losses:
            self._save()

    def _download_ranges(self, on_bytes: Callable[[int], None]) -> None:
        first = self.progress.reads_done
        on_bytes(sum(each.size for read in self._reads[:first] for each, _ in read.ranges))
        unsynced: dict[str, list[RangeChecksum]] = {}
        unsynced_bytes = 0
        for done, parts in enumerate(self._point.read(self._reads[first:]), first + 1):
            for content, destination in parts:
                written = self._write(content, destination)
                ranges = unsynced.setdefault(destination.path, [])
                if self._may_repeat_writes:
                    ranges.append(checksum_range(destination.position, written))
            size = sum(destination.size for _, destination in parts)
            unsynced_bytes += size
            on_bytes(size)
            if unsynced_bytes >= SYNC_BYTES or done == len(self._reads):
                for path, ranges in unsynced.items():
                    if self._may_repeat_writes:
                        bring_to_disk(self._files, path, ranges)
                    else:
                        self._files.sync_file(path)
                self._may_repeat_writes = False
                for directory in dict.fromkeys(path.rpartition("/")[0] for path in unsynced):
                    self._files.sync_dir(directory)
                self._save(reads_done=done)
                unsynced, unsynced_bytes = {}, 0

    def _write(self, content: RangeContent, destination: _Destination) -> Buffer:
        """Writes the intact batches of a backed-up range to `destination` in a local file. Returns the data that was
        written.

        Any damage in the range is reported to `losses`.
        """
        for damage in content.damage:
            self.losses.report(destination.name, damage, destination.start_offset)
        data, hole_size = content.data, destination.size - len(content.data)
        if destination.trim_offset is not None:
            data, hole_size = batches_from(data, destination.trim_offset), 0
        if hole_size:
            self._holes.setdefault(destination.path, []).append(Hole(destination.position + len(data), hole_size))
            data = bytes(data) + bytes(hole_size)
        file = self._files.open(destination.path, create=True)
        try:
            if destination.trim_offset is not None:
                file.truncate(0)  # An earlier attempt may have written more.
            file.pwritev([data], destination.position)
        finally:
            file.close()
        return data

    def build_logs(self, on_bytes: Callable[[int], None]) -> None:
        stale = set(self._plan.stale)
        stale_names = (each for each in self._point.names() if (each.topic_id, each.partition) in stale)
        stale_ends = {name: each.end_offset for name, each in self._point.partitions(stale_names)}
        built: dict[str, dict[TopicPartition, BuiltLog]] = {path: {} for path in self.node.config.log_dirs}
        holes: dict[str, dict[str, list[Hole]]] = {}
        for path, some in self._holes.items():
            holes.setdefault(path.rpartition("/")[0], {})[path] = some
        for log, size in zip(self._logs, self.progress.log_sizes or (), strict=True):
            download = Download(log.directory, log.layout, size, holes.get(log.directory, {}), log.tiered)
            try:
                built[log.log_dir][log.layout.name.topic_partition] = build_log(
                    self._files, download, log.config, self._plan, stale_ends, self.losses
                )
            except DamagedLogError:
                self.node.write_progress(replace(self.progress, layout=""))  # The next attempt downloads again.
                raise
            on_bytes(log.size)
        if self.node.config.is_broker:
            for path, logs in built.items():
                self.node.write_checkpoints(path, logs, self._plan)

    def changed_partitions(self) -> set[PartitionKey]:
        """Returns the partitions whose restored logs lack some offsets, because the backup was damaged there."""
        names = (log.layout.name for log in self._logs)
        return {(each.topic_id, each.partition) for each in names if self.losses.missing_offsets(each.topic_partition)}

    def format_directories(self) -> None:
        if self.node.config.is_controller:
            self.node.write_metadata(self._image, self._plan, self._voters)
        self.node.write_identity(self._plan, self._voters)


def _spread(logs: list[_Log], log_dirs: list[str]) -> list[_Log]:
    """Assigns each log to a log directory, so that the directories fill evenly."""
    loads = dict.fromkeys(log_dirs, (0, 0))
    placed = []
    for log in sorted(logs, key=lambda log: -log.size):
        path = min(loads, key=lambda each: loads[each] if log.size else loads[each][::-1])
        loads[path] = loads[path][0] + log.size, loads[path][1] + 1
        placed.append(log._replace(log_dir=path))
    return placed
