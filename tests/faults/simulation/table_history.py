"""The writes to a table, and which of them a reader may still find.

Every write of a key has a number, higher than those before it. A write counts from the moment at which its transaction
is known to be committed: a reader that starts afterwards finds this one or a later one.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass

from tests.faults.simulation.transaction_history import Outcome


@dataclass
class Write:
    partition: int
    number: int
    is_deletion: bool
    outcome: Outcome = Outcome.FAIL
    """The outcome if the process dies now; INFO once it has requested the commit."""

    offset: int | None = None
    """The acknowledged offset."""

    @property
    def may_count(self) -> bool:
        return self.outcome is not Outcome.FAIL

    def may_replace(self, number: int, end_offsets: Mapping[int, int]) -> bool:
        """Whether this is a later write, beyond the end of the range that was read."""
        is_behind = self.offset is None or self.offset >= end_offsets[self.partition]
        return self.may_count and self.number > number and is_behind


class TableHistory:
    def __init__(self, *, keeps_deletions: bool) -> None:
        """With `keeps_deletions`, a tombstone outlasts every reader. Otherwise a slow reader may read a value and miss
        its deletion."""
        self._keeps_deletions = keeps_deletions
        self._writes: dict[bytes, list[Write]] = {}
        self._numbers = 0

    def begin(self, partition: int, key: bytes, *, is_deletion: bool) -> Write:
        self._numbers += 1
        write = Write(partition, self._numbers, is_deletion)
        self._writes.setdefault(key, []).append(write)
        return write

    def known(self, partition: int | None = None) -> dict[bytes, int]:
        """By key, the number of the last write that is known to be committed; of one partition, or of all."""
        return {key: each.number for key, each in self._placed() if partition in (None, each.partition)}

    def end_offset(self, partition: int) -> int:
        """Returns the offset up to which a reader must read to find all `known` writes. A new leader may briefly report
        a lower high watermark."""
        ends = (
            each.offset + 1 for _, each in self._placed() if each.partition == partition and each.offset is not None
        )
        return max(ends, default=0)

    def _placed(self) -> Iterator[tuple[bytes, Write]]:
        for key, writes in self._writes.items():
            for write in writes:
                if write.outcome is Outcome.OK and write.offset is not None:
                    yield key, write

    def wrongs(
        self, known: Mapping[bytes, int], found: Sequence[tuple[bytes, int, bool]], end_offsets: Mapping[int, int]
    ) -> Iterator[str]:
        """Returns the errors in a table that was read from its start to `end_offsets`, by partition. `known` is the
        state when the read began. `found` lists key, number, and whether it is a deletion, in offset order."""
        last: dict[bytes, int] = {}
        for key, number, is_deletion in found:
            write = next((each for each in self._writes.get(key, ()) if each.number == number), None)
            if write is None or write.is_deletion != is_deletion:
                yield f"nobody wrote {number} of {key!r}"
            elif not write.may_count:
                yield f"{number} of {key!r} was aborted"
            if number <= last.get(key, 0):
                yield f"{number} of {key!r} stands behind {last[key]}"
            last[key] = number
        for key, number in known.items():
            if last.get(key, 0) >= number:
                continue
            if any(each.may_replace(number, end_offsets) for each in self._writes[key]):
                continue  # Reading further finds the later write, for which this one may have been removed.
            has_gone = any(each.is_deletion for each in self._writes[key] if each.number >= number and each.may_count)
            if self._keeps_deletions or not has_gone:
                yield f"{last.get(key, 'nothing')} of {key!r} is found, {number} was committed"
