"""Which part of a log may be compacted, and when compaction is worthwhile."""

from __future__ import annotations

from typing import Any

import pytest

from broker.replication.compaction.cleanable_range import CleanableRange, LogSummary, SegmentSummary, cleanable
from storage.log_config import UNLIMITED

NOW = 1_000_000
OLD = NOW - 50_000


def log(**changes: Any) -> LogSummary:
    """Four segments of ten records and 100 bytes each, the last of them active; all of it is committed and synced."""
    facts = LogSummary(
        segments=[SegmentSummary(base, 100, OLD, OLD + 9) for base in (0, 10, 20, 30)],
        log_start_offset=0,
        log_end_offset=40,
        last_stable_offset=40,
        recovery_point=40,
        first_dirty_offset=None,
        min_compaction_lag_ms=0,
        max_compaction_lag_ms=UNLIMITED,
        min_cleanable_dirty_ratio=0.5,
    )
    return facts._replace(**changes)


def found(facts: LogSummary) -> tuple[int, int, int, int, bool]:
    what = cleanable(facts, NOW)
    return what.first_dirty_offset, what.end_offset, what.clean_bytes, what.dirty_bytes, what.is_worthwhile


def test_a_log_that_was_never_compacted_is_dirty_up_to_its_active_segment() -> None:
    assert found(log()) == (0, 30, 0, 300, True)
    assert cleanable(log(), NOW).dirty_ratio == 1


@pytest.mark.parametrize(
    ("changes", "end_offset"),
    [
        ({"last_stable_offset": 25}, 20),
        ({"last_stable_offset": 20}, 20),
        ({"last_stable_offset": 5}, 0),
        ({"recovery_point": 19}, 10),
        ({"recovery_point": 19, "last_stable_offset": 8}, 0),
    ],
)
def test_open_uncommitted_and_unsynced_records_are_not_compacted(changes: dict[str, int], end_offset: int) -> None:
    what = cleanable(log(**changes), NOW)
    assert (what.end_offset, what.dirty_bytes) == (end_offset, 10 * end_offset)
    assert what.is_worthwhile == (end_offset > 0)


@pytest.mark.parametrize(
    ("first_dirty_offset", "ratio", "is_worthwhile"), [(10, 2 / 3, True), (20, 1 / 3, False), (30, 0, False)]
)
def test_the_dirty_ratio_must_be_reached(first_dirty_offset: int, ratio: float, is_worthwhile: bool) -> None:
    what = cleanable(log(first_dirty_offset=first_dirty_offset), NOW)
    assert what.dirty_ratio == pytest.approx(ratio)
    assert what.is_worthwhile == is_worthwhile
    assert (what.clean_bytes, what.dirty_bytes) == (10 * first_dirty_offset, 300 - 10 * first_dirty_offset)


def test_a_pass_that_ended_within_a_segment_has_it_count_on_both_sides() -> None:
    assert found(log(first_dirty_offset=15)) == (15, 30, 200, 200, False)


def test_young_records_are_left_alone() -> None:
    facts = log(min_compaction_lag_ms=1000)
    assert cleanable(facts, NOW).end_offset == 30
    young = [*facts.segments]
    young[1] = SegmentSummary(10, 100, OLD, NOW - 999)
    assert cleanable(facts._replace(segments=young), NOW).end_offset == 10
    assert cleanable(facts._replace(segments=young), NOW + 1000).end_offset == 30


def test_overdue_records_make_a_pass_worthwhile() -> None:
    facts = log(first_dirty_offset=20)
    assert not cleanable(facts, NOW).is_worthwhile
    what = cleanable(facts._replace(max_compaction_lag_ms=49_000), NOW)
    assert (what.delay_ms, what.is_worthwhile) == (1000, True)
    assert cleanable(facts._replace(max_compaction_lag_ms=51_000), NOW).delay_ms == 0
    # An overdue log is not worth a pass if nothing may be compacted.
    what = cleanable(facts._replace(max_compaction_lag_ms=49_000, last_stable_offset=20), NOW)
    assert (what.delay_ms, what.is_worthwhile) == (1000, False)


@pytest.mark.parametrize(("first_dirty_offset", "is_reset"), [(5, True), (8, False), (40, False), (41, True)])
def test_a_checkpoint_that_cannot_be_right_is_not_believed(first_dirty_offset: int, is_reset: bool) -> None:
    what: CleanableRange = cleanable(log(log_start_offset=8, first_dirty_offset=first_dirty_offset), NOW)
    assert what.is_reset == is_reset
    assert what.first_dirty_offset == (8 if is_reset else first_dirty_offset)


def test_a_log_with_one_segment_has_nothing_to_compact() -> None:
    assert found(log(segments=[SegmentSummary(0, 400)])) == (0, 0, 0, 0, False)


def test_timestamps_from_the_future_or_missing_ones_do_not_decide_without_a_lag() -> None:
    future = [SegmentSummary(base, 100, 2 * NOW, 2 * NOW) for base in (0, 10, 20, 30)]
    assert cleanable(log(segments=future), NOW).end_offset == 30
    missing = [SegmentSummary(base, 100, -1, -1) for base in (0, 10, 20, 30)]
    assert not cleanable(log(segments=missing, first_dirty_offset=20, max_compaction_lag_ms=10), NOW).is_worthwhile


@pytest.mark.parametrize(("first_dirty_offset", "is_whole"), [(None, False), (10, True), (15, False), (30, True)])
def test_the_compacted_part_can_be_rewritten_alone_if_it_ends_with_a_segment(first_dirty_offset, is_whole):
    what = cleanable(log(first_dirty_offset=first_dirty_offset), NOW)
    assert what.is_clean_part_whole == is_whole
    alone = what.without_dirty_part()
    assert (alone.end_offset, alone.dirty_bytes) == (first_dirty_offset or 0, 0)
