"""Finds the backup objects that still hold deleted records, so that their live data can be moved to new objects, and
the old objects can expire.

Records are deleted by retention, DeleteRecords, compaction, or topic deletion. A deleted record may remain inside a
range that the backup still needs, or in an unreferenced part of an object. Consolidation also leaves unreferenced
parts, and the backup does not record what they contained. So it is not known exactly which objects hold deleted
records. But records only ever move to newer objects. It is therefore enough to track the newest object that may hold a
deleted record, and to treat all older objects as suspect too.

Deleted records leave the store within twice the retention window, plus the time of the rewrite: objects are rewritten
at most once per window, and expire a window later. If the log start offset lies inside a batch, that whole batch stays,
as it does on the broker's disk. This module does no I/O.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Collection, Generator, Iterable, Mapping
from itertools import takewhile

from broker.backup.messages import Position
from storage.backup.data_objects import EMPTY_OBJECT_BYTES, ENTRY_BYTES
from storage.backup.points import PartitionBackup, PartitionKey, Range, number_of

Partitions = Mapping[PartitionKey, PartitionBackup]


class Erasure:
    """Tracks which backup objects may still hold deleted records. Long methods are generators, to allow time
    slicing.
    """

    def __init__(self) -> None:
        self.deleted_through = 0
        """The number of the newest backup object that may hold deleted records. Only deletions since the start of the
        last erasure pass count. An erasure pass rewrites backup objects to get deleted records out of the store.
        """
        self.in_progress = 0
        """The number of the newest backup object that the running erasure pass covers: the value of `deleted_through`
        when the pass began. 0 if no pass is running.
        """
        self.erased_ms = 0
        """The start time of the last completed erasure pass, which rewrote backup objects to get deleted records out of
        the store.
        """
        self.cleaned: dict[PartitionKey, int] = {}
        """Maps a partition to the offset up to which its log is compacted. It includes only the compacted logs that
        differed from their backups when the brokers last reported their positions.
        """

    def is_due(self, now_ms: int, window_ms: int) -> bool:
        return self.deleted_through > 0 and not 0 <= now_ms - self.erased_ms < window_ms

    def note_deletions(
        self,
        before: Partitions,
        after: Partitions,
        positions: Mapping[PartitionKey, Position],
        number: int,
        only: Collection[PartitionKey] | None = None,
    ) -> Generator[None, None, None]:
        """Updates `deleted_through`, the newest backup object that may hold deleted records.

        `before` has the partitions of the latest backup point. `after` has the partitions of the new point, whose
        number is `number`.

        `only` limits the work to the listed partitions. It must include every partition that has changed since the
        latest point, and every partition whose position has changed since the previous call.
        """
        cleaned = {}
        for key in before if only is None else only:
            self.note(_deleted_through(before[key], after.get(key), number))
            yield
        for key in positions if only is None else [*self.cleaned, *only]:
            position = positions[key]
            if position.is_compacted and (new := after.get(key)) is not None and new.ranges:
                earlier = before[key].ranges if key in before else ()
                if _differs(new, position):
                    cleaned[key] = position.clean_offset
                    self.note(_newest(_below(new.ranges, position.clean_offset)))
                if earlier and earlier[0] != new.ranges[0]:
                    self.note(_newest(_below(earlier, position.clean_offset)))
            yield
        self.cleaned = cleaned

    def note(self, number: int) -> None:
        self.deleted_through = max(self.deleted_through, number)

    def find_objects(self, partitions: Partitions, object_sizes: Mapping[str, int]) -> Generator[None, None, set[str]]:
        """Returns the keys of the backup objects that the running erasure pass must rewrite.

        These objects are still in use, but may also hold deleted records.
        """
        found: set[str] = set()
        live: Counter[str] = Counter()
        for key, partition in partitions.items():
            for each in partition.ranges:
                live[each.key] += each.size + ENTRY_BYTES
            offset = max(partition.log_start_offset, self.cleaned.get(key, 0))
            found.update(each.key for each in _below(partition.ranges, offset))
            yield
        for name, size in live.items():
            if size + EMPTY_OBJECT_BYTES < object_sizes[name] and (number_of(name) or 0) <= self.in_progress:
                found.add(name)
            yield
        return found


def _differs(backup: PartitionBackup, position: Position) -> bool:
    if position.committed_bytes < 0:
        return position.clean_offset > backup.start_offset
    return position.committed_bytes != sum(each.size for each in backup.ranges)


def _deleted_through(old: PartitionBackup, new: PartitionBackup | None, number: int) -> int:
    if new is None or new.log_start_offset > old.log_start_offset:
        # Records that were tiered, or that only a failed attempt has uploaded, can be in any object.
        if old.tiered_end_offset > old.log_start_offset or (new is not None and new.log_start_offset > old.end_offset):
            return number
        return _newest(old.ranges if new is None else _below(old.ranges, new.log_start_offset))
    if new.leader_epoch != old.leader_epoch and old.ranges and old.ranges[-1] not in reversed(new.ranges):
        return _newest(old.ranges)  # The new leader may lack them.
    return 0


def _below(ranges: Iterable[Range], offset: int) -> Iterable[Range]:
    return takewhile(lambda each: each.start_offset < offset, ranges)


def _newest(ranges: Iterable[Range]) -> int:
    return number_of(max((each.key for each in ranges), default="")) or 0
