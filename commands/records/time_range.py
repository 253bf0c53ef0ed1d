"""Selects the records whose timestamps are in a time range. Does no I/O.

Producers choose the timestamps, so a partition is not sorted by time. A record that is too new for the range may be
followed by more records within the range. Kafka has no request that finds them. So reading does not stop at the first
record that is too new, unless the broker has set the timestamps (LogAppendTime).
"""

from __future__ import annotations

from admin.columns import Records
from admin.records import LOG_APPEND_TIME
from protocol.ids import TopicPartition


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
    def __init__(
        self, since_ms: int | None, until_ms: int, *, has_group: bool = False, is_full_scan: bool = False
    ) -> None:
        """Selects the records with `since_ms` <= timestamp < `until_ms`.

        A group stops at its first record outside the range, because it would commit the records that it skips. A full
        scan also reads on after a later record with LogAppendTime, for a topic whose timestamp type has changed.
        """
        self.timestamps = range(-(1 << 63) if since_ms is None else since_ms, until_ms)
        self._has_group = has_group
        self._is_full_scan = is_full_scan
        self.incomplete: set[TopicPartition] = set()
        """The partitions in which a group has stopped, although their unread part may have records in the range."""

    def select(self, records: Records, log_end: int | None) -> tuple[Records, bool]:
        """Filters `records` by the time range. Returns the matching records, and whether to stop reading their
        partition.
        """
        since_ms, until_ms, times = self.timestamps.start, self.timestamps.stop, records.timestamps()
        inside = [since_ms <= each < until_ms for each in times]
        if all(inside):
            return records, False
        is_sorted = records.timestamp_type == LOG_APPEND_TIME and not self._is_full_scan
        if self._has_group:
            count = inside.index(False)
            if self.timestamps and not is_sorted and records.part(count, count + 1).next_offset != log_end:
                self.incomplete.add(records.partition)
            return records.part(0, count), True
        has_ended = not self.timestamps or (is_sorted and max(times) >= until_ms)
        return records.select(inside), has_ended
