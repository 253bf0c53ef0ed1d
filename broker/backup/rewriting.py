"""Plans the re-upload of offset ranges that the backup already has. Does no I/O.

Ranges are re-uploaded to merge small ranges (consolidation), to get deleted records out of the backup (erasure), and to
repair damage. Each of these jobs makes *passes* over all partitions. A pass is done in parts, one part with each new
backup point (a restorable state of the cluster). Each part continues where the previous part stopped. So a pass
eventually reaches the last partition, even if the first partitions always have new work.

The backup of a compacted log must not mix ranges from before and after a compaction (planning.py says why). So a
re-uploaded range replaces the old ranges only if it has the same size. An equal size shows that compaction has not
changed the range. If compaction has changed the range, the only option is to upload the whole log.
"""

from __future__ import annotations

from collections.abc import Callable, Container, Generator, Iterable, Iterator, Mapping, Sequence
from typing import Final, NamedTuple

from msgspec.structs import replace

from broker.backup.messages import Position, Span
from storage.backup.data_objects import RANGE_BYTES_MAX
from storage.backup.points import PartitionBackup, PartitionKey, Range

COMPACTED_BYTES_MAX: Final = 16 << 20
"""The size limit for uploading a whole compacted log again just to merge its small ranges in the backup."""

ChooseGroups = Callable[[Sequence[Range]], Iterable[Sequence[Range]]]
"""A function that chooses which of a partition's backed-up offset ranges to upload again, and groups them. Each group
is uploaded as one range. The groups come in offset order.
"""


class Logs(NamedTuple):
    backups: Mapping[PartitionKey, PartitionBackup]
    positions: Mapping[PartitionKey, Position]
    cleaned: Container[PartitionKey]
    """The logs that compaction has changed since they were backed up."""


class RewritePass:
    def __init__(
        self, keys: Iterable[PartitionKey], choose: ChooseGroups, *, is_required: bool = False, is_repair: bool = False
    ) -> None:
        """Prepares a pass over the partitions in `keys`. `choose` selects the offset ranges to re-upload.

        Compaction may have changed a selected range since it was backed up. The backup's copy of such a range can only
        be replaced by uploading the partition's whole log. A log larger than COMPACTED_BYTES_MAX is uploaded whole only
        if `is_required` is set. Otherwise the backup keeps the old range.
        """
        self._keys = list(keys)
        self._choose = choose
        self._is_required = is_required
        self._is_repair = is_repair
        self._done = self._planned = (0, 0)
        """`_done` is where the finished uploads end, and `_planned` is where the planned uploads end. Each is a pair:
        the index of a partition in `_keys`, and an offset in that partition.
        """

    def plan(self, logs: Logs, budget: int, chosen: dict[PartitionKey, list[Span]]) -> Generator[None]:
        """Picks the next offset ranges (spans) to re-upload, and adds them to `chosen`.

        The picked ranges have about `budget` bytes in total. This generator yields after each partition, so that the
        caller can let other work run.
        """
        index, offset = self._planned = self._done
        while index < len(self._keys) and (key := self._keys[index]) not in chosen:
            for span, size in self._spans(key, logs):
                if span.end_offset <= offset:
                    continue
                if budget <= 0:
                    return
                chosen.setdefault(key, []).append(span)
                budget -= size
                self._planned = index, span.end_offset
            index, offset = self._planned = index + 1, 0
            yield

    def advance(self) -> bool:
        """Marks the offset ranges from the last `plan` call as done, even if some of their uploads failed. Returns
        whether the pass has ended."""
        self._done = self._planned
        return self._done[0] == len(self._keys)

    def _spans(self, key: PartitionKey, logs: Logs) -> Iterator[tuple[Span, int]]:
        backup, position = logs.backups.get(key), logs.positions.get(key)
        if backup is None or position is None:
            return
        is_whole = key in logs.cleaned and (self._is_required or position.compacted_bytes <= COMPACTED_BYTES_MAX)
        for group in self._choose(backup.ranges):
            span = Span(group[0].start_offset, group[-1].end_offset, is_optional=True, is_repair=self._is_repair)
            size = sum(each.size for each in group)
            if not position.is_compacted:
                yield span, size
            elif is_whole and (self._is_required or span.start_offset < position.clean_offset):
                yield replace(span, start_offset=0, end_offset=backup.end_offset), position.compacted_bytes
                return
            else:
                yield replace(span, size=size), size


def runs_of(is_chosen: Callable[[Range], bool]) -> ChooseGroups:
    """Returns a function that selects the backed-up offset ranges for which `is_chosen` is true, and groups adjacent
    ones.
    """

    def choose(ranges: Sequence[Range]) -> Iterator[list[Range]]:
        group: list[Range] = []
        size = 0
        for each in ranges:
            is_next = is_chosen(each)
            if group and (not is_next or size + each.size > RANGE_BYTES_MAX):
                yield group
                group, size = [], 0
            if is_next:
                group.append(each)
                size += each.size
        if group:
            yield group

    return choose
