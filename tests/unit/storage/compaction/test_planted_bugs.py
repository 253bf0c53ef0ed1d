"""Cleaner bugs, planted one at a time. The histories must detect each of them."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from typing import Any

import msgspec
import pytest

from protocol.records.batch import RecordBatch
from protocol.wire import Buffer
from storage import leftovers
from storage.compaction import key_map
from storage.compaction.compact import _Pass
from storage.compaction.job import CompactionResult, Replacement
from storage.compaction.key_map import KeyMap
from storage.compaction.output import CleanedSegment
from storage.compaction.record_filter import RecordFilter
from storage.compaction.transactions import TransactionTracker
from storage.failures import CorruptLogError
from storage.segment import CLEANED
from tests.support.memory_files import MemoryFile, MemoryFiles
from tests.unit.storage.compaction.histories import SEEDS, begin, crash_anywhere, draw

pytestmark = pytest.mark.extended

Patch = pytest.MonkeyPatch

_map_batch, _run, _clean = _Pass._map_batch, _Pass.run, _Pass._clean
_finish, _write_bytes = CleanedSegment.finish, MemoryFiles.write_bytes
_filter_batch, _put, _new_batch = RecordFilter._filter_batch, KeyMap._put, key_map._new_batch


def changed(patch: Patch, kind: type, change: Callable[[Any], None]) -> None:
    """Apply `change` to every new object of a class."""
    init: Callable[..., None] = kind.__init__  # type: ignore[misc]

    def changed_init(self: object, *arguments: Any, **options: Any) -> None:
        init(self, *arguments, **options)
        change(self)

    patch.setattr(kind, "__init__", changed_init)


def changed_rules(patch: Patch, change: Callable[[Any], dict[str, int]]) -> None:
    def apply(retention: RecordFilter) -> None:
        retention._rules = retention._rules._replace(**change(retention._rules))

    changed(patch, RecordFilter, apply)


def only_pure_loops(patch: Patch) -> None:
    """A bug in compiled code is planted in its pure Python version."""
    patch.setattr("storage.compaction.key_map._native", None)


def the_older_value_stays(patch: Patch) -> None:
    only_pure_loops(patch)
    patch.setattr(KeyMap, "_put", lambda self, key, offset: self._get(key) or _put(self, key, offset))


def the_largest_timestamp_is_of_a_record_that_went(patch: Patch) -> None:
    def new_batch(batch: RecordBatch, records: Any, new_horizon_ms: int | None) -> bytes:
        new = bytearray(_new_batch(batch, records, new_horizon_ms))
        new[35:43] = batch.max_timestamp.to_bytes(8, "big", signed=True)
        return bytes(new)

    only_pure_loops(patch)
    patch.setattr(key_map, "_new_batch", new_batch)


def markers_are_compared_by_key(patch: Patch) -> None:
    def map_batch(self: _Pass, batch: RecordBatch, transactions: TransactionTracker) -> tuple[bool, int]:
        if batch.is_control:
            return self._keys.put_records(batch, batch.payload(), 0)
        return _map_batch(self, batch, transactions)

    def what_stays(self: RecordFilter, batch: RecordBatch) -> Buffer | None:
        stays = _filter_batch(self, batch)
        if batch.is_control and not self._keys.filter_records(batch, batch.payload(), self._rules).kept:
            return None
        return stays

    patch.setattr(_Pass, "_map_batch", map_batch)
    patch.setattr(RecordFilter, "_filter_batch", what_stays)


def aborted_records_hide_committed_ones(patch: Patch) -> None:
    patch.setattr(_Pass, "_map_batch", lambda self, batch, _: _map_batch(self, batch, TransactionTracker(())))


def tombstones_go_too_early(patch: Patch) -> None:
    changed_rules(patch, lambda rules: {"now_ms": rules.now_ms + 1})


def tombstones_get_no_horizon(patch: Patch) -> None:
    changed_rules(patch, lambda rules: {"new_horizon_ms": 2**62})


def a_record_behind_the_map_goes(patch: Patch) -> None:
    changed_rules(patch, lambda rules: {"mapped_end_offset": rules.mapped_end_offset + 1})


def the_next_pass_begins_too_late(patch: Patch) -> None:
    def run(self: _Pass) -> Iterator[Replacement | CompactionResult | None]:
        for event in _run(self):
            if isinstance(event, CompactionResult) and event.next_dirty_offset < self._job.end_offset:
                event = CompactionResult(event.next_dirty_offset + 1, event.stats)
            yield event

    patch.setattr(_Pass, "run", run)


def the_last_batch_of_a_producer_goes(patch: Patch) -> None:
    def forget(retention: RecordFilter) -> None:
        retention._job = msgspec.structs.replace(retention._job, live_producers={})

    changed(patch, RecordFilter, forget)


def the_last_marker_of_a_producer_goes(patch: Patch) -> None:
    def forget(retention: RecordFilter) -> None:
        live = {key: value for key, value in retention._job.live_producers.items() if value[1] >= 0}
        retention._job = msgspec.structs.replace(retention._job, live_producers=live)

    changed(patch, RecordFilter, forget)


def the_last_offset_goes(patch: Patch) -> None:
    def forget(retention: RecordFilter) -> None:
        retention._job = msgspec.structs.replace(retention._job, end_offset=-1)

    changed(patch, RecordFilter, forget)


def aborted_transactions_behind_the_map_are_unknown(patch: Patch) -> None:
    """KAFKA-13727."""

    def clean(
        self: _Pass, group: Any, retention: RecordFilter, walk: TransactionTracker
    ) -> Iterator[Replacement | None]:
        walk._coming[:] = [each for each in walk._coming if each.first_offset < self._mapped_end_offset]
        return _clean(self, group, retention, walk)

    patch.setattr(_Pass, "_clean", clean)


def a_transaction_ends_with_its_segment(patch: Patch) -> None:
    """KAFKA-8351."""

    def clean(
        self: _Pass, group: Any, retention: RecordFilter, transactions: TransactionTracker
    ) -> Iterator[Replacement | None]:
        transactions._aborted.clear()
        transactions._met.clear()
        return _clean(self, group, retention, transactions)

    patch.setattr(_Pass, "_clean", clean)


def markers_behind_the_segments_are_unknown(patch: Patch) -> None:
    def forget(each: _Pass) -> None:
        each._aborted = each._aborted[: len(each._aborted) - len(each._job.later_aborted)]

    changed(patch, _Pass, forget)


def markers_go_before_their_records(patch: Patch) -> None:
    patch.setattr(TransactionTracker, "on_control_batch", lambda self, batch: True)


# bugs that only a crash reveals


def indexes_are_not_synced(patch: Patch) -> None:
    def write_bytes(files: MemoryFiles, path: str, data: Buffer, *, sync: bool = False) -> None:
        _write_bytes(files, path, data, sync=sync and not path.endswith(CLEANED))

    patch.setattr(MemoryFiles, "write_bytes", write_bytes)


def segments_are_not_synced(patch: Patch) -> None:
    def finish(segment: CleanedSegment, *arguments: Any) -> None:
        with pytest.MonkeyPatch.context() as meanwhile:
            meanwhile.setattr(MemoryFile, "sync", lambda file: None)
            _finish(segment, *arguments)

    patch.setattr(CleanedSegment, "finish", finish)


def a_start_forgets_finished_segments(patch: Patch) -> None:
    patch.setattr(leftovers, "finished_among", lambda names: [])


def a_start_keeps_the_old_segments_too(patch: Patch) -> None:
    patch.setattr(leftovers, "replaced_by", lambda *_: [])


MISTAKES = (
    the_older_value_stays,
    the_largest_timestamp_is_of_a_record_that_went,
    markers_are_compared_by_key,
    aborted_records_hide_committed_ones,
    tombstones_go_too_early,
    tombstones_get_no_horizon,
    a_record_behind_the_map_goes,
    the_next_pass_begins_too_late,
    the_last_batch_of_a_producer_goes,
    the_last_marker_of_a_producer_goes,
    the_last_offset_goes,
    aborted_transactions_behind_the_map_are_unknown,
    a_transaction_ends_with_its_segment,
    markers_behind_the_segments_are_unknown,
    markers_go_before_their_records,
)


@pytest.mark.parametrize("plant", MISTAKES, ids=lambda plant: plant.__name__)
def test_a_mistake_is_noticed(plant: Callable[[Patch], None], monkeypatch: Patch) -> None:
    plant(monkeypatch)
    with pytest.raises(AssertionError):
        for seed in SEEDS:
            begin(seed).play(draw(seed))


@pytest.mark.parametrize(
    "plant",
    [
        indexes_are_not_synced,
        segments_are_not_synced,
        a_start_forgets_finished_segments,
        a_start_keeps_the_old_segments_too,
    ],
    ids=lambda plant: plant.__name__,
)
def test_a_mistake_is_noticed_after_a_crash(plant: Callable[[Patch], None], monkeypatch: Patch) -> None:
    plant(monkeypatch)
    with pytest.raises((AssertionError, CorruptLogError)):
        crash_anywhere(1, is_power_cut=True)
