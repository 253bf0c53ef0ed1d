"""*Erasure* is the removal of deleted records from the backup store. This module finds the objects that may hold
deleted records. Their live data is then uploaded to new objects, so that the old objects can expire.

Retention, DeleteRecords, compaction and topic deletion remove records from the logs, but not from the store. There, a
deleted record can be in two places:

- inside an offset range that the backup still needs for its other records;
- in a part of an object that the backup no longer refers to.

The backup does not record what such unused parts contain. For example, small ranges are merged by uploading them again,
and the backup then forgets the old copies. So there is no list of all the objects that hold a given record.

But the backup always uses the newest copy of a record, so any forgotten copy is in an older object. This module tracks
the newest object that may hold a deleted record. It assumes that all older objects may hold deleted records too.

Objects are rewritten at most once per backup window (`barnabas.backup.window.ms`), and the old objects expire one
window later. So deleted records leave the store within two windows, plus the time of the rewrite. If the log start
offset lies inside a batch, that whole batch stays, as it does on the broker's disk. This module does no I/O.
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
    """Tracks which backup objects may still hold deleted records. Slow methods are generators, so that the caller can
    pause between their steps.
    """

    def __init__(self) -> None:
        self.deleted_through = 0
        """Backup objects up to this object number may hold deleted records. 0 if no object does.

        An erasure pass rewrites objects to remove deleted records from the store. When a pass begins, this number is
        copied to `in_progress` and reset to 0. From then on, this number tracks only later deletions.
        """
        self.in_progress = 0
        """The running erasure pass covers the backup objects up to this object number. 0 if no pass is running.

        This is the value that `deleted_through` had when the pass began.
        """
        self.erased_ms = 0
        """The start time of the last completed erasure pass. Such a pass rewrites backup objects to remove deleted
        records from the store.
        """
        self.cleaned: dict[PartitionKey, int] = {}
        """The compacted logs whose backup may still hold records that compaction has removed. Each value is the offset
        up to which the log is compacted. These offsets come from the brokers' latest reports.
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
    ) -> Generator[None]:
        """Updates `deleted_through`, the newest backup object that may hold deleted records.

        `before` has the partitions of the latest backup point. `after` has the partitions of the new point, whose
        number is `number`.

        `positions` has the log offsets that the leaders have reported.

        If `only` is given, only the listed partitions are checked. It must include every partition that differs between
        `before` and `after`. It must also include every partition whose entry in `positions` has changed since the
        previous call.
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
