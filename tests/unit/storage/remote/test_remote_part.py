"""The start and the epochs of a tiered log, from its remote segments."""

import pytest

from storage.log_config import LogConfig
from storage.remote.expiration import expired_unreferenced
from storage.remote.partition_state import Lineage
from storage.remote.remote_part import inspect_remote_part
from storage.remote.segment_metadata import RemoteSegment

EPOCHS = [(0, 0), (2, 15), (5, 30)]


def segment(start, end, *epochs):
    return RemoteSegment(
        topic="t", topic_id=bytes(16), partition=0, id=bytes([start, end, *epochs[-1]]), start_offset=start,
        end_offset=end, max_timestamp_ms=1000, broker_id=1, event_timestamp_ms=0, size=1, leader_epochs=epochs,
    )  # fmt: skip


FIRST, SECOND, THIRD = segment(0, 9, (0, 0)), segment(10, 19, (0, 10), (2, 15)), segment(20, 29, (2, 20))
ALL = [FIRST, SECOND, THIRD]
DISCARDED = segment(20, 29, (1, 20))


def inspect(segments, epochs=EPOCHS, start=0, local_start=30, deleted_end=0):
    finished = sorted(segments, key=lambda each: each.end_offset)
    return inspect_remote_part(finished, Lineage(epochs, 40), start, local_start, deleted_end)


def test_a_healthy_log_is_unchanged():
    assert inspect(ALL) == (EPOCHS, 0, 0, [])
    assert inspect([], [(3, 35)], start=30) == ([(3, 35)], 30, 30, [])


@pytest.mark.parametrize("epochs", [[(5, 30)], [(0, 8), (2, 15), (5, 30)], [(0, 0), (2, 11), (5, 30)]])
def test_lost_or_wrong_epochs_are_rebuilt_and_the_start_stays(epochs):
    assert inspect(ALL, epochs) == (EPOCHS, 0, 0, [])


def test_a_record_of_the_same_epoch_identifies_the_history():
    assert inspect([DISCARDED, *ALL], [(2, 30)]) == ([(0, 0), (2, 15)], 0, 0, [DISCARDED])
    overlapping = segment(20, 34, (2, 20), (5, 30))
    assert inspect([DISCARDED, FIRST, SECOND, overlapping], [(5, 30)]) == (EPOCHS, 0, 0, [DISCARDED])


def test_an_overlapping_segment_is_judged_by_the_epoch_at_the_local_start():
    overlapping = segment(20, 39, (2, 20), (5, 30), (6, 35))
    epochs = [(5, 30), (6, 35)]
    assert inspect([DISCARDED, FIRST, SECOND, overlapping], epochs).epochs == [*EPOCHS, (6, 35)]


def test_the_known_epochs_identify_the_history():
    assert inspect([DISCARDED, *ALL]) == (EPOCHS, 0, 0, [DISCARDED])


def test_one_of_two_possible_histories_is_not_guessed():
    part = inspect([DISCARDED, *ALL], [(5, 30)])
    assert (part.epochs, part.start_offset, part.readable_from) == ([(5, 30)], 0, 30)


def test_a_later_epoch_is_neither_a_predecessor_nor_unreferenced():
    assert inspect([segment(20, 29, (7, 20)), *ALL], [(5, 30)]) == (EPOCHS, 0, 0, [])


def test_a_segment_that_the_known_epochs_refute_fills_no_gap():
    assert inspect([FIRST, SECOND, DISCARDED]) == (EPOCHS, 0, 30, [DISCARDED])


@pytest.mark.parametrize(("segments", "gap_end"), [([], 30), ([THIRD], 20), ([FIRST, THIRD], 20)])
def test_missing_segments_never_raise_the_start(segments, gap_end):
    assert inspect(segments) == (EPOCHS, 0, gap_end, [])


def test_a_recorded_deletion_raises_the_start():
    assert inspect([THIRD], deleted_end=20)[1:3] == (20, 20)
    assert inspect([THIRD], deleted_end=10)[1:3] == (10, 20)
    assert inspect([segment(10, 19, (1, 10)), THIRD], deleted_end=20)[1:3] == (20, 20)


def test_the_deletion_of_a_discarded_history_skips_nothing():
    assert inspect(ALL, deleted_end=35)[1:3] == (0, 0)
    assert inspect([], deleted_end=35)[1:3] == (30, 30)
    assert inspect([FIRST, THIRD], deleted_end=35)[1:3] == (0, 20)


def test_epochs_that_begin_later_than_a_lost_checkpoint_raise_the_start():
    assert inspect([THIRD], [(2, 20), (5, 30)])[1:3] == (20, 20)


def test_segments_below_the_start_are_neither_a_gap_nor_unreferenced():
    assert inspect([FIRST, THIRD], [(2, 20), (5, 30)], start=20) == ([(2, 20), (5, 30)], 20, 20, [])
    assert inspect([FIRST], [(2, 15), (5, 30)], start=15, deleted_end=30)[1:3] == (30, 30)
    assert inspect([FIRST, THIRD], [(2, 15), (5, 30)], start=12, deleted_end=20)[1:3] == (20, 20)
    later = segment(0, 9, (3, 0))
    assert inspect([later, THIRD], [(2, 20), (5, 30)], start=20).unreferenced == [later]


@pytest.mark.parametrize(
    ("candidate", "config", "is_expired"),
    [
        (DISCARDED, LogConfig(retention_ms=999), True),
        (DISCARDED, LogConfig(retention_ms=1000), False),
        (DISCARDED, LogConfig(retention_ms=-1), False),
        (DISCARDED, LogConfig(retention_ms=1, deletes_old_segments=False), False),
        (segment(10, 19, (0, 10)), LogConfig(retention_ms=1), False),
    ],
)
def test_a_discarded_segment_expires_only_by_its_own_age(candidate, config, is_expired):
    assert list(expired_unreferenced([candidate], Lineage(EPOCHS, 40), config, 2000)) == [candidate] * is_expired
