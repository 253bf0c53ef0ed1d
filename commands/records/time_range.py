"""Selects the records whose timestamps are in a time range. Does no I/O.

Producers choose the timestamps, so a partition is not sorted by time. A record that is too new for the range may be
followed by more records within the range. Kafka has no request that finds them. So reading does not stop at the first
record that is too new, but continues for a limited number of bytes.
"""

from __future__ import annotations

from typing import Final

from admin.columns import Records
from admin.records import LOG_APPEND_TIME
from protocol.ids import TopicPartition

LOOKAHEAD_BYTES: Final = 32 << 20
"""How much data to read past the end of a time range in search of out-of-order records. This amount is divided among
the partitions, but each gets at least `PARTITION_BYTES_MIN`.
"""
PARTITION_BYTES_MIN: Final = 1 << 20
RECORD_OVERHEAD_BYTES: Final = 100


def lookahead_of(partition_count: int) -> int:
    return max(LOOKAHEAD_BYTES // partition_count, PARTITION_BYTES_MIN)


class TimeStart:
    """In each partition, skips all records before the first one whose timestamp is `since_ms` or later.

    Starting at the offset that the broker returns for that time is not enough. The offset may belong to a transaction
    marker, and the records after the marker may be older.
    """

    def __init__(self, since_ms: int) -> None:
        self._since_ms = since_ms
        self._begun: set[TopicPartition] = set()

    def select(self, records: Records) -> Records:
        if records.partition in self._begun:
            return records
        for index, timestamp in enumerate(records.timestamps()):
            if timestamp >= self._since_ms:
                self._begun.add(records.partition)
                return records.part(index)
        return records.part(0, 0)


class TimeRange:
    def __init__(self, since_ms: int | None, until_ms: int, lookahead_bytes: float) -> None:
        """Selects the records with `since_ms` <= timestamp < `until_ms`.

        Timestamps can be out of order, so reading continues after a partition's first record at or past `until_ms`.
        Reading stops once `lookahead_bytes` have been read without finding a record in the range. If `lookahead_bytes`
        is 0, reading stops at that first record.
        """
        self.until_ms = until_ms
        self._since_ms = -(1 << 63) if since_ms is None else since_ms
        self._lookahead_bytes = lookahead_bytes
        self._skipped_bytes: dict[TopicPartition, int] = {}
        """For each partition, the bytes read since its last record within the time range.

        Counting starts when a partition has a record that is too new for the range. Reading of the partition stops when
        the count exceeds `lookahead_bytes`.
        """
        self.incomplete: set[TopicPartition] = set()
        """The partitions whose reading has stopped, although their unread part may have more records in the time
        range.
        """

    def select(self, records: Records, log_end: int | None) -> tuple[Records, bool]:
        """Filters `records` by the time range. Returns the matching records, and whether to stop reading their
        partition.
        """
        where, times = records.partition, records.timestamps()
        if max(times) >= self.until_ms:
            self._skipped_bytes.setdefault(where, 0)
        inside = [self._since_ms <= each < self.until_ms for each in times]
        if not self._lookahead_bytes and not all(inside):
            count = inside.index(False)
            self._end_after(records.part(count, count + 1), log_end)
            return records.part(0, count), True
        if where in self._skipped_bytes:
            self._skipped_bytes[where] = 0 if any(inside) else self._skipped_bytes[where] + _size_of(records)
            if self._skipped_bytes[where] > self._lookahead_bytes:
                self._end_after(records, log_end)
                return records.part(0, 0), True
        return records.select(inside), False

    def _end_after(self, records: Records, log_end: int | None) -> None:
        is_empty = self._since_ms >= self.until_ms
        if not is_empty and records.timestamp_type != LOG_APPEND_TIME and records.next_offset != log_end:
            self.incomplete.add(records.partition)


def _size_of(records: Records) -> int:
    return sum(map(len, filter(None, (*records.keys(), *records.values())))) + RECORD_OVERHEAD_BYTES * len(records)
