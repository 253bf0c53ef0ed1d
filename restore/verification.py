"""Checks a backup without writing anything.

Every retained point must follow from the one before, and the objects that it names must exist with their sizes. For one
point, or for all, the records are read as well: checksums, offsets and leader epochs.
"""

from __future__ import annotations

from collections.abc import Iterator
from functools import partial
from typing import NamedTuple

from protocol.errors import DecodeError
from protocol.records.batch import iter_batches
from restore.layout import Read, plan_reads
from restore.planning import current_plan
from restore.restoring import ShowProgress, no_progress
from restore.source import MapFunction, read_image, read_ranges
from storage.backup.chain import Chain
from storage.backup.encoding import BackupFormatError
from storage.backup.points import DATA, Point, PointHeader, Range, point_key
from storage.backup.state import BackupState, replay
from storage.remote.errors import CorruptObjectError
from storage.remote.object_store import ObjectStore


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
    map_function: MapFunction = map,
    show_progress: ShowProgress = no_progress,
) -> Verification:
    """Reads the records of the point with this number, or of all points. Raises StoreError."""
    chain = Chain(store)
    problems: dict[str, None] = {}
    sizes: dict[str, int] = {}
    ranges: set[Range] = set()
    headers: dict[str, PointHeader] = {}
    numbers = range(latest.oldest, latest.number + 1)
    for run in _runs(map_function(partial(_point_or_problem, chain), numbers), problems):
        for point in run:
            sizes.update(point.object_sizes)
            headers[point.header.metadata_key] = point.header
            if number is None:
                ranges.update(each for partition in point.partitions for each in partition.ranges)
        _replayed(run, problems)
        count = 0 if number is None else number + 1 - run[0].header.number
        if 0 < count <= len(run) and (state := _replayed(run[:count], problems)) is not None:
            ranges.update(each for partition in state.partitions.values() for each in partition.ranges)
    try:
        current_plan(chain, latest)
    except BackupFormatError as error:
        if latest.generation_start not in numbers:
            problems[f"{error}; every restore needs it"] = None
    for header in headers.values():
        try:
            read_image(chain, header)
        except BackupFormatError as error:
            problems[str(error)] = None
    stored = {each.key: each.size for each in store.list(DATA)}
    for key, size in sizes.items():
        if key not in stored:
            problems[f"{key} is missing from the backup"] = None
        elif stored[key] != size:
            problems[f"{key} is damaged: it has {stored[key]} bytes instead of {size}"] = None
    reads = list(plan_reads((each, each) for each in ranges if stored.get(each.key) == sizes.get(each.key)))
    total = sum(read.size for read in reads)
    with show_progress("reading", total) as on_bytes:
        for read, problem in zip(reads, map_function(partial(_problem_in, store), reads), strict=True):
            on_bytes(read.size)
            if problem is not None:
                problems[problem] = None
    return Verification(len(numbers), len(sizes) + len(headers), total, list(problems))


def _point_or_problem(chain: Chain, number: int) -> Point | str:
    try:
        return chain.point(number)
    except BackupFormatError as error:
        return f"{error}; the points from it up to the next full one cannot be restored"


def _runs(points: Iterator[Point | str], problems: dict[str, None]) -> Iterator[list[Point]]:
    """Yields each full point with the points that build on it, up to the first unreadable one."""
    run: list[Point] = []
    is_broken = False
    for point in points:
        if isinstance(point, str) or point.header.is_full:
            if run:
                yield run
            run, is_broken = [], isinstance(point, str)
        if isinstance(point, str):
            problems[point] = None
        elif not is_broken:
            run.append(point)
    if run:
        yield run


def _replayed(run: list[Point], problems: dict[str, None]) -> BackupState | None:
    try:
        state = replay(run)
    except BackupFormatError as error:
        problems[str(error)] = None
        return None
    for partition in state.partitions.values():
        if partition.ranges and partition.ranges[-1].end_offset > partition.end_offset:
            problems[f"{point_key(state.header.number)} has records beyond the end of a partition"] = None
    return state


def _problem_in(store: ObjectStore, read: Read[Range]) -> str | None:
    try:
        for data, expected in read_ranges(store, read):
            _check_batches(data, expected)
    except (BackupFormatError, CorruptObjectError) as error:
        return str(error)
    return None


def _check_batches(data: memoryview, expected: Range) -> None:
    """The checksum of a range does not show damage that the log had before the upload."""
    next_offset, epoch = expected.start_offset, -1
    where = f"{expected.key} has a damaged batch in the range at byte {expected.position}"
    try:
        for batch in iter_batches(data):
            if not batch.is_valid_crc():
                raise BackupFormatError(f"{where}: wrong checksum at offset {batch.base_offset}")
            if not next_offset <= batch.last_offset < expected.end_offset or 0 <= batch.partition_leader_epoch < epoch:
                raise BackupFormatError(f"{where}: offset {batch.base_offset} is out of order")
            next_offset, epoch = batch.last_offset + 1, batch.partition_leader_epoch
    except DecodeError as error:
        raise BackupFormatError(f"{where}: {error}") from None
