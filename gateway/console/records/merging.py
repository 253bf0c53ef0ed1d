"""Merges the records that were scanned in several partitions into one list, ordered by timestamp. Pure.

Partitions are scanned a range of offsets at a time. The scan of a quiet partition may have reached 12:00 while the scan
of a busy one is still at 11:00. A record from 12:00 cannot be listed yet, because earlier records of the busy partition
are still to come. So a record is listed only once the scans of all other partitions have reached its timestamp.

The records of one partition stay in offset order, even if their timestamps are out of order. The next page can then
continue at a single offset in each partition.
"""

from __future__ import annotations

import heapq
import math
from collections import deque
from collections.abc import Mapping

from gateway.console.records.cursor import Span
from gateway.console.records.scanning import Part, ScanResult
from gateway.console.records.shown import Row


class Merger:
    def __init__(self, spans: Mapping[int, Span], *, is_backwards: bool) -> None:
        self._is_backwards = is_backwards
        self._unscanned = dict(spans)
        self._waiting: dict[int, deque[Row]] = {number: deque() for number in spans}
        self._reached: dict[int, int] = {}
        """The timestamp up to which each partition has been scanned."""
        self.deleted = 0
        """The number of offsets that retention or a truncation removed before they were read."""

    def next_parts(self, step: int) -> dict[int, Part]:
        """Returns the offset range to scan next, by partition.

        A partition is left out if it is fully scanned, or still has records waiting to be merged.
        """
        return {
            number: Part(max(at - step, limit), at) if self._is_backwards else Part(at, min(at + step, limit))
            for number, (at, limit) in self._unscanned.items()
            if (at > limit if self._is_backwards else at < limit) and not self._waiting[number]
        }

    def add(self, number: int, result: ScanResult) -> None:
        at, limit = self._unscanned[number]
        log_start = min(result.log_start, max(at, limit))
        self.deleted += max(log_start - min(at, limit), 0) + result.truncated
        self._unscanned[number] = Span(max(result.next_offset, log_start), max(limit, log_start))
        self._waiting[number].extend(result.rows)
        if result.timestamp is not None:
            self._reached[number] = result.timestamp

    def take(self, count: int) -> list[Row]:
        """Removes and returns the next rows in timestamp order, at most `count`.

        Fewer rows are returned if the next row cannot be determined without scanning more of a partition.
        """
        heads = [head for number in self._waiting if (head := self._head(number))]
        heapq.heapify(heads)
        rows: list[Row] = []
        while heads and len(rows) < count:
            _, needs_scan, _, number = heapq.heappop(heads)
            if needs_scan:
                break
            rows.append(self._waiting[number].popleft())
            if head := self._head(number):
                heapq.heappush(heads, head)
        return rows

    def spans(self) -> dict[int, Span]:
        """Returns the offset range that the next page must read, by partition number.

        A range begins at the first row that `take` has not returned. So rows that were scanned but not shown are
        scanned again for the next page.
        """
        spans = {}
        for number, (scanned, limit) in self._unscanned.items():
            at = rows[0].offset + self._is_backwards if (rows := self._waiting[number]) else scanned
            spans[number] = Span(at, min(at, limit) if self._is_backwards else max(at, limit))
        return spans

    def _head(self, number: int) -> tuple[float, bool, int, int] | None:
        """Returns the sort key of a partition's next row, or None if the partition has no rows left.

        The key is (timestamp, needs scan, tie-breaker, partition number). "Needs scan" is True if the partition's next
        row has not been scanned yet. The row's timestamp is then unknown, so the key uses the timestamp that the scan
        has reached.
        """
        sign = -1 if self._is_backwards else 1
        if rows := self._waiting[number]:
            return sign * rows[0].timestamp, False, sign * number, number
        at, limit = self._unscanned[number]
        if sign * at >= sign * limit:
            return None
        return sign * self._reached[number] if number in self._reached else -math.inf, True, sign * number, number
