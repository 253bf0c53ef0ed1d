"""Reads and appends the points of a backup in an object store. All calls block, and pass on the store's errors."""

from __future__ import annotations

from bisect import bisect_right
from collections.abc import Iterator

from storage.backup.encoding import BackupFormatError, decode_metadata, decode_point, encode_point
from storage.backup.points import POINTS, Point, PointHeader, number_of, point_key
from storage.backup.state import BackupState, replay
from storage.backup.times import time_of
from storage.remote.errors import ObjectExistsError, ObjectNotFoundError
from storage.remote.object_store import ObjectStore


class Chain:
    def __init__(self, store: ObjectStore) -> None:
        self._store = store

    def latest(self, after: int = 0) -> PointHeader | None:
        """Returns the header of the newest point with a number above `after`; None if there is none. The points from
        its `oldest` to its `number` can be restored."""
        listing = self._store.list(POINTS, point_key(after) if after else "")
        number = max((number_of(each.key) or 0 for each in listing), default=0)
        return self.point(number).header if number > after else None

    def point(self, number: int) -> Point:
        key = point_key(number)
        return decode_point(key, self.get(key))

    def state(self, number: int) -> BackupState:
        """Reads the point, and all before it back to a full one."""
        return replay(self._from_base(self.point(number)))

    def _from_base(self, last: Point) -> Iterator[Point]:
        for number in range(last.header.base, last.header.number):
            yield self.point(number)
        yield last

    def number_at(self, latest: PointHeader, time_ms: int) -> int | None:
        """Returns the number of the last point at or before the time; None if the oldest one is later."""
        numbers = range(latest.oldest, latest.number + 1)
        count = bisect_right(numbers, time_ms, key=lambda number: time_of(self.point(number).header, latest))
        return numbers[count - 1] if count else None

    def metadata_records(self, header: PointHeader) -> list[bytes]:
        """Returns the records of the point's metadata, for `protocol.metadata.serde.decode_record`."""
        return decode_metadata(header.metadata_key, self.get(header.metadata_key))

    def append(self, point: Point) -> None:
        """Writes the point. Raises ObjectExistsError if another point has its number. After any other error the write
        may still take effect, and the call can be repeated."""
        self.append_encoded(point.header.number, encode_point(point))

    def append_encoded(self, number: int, data: bytes) -> None:
        key = point_key(number)
        try:
            self._store.create(key, data)
        except ObjectExistsError:
            # It may be an earlier attempt whose response was lost.
            if self._store.get(key) != data:
                raise

    def get(self, key: str) -> bytes:
        try:
            return self._store.get(key)
        except ObjectNotFoundError:
            raise BackupFormatError(f"{key} is missing from the backup") from None
