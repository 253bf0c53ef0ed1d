"""Jobs that check whether the backup store and the tiered store hold everything needed to restore a backup point.

The jobs run in the node's I/O process.

One check makes these requests to the backup store:

- up to 123 reads of backup points and cluster metadata;
- about 64 reads of data objects, which hold the backed-up records;
- one listing for every 1,000 backup points, and one for every 1,000 data objects.

With tiered topics, a check also reads the backup of `__remote_log_metadata`, and makes about 100 reads of remote
segments. It needs one more listing for every 1,000 objects in the tiered store.

For example, a busy node has 17,000 backup points and 17,000 data objects. In 30 days it runs 4,320 checks, which make
at most 0.8 million reads and 160,000 listings.
"""

from __future__ import annotations

import pickle
import random
from collections import defaultdict
from collections.abc import Iterable, Iterator, Mapping, Sequence
from contextlib import contextmanager
from dataclasses import dataclass, field
from itertools import groupby
from operator import attrgetter
from typing import Final

from msgspec.structs import replace

from broker.backup.batches import check_batches
from broker.backup.jobs import UNREADABLE, oldest_after_loss
from broker.backup.read_budget import ReadUsage
from protocol.ids import Uuid
from protocol.records.batch import iter_batches
from storage.backup.chain import Chain
from storage.backup.data_objects import RANGE_BYTES_MAX, check_range
from storage.backup.encoding import BackupFormatError
from storage.backup.points import DATA, FIRST_NUMBER, POINTS, PartitionBackup, PointHeader, Range, point_key
from storage.backup.state import BackupState
from storage.files import File
from storage.remote.errors import DamagedCopyError
from storage.remote.log_continuation import FindCopyDamage, last_remote_segment
from storage.remote.object_store import ObjectStore
from storage.remote.partition_state import RemoteLogState, RemotePartition
from storage.remote.segment_format import KeyPair, segment_keys, topic_folder
from storage.remote.segment_metadata import RemoteSegment, decode_event

READ_OBJECTS: Final = 64
READ_SEGMENTS: Final = 16
"""One check of the backup reads data from at most this many remote segments. For all other remote segments, the check
only confirms that they exist.
"""
LOG_BYTES_PER_INDEX_BYTE: Final = 200
"""The assumed ratio of a segment's size to the size of its indexes.

A backup check downloads the indexes of some remote segments, and uses this ratio to estimate the size of the download.
By default, indexes take at most 20 bytes per 4 KiB of records.
"""
REPORTED_SEGMENTS: Final = 1000


@dataclass(slots=True)
class Findings:
    problem: str = ""
    """Describes the damage that would prevent restoring the backup point, or is empty if none was found. Only the first
    such damage is described.
    """
    has_gaps: bool = False
    lost_keys: set[str] = field(default_factory=set)
    damaged_ranges: set[Range] = field(default_factory=set)
    oldest: PointHeader | None = None
    """The oldest backup point that can still be restored. Set only if older points have disappeared from the store."""
    unread_objects: set[str] = field(default_factory=set)
    """The keys of the backup objects that the periodic checks have yet to read back from the store. Each check reads
    some objects and removes their keys. When the set is empty, it is refilled with all keys.
    """
    data_usage: ReadUsage = field(default_factory=ReadUsage)
    index_usage: ReadUsage = field(default_factory=ReadUsage)
    damaged_objects: tuple[str, ...] = ()
    """The keys of the backup objects that contain damaged data. If a check ends before it has read any data, this is
    the list from the previous check."""
    tiered_logs: bytes = b""
    """The pickled input for `check_remote_segments`. The I/O process does the pickling, to keep that work off the
    node's event loop.
    """

    def note(self, problem: object) -> None:
        self.problem = self.problem or str(problem)

    @contextmanager
    def reading(self, key: str) -> Iterator[None]:
        try:
            yield
        except UNREADABLE as error:
            self.note(error)
            self.lost_keys.add(key)


@dataclass(frozen=True, slots=True)
class CheckPoint:
    header: PointHeader
    remote_metadata_id: Uuid | None
    """The id of the topic `__remote_log_metadata`."""
    unread_objects: set[str]
    damaged_objects: tuple[str, ...]
    seed: float | None
    """The random seed for choosing the backup objects that the check reads back. If it is None, the check reads only
    the objects that are known to be damaged.
    """
    budget_bytes: int

    def run(self, store: ObjectStore, files: Sequence[File]) -> Findings:
        chain, header = Chain(store), self.header
        found = Findings(unread_objects=self.unread_objects, damaged_objects=self.damaged_objects)
        with found.reading(header.metadata_key):
            chain.metadata_records(header)
        if header.generation_start != FIRST_NUMBER:
            with found.reading(point_key(header.generation_start)):
                chain.point(header.generation_start)
        with found.reading(POINTS):
            state = chain.state(header.number)
        if POINTS in found.lost_keys:
            return found
        found.oldest = oldest_after_loss(store, header)
        found.has_gaps = any(each.gaps for each in state.partitions.values())
        self._check_data(store, state, found)
        tiered = [each for each in state.partitions.values() if each.tiered_end_offset > each.log_start_offset]
        if tiered and header.is_complete and not found.problem:
            logs = (each for each in state.partitions.values() if each.topic_id == self.remote_metadata_id)
            ranges = (each for log in logs for each in log.ranges)
            events = sorted(_values(_read(store, ranges, found)))
            found.tiered_logs = pickle.dumps(([replace(each, ranges=()) for each in tiered], events))
        found.damaged_objects = tuple(sorted({each.key for each in found.damaged_ranges}))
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
                found.lost_keys.add(key)
        keys = sorted(live.keys() - found.lost_keys)
        found.unread_objects = self.unread_objects.intersection(keys)
        if not found.unread_objects and self.budget_bytes > 0:
            # Later objects wait for the next pass. Otherwise a busy cluster would never finish one.
            found.unread_objects = set(keys)
        if self.seed is not None:
            random.Random(self.seed).shuffle(keys)
        keys.sort(key=lambda key: (key not in self.damaged_objects, key not in found.unread_objects))
        size = 0
        for count, key in enumerate(keys):
            has_read_enough = self.seed is None or count >= READ_OBJECTS or size >= self.budget_bytes
            if has_read_enough and key not in self.damaged_objects:
                break
            for each, data in _read(store, live[key], found):
                # An earlier release uploaded batches without checking them.
                if len(check_batches((data,), each.start_offset, each.end_offset).data) != each.size:
                    found.note(f"{key} has a damaged batch in the range at byte {each.position}")
                    found.damaged_ranges.add(each)
            found.unread_objects.discard(key)
            size += stored[key]
        found.data_usage = ReadUsage(size, sum(stored.values()))


def _read(store: ObjectStore, ranges: Iterable[Range], found: Findings) -> Iterator[tuple[Range, memoryview]]:
    """Reads backed-up offset ranges from the object store, and yields each intact range with its bytes. Damaged ranges
    are added to `found`.
    """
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


def check_remote_segments(
    store: ObjectStore,
    tiered_logs: bytes,
    topic_names: Mapping[Uuid, str],
    key_pairs: tuple[KeyPair, ...],
    damaged_before: set[Uuid],
    seed: float | None,
    budget_bytes: int,
) -> tuple[str, tuple[Uuid, ...], ReadUsage]:
    """Checks that tiered storage has the remote segments that a restore needs. `store` is the tiered store.

    Returns three values:

    - a description of the first problem that would make a restore fail, or an empty string;
    - the ids of the missing or damaged segments. Segments that are no longer needed, because another segment has
      replaced them, come last;
    - a `ReadUsage` that says how many bytes of segment indexes this check has read, and how many are stored in total.
      Both numbers are estimated from the segments' sizes.
    """
    backups, events = pickle.loads(tiered_logs)
    state = RemoteLogState()
    # All records of a segment are in one partition, so their offsets give their order.
    for _, value in events:
        if (event := decode_event(value)) is not None:
            state.apply(event)
    segments = [each for log in backups for each in state.partition(*log.key).ending_from(log.log_start_offset)]
    # The rest of the store may be another cluster's, or forbidden, like the lost+found of a volume.
    stored = {each.key for folder in sorted(set(map(topic_folder, segments))) for each in store.list(folder)}
    sample, usage = _choose_segments(segments, seed, budget_bytes)
    wanted, damage = damaged_before | sample, dict[Uuid, str]()
    for each in sorted(segments, key=attrgetter("event_timestamp_ms"), reverse=True):
        if not stored.issuperset(segment_keys(each)):
            damage[each.id] = "is missing"
        elif each.id in wanted and (problem := FindCopyDamage(each, key_pairs).run(store)):
            damage[each.id] = f"cannot be used: {problem}"
    problem, needed = "", set[Uuid]()
    for backup in backups:
        remote, topic = state.partition(*backup.key), topic_names.get(backup.topic_id, "a deleted topic")
        remote.drop_replaced_copies(lambda each: each.id in damage)
        needed.update(remote.by_id)
        # A new leader's log may start before segments that its predecessor has deleted.
        start_offset = max(backup.log_start_offset, state.deleted_ends.get(backup.key, 0))
        for offset, segment in _needed_segments(remote, backup, start_offset):
            if not problem and (text := "is missing" if segment is None else damage.get(segment.id)):
                problem = f"the remote segment with offset {offset} of {topic}-{backup.partition} {text}"
    return problem, tuple(sorted(damage, key=lambda each: each not in needed)[:REPORTED_SEGMENTS]), usage


def _choose_segments(
    segments: list[RemoteSegment], seed: float | None, budget_bytes: int
) -> tuple[set[Uuid], ReadUsage]:
    candidates = [] if seed is None else random.Random(seed).sample(segments, min(READ_SEGMENTS, len(segments)))
    chosen, read_bytes = set[Uuid](), 0
    for each in candidates:
        if read_bytes < budget_bytes:
            chosen.add(each.id)
            read_bytes += each.size // LOG_BYTES_PER_INDEX_BYTE
    return chosen, ReadUsage(read_bytes, sum(each.size for each in segments) // LOG_BYTES_PER_INDEX_BYTE)


def _needed_segments(
    remote: RemotePartition, backup: PartitionBackup, offset: int
) -> Iterator[tuple[int, RemoteSegment | None]]:
    """Yields (offset, segment) for each remote segment that a restore needs, from `offset` on.

    The segment contains the offset that it is paired with. The segment is None if no remote segment contains that
    offset.
    """
    if offset < backup.tiered_end_offset:
        segment = last = last_remote_segment(remote, backup.tiered_end_offset - 1, backup.end_offset)
        yield backup.tiered_end_offset - 1, last
        while last is not None and segment is not None and offset < last.start_offset:
            segment = next((each for each in remote.ending_from(offset) if each.start_offset <= offset), None)
            yield offset, segment
            offset = offset if segment is None else segment.end_offset + 1
