"""Checks a backup without writing anything.

Two things are checked:

- Every retained backup point must be consistent with the previous one. The objects that it names must exist and have
  the recorded sizes.
- One chosen point, or every point, is read with the same code as in a restore. This covers the backed-up batches and
  the segments in tiered storage. It also covers the transaction states and schemas, which are needed to plan a restore.

A running cluster may expire points during the check. That is not reported as damage. If the chosen point (by default
the newest) expires, `verify` raises PointExpiredError, and the command starts over, at most twice.

To limit memory use, the check loads only one full point and its incremental points at a time. In a simulated backup
with 720 points and 385,000 ranges of batches, planning the read requests took 215 MB.
"""

from __future__ import annotations

import struct
from collections import Counter
from collections.abc import Callable, Iterable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from functools import partial
from itertools import takewhile
from typing import Final, NamedTuple

from protocol.errors import DecodeError
from protocol.ids import Uuid
from restore.damage import Losses
from restore.errors import PointExpiredError, RestoreError
from restore.layout import Read, plan_reads
from restore.plan import Mode
from restore.planning import Planner, RestoreOptions
from restore.point_run import EncodedPoint, MapFunction, PointRun
from restore.restoring import ShowProgress, no_progress
from restore.source import BackupPoint, missing_text, read_image, read_ranges
from restore.tiered import TieredAccess, TieredSource
from storage.backup.chain import Chain
from storage.backup.encoding import BackupFormatError
from storage.backup.points import DATA, PartitionBackup, PointHeader, Range, point_key
from storage.remote.object_store import ObjectStore

RANGES_IN_MEMORY_MAX: Final = 50_000
_RANGE_ID: Final = struct.Struct(">II")


class Verification(NamedTuple):
    points_count: int
    objects_count: int
    bytes_read: int
    problems: list[str]


def verify(
    store: ObjectStore,
    latest: PointHeader,
    number: int | None,
    *,
    tiered: TieredAccess | None = None,
    map_function: MapFunction = map,
    show_progress: ShowProgress = no_progress,
) -> Verification:
    """Checks a backup's points and objects, and reads the records of the backup point `number`. If `number` is None,
    the records of all points are read.

    Raises StoreError or PointExpiredError.
    """
    stored = {each.key: each.size for each in store.list(DATA)}
    with show_progress("reading", sum(stored.values())) as on_bytes:
        return _Verifier(store, latest, stored, tiered, map_function, on_bytes).run(number)


@dataclass
class _Verifier:
    _store: ObjectStore
    _latest: PointHeader
    _stored: dict[str, int]
    _tiered: TieredAccess | None
    _map: MapFunction
    _on_bytes: Callable[[int], None]

    def __post_init__(self) -> None:
        self._chain = Chain(self._store)
        self._oldest = self._latest.oldest
        self._problems: dict[str, None] = {}
        self._objects: dict[str, bool] = {}
        """Whether each object exists in the store with the expected size, by object key. An object is added when a
        checked backup point first refers to it.
        """
        self._read_ranges: dict[str, bytearray] = {}
        """The positions and checksums of the byte ranges that have been verified, by object name.

        A later backup point that refers to the same range need not read it again.
        """
        self._read_segments: set[tuple[Uuid, int]] = set()
        self._bytes_read = 0

    def run(self, number: int | None) -> Verification:
        # The wanted point is read first, before it can expire.
        for numbers in sorted(self._runs(), key=lambda each: number not in each):
            before = dict(self._problems)
            if numbers.start >= self._oldest:
                self._check_run(numbers, number)
            if numbers.start < self._oldest or (self._problems != before and self._has_expired(numbers.start)):
                if (number or self._latest.number) in numbers:
                    raise PointExpiredError(f"point {number or self._latest.number} has expired while it was read")
                # Later points may need the same objects, and must then report their damage.
                self._problems = before
                for known in (self._objects, self._read_ranges, self._read_segments):
                    known.clear()
        points_count = max(self._latest.number + 1 - self._oldest, 1)
        return Verification(points_count, len(self._objects), self._bytes_read, list(self._problems))

    def _has_expired(self, number: int) -> bool:
        self._oldest = self._chain.oldest_now(self._latest)
        return number < self._oldest

    @contextmanager
    def _reporting(self) -> Iterator[None]:
        try:
            yield
        except (BackupFormatError, RestoreError, DecodeError) as error:
            self._problems[str(error)] = None

    # Points.

    def _runs(self) -> list[range]:
        """Splits the backup's point numbers into runs, oldest first. A run is a full backup point and the incremental
        points that follow it.

        The search goes backwards, and reads only the last point of each run. That point's header says where the run
        begins. If the point is unreadable, the search records a problem and tries the previous point instead. The
        unreadable point then belongs to no run.
        """
        runs, number = [], self._latest.number
        while number >= self._latest.oldest:
            point = self._point_or_problem(number)
            if isinstance(point, str) and self._has_expired(number):
                runs.append(range(self._latest.oldest, number + 1))
                break
            if isinstance(point, str):
                self._problems[point] = None
                number -= 1
            else:
                runs.append(range(point.header.base, number + 1))
                number = point.header.base - 1
            del point  # It may be a full one.
        return runs[::-1]

    def _point_or_problem(self, number: int) -> EncodedPoint | str:
        try:
            return EncodedPoint(self._chain, number)
        except BackupFormatError as error:
            return f"{error}; the points from it up to the next full one cannot be restored"

    def _check_run(self, numbers: range, wanted: int | None) -> None:
        found = list(self._map(self._point_or_problem, numbers))
        self._problems.update((each, None) for each in found if isinstance(each, str))
        readable = takewhile(lambda each: not isinstance(each, str), found)
        points = [each for each in readable if isinstance(each, EncodedPoint)]
        if not points:
            return
        for point in points:
            self._check_objects(point)
        with self._reporting():
            run = PointRun(points)
            if any(each.ranges and each.ranges[-1].end_offset > each.end_offset for each in run.partitions(run.keys())):
                self._problems[f"{point_key(run.header.number)} has records beyond the end of a partition"] = None
        with self._reporting():
            if wanted is None:
                self._check_all(points)
            elif 0 <= wanted - numbers.start < len(points):
                run = PointRun(points[: wanted - numbers.start + 1])
                self._read(self._unread(lambda: run.partitions(run.keys())))
                self._check_as_restore(run, with_plan=True)

    def _check_all(self, points: list[EncodedPoint]) -> None:
        self._read(
            read
            for point in points
            for read in self._unread(partial(point.partitions, point.encoded), is_full=point.header.is_full)
        )
        # Remote segments outlast many points, so those of the first and the last are read, and so are all gaps.
        gaps = None
        for count, point in enumerate(points, 1):
            before, gaps = gaps, [(each.key, each.gaps) for each in point.partitions(point.encoded) if each.gaps]
            is_latest = point.header.number == self._latest.number
            if count in (1, len(points)) or (gaps and gaps != before):
                with self._reporting():
                    self._check_as_restore(PointRun(points[:count]), with_plan=is_latest)

    def _check_objects(self, point: EncodedPoint) -> None:
        if point.header.metadata_key not in self._objects:
            self._objects[point.header.metadata_key] = True
            with self._reporting():
                read_image(self._chain, point.header)
        for key, size in point.object_sizes.items():
            found = self._stored.get(key)
            self._objects[key] = found == size
            if found is None:
                self._problems[missing_text(key)] = None
            elif found != size:
                self._problems[f"{key} is damaged: it has {found} bytes instead of {size}"] = None

    # Records.

    def _check_as_restore(self, run: PointRun, *, with_plan: bool) -> None:
        """Reads what a restore would need in addition to the backed-up batches: the records from which the restore plan
        is made, and the segments in tiered storage.
        """
        point, losses = BackupPoint(self._store, run.header.number, self._map, run), Losses(skips_damage=True)
        try:
            if with_plan:
                with self._reporting():
                    planner = Planner(self._store, [], RestoreOptions(), self._map, latest=self._latest)
                    planner.read_inputs(point, losses)
            tiered = TieredSource(point, self._tiered, Mode.FORK)
            for source in tiered.log_sources(point.names(), losses):
                for wanted in source.tiered.downloads if source.tiered else ():
                    if (wanted.segment.id, wanted.end_offset) not in self._read_segments:
                        self._read_segments.add((wanted.segment.id, wanted.end_offset))
                        self._bytes_read += sum(each.size for each in tiered.batches(wanted, losses))
        finally:
            self._problems.update((each.reason, None) for each in losses)

    def _unread(
        self, partitions: Callable[[], Iterable[PartitionBackup]], *, is_full: bool = False
    ) -> Iterator[Read[None]]:
        """Yields read requests for the partitions' backed-up byte ranges that have not been verified yet.

        There may be too many ranges to hold in memory. So this method goes through the partitions several times, and
        each pass collects the ranges of only some of the backup's objects. It calls `partitions` once per pass.
        """
        before, after = self._read_ranges, dict[str, bytearray]()
        counts: Counter[str] = Counter()

        def is_new(each: Range) -> bool:
            is_read = _RANGE_ID.pack(each.position, each.crc) in before.get(each.key, b"")
            return not is_read and self._objects.get(each.key, True)

        for each in (each for partition in partitions() for each in partition.ranges):
            counts[each.key] += is_new(each)
            after.setdefault(each.key, bytearray()).extend(_RANGE_ID.pack(each.position, each.crc))
        for keys in _groups(+counts):
            ranges = (each for partition in partitions() for each in partition.ranges if each.key in keys)
            yield from plan_reads((each, None) for each in ranges if is_new(each))
        if is_full:
            self._read_ranges = after
        else:
            for key, ids in after.items():
                before.setdefault(key, bytearray()).extend(ids)

    def _read(self, reads: Iterable[Read[None]]) -> None:
        for size, reasons in self._map(partial(_damage_in, self._store), reads):
            self._bytes_read += size
            self._on_bytes(size)
            self._problems.update(dict.fromkeys(reasons))


def _groups(counts: Counter[str]) -> Iterator[set[str]]:
    keys: set[str] = set()
    total = 0
    for key in sorted(counts):
        keys.add(key)
        total += counts[key]
        if total >= RANGES_IN_MEMORY_MAX:
            yield keys
            keys, total = set(), 0
    if keys:
        yield keys


def _damage_in(store: ObjectStore, read: Read[None]) -> tuple[int, list[str]]:
    return read.size, [damage.reason for content, _ in read_ranges(store, read) for damage in content.damage]
