"""Compares the stores with what a restore of one point reads. These jobs run in the node's I/O process."""

from __future__ import annotations

import pickle
import random
from collections import defaultdict
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from itertools import groupby
from operator import attrgetter
from typing import Final, NamedTuple

from msgspec.structs import replace

from broker.backup.batches import check_batches
from protocol.ids import Uuid
from protocol.records.batch import iter_batches
from storage.backup.chain import Chain
from storage.backup.data_objects import RANGE_BYTES_MAX, check_range
from storage.backup.encoding import BackupFormatError, decode_backup_id
from storage.backup.points import BACKUP_ID, DATA, FIRST_NUMBER, POINTS, PartitionBackup, PointHeader, Range, number_of
from storage.backup.remote_segments import last_remote_segment, state_at_end
from storage.backup.state import BackupState
from storage.files import File
from storage.remote.errors import DamagedCopyError
from storage.remote.object_store import ObjectStore
from storage.remote.partition_state import RemoteLogState, RemotePartition
from storage.remote.segment_format import KeyPair, segment_keys
from storage.remote.segment_jobs import FetchIndexes, VerifySegment
from storage.remote.segment_metadata import RemoteSegment, decode_event

READ_BYTES: Final = 64 << 20
READ_OBJECTS: Final = 64
READ_SEGMENTS: Final = 16
"""A check reads this much back. It lists the rest."""


@dataclass(slots=True)
class Findings:
    problem: str = ""
    """The first damage that keeps the point from being restored."""
    has_gaps: bool = False
    has_lost_points: bool = False
    has_lost_metadata: bool = False
    has_lost_generation: bool = False
    has_lost_id: bool = False
    lost_objects: set[str] = field(default_factory=set)
    damaged_ranges: set[Range] = field(default_factory=set)
    oldest: PointHeader | None = None
    """If the oldest points are gone: the first one that can be restored."""
    read_objects: set[str] = field(default_factory=set)
    """The live objects that were read back since all of them last were."""
    damaged_objects: frozenset[str] = frozenset()
    """The objects with a damaged range. A check that does not get to the data keeps those of the one before."""
    tiered_logs: bytes = b""
    """For `CheckRemoteSegments`. It is encoded, so that the node's event loop does not have to."""

    def note(self, problem: object) -> None:
        self.problem = self.problem or str(problem)


@dataclass(frozen=True, slots=True)
class CheckPoint:
    header: PointHeader
    remote_metadata_id: Uuid | None
    """The id of the topic `__remote_log_metadata`."""
    read_objects: set[str]
    damaged_objects: frozenset[str]
    """These are always read back. Otherwise damage that could not be repaired would count as gone."""
    seed: float | None
    """It chooses the other objects to read back. With None, no others are."""

    def run(self, store: ObjectStore, files: Sequence[File]) -> Findings:
        chain, header, found = Chain(store), self.header, Findings(damaged_objects=self.damaged_objects)
        try:
            chain.metadata_records(header)
        except BackupFormatError as error:
            found.note(error)
            found.has_lost_metadata = True
        try:
            if header.generation_start != FIRST_NUMBER:
                chain.point(header.generation_start)
        except BackupFormatError as error:
            found.note(error)
            found.has_lost_generation = True
        try:
            decode_backup_id(store.get(BACKUP_ID))
        except (BackupFormatError, DamagedCopyError):
            found.has_lost_id = True
        try:
            state = chain.state(header.number)
        except BackupFormatError as error:
            found.note(error)
            found.has_lost_points = True
            return found
        found.oldest = _oldest_after_loss(store, header)
        found.has_gaps = any(each.gaps for each in state.partitions.values())
        self._check_data(store, state, found)
        tiered = [each for each in state.partitions.values() if each.tiered_end_offset > each.log_start_offset]
        if tiered and header.is_complete and not found.problem:
            logs = (each for each in state.partitions.values() if each.topic_id == self.remote_metadata_id)
            ranges = (each for log in logs for each in log.ranges)
            events = sorted(_values(_read(store, ranges, found)))
            found.tiered_logs = pickle.dumps(([replace(each, ranges=()) for each in tiered], events))
        found.damaged_objects = frozenset(each.key for each in found.damaged_ranges)
        return found

    def _check_data(self, store: ObjectStore, state: BackupState, found: Findings) -> None:
        live: defaultdict[str, list[Range]] = defaultdict(list)
        for partition in state.partitions.values():
            for each in partition.ranges:
                live[each.key].append(each)
        stored = {each.key: each.size for each in store.list(DATA) if each.key in live}
        for key in live:
            if stored.get(key) != state.object_sizes[key]:
                found.note(f"{key} has the wrong size" if key in stored else f"{key} is missing from the backup")
                found.lost_objects.add(key)
        keys = sorted(live.keys() - found.lost_objects)
        found.read_objects = set() if self.read_objects.issuperset(keys) else self.read_objects.intersection(keys)
        if self.seed is not None:
            random.Random(self.seed).shuffle(keys)
        keys.sort(key=lambda key: (key not in self.damaged_objects, key in found.read_objects))
        size = 0
        for count, key in enumerate(keys):
            if key not in self.damaged_objects and (self.seed is None or count >= READ_OBJECTS or size >= READ_BYTES):
                break
            for each, data in _read(store, live[key], found):
                # An earlier release uploaded batches without checking them.
                if len(check_batches((data,), each.start_offset, each.end_offset).data) != each.size:
                    found.note(f"{key} has a damaged batch in the range at byte {each.position}")
                    found.damaged_ranges.add(each)
            found.read_objects.add(key)
            size += stored[key]


def _oldest_after_loss(store: ObjectStore, latest: PointHeader) -> PointHeader | None:
    present = {number_of(each.key) for each in store.list(POINTS)}
    if latest.oldest in present:
        return None
    for number in range(latest.oldest, latest.base + 1):
        try:
            if number in present and (header := Chain(store).point(number).header).is_full:
                return header
        except BackupFormatError:
            continue
    return None


def _read(store: ObjectStore, ranges: Iterable[Range], found: Findings) -> Iterator[tuple[Range, memoryview]]:
    """Yields the intact ranges with their bytes, and notes the others."""
    ordered = sorted(ranges, key=attrgetter("key", "position"))
    for (key, _), group in groupby(ordered, lambda each: (each.key, each.position // RANGE_BYTES_MAX)):
        near = list(group)
        start, end = near[0].position, near[-1].position + near[-1].size
        try:
            data = memoryview(store.get_range(key, start, end - start))
        except DamagedCopyError as error:
            found.note(error)
            found.damaged_ranges.update(near)
            continue
        for each in near:
            part = data[each.position - start :][: each.size]
            try:
                check_range(each, part)
            except BackupFormatError as error:
                found.note(error)
                found.damaged_ranges.add(each)
            else:
                yield each, part


def _values(ranges: Iterable[tuple[Range, memoryview]]) -> Iterator[tuple[int, bytes]]:
    for _, data in ranges:
        for batch in iter_batches(data):
            if not batch.is_control:
                yield from ((each.offset, bytes(each.value)) for each in batch.records() if each.value is not None)


class RemoteFindings(NamedTuple):
    problem: str = ""
    damaged_segments: frozenset[Uuid] = frozenset()


@dataclass(frozen=True, slots=True)
class CheckRemoteSegments:
    """Runs on the store of tiered storage."""

    tiered_logs: bytes
    topic_names: Mapping[Uuid, str]
    key_pairs: tuple[KeyPair, ...]
    damaged_segments: frozenset[Uuid]
    """These are read in place of random ones, for as long as they are damaged and needed."""
    seed: float

    def run(self, store: ObjectStore, files: Sequence[File]) -> RemoteFindings:
        backups, events = pickle.loads(self.tiered_logs)
        state = RemoteLogState()
        # All records of a segment are in one partition, so their offsets give their order.
        for _, value in events:
            if (event := decode_event(value)) is not None:
                state.apply(event)
        stored = {each.key for each in store.list()}
        needed: list[RemoteSegment] = []
        try:
            for backup in backups:
                # A new leader's log may start before segments that its predecessor has deleted.
                start_offset = max(backup.log_start_offset, state.deleted_ends.get(backup.key, 0))
                name = f"{self.topic_names.get(backup.topic_id, 'a deleted topic')}-{backup.partition}"
                needed += _needed_segments(name, state.partition(*backup.key), backup, start_offset, stored)
        except DamagedCopyError as error:
            return RemoteFindings(_remote_problem(error), self.damaged_segments)
        random.Random(self.seed).shuffle(needed)
        needed.sort(key=lambda each: each.id not in self.damaged_segments)
        problems: dict[Uuid, str] = {}
        for segment in needed[:READ_SEGMENTS]:
            try:
                VerifySegment(segment, self.key_pairs).run(store, ())
                state_at_end(segment, FetchIndexes(segment, self.key_pairs).run(store, ()))
            except DamagedCopyError as error:
                problems[segment.id] = _remote_problem(error)
        return RemoteFindings(min(problems.values(), default=""), frozenset(problems))


def _remote_problem(error: DamagedCopyError) -> str:
    return f"tiered storage is damaged: {error}"


def _needed_segments(
    name: str, remote: RemotePartition, backup: PartitionBackup, offset: int, stored: set[str]
) -> Iterator[RemoteSegment]:
    """Yields segments that have all tiered records from the offset on. Raises DamagedCopyError if there are none."""
    if offset >= backup.tiered_end_offset:
        return
    last = last_remote_segment(remote, backup)
    if last is None or not stored.issuperset(segment_keys(last)):
        raise DamagedCopyError(f"the remote segment with offset {backup.tiered_end_offset - 1} of {name} is missing")
    yield last
    while offset < last.start_offset:
        copies = (each for each in remote.ending_from(offset) if each.start_offset <= offset)
        segment = next((each for each in copies if stored.issuperset(segment_keys(each))), None)
        if segment is None:
            raise DamagedCopyError(f"the remote segment with offset {offset} of {name} is missing")
        yield segment
        offset = segment.end_offset + 1
