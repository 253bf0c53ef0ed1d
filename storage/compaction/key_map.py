"""The cleaner's offset map: the latest offset of each key in the dirty part of a log. The map also selects the records
that compaction keeps.

    | hash of the key, 16 bytes | offset int64 |   24 bytes per entry; an all-zero hash marks an empty slot

The map is an open-addressing table in one flat buffer. Two keys with the same hash would be treated as one. But the
hash has 128 bits, so that does not happen by chance. Each map also hashes with its own secret, so a client cannot
construct keys that collide. The map fills up at the same record as Kafka's SkimpyOffsetMap of the same size.

KeyMap is pure Python. The equivalent CompiledKeyMap is used if the C extension is available.
"""

from __future__ import annotations

import mmap
import os
from contextlib import suppress
from hashlib import blake2b
from struct import Struct
from typing import Final, NamedTuple

from protocol.errors import DecodeError
from protocol.native import native as _native
from protocol.records.batch import (
    DELETE_HORIZON_FLAG,
    HEADER_BYTES,
    LOG_OVERHEAD_BYTES,
    RecordBatch,
    int64,
)
from protocol.records.builder import COVERED, PREFIX
from protocol.records.crc import crc32c
from protocol.records.record import NO_TIMESTAMP, decode_records_pure
from protocol.wire import Buffer, decode_varint, decode_varlong, encode_varint
from storage.compaction.output import CleanedSegment

ENTRY_BYTES: Final = 24
_HASH_BYTES: Final = 16
_NO_HASH: Final = bytes(_HASH_BYTES)
_OFFSET: Final = Struct("<q")

_HEADER_BYTES: Final = 64


class FilterRules(NamedTuple):
    """The parameters that decide whether compaction keeps a record."""

    mapped_end_offset: int
    """The first offset that the key map does not cover. All records from there on are kept."""
    now_ms: int
    new_horizon_ms: int
    """The delete horizon to give to a batch that has tombstones but no delete horizon yet."""


class FilterResult(NamedTuple):
    kept: int
    without_key: int
    batch: Buffer | None
    """The rewritten batch, uncompressed and without a checksum.

    None if the old batch is kept unchanged, or if no record is kept.
    """


class KeyMap:
    def __init__(self, map_bytes: int, load_factor: float, offsets_max: int) -> None:
        """Allocates the map.

        `offsets_max` is the largest number of records that the compaction pass can add to the map. The table is sized
        for that many keys, but takes at most `map_bytes`.
        """
        self._slots_allowed = max(map_bytes // ENTRY_BYTES, 2)
        slots = min(self._slots_allowed, 2 * offsets_max + 2)
        size_max = int(min(slots - 1, max(1, self._slots_allowed * load_factor)))  # The factor may be infinite.
        """The number of keys at which the map is full. One slot always stays empty, so that every search ends."""
        self._make_table(slots, size_max)

    def _make_table(self, slots: int, size_max: int) -> None:
        self._table = zeros(slots * ENTRY_BYTES)
        self._size = 0
        self._size_max = size_max
        self._secret = os.urandom(16)

    @property
    def size(self) -> int:
        return self._size

    @property
    def utilization(self) -> float:
        """The map's utilization, computed as in Kafka."""
        return self.size / self._slots_allowed

    # keys go in

    def put_records(self, batch: RecordBatch, records: Buffer, first_offset: int) -> tuple[bool, int]:
        """Adds the keys of a batch's records to the map, skipping records below `first_offset`.

        Returns a pair:

        - True if the method stopped early because the map is full.
        - The offset after the last added record, or 0 if no record was added.

        Raises DecodeError if the records are malformed.
        """
        end_offset = 0
        for record in _decode(batch, records):
            if record.key is not None and record.offset >= first_offset:
                if self._size >= self._size_max:
                    return True, end_offset
                self._put(record.key, record.offset)
                end_offset = record.offset + 1
        return False, end_offset

    def put_batches(self, chunk: memoryview, position: int, first_offset: int) -> tuple[int, bool, int]:
        """Adds the keys of many batches at once. This fast path exists only in `CompiledKeyMap`; the Python version
        adds nothing.

        The fast path starts at `position`, and stops at the first batch that it cannot handle. It returns the position
        of that batch, whether the map filled up, and the offset after the last added record.
        """
        return position, False, 0

    def _put(self, key: bytes, offset: int) -> None:
        position, digest = self._find(key)
        if self._table[position : position + _HASH_BYTES] == _NO_HASH:
            self._table[position : position + _HASH_BYTES] = digest
            self._size += 1
        _OFFSET.pack_into(self._table, position + _HASH_BYTES, offset)

    def _get(self, key: bytes) -> int:
        """Returns the latest offset of the key, or 0 if the key is not in the map."""
        position, _ = self._find(key)
        return int(_OFFSET.unpack_from(self._table, position + _HASH_BYTES)[0])

    def _find(self, key: bytes) -> tuple[int, bytes]:
        """Returns the position of the key's slot (an empty slot if the key is new), and the key's hash."""
        table = self._table
        digest = blake2b(key, digest_size=_HASH_BYTES, key=self._secret).digest()
        position = int.from_bytes(digest[:8], "little") % (len(table) // ENTRY_BYTES) * ENTRY_BYTES
        while table[position : position + _HASH_BYTES] not in (digest, _NO_HASH):
            position = (position + ENTRY_BYTES) % len(table)
        return position, digest

    # records stay or go

    def filter_records(self, batch: RecordBatch, records: Buffer, rules: FilterRules) -> FilterResult:
        """Selects the records of a batch that compaction keeps. Raises DecodeError if the records are malformed."""
        decoded = _decode(batch, records)
        horizon_ms = batch.delete_horizon_ms
        tombstones_stay = horizon_ms is None or rules.now_ms < horizon_ms
        kept = []
        without_key = 0
        for record in decoded:
            if record.offset < rules.mapped_end_offset:
                if record.key is None:
                    without_key += 1
                    continue
                if record.offset < self._get(record.key) or not (record.has_value or tombstones_stay):
                    continue
            kept.append(record)
        sets_horizon = horizon_ms is None and not all(record.has_value for record in kept)
        if not kept or (len(kept) == len(decoded) and not sets_horizon):
            return FilterResult(len(kept), without_key, None)
        return FilterResult(
            len(kept), without_key, _new_batch(batch, kept, rules.new_horizon_ms if sets_horizon else None)
        )

    def filter_batches(
        self, chunk: memoryview, position: int, rules: FilterRules, last_offsets: Buffer, target: CleanedSegment
    ) -> tuple[int, int, int, int]:
        """Filters the batches in `chunk` from `position` on, and copies the retained records to `target`. This fast
        path exists only in `CompiledKeyMap`; the Python version copies nothing.

        Some batches must stay in the log even if they lose all their records. `last_offsets` is a sorted int64 array
        with the last offsets of these batches. The fast path stops at the first batch that it cannot handle. For
        example, it cannot handle a batch that must be kept as an empty batch.

        Returns (position where it stopped, records read, records kept, records without a key).
        """
        return position, 0, 0, 0


class _DecodedRecord(NamedTuple):
    offset: int
    key: bytes | None
    has_value: bool
    timestamp_delta: int
    encoded: memoryview
    """The bytes of the whole record."""
    attributes: int
    rest: memoryview
    """The record's bytes after its timestamp field."""


def zeros(size: int) -> mmap.mmap:
    """Allocates zeroed memory for the key table, in huge pages if the kernel supports them.

    Huge pages make the table's random lookups faster. The mapping is private, because by default Linux offers huge
    pages only for private memory.
    """
    memory = mmap.mmap(-1, size, flags=mmap.MAP_PRIVATE)
    if hasattr(mmap, "MADV_HUGEPAGE"):
        with suppress(OSError):
            memory.madvise(mmap.MADV_HUGEPAGE)
    return memory


def _decode(batch: RecordBatch, records: Buffer) -> list[_DecodedRecord]:
    if batch.records_count < 0:
        raise DecodeError(f"invalid record count {batch.records_count} in a batch")
    view = memoryview(records)
    seen = []
    position, last_delta = 0, -1
    for offset_delta, timestamp_delta, key, value, _ in decode_records_pure(records, batch.records_count):
        if not last_delta < offset_delta <= batch.last_offset_delta:
            raise DecodeError(f"invalid record offset delta {offset_delta} after {last_delta}")
        last_delta = offset_delta
        length, body = decode_varint(view, position)
        _, rest = decode_varlong(view, body + 1)
        end = body + length
        seen.append(
            _DecodedRecord(
                batch.base_offset + offset_delta,
                key,
                value is not None,
                timestamp_delta,
                view[position:end],
                view[body],
                view[rest:end],
            )
        )
        position = end
    return seen


def with_horizon(batch: RecordBatch, records: Buffer, horizon_ms: int) -> bytes:
    """Returns a copy of the batch with its delete horizon set. The copy is uncompressed and has no checksum."""
    return _new_batch(batch, _decode(batch, records), horizon_ms)


def _new_batch(batch: RecordBatch, records: list[_DecodedRecord], new_horizon_ms: int | None) -> bytes:
    """Returns a copy of `batch` that contains only `records`.

    As in Kafka, the base timestamp is the delete horizon if the batch has one, and otherwise the first record's
    timestamp.
    """
    timestamps = [
        batch.max_timestamp if batch.timestamp_type else int64(batch.base_timestamp + record.timestamp_delta)
        for record in records
    ]
    base_timestamp = timestamps[0]
    if new_horizon_ms is not None:
        base_timestamp = new_horizon_ms
    elif batch.has_delete_horizon:
        base_timestamp = batch.base_timestamp
    parts: list[Buffer] = []
    for record, timestamp in zip(records, timestamps, strict=True):
        delta = int64(timestamp - base_timestamp)
        if delta == record.timestamp_delta:
            parts.append(record.encoded)
        else:
            encoded = encode_varint(delta)
            length = encode_varint(1 + len(encoded) + len(record.rest))
            parts += (length, bytes((record.attributes,)), encoded, record.rest)
    payload = b"".join(parts)
    covered = COVERED.pack(
        batch.attributes | (0 if new_horizon_ms is None else DELETE_HORIZON_FLAG),
        batch.last_offset_delta,
        base_timestamp,
        batch.max_timestamp if batch.timestamp_type else max(NO_TIMESTAMP, *timestamps),
        batch.producer_id,
        batch.producer_epoch,
        batch.base_sequence,
        len(records),
    )
    length_in_header = HEADER_BYTES - LOG_OVERHEAD_BYTES + len(payload)
    prefix = PREFIX.pack(batch.base_offset, length_in_header, batch.partition_leader_epoch, batch.magic, 0)
    return prefix + covered + payload


class CompiledKeyMap(KeyMap):
    """KeyMap with compiled loops (protocol/native/compaction.c). The pure Python version documents the behavior."""

    def _make_table(self, slots: int, size_max: int) -> None:
        self._map = memoryview(zeros(_HEADER_BYTES + slots * ENTRY_BYTES))
        _native.new_key_map(self._map, os.urandom(16), slots, size_max)

    @property
    def size(self) -> int:
        return _native.key_map_size(self._map)

    def put_records(self, batch: RecordBatch, records: Buffer, first_offset: int) -> tuple[bool, int]:
        put = _native.map_records(self._map, batch.buffer[:HEADER_BYTES], records, first_offset)
        # The pure one fails on malformed records too, and says why.
        return super().put_records(batch, records, first_offset) if put is None else put

    def put_batches(self, chunk: memoryview, position: int, first_offset: int) -> tuple[int, bool, int]:
        return _native.map_batches(self._map, chunk, position, first_offset, crc32c)

    def filter_records(self, batch: RecordBatch, records: Buffer, rules: FilterRules) -> FilterResult:
        filtered = _native.filter_records(self._map, batch.buffer[:HEADER_BYTES], records, rules)
        return super().filter_records(batch, records, rules) if filtered is None else FilterResult(*filtered)

    def filter_batches(
        self, chunk: memoryview, position: int, rules: FilterRules, last_offsets: Buffer, target: CleanedSegment
    ) -> tuple[int, int, int, int]:
        records_read = records_kept = without_key = 0
        while True:
            position, lacks_room, size, count, read, kept, keyless, removed_end = _native.filter_batches(
                self._map, chunk, position, rules, last_offsets, target.room(), target.places(), crc32c
            )
            target.filled(size, count)
            target.note_removed_tombstones(removed_end)
            records_read += read
            records_kept += kept
            without_key += keyless
            if not lacks_room or not target.flush():
                return position, records_read, records_kept, without_key


def new_key_map(map_bytes: int, load_factor: float, offsets_max: int) -> KeyMap:
    kind = CompiledKeyMap if hasattr(_native, "filter_batches") else KeyMap
    return kind(map_bytes, load_factor, offsets_max)
