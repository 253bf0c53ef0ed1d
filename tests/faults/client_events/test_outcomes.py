"""The rules that decide an outcome."""

from collections import Counter

import pytest

from tests.faults.client_events.outcomes import (
    CONTINUES,
    FAILS,
    SKIPS,
    STALLS,
    is_too_frequent,
    is_worse,
    judge_consumer,
    judge_producer,
)


@pytest.mark.parametrize(
    ("log", "read", "committed_offset", "may_start_late", "outcome"),
    [
        ("abcde", "abcd", 4, False, CONTINUES),
        ("abcdea", "abcd", 4, False, CONTINUES),
        ("abcde", "cde", 5, True, CONTINUES),
        ("abcde", "cde", 5, False, SKIPS),
        ("abcde", "acde", 5, True, SKIPS),
        ("abcde", "abcde", 3, False, STALLS),
        ("abcde", "abc", 3000, False, STALLS),
    ],
)
def test_a_consumer_must_read_and_commit_without_gaps(log, read, committed_offset, may_start_late, outcome):
    values = dict(enumerate(log))
    assert judge_consumer(values, set(read), committed_offset, 3, may_start_late=may_start_late) == outcome


@pytest.mark.parametrize(
    ("stored", "rejected", "lost", "outcome"),
    [
        (range(5, 30), range(5), (), CONTINUES),
        (range(1, 30), (), [0], SKIPS),
        (range(0, 30, 2), (), (), STALLS),
        (range(0, 30, 2), range(1, 30, 2), (), FAILS),
    ],
)
def test_a_producer_must_store_consecutive_records(stored, rejected, lost, outcome):
    assert judge_producer(range(30), set(stored), set(rejected), set(lost)) == outcome


def test_only_kafkas_own_bad_outcomes_are_accepted():
    assert [each for each in (CONTINUES, STALLS, SKIPS, FAILS) if is_worse(each, {STALLS})] == [SKIPS, FAILS]


def test_one_bad_run_on_kafka_excuses_only_some():
    on_kafka = Counter(continues=4, skips=1)
    assert [bad for bad in range(9) if is_too_frequent(Counter(continues=8 - bad, skips=bad), on_kafka)] == [6, 7, 8]
