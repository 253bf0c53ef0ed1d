"""Repairs one log: rewrites its damaged segments, then runs crash recovery on the whole log.

The order of the steps makes an interruption harmless:

1. Each damaged segment is replaced atomically, and its indexes are deleted.
2. The log's recovery point is removed from the checkpoint file.
3. Crash recovery runs. Without a recovery point, it scans the whole log and rebuilds the indexes and other files. If
   the repair is interrupted here, the next repair or the node's next start does this step.

If step 2 came first, the node could be started without a recovery point while a segment is still damaged. The node
would mistake the damage for a torn write, and truncate the log there.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from functools import cached_property
from typing import Final, NamedTuple

from fsck.checks.log import LogState
from fsck.repairs.archive import Archive, copy
from fsck.repairs.checkpoints import write_changed
from fsck.repairs.salvage import LogPlan, SegmentPlan, damaged_swaps, plan_salvage
from fsck.repairs.steps import LostRecords
from protocol.errors import DecodeError
from protocol.ids import TopicPartition, Uuid
from protocol.records.builder import build_empty_batch
from storage.checkpoints import (
    LEADER_EPOCH_CHECKPOINT,
    PARTITION_METADATA,
    RECOVERY_POINT_CHECKPOINT,
    decode_partition_metadata,
)
from storage.damage.unreadable import read_whole_file
from storage.files import Files, make_dirs_durably
from storage.leftovers import foreign_among, leftovers_among, segment_files, tidy
from storage.log import Log
from storage.log_config import LogConfig
from storage.log_setup import remote_end_offset
from storage.manifest import forget_logs
from storage.producer_snapshot import SUFFIX as SNAPSHOT
from storage.segment import INDEX, LOG, SWAP, TIME_INDEX, TRANSACTION_INDEX, file_name

_BESIDE: Final = (INDEX, TIME_INDEX, TRANSACTION_INDEX, SNAPSHOT)
_UNFINISHED: Final = ".tmp"
# Nothing is deleted or compacted here. Marking the log as compacted allows gaps in its offsets.
# Any log may be tiered, so its start offset and its old leader epochs stay.
_CONFIG: Final = LogConfig(is_compacted=True, is_tiered=True)


class LogLocation(NamedTuple):
    directory: str
    folder: str
    topic_partition: TopicPartition

    @property
    def path(self) -> str:
        return f"{self.directory}/{self.folder}"


class LogStep:
    """The step that repairs one log. If `plan` is None, the step only runs normal crash recovery."""

    notes: Sequence[str] = ()

    def __init__(
        self,
        files: Files,
        location: LogLocation,
        state: LogState,
        plan: LogPlan | None,
        *,
        topic_id: Uuid | None,
        now_ms: int,
    ) -> None:
        """Creates the step that repairs one log. If the log has lost its topic id, the step writes `topic_id` to the
        log's folder.
        """
        self.directory = location.directory
        self.path = location.path
        self.topic_partition = location.topic_partition
        self._files = files
        self._folder = location.folder
        self._state = state
        self._plan = plan
        self._topic_id = topic_id
        self._now_ms = now_ms
        self.offsets: tuple[int, int] | None = None
        """The log start offset and log end offset after the repair."""

    @property
    def lost(self) -> Sequence[LostRecords]:
        lost = () if self._plan is None else self._plan.dropped
        return [LostRecords(self.topic_partition, *offsets) for offsets in lost]

    @property
    def text(self) -> str:
        plan = self._plan
        if plan is None:
            return "makes the repairs of the next start"
        if not plan.is_changed:
            return "writes its indexes and other files again"
        if not plan.segments and not plan.removed:
            return "restarts it after the lost records"
        count = sum(segment.is_changed for segment in plan.segments) + len(plan.removed)
        return f"writes {count} of {len(plan.segments) + len(plan.removed)} segments again, with their indexes"

    @property
    def size(self) -> int:
        path = f"{self.directory}/{self._folder}"
        names = self._files.list_dir(path) if self._files.is_dir(path) else []
        kept = sum(self._files.file_size(f"{path}/{name}") for name in self._files_to_change(names))
        written = sum(each.new_size for each in self._plan.segments if each.is_changed) if self._plan else 0
        return kept + written

    def _files_to_change(self, names: Iterable[str]) -> list[str]:
        """Returns the files that will be changed or removed."""
        changed = {LEADER_EPOCH_CHECKPOINT, PARTITION_METADATA}
        changed.update(file_name(base, suffix) for base, suffix in segment_files(names) if suffix in _BESIDE)
        if self._plan is None:
            changed.update(self._cut_by_a_start)
        else:
            changed.update(each.name for each in self._plan.segments if each.is_changed)
            changed.update(name for name, _ in self._plan.removed)
            changed.update(foreign_among(names), (each for each in names if each.endswith(SWAP)))
        return sorted(changed.intersection(names))

    @cached_property
    def _cut_by_a_start(self) -> list[str]:
        """The names of the segment files that normal crash recovery will truncate or remove.

        Recovery cuts the log off where its valid batches end.
        """
        plan = plan_salvage(self._files, self.path)
        return [*(each.name for each in plan.segments if each.is_changed), *(name for name, _ in plan.removed)]

    def run(self, archive: Archive) -> None:
        files, path, plan = self._files, self.path, self._plan
        make_dirs_durably(files, path)
        names = files.list_dir(path)
        archive.keep(*(f"{self._folder}/{name}" for name in self._files_to_change(names)))
        forget_logs(files, self.directory, [self.topic_partition])
        self._drop_bad_topic_id()
        state = self._state
        if plan is not None:
            leftovers = leftovers_among(files, path, names)
            if leftovers and not damaged_swaps(files, path, names):
                tidy(files, path, files.list_dir(path))
                plan = plan_salvage(files, path, plan.end_offset, is_end_exact=True)
            self._replace_segments(plan)
            self._remove(set(leftovers).intersection(files.list_dir(path)))
            write_changed(files, self.directory, RECOVERY_POINT_CHECKPOINT, {self.topic_partition: None})
            names = files.list_dir(path)
            self._remove({*foreign_among(names), *(file_name(*each) for each in self._rebuilt_files(names))})
            state = LogState(is_clean=False, recovery_point=0, log_start_offset=state.log_start_offset)
        log = Log.open(
            files,
            path,
            self.topic_partition,
            _CONFIG,
            now_ms=self._now_ms,
            recovery_point=state.recovery_point,
            log_start_offset=state.log_start_offset,
            clean_shutdown=state.is_clean,
            rewrite_from=self._state.recovery_point,
            topic_id=None if files.exists(f"{path}/{PARTITION_METADATA}") else self._topic_id,
        )
        self.offsets = log.local_start_offset, log.log_end_offset
        log.close(self._now_ms)
        files.sync_dir(path)

    def _drop_bad_topic_id(self) -> None:
        path = f"{self.path}/{PARTITION_METADATA}"
        try:
            if self._files.exists(path):
                decode_partition_metadata(read_whole_file(self._files, path))
        except DecodeError:
            self._remove([PARTITION_METADATA])

    def _rebuilt_files(self, names: Sequence[str]) -> list[tuple[int, str]]:
        """Returns (base offset, suffix) for each index or producer snapshot that log recovery will rebuild.

        In a tiered log, the first producer snapshot is left out. That snapshot cannot be rebuilt, because its data
        comes from segments that are only in tiered storage.
        """
        first = remote_end_offset(self._files, self.path)
        return [each for each in _beside(names) if each != (first, SNAPSHOT)]

    def _remove(self, names: Iterable[str]) -> None:
        for name in names:
            self._files.remove(f"{self.path}/{name}")
        self._files.sync_dir(self.path)

    # segments

    def _replace_segments(self, plan: LogPlan) -> None:
        files, path = self._files, self.path
        for name in files.list_dir(path):
            if name.endswith(LOG + _UNFINISHED):
                files.remove(f"{path}/{name}")  # An earlier repair was interrupted here.
        new_names = {segment.new_name for segment in plan.segments}
        for segment in _out_of_the_way(files, path, plan.segments):
            if segment.is_changed:
                self._replace(segment)
        if plan.kept_up_to < plan.end_offset:
            name = file_name(plan.kept_up_to, LOG)
            new_names.add(name)
            files.write_atomically(f"{path}/{name}", build_empty_batch(plan.kept_up_to, plan.end_offset - 1))
        old_names = [*(segment.name for segment in plan.segments), *(name for name, _ in plan.removed)]
        there = set(files.list_dir(path))
        self._remove(name for name in old_names if name not in new_names and name in there)

    def _replace(self, segment: SegmentPlan) -> None:
        files, source = self._files, f"{self.path}/{segment.name}"
        target = f"{self.path}/{segment.new_name}"
        try:
            self._write(segment, source, target + _UNFINISHED)
        except OSError:
            files.remove(target + _UNFINISHED)  # Free the disk space.
            raise
        # For batches without timestamps, retention uses the file's modification time.
        files.set_modified_ms(target + _UNFINISHED, files.modified_ms(source))
        names = files.list_dir(self.path)
        self._remove(file_name(*each) for each in self._rebuilt_files(names) if each[0] == segment.base_offset)
        files.rename(target + _UNFINISHED, target)
        files.sync_dir(self.path)

    def _write(self, segment: SegmentPlan, source: str, target: str) -> None:
        old, new = self._files.open(source), self._files.open(target, create=True)
        position = 0
        for start, end in segment.pieces:
            copy(old, start, end, new, position)
            for at, data in segment.edits:
                if start <= at < end:
                    new.pwritev([data], position + at - start)
            position += end - start
        new.sync()
        new.close()


def _out_of_the_way(files: Files, path: str, segments: Sequence[SegmentPlan]) -> list[SegmentPlan]:
    """Frees the file names that the repair will give to segments. Returns the updated plans for all segments.

    A segment file with a wrong name may occupy the name that another segment needs. Such a file gets a temporary name:
    its base offset without leading zeros, such as `500.log`. If the repair is interrupted, the next run still
    recognizes that file as a segment.
    """
    wanted = {segment.new_name for segment in segments}
    found = []
    for segment in segments:
        if segment.name != segment.new_name and segment.name in wanted:
            name = f"{segment.base_offset}{LOG}"
            files.rename(f"{path}/{segment.name}", f"{path}/{name}")
            segment = segment._replace(name=name)
        found.append(segment)
    files.sync_dir(path)
    return found


def _beside(names: Iterable[str]) -> list[tuple[int, str]]:
    return [each for each in segment_files(names) if each[1] in _BESIDE]
