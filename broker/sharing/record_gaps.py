"""Finds the offsets at which a log has no record to deliver to a share group.

Such offsets are called gaps. Compaction leaves gaps between batches and within them, and a transaction marker's offset
is a gap too. Apache Kafka delivers gaps like any other offset, and relies on its Java client to report them.

A batch's header shows that records are missing, but not which ones. So a batch with missing records is decoded. Its
checksum is verified first, so that damage is never mistaken for a gap.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Sequence

from broker.sharing.acquisition import LogBatch
from protocol.errors import ApiError, DecodeError
from protocol.records.batch import iter_batches
from protocol.wire import Buffer

type Read = Callable[[int, int], Buffer | None]
"""A function that reads `size` bytes at a `position`. It returns None if it would have to wait for the disk."""


class GapFinder:
    """Searches batches for offsets that have no record. Only one thread at a time may use it.

    It caches the results of its last search. A share group member with a strict record limit may need many fetches to
    consume one batch. Without the cache, each fetch would search that batch again.
    """

    def __init__(self, max_decompressed_bytes: int) -> None:
        self._max_decompressed_bytes = max_decompressed_bytes
        self._known: dict[LogBatch, list[range]] = {}

    def find(self, batches: Sequence[LogBatch], read: Read, wait: bool) -> tuple[int, list[range]]:
        """Finds the gaps in the batches: the offsets that have no record.

        Returns (number of batches searched, gaps as sorted offset ranges). The search stops before the first damaged
        batch, so it may not cover all batches.

        If `wait` is False, raises BlockingIOError instead of reading the disk or decoding records.
        """
        known: dict[LogBatch, list[range]] = {}
        gaps: list[range] = []
        intact_count, next_offset = 0, batches[0].base_offset if batches else 0
        for number, batch in enumerate(batches, 1):
            if number < len(batches) and batches[number].base_offset <= batch.last_offset:
                break  # The checksum does not cover the base offset, and one of the two is wrong.
            within: list[range] | None = []
            if batch.may_have_gaps:
                within = self._known[batch] if batch in self._known else self._find_within(batch, read, wait)
                if within is None:
                    break
                known[batch] = within
            if batch.base_offset > next_offset:
                gaps.append(range(next_offset, batch.base_offset))
            gaps += within or ()
            intact_count, next_offset = number, batch.last_offset + 1
        self._known = known
        return intact_count, gaps

    def _find_within(self, batch: LogBatch, read: Read, wait: bool) -> list[range] | None:
        """Returns the offset ranges within a batch that have no record; None if the batch is damaged."""
        data = read(batch.size, batch.position) if wait or not batch.has_records else None
        if data is None or (len(data) < batch.size and not wait):
            raise BlockingIOError
        try:
            stored = next(iter_batches(data), None)
        except ApiError, DecodeError:
            return None
        if stored is None or not stored.is_valid_crc():
            return None
        try:
            records = stored.records(self._max_decompressed_bytes) if batch.has_records else ()
            return _gaps_around((each.offset for each in records), batch.base_offset, batch.last_offset + 1)
        except ApiError, DecodeError:
            return []  # It was stored like this, and any of its offsets may be a job.


def _gaps_around(offsets: Iterable[int], start_offset: int, end_offset: int) -> list[range]:
    gaps = []
    for offset in sorted({end_offset, *(each for each in offsets if start_offset <= each < end_offset)}):
        if offset > start_offset:
            gaps.append(range(start_offset, offset))
        start_offset = offset + 1
    return gaps
