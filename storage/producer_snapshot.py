"""Snapshots of a log's producer state: the files `<end offset>.snapshot` beside its segments.

    version int16 = 1 | crc uint32 | count int32 | { producer_id int64 | epoch int16 | last_sequence int32
    | last_offset int64 | offset_delta int32 | timestamp int64 | coordinator_epoch int32
    | current_txn_first_offset int64 }*

The CRC-32C covers the rest of the file. An entry keeps only its producer's last batch. So if the producer retries an
older batch after a restart, that batch is looked up in the log (retried_batches.py). A file that is torn or damaged is
removed; the state is then rebuilt from an older snapshot and the log. Kafka's counterpart: ProducerStateManager's
readSnapshot and writeSnapshot, SnapshotFile, the message ProducerSnapshot.
"""

from __future__ import annotations

import re
from bisect import bisect_left, insort
from collections.abc import Callable, Collection, Iterable
from struct import Struct
from typing import Final

from protocol.errors import DecodeError
from protocol.records.crc import crc32c
from protocol.records.record import NO_TIMESTAMP
from storage.damage.unreadable import read_whole_file
from storage.files import Files
from storage.producer_entry import ProducerStateEntry

SUFFIX: Final = ".snapshot"
DELETED_SUFFIX: Final = ".deleted"

_NAME: Final = re.compile(r"\d{20}\.snapshot", re.ASCII)
_VERSION: Final = 1
_HEADER: Final = Struct(">hI")
_COUNT: Final = Struct(">i")
_ENTRY: Final = Struct(">qhiqiqiq")


def encode_snapshot(entries: Iterable[ProducerStateEntry]) -> bytes:
    """Encodes the entries in the order of their producer ids, so that equal states give equal files."""
    ordered = sorted(entries, key=lambda entry: entry.producer_id)
    body = _COUNT.pack(len(ordered)) + b"".join(
        _ENTRY.pack(
            entry.producer_id,
            entry.producer_epoch,
            entry.last_sequence,
            entry.last_data_offset,
            entry.last_offset_delta,
            entry.last_timestamp,
            entry.coordinator_epoch,
            -1 if entry.current_txn_first_offset is None else entry.current_txn_first_offset,
        )
        for entry in ordered
    )
    return _HEADER.pack(_VERSION, crc32c(body)) + body


def decode_snapshot(data: bytes, keep: Callable[[ProducerStateEntry], bool] | None = None) -> list[ProducerStateEntry]:
    """Decodes a snapshot. Raises DecodeError if it is torn or damaged, or has an unsupported version."""
    start = _HEADER.size + _COUNT.size
    if len(data) < start:
        raise DecodeError(f"the producer snapshot is too short ({len(data)} bytes)")
    version, crc = _HEADER.unpack_from(data)
    if version != _VERSION:
        raise DecodeError(f"unsupported producer snapshot version {version}")
    if crc32c(memoryview(data)[_HEADER.size :]) != crc:
        raise DecodeError("a producer snapshot does not match its checksum")
    (count,) = _COUNT.unpack_from(data, _HEADER.size)
    if len(data) - start != count * _ENTRY.size:
        raise DecodeError(f"the producer snapshot has the wrong size for {count} entries ({len(data)} bytes)")
    return list(filter(keep, (_entry(*fields) for fields in _ENTRY.iter_unpack(memoryview(data)[start:]))))


def _entry(
    producer_id: int,
    epoch: int,
    last_sequence: int,
    last_offset: int,
    offset_delta: int,
    timestamp: int,
    coordinator_epoch: int,
    current_txn_first_offset: int,
) -> ProducerStateEntry:
    entry = ProducerStateEntry(
        producer_id,
        epoch,
        coordinator_epoch,
        timestamp,
        current_txn_first_offset if current_txn_first_offset >= 0 else None,
    )
    if last_offset >= 0:
        entry.add_batch(epoch, last_sequence, last_offset, offset_delta, NO_TIMESTAMP)
        entry.may_lack_batches = True
    return entry


def snapshot_offsets(names: Iterable[str]) -> list[int]:
    """Finds the snapshot files among the file names, and returns their offsets in ascending order."""
    return sorted(int(name[:20]) for name in names if _NAME.fullmatch(name))


class ProducerSnapshots:
    """The producer snapshot files in one log's folder. `offsets` has the offset of each snapshot, in ascending
    order.
    """

    def __init__(self, files: Files, directory: str, *, is_new: bool = False) -> None:
        self._files = files
        self.directory = directory
        self.offsets: list[int] = []
        self._unsynced: set[int] = set()
        if not is_new:
            self.reload()

    def reload(self) -> None:
        """Rereads the list of snapshot files."""
        names = self._files.list_dir(self.directory) if self._files.is_dir(self.directory) else []
        self.offsets = snapshot_offsets(names)

    def path(self, offset: int) -> str:
        return f"{self.directory}/{offset:020d}{SUFFIX}"

    @property
    def latest(self) -> int | None:
        return self.offsets[-1] if self.offsets else None

    @property
    def oldest(self) -> int | None:
        return self.offsets[0] if self.offsets else None

    def read(self, offset: int, keep: Callable[[ProducerStateEntry], bool] | None = None) -> list[ProducerStateEntry]:
        """Reads the producer snapshot at `offset`.

        Entries that `keep` rejects are dropped during decoding, to save memory.
        """
        return decode_snapshot(read_whole_file(self._files, self.path(offset)), keep)

    def modified_ms(self, offset: int) -> int:
        return self._files.modified_ms(self.path(offset))

    def read_latest_after(self, offset: int) -> tuple[int, list[ProducerStateEntry]] | None:
        """Returns the offset and the entries of the latest snapshot, if it lies after `offset` and can be read."""
        latest = self.latest
        if latest is None or latest <= offset:
            return None
        try:
            return latest, self.read(latest)
        except DecodeError, OSError:
            return None

    def write(self, offset: int, entries: Iterable[ProducerStateEntry], *, sync: bool) -> str:
        """Writes a producer snapshot, and returns its path.

        A crash can tear an unsynced file, but the snapshot's checksum reveals that.
        """
        path = self.path(offset)
        entries = list(entries)
        self._files.write_bytes(path, encode_snapshot(entries), sync=sync)
        if entries and not sync:
            self._unsynced.add(offset)  # Losing a snapshot without producers is harmless.
        if offset not in self.offsets:
            insort(self.offsets, offset)
        return path

    @property
    def has_unsynced(self) -> bool:
        return bool(self._unsynced)

    def take_unsynced(self) -> list[str]:
        """Returns the paths of the unsynced snapshots, which the caller must then sync."""
        if not self._unsynced:
            return []  # Each synced write comes here, and a log can have thousands of snapshots.
        paths = [self.path(offset) for offset in sorted(self._unsynced.intersection(self.offsets))]
        self._unsynced.clear()
        return paths

    def delete(self, offset: int) -> None:
        if self._forget(offset) and self._files.exists(self.path(offset)):
            self._files.remove(self.path(offset))

    def delete_before(self, offset: int) -> None:
        for old in self.offsets[: bisect_left(self.offsets, offset)]:
            self.delete(old)

    def mark_for_deletion(self, offset: int) -> str | None:
        """Marks a deleted segment's snapshot for later removal, by renaming the file. Returns the snapshot's new path;
        None if there is no such file.
        """
        if not self._forget(offset) or not self._files.exists(self.path(offset)):
            return None
        path = self.path(offset)
        self._files.rename(path, path + DELETED_SUFFIX)
        return path + DELETED_SUFFIX

    def remove_strays(self, segment_base_offsets: Collection[int]) -> None:
        """Deletes the producer snapshots that belong to no segment. A snapshot belongs to the segment whose base offset
        is in the snapshot's name.

        There is one exception. A clean shutdown writes a snapshot at the log end offset. So the newest snapshot is kept
        if it lies beyond the last segment's base offset.
        """
        self.reload()
        strays = [offset for offset in self.offsets if offset not in segment_base_offsets]
        if strays and (not segment_base_offsets or strays[-1] >= max(segment_base_offsets)):
            strays.pop()
        for offset in strays:
            self.delete(offset)

    def _forget(self, offset: int) -> bool:
        index = bisect_left(self.offsets, offset)
        if index == len(self.offsets) or self.offsets[index] != offset:
            return False
        del self.offsets[index]
        return True
