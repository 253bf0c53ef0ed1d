"""The backup's work on the store. It runs in the node's I/O process, and so imports nothing of the node."""

from __future__ import annotations

import struct
from collections.abc import Iterator, Sequence
from contextlib import contextmanager, suppress
from dataclasses import dataclass
from typing import Final, NamedTuple

from protocol.ids import Uuid
from protocol.wire import Buffer
from storage.backup.chain import Chain
from storage.backup.data_objects import DataObjectEncoder
from storage.backup.encoding import BackupFormatError, decode_backup_id, encode_backup_id, encode_point
from storage.backup.points import BACKUP_ID, DATA, METADATA, POINTS, PointHeader, number_of, point_key
from storage.backup.state import full_point
from storage.backup.times import time_of
from storage.files import File
from storage.remote.errors import CorruptObjectError, ObjectExistsError, ObjectNotFoundError
from storage.remote.jobs import read_range
from storage.remote.object_store import ObjectStore

_BATCH: Final = struct.Struct(">qi4xb6xi30xi")
"""Base offset, length, magic, last offset delta and record count."""
_LENGTH_END: Final = 12


class RangeSource(NamedTuple):
    start_offset: int
    end_offset: int
    needs_all_records: bool
    parts: tuple[tuple[int, int, int], ...]
    """The index of the file, the position and the size of each part."""


class UploadedObject(NamedTuple):
    size: int
    entries: list[tuple[int, int, int]]
    """The position, size and checksum of each range."""
    compacted: set[int]
    """The indexes of the ranges that need all their records, and lack some."""


@dataclass(frozen=True, slots=True)
class UploadRanges:
    key: str
    sources: list[RangeSource]

    def run(self, store: ObjectStore, files: Sequence[File]) -> UploadedObject:
        compacted: set[int] = set()

        def chunks(index: int, source: RangeSource) -> Iterator[Buffer]:
            read = (chunk for file, position, size in source.parts for chunk in read_range(files[file], position, size))
            if not source.needs_all_records:
                return read
            data = b"".join(read)
            if not has_all_records(data, source.start_offset, source.end_offset):
                compacted.add(index)
            return iter((data,))

        encoder = DataObjectEncoder()
        store.put(self.key, encoder.encode(chunks(index, source) for index, source in enumerate(self.sources)))
        return UploadedObject(encoder.size, encoder.entries, compacted)


def has_all_records(batches: bytes, start_offset: int, end_offset: int) -> bool:
    """Whether the batches have a record for every offset."""
    position, next_offset = 0, start_offset
    while position + _BATCH.size <= len(batches):
        base_offset, length, magic, last_offset_delta, count = _BATCH.unpack_from(batches, position)
        if magic < 2 or length <= 0 or base_offset > next_offset or count != last_offset_delta + 1:
            return False
        next_offset = base_offset + count
        position += _LENGTH_END + length
    return next_offset == end_offset


@contextmanager
def _chain_of(store: ObjectStore) -> Iterator[Chain]:
    try:
        yield Chain(store)
    except BackupFormatError as error:
        raise CorruptObjectError(str(error)) from None


@dataclass(frozen=True, slots=True)
class ReadLatest:
    """Returns the header of the latest point with a number above `after`."""

    after: int

    def run(self, store: ObjectStore, files: Sequence[File]) -> PointHeader | None:
        with _chain_of(store) as chain:
            return chain.latest(self.after)


@dataclass(frozen=True, slots=True)
class CompareWithRestored:
    """Returns the point that a node has restored by itself to begin the latest generation, and the ids of the topics
    that have received records since. None if that generation began otherwise, or the point has expired."""

    latest: PointHeader

    def run(self, store: ObjectStore, files: Sequence[File]) -> tuple[PointHeader, set[Uuid]] | None:
        number = self.latest.generation_start - 1
        with _chain_of(store) as chain:
            if number < self.latest.oldest or not chain.point(number + 1).header.is_automatic_restore:
                return None
            ends = {key: each.end_offset for key, each in chain.state(number).partitions.items()}
            now = chain.state(self.latest.number).partitions
            return chain.point(number).header, {
                key[0] for key, each in now.items() if each.end_offset != ends.get(key, 0)
            }


@dataclass(frozen=True, slots=True)
class ReadState:
    """Returns the state as an encoded full point, which is much faster than pickling it, and the time of the oldest
    point."""

    header: PointHeader

    def run(self, store: ObjectStore, files: Sequence[File]) -> tuple[bytes, int]:
        with _chain_of(store) as chain:
            state = chain.state(self.header.number)
            return encode_point(full_point(state)), time_of(chain.point(self.header.oldest).header, self.header)


@dataclass(frozen=True, slots=True)
class AppendPoint:
    number: int
    data: bytes

    def run(self, store: ObjectStore, files: Sequence[File]) -> None:
        Chain(store).append_encoded(self.number, self.data)


@dataclass(frozen=True, slots=True)
class ReadBackupId:
    def run(self, store: ObjectStore, files: Sequence[File]) -> Uuid | None:
        with _chain_of(store), suppress(ObjectNotFoundError):
            return decode_backup_id(store.get(BACKUP_ID))
        return None


@dataclass(frozen=True, slots=True)
class PrepareStore:
    """Gives the backup an id if it has none. Returns its id, and whether the store honours conditional writes."""

    new_id: Uuid

    def run(self, store: ObjectStore, files: Sequence[File]) -> tuple[Uuid, bool]:
        backup_id = ReadBackupId().run(store, files)
        if backup_id is None:
            try:
                store.create(BACKUP_ID, encode_backup_id(self.new_id))
            except ObjectExistsError:
                backup_id = decode_backup_id(store.get(BACKUP_ID))
            else:
                backup_id = self.new_id
        try:
            store.create(BACKUP_ID, encode_backup_id(backup_id))
        except ObjectExistsError:
            return backup_id, True
        return backup_id, False


@dataclass(frozen=True, slots=True)
class FindOldest:
    """Returns the header of the full point from which on a restore to any time since `since_ms` is possible."""

    latest: PointHeader
    since_ms: int

    def run(self, store: ObjectStore, files: Sequence[File]) -> PointHeader:
        with _chain_of(store) as chain:
            header = chain.point(chain.number_at(self.latest, self.since_ms) or self.latest.oldest).header
            if self.latest.oldest <= header.last_complete < header.number:
                header = chain.point(header.last_complete).header
            return header if header.is_full else chain.point(header.base).header


@dataclass(frozen=True, slots=True)
class DeleteExpired:
    """Deletes the points before `latest.oldest`, and the objects that no other point names. Returns their number."""

    latest: PointHeader

    def run(self, store: ObjectStore, files: Sequence[File]) -> int:
        oldest, first = self.latest.oldest, self.latest.generation_start
        with _chain_of(store) as chain:
            live = chain.state(oldest).live_keys() | {point_key(oldest), point_key(first)}
            # A dead object stays dead, unless a restore to an earlier point has named it again.
            while first > oldest:
                live |= chain.state(first).live_keys()
                first = chain.point(first - 1).header.generation_start
        expired = [
            each.key
            for prefix in (POINTS, DATA, METADATA)
            for each in store.list(prefix)
            if (number := number_of(each.key)) is not None and number <= oldest and each.key not in live
        ]
        if expired:
            store.delete(sorted(expired))
        return len(expired)
