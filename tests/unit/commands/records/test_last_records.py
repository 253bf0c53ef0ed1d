"""The backward search for the last records of a partition."""

from bisect import bisect_left

from hypothesis import given
from hypothesis import strategies as st

from commands.records.last_records import FETCHES_MAX, BackwardSearch


def search_in(log, offsets, wanted, per_fetch, fetches):
    search = BackwardSearch(log, wanted)
    for _ in range(fetches):
        if search.is_done:
            break
        asked = search.next_range
        found = offsets[bisect_left(offsets, asked.start) : bisect_left(offsets, asked.stop)]
        stop = found[per_fetch - 1] + 1 if len(found) > per_fetch else asked.stop
        search.add(range(asked.start, stop), [found[:per_fetch]])
    return search


@given(st.sets(st.integers(5, 99)).map(sorted), st.integers(1, 100), st.integers(1, 9), st.integers(0, 30))
def test_a_finished_search_is_exact_and_no_search_gives_too_many(offsets, wanted, per_fetch, fetches):
    search = search_in(range(5, 100), offsets, wanted, per_fetch, fetches)
    was_done = search.is_done
    search.give_up()
    found = [each for each in offsets if each >= search.start]
    assert found == offsets[-wanted:] if was_done else len(found) <= wanted


def test_records_before_a_long_gap_are_found_within_the_limit():
    search = search_in(range(30_000_000), range(20_000_000), 10, 5000, FETCHES_MAX)
    assert (search.is_done, search.start) == (True, 19_999_990)


def test_giving_up_is_exact_in_a_log_without_gaps():
    search = search_in(range(10**9), range(10**9), 10**7, 5000, FETCHES_MAX)
    assert not search.is_done and not search.has_gaps
    search.give_up()
    assert search.start == 10**9 - 10**7
