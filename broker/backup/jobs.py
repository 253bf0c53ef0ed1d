"""The backup's work on the store. It runs in the node's I/O process, and so imports nothing of the node."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from contextlib import contextmanager, suppress
from dataclasses import dataclass
from typing import Final, NamedTuple

from msgspec.structs import replace

from broker.backup.batches import check_batches
from protocol.ids import Uuid
from storage.backup.chain import Chain
from storage.backup.data_objects import DataObjectEncoder
from storage.backup.encoding import BackupFormatError, decode_backup_id, encode_backup_id, encode_point
from storage.backup.points import BACKUP_ID, DATA, METADATA, POINTS, Gap, PointHeader, number_of, point_key
from storage.backup.state import BackupState, full_point
from storage.backup.times import time_of
from storage.files import File
from storage.remote.errors import CorruptObjectError, ObjectExistsError, ObjectNotFoundError
from storage.remote.jobs import read_range
from storage.remote.object_store import ObjectStore

_POINTS_SEARCHED: Final = 250


class RangeSource(NamedTuple):
    start_offset: int
    end_offset: int
    parts: tuple[tuple[int, int, int], ...]
    """The index of the file, the position and the size of each part."""


class UploadedRange(NamedTuple):
    entry: tuple[int, int, int] | None
    """The position, size and checksum; None if no batch is intact."""
    gaps: list[Gap]
    has_all_records: bool


class UploadedObject(NamedTuple):
    size: int
    ranges: list[UploadedRange]


@dataclass(frozen=True, slots=True)
class UploadRanges:
    """Uploads the intact batches of the ranges."""

    key: str
    sources: list[RangeSource]

    def run(self, store: ObjectStore, files: Sequence[File]) -> UploadedObject:
        found: list[tuple[bool, list[Gap], bool]] = []

        def contents() -> Iterator[tuple[bytes]]:
            for source in self.sources:
                parts = (b"".join(read_range(files[file], at, size, size)) for file, at, size in source.parts)
                data, gaps, has_all_records = check_batches(parts, source.start_offset, source.end_offset)
                found.append((bool(data), gaps, has_all_records))
                if data:
                    yield (data,)

        encoder = DataObjectEncoder()
        store.put(self.key, encoder.encode(contents()))
        entries = iter(encoder.entries)
        ranges = [
            UploadedRange(next(entries) if is_stored else None, gaps, is_all) for is_stored, gaps, is_all in found
        ]
        return UploadedObject(encoder.size, ranges)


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
    known: PointHeader | None = None
    """It is returned if its point is the latest one, and damaged."""

    def run(self, store: ObjectStore, files: Sequence[File]) -> PointHeader | None:
        with _chain_of(store) as chain:
            try:
                return chain.latest(self.after)
            except BackupFormatError as error:
                if self.known is None:
                    # It may be the point of a restore that has taken the backup over, so it cannot be passed over.
                    raise BackupFormatError(
                        f"{error}. This newest point says whose backup it is: if no other cluster or later release "
                        "writes there, delete the object, and the backup continues"
                    ) from None
                if chain.latest(self.known.number) is not None:
                    raise
                return self.known


class LoadedState(NamedTuple):
    data: bytes
    """The state as an encoded full point, which is much faster than pickling it."""
    oldest_ms: int
    """The time of the oldest point; -1 if it cannot be read."""
    problem: str
    """If not empty, a point before the latest is damaged, and the state is only a basis for the next point."""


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
    header: PointHeader

    def run(self, store: ObjectStore, files: Sequence[File]) -> LoadedState:
        chain, header, oldest_ms, problem = Chain(store), self.header, -1, ""
        try:
            state = chain.state(header.number)
        except BackupFormatError as error:
            state, problem = _state_before_damage(chain, header), str(error)
        with suppress(BackupFormatError):
            oldest_ms = time_of(chain.point(header.oldest).header, header)
        return LoadedState(encode_point(full_point(state)), oldest_ms, problem)


def _state_before_damage(chain: Chain, latest: PointHeader) -> BackupState:
    """Returns the ranges of an earlier full point, so that not everything has to be uploaded again."""
    for number in range(latest.base, max(latest.oldest, latest.generation_start) - 1, -1)[:_POINTS_SEARCHED]:
        with suppress(BackupFormatError):
            if (point := chain.point(number)).header.is_full:
                # No leader has the epoch -1, so each compares its log with these ranges.
                partitions = {each.key: replace(each, leader_epoch=-1, is_final=False) for each in point.partitions}
                return BackupState(latest, partitions, point.object_sizes)
    return BackupState(latest, {}, {})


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
        try:
            backup_id = ReadBackupId().run(store, files)
        except CorruptObjectError:
            backup_id = self.new_id
            store.put(BACKUP_ID, (encode_backup_id(backup_id),))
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
