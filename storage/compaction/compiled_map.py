"""KeyMap with compiled loops (protocol/records/_compaction.h). The pure Python version documents the behavior."""

from __future__ import annotations

import os
from typing import Final

from protocol.records.batch import HEADER_BYTES, RecordBatch
from protocol.records.crc import crc32c
from protocol.records.native import native as _native
from protocol.wire import Buffer
from storage.compaction.key_map import ENTRY_BYTES, FilterResult, FilterRules, KeyMap, zeros
from storage.compaction.output import CleanedSegment

_HEADER_BYTES: Final = 64


class CompiledKeyMap(KeyMap):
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
            position, lacks_room, size, count, read, kept, keyless = _native.filter_batches(
                self._map, chunk, position, rules, last_offsets, target.room(), target.places(), crc32c
            )
            target.filled(size, count)
            records_read += read
            records_kept += kept
            without_key += keyless
            if not lacks_room or not target.flush():
                return position, records_read, records_kept, without_key


def new_key_map(map_bytes: int, load_factor: float, offsets_max: int) -> KeyMap:
    kind = CompiledKeyMap if hasattr(_native, "filter_batches") else KeyMap
    return kind(map_bytes, load_factor, offsets_max)
