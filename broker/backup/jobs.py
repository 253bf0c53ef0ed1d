"""The backup's jobs on the object store. They run in the node's I/O process, so this module imports no node code."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from contextlib import suppress
from itertools import batched
from typing import Final, NamedTuple

import msgspec
from msgspec.structs import replace

from broker.backup.batches import check_batches
from config.backup_secret import BackupSecret
from protocol.ids import Uuid
from storage.backup.chain import DAMAGED_POINTS_MAX, Chain
from storage.backup.data_objects import DataObjectEncoder
from storage.backup.encoding import BackupFormatError, decode_backup_id, encode_backup_id, encode_point
from storage.backup.opening import open_backup
from storage.backup.points import (
    BACKUP_ID,
    DATA,
    FIRST_NUMBER,
    METADATA,
    POINTS,
    Gap,
    Point,
    PointHeader,
    number_of,
    point_key,
)
from storage.backup.state import BackupState, full_point, repeated_point
from storage.backup.times import time_of
from storage.files import File
from storage.remote.errors import (
    CorruptObjectError,
    DamagedCopyError,
    ObjectExistsError,
    ObjectNotFoundError,
    StoreAccessError,
    StoreFullError,
    WrongStoreError,
)
from storage.remote.jobs import StoreJob, read_range, run_job
from storage.remote.object_store import ObjectStore

UNREADABLE: Final = (BackupFormatError, DamagedCopyError)
DELETIONS_PER_CHECK: Final = 100


class RangeSource(msgspec.Struct, frozen=True, gc=False):
    """An offset range to upload, and where its bytes are in the segment files.

    This class is not a named tuple, because the event loop pickles thousands of instances at once, and named tuples
    pickle more slowly.
    """

    start_offset: int
    end_offset: int
    parts: tuple[tuple[int, int, int], ...]
    """The byte ranges to read from the segment files, each as (file index, position, size)."""


class UploadedRange(msgspec.Struct, frozen=True, gc=False):
    entry: tuple[int, int, int] | None
    """The position, size and checksum of the offset range's bytes in the uploaded object. None if the range has no
    intact batch.
    """
    gaps: list[Gap]
    has_all_records: bool


class UploadedObject(NamedTuple):
    size: int
    ranges: list[UploadedRange]


class UploadRanges(NamedTuple):
    """A job that uploads the intact batches of several offset ranges as one object."""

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


class FunctionJob[T](NamedTuple):
    """A job that calls a module-level function, with the store as its first argument."""

    function: Callable[..., T]
    arguments: tuple[object, ...]

    def run(self, store: ObjectStore, files: Sequence[File]) -> T:
        try:
            return self.function(store, *self.arguments)
        except BackupFormatError as error:
            raise CorruptObjectError(str(error)) from None


class BackupJob[T](NamedTuple):
    """Wraps another job, and adds the backup's encryption to it.

    If there is a `secret`, the inner job's writes to the store are encrypted, and its reads are decrypted. Jobs run in
    the node's I/O process, so the encryption happens there too.
    """

    secret: BackupSecret | None
    job: StoreJob[T]

    def run(self, store: ObjectStore, files: Sequence[File]) -> T:
        return run_job(self.job, open_backup(store, self.secret), files)


def read_backup_id(store: ObjectStore) -> Uuid | None:
    with suppress(*UNREADABLE):
        return decode_backup_id(store.get(BACKUP_ID))
    return None


def confirm_store(store: ObjectStore, backup_id: Uuid) -> None:
    if read_backup_id(store) != backup_id:
        raise WrongStoreError("the URL leads to different storage than before, or than on the other brokers")


class GuardedJob[T](NamedTuple):
    """Wraps another job. Before and after that job runs, this checks that the store has the expected backup id.

    The store may be a volume that gets mounted or unmounted. So the same path can lead to a different store at any
    time.
    """

    backup_id: Uuid
    job: StoreJob[T]

    def run(self, store: ObjectStore, files: Sequence[File]) -> T:
        confirm_store(store, self.backup_id)
        result = self.job.run(store, files)
        confirm_store(store, self.backup_id)
        return result


def prepare_store(store: ObjectStore, new_id: Uuid, had_id: bool = False) -> tuple[Uuid, bool]:
    """Stores `new_id` as the backup's id if the store has none. Returns (the backup's id, whether the store honours
    conditional writes).

    If the caller has already found an id in the store (`had_id`), the store must still have the id `new_id`.
    """
    if had_id:
        confirm_store(store, new_id)  # An empty store that has just taken its place must not get the same id.
    with suppress(ObjectExistsError):
        store.create(BACKUP_ID, encode_backup_id(read_backup_id(store) or new_id))
    if (backup_id := read_backup_id(store)) is None:
        store.put(BACKUP_ID, (encode_backup_id(backup_id := new_id),))
    with suppress(ObjectExistsError):
        store.create(BACKUP_ID, encode_backup_id(backup_id))
        return backup_id, False
    return backup_id, True


def claim_empty_store(store: ObjectStore, new_id: Uuid) -> None:
    if read_backup_id(store) is None and not Chain(store).numbers():
        with suppress(ObjectExistsError):
            store.create(BACKUP_ID, encode_backup_id(new_id))


def is_latest(store: ObjectStore, backup_id: Uuid, number: int) -> bool:
    return read_backup_id(store) == backup_id and max(Chain(store).numbers(number - 1), default=0) == number


def read_latest(store: ObjectStore, known: PointHeader | None) -> PointHeader | None:
    """Returns the header of the store's latest backup point, or None if the store has no points.

    `known` is a header that the caller already has. If the latest point is unreadable, this returns `known` if it is
    that point's header, and otherwise raises BackupFormatError.
    """
    chain = Chain(store)
    number = max((known and chain.numbers(known.number - 1)) or chain.numbers(), default=0)
    try:
        return chain.point(number).header if number else None
    except UNREADABLE as error:
        if known is not None and known.number == number:
            return known
        # It may be the point of a restore that has taken the backup over, so it cannot be passed over.
        raise BackupFormatError(
            f"{error}. This newest point says whose backup it is: if no other cluster or later release writes there, "
            "delete the object, and the backup continues"
        ) from None


def read_time(store: ObjectStore, number: int, latest: PointHeader) -> int:
    """Returns the timestamp of backup point `number`, or -1 if that point cannot be read."""
    with suppress(*UNREADABLE):
        return time_of(latest if number == latest.number else Chain(store).point(number).header, latest)
    return -1


def read_state(store: ObjectStore, header: PointHeader) -> tuple[bytes, str]:
    """Reads the backup's state (its partitions and their offset ranges) at the backup point that `header` describes.

    Returns (encoded state, description of any damage). The state must be sent to another process, and pickling it would
    be slow. So it is encoded in the format of a full backup point; read it with `decode_point`.

    If the requested point is damaged, this returns the state of an earlier point instead. The caller must not use that
    older state for anything but building the next point.
    """
    try:
        return encode_point(full_point(Chain(store).state(header.number))), ""
    except UNREADABLE as error:
        return encode_point(full_point(_state_before_damage(Chain(store), header))), str(error)


def _state_before_damage(chain: Chain, latest: PointHeader) -> BackupState:
    """Returns a substitute for the backup's state, for use when the latest backup point is damaged.

    The next backup point is built on this substitute. The substitute's partitions and offset ranges come from an
    earlier full (non-incremental) point, so that their records need not be uploaded again. If no full point is
    readable, the result has no partitions.
    """
    numbers = range(latest.base, max(latest.oldest, latest.generation_start) - 1, -1)
    if (point := _first_full_point(chain, numbers)) is None:
        return BackupState(latest, {}, {})
    # No leader has the epoch -1, so each compares its log with these ranges.
    partitions = {each.key: replace(each, leader_epoch=-1, is_final=False) for each in point.partitions}
    return BackupState(latest, partitions, point.object_sizes)


def _first_full_point(chain: Chain, numbers: Sequence[int]) -> Point | None:
    for number in numbers[:DAMAGED_POINTS_MAX]:
        with suppress(*UNREADABLE):
            if (point := chain.point(number)).header.is_full:
                return point
    return None


def oldest_after_loss(store: ObjectStore, latest: PointHeader) -> PointHeader | None:
    """Finds the backup point that now counts as the oldest, if the point `latest.oldest` has disappeared from the
    store.

    Returns the header of the oldest full point that is still readable. Returns None if `latest.oldest` still exists, or
    if no full point is readable.
    """
    present = sorted(each for each in Chain(store).numbers() if latest.oldest <= each <= latest.base)
    point = None if latest.oldest in present else _first_full_point(Chain(store), present)
    return None if point is None else point.header


def compare_with_restored(store: ObjectStore, latest: PointHeader) -> tuple[PointHeader, set[Uuid]] | None:
    """Finds the topics that have changed since a node automatically restored itself from this backup.

    Compares the end offsets in two backup points: the point that was restored, and `latest`. Returns the header of the
    restored point, and the ids of the changed topics. Returns None if the last restore was not automatic, or if the
    restored point has expired.
    """
    chain, number = Chain(store), latest.generation_start - 1
    if number < latest.oldest or not chain.point(number + 1).header.is_automatic_restore:
        return None
    ends = {key: each.end_offset for key, each in chain.state(number).partitions.items()}
    now = chain.state(latest.number).partitions
    return chain.point(number).header, {key[0] for key, each in now.items() if each.end_offset != ends.get(key, 0)}


def append_point(store: ObjectStore, backup_id: Uuid, number: int, data: bytes) -> None:
    """Writes an encoded backup point. Raises WrongStoreError unless the store has the id `backup_id` and still contains
    the previous point.

    Both checks are needed. A store that was rolled back to a snapshot keeps its id, but lacks the previous point.
    """
    confirm_store(store, backup_id)
    try:
        if number > FIRST_NUMBER:
            store.get_range(point_key(number - 1), 0, 1)
    except ObjectNotFoundError:
        raise WrongStoreError(f"point {number - 1} has disappeared from the store") from None
    except DamagedCopyError, StoreAccessError:
        pass  # A check reports these, and the repair needs a new point.
    Chain(store).append_encoded(number, data)


def find_oldest(store: ObjectStore, latest: PointHeader, since_ms: int) -> PointHeader:
    """Returns the header of the oldest backup point to keep. That point is always a full (non-incremental) one.

    This point and the later ones allow a restore to any time since `since_ms`.
    """
    if (present := oldest_after_loss(store, latest)) is not None:
        latest = replace(latest, oldest=present.number)
    chain = Chain(store)
    header = chain.point(chain.number_at(latest, since_ms) or latest.oldest).header
    if latest.oldest <= header.last_complete < header.number:
        header = chain.point(header.last_complete).header
    return header if header.is_full else chain.point(header.base).header


def delete_expired(store: ObjectStore, backup_id: Uuid, latest: PointHeader) -> int:
    """Deletes the objects that belong only to expired backup points, which are the points before `latest.oldest`.

    Returns the number of deleted objects.
    """
    chain, oldest, first = Chain(store), latest.oldest, latest.generation_start
    state = chain.state(oldest)
    live = state.live_keys() | set(map(point_key, (first, *range(state.header.base, oldest + 1))))
    # A dead object stays dead, unless a restore to an earlier point has named it again.
    while first > oldest:
        live |= chain.state(first).live_keys()
        first = chain.point(first - 1).header.generation_start
    return _delete(store, backup_id, range(oldest + 1), live)


def _delete(store: ObjectStore, backup_id: Uuid, numbers: range, live: set[str]) -> int:
    keys = (each.key for prefix in (POINTS, DATA, METADATA) for each in store.list(prefix) if each.key not in live)
    dead = sorted(key for key in keys if (number_of(key) or -1) in numbers)
    for batch in batched(dead, DELETIONS_PER_CHECK, strict=False):
        confirm_store(store, backup_id)
        store.delete(batch)
    return len(dead)


def expire_in_full_store(store: ObjectStore, backup_id: Uuid, latest: PointHeader, since_ms: int) -> int:
    """Expires old backup points when the store has run out of space. Returns the number of deleted objects.

    Each point names the oldest point to keep, so expiring old points requires writing a new point. Normally a new point
    also adds the newest records, but the store has no room for them. So this function writes a copy of the latest
    point, which needs no new data objects.
    """
    chain, number = Chain(store), latest.number + 1
    is_only_one_needed = latest.is_complete and latest.time_ms <= since_ms and latest.oldest < latest.number
    oldest = number if is_only_one_needed else find_oldest(store, latest, since_ms).number
    if oldest == latest.oldest or not is_latest(store, backup_id, latest.number):
        return delete_expired(store, backup_id, latest)
    point, count = repeated_point(chain.state(latest.number), oldest), 0
    try:
        chain.append(point)
    except StoreFullError:
        # No write can prove the ownership, so a listing must.
        if is_latest(store, backup_id, latest.number):
            count = delete_expired(store, backup_id, replace(latest, oldest=min(oldest, latest.number)))
        chain.append(point)
    # The uploads of the failed attempts were for this number, so no point will name them.
    count += _delete(store, backup_id, range(number, number + 1), {point_key(number)})
    return count + delete_expired(store, backup_id, point.header)
