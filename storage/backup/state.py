"""The state of a backup at one backup point: for every partition, the ranges of batches that a restore would read.

The functions here convert between such states and the stored backup points, and do no I/O.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from itertools import pairwise
from operator import attrgetter
from typing import Final

import msgspec
from msgspec.structs import replace

from storage.backup.encoding import BackupFormatError
from storage.backup.points import PartitionBackup, PartitionKey, Point, PointHeader, Range, point_key

START_OFFSET: Final = attrgetter("start_offset")


class BackupState(msgspec.Struct, frozen=True):
    header: PointHeader
    partitions: Mapping[PartitionKey, PartitionBackup]
    object_sizes: Mapping[str, int]
    """The size in bytes of each data object that this state uses, by object store key.

    Objects that are no longer in use may be listed too.
    """

    def live_keys(self) -> set[str]:
        """Returns the object store keys of all data and metadata objects that are needed to restore this state."""
        return {self.header.metadata_key, *_data_keys(self.partitions.values())}


def full_point(state: BackupState) -> Point:
    """Returns a full backup point, which lists every partition of `state` and depends on no earlier point. The point
    has the same number and time as `state`.
    """
    partitions = tuple(state.partitions.values())
    header = replace(state.header, base=state.header.number, base_time_ms=0)
    return Point(header=header, partitions=partitions, object_sizes=_sizes(state, partitions))


def repeated_point(state: BackupState, oldest: int) -> Point:
    """Returns a full backup point that repeats the contents and time of `state`.

    The new point's number is one higher than the state's number. `oldest` is the number of the oldest point that can
    still be restored.
    """
    header = replace(state.header, number=state.header.number + 1, oldest=oldest, is_clean_stop=False)
    if header.is_complete:
        header = replace(header, last_complete=header.number)
    return full_point(replace(state, header=header))


def incremental_point(before: BackupState, state: BackupState, only: Iterable[PartitionKey] | None = None) -> Point:
    """Returns the incremental backup point that contains the changes from `before` to `state`.

    To save time, pass the partitions that may have changed as `only`. All other partitions must be equal in both
    states, and no partition may have been added or removed.
    """
    changed = tuple(
        _difference(old, partition)
        for key in (state.partitions if only is None else only)
        if (old := before.partitions.get(key)) != (partition := state.partitions[key])
    )
    return Point(
        header=replace(state.header, base=before.header.base, base_time_ms=_base_time_ms(before.header)),
        partitions=changed,
        deleted=tuple(key for key in before.partitions if key not in state.partitions) if only is None else (),
        object_sizes=_sizes(state, changed),
    )


def replay(points: Iterable[Point]) -> BackupState:
    """Builds a backup's state from a full backup point and the incremental points that follow it.

    Raises BackupFormatError if the points do not fit together.
    """
    header: PointHeader | None = None
    partitions: dict[PartitionKey, PartitionBackup] = {}
    ranges: dict[PartitionKey, dict[int, Range]] = {}
    sizes: dict[str, int] = {}
    for point in points:
        _check_order(header, point.header)
        header = point.header
        sizes.update(point.object_sizes)
        for key in point.deleted:
            partitions.pop(key, None)
            ranges.pop(key, None)
        for change in point.partitions:
            partitions[change.key] = change
            live = ranges.setdefault(change.key, {})
            for start_offset in change.removed:
                if live.pop(start_offset, None) is None:
                    raise BackupFormatError(f"{point_key(header.number)} removes a range that does not exist")
            live.update((each.start_offset, each) for each in change.ranges)
    assert header is not None
    for key, partition in partitions.items():
        ordered = tuple(sorted(ranges[key].values(), key=START_OFFSET))
        if any(first.end_offset > second.start_offset for first, second in pairwise(ordered)):
            raise BackupFormatError(f"{point_key(header.number)} has ranges that overlap")
        partitions[key] = replace(partition, ranges=ordered, removed=())
    return BackupState(header, partitions, sizes)


def _check_order(before: PointHeader | None, header: PointHeader) -> None:
    if before is None:
        fits = header.is_full
    else:
        fits = (header.number, header.base, header.generation) == (before.number + 1, before.base, before.generation)
        fits = fits and header.base_time_ms in (0, _base_time_ms(before))
    if not fits:
        raise BackupFormatError(f"{point_key(header.number)} is inconsistent with the preceding points")


def _base_time_ms(header: PointHeader) -> int:
    return header.time_ms if header.is_full else header.base_time_ms


def _difference(old: PartitionBackup | None, new: PartitionBackup) -> PartitionBackup:
    if old is None:
        return new
    if new.ranges[: len(old.ranges)] == old.ranges:
        return replace(new, ranges=new.ranges[len(old.ranges) :])
    old_ranges, new_ranges = set(old.ranges), set(new.ranges)
    return replace(
        new,
        ranges=tuple(each for each in new.ranges if each not in old_ranges),
        removed=tuple(each.start_offset for each in old.ranges if each not in new_ranges),
    )


def _data_keys(partitions: Iterable[PartitionBackup]) -> set[str]:
    return {each.key for partition in partitions for each in partition.ranges}


def _sizes(state: BackupState, partitions: Iterable[PartitionBackup]) -> dict[str, int]:
    return {key: state.object_sizes[key] for key in sorted(_data_keys(partitions))}
