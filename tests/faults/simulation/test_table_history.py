"""The check of a reader's table, with one history for each kind of error."""

from __future__ import annotations

import pytest

from tests.faults.simulation.table_history import TableHistory
from tests.faults.simulation.transaction_history import Outcome

pytestmark = pytest.mark.extended

KEY = b"k"


def _history(*writes: tuple[bool, Outcome], keeps_deletions: bool = True) -> TableHistory:
    history = TableHistory(keeps_deletions=keeps_deletions)
    for offset, (is_deletion, outcome) in enumerate(writes):
        write = history.begin(0, KEY, is_deletion=is_deletion)
        write.outcome, write.offset = outcome, offset
    return history


def _wrongs(history: TableHistory, *found: tuple[int, bool]) -> list[str]:
    records = [(KEY, number, is_deletion) for number, is_deletion in found]
    return list(history.wrongs(history.known(), records, {0: 100}))


VALUE, DELETION = False, True


def test_the_last_committed_write_is_enough() -> None:
    history = _history((VALUE, Outcome.OK), (VALUE, Outcome.OK), (VALUE, Outcome.FAIL))
    assert _wrongs(history, (2, VALUE)) == []
    assert _wrongs(history, (1, VALUE), (2, VALUE)) == []


def test_a_write_with_an_unknown_outcome_may_be_present_or_absent() -> None:
    history = _history((VALUE, Outcome.OK), (VALUE, Outcome.INFO))
    assert _wrongs(history, (1, VALUE)) == []
    assert _wrongs(history, (1, VALUE), (2, VALUE)) == []


def test_a_reader_that_stops_early_may_miss_values_that_were_replaced_later() -> None:
    history = _history((VALUE, Outcome.OK), (VALUE, Outcome.OK))
    assert list(history.wrongs({KEY: 1}, [], {0: 1})) == []
    assert list(history.wrongs({KEY: 1}, [], {0: 2})) != []


@pytest.mark.parametrize(
    ("writes", "found", "wrong"),
    [
        ([(VALUE, Outcome.OK)], [], "nothing of b'k' is found, 1 was committed"),
        ([(VALUE, Outcome.OK), (VALUE, Outcome.OK)], [(1, VALUE)], "1 of b'k' is found, 2 was committed"),
        ([(VALUE, Outcome.OK), (DELETION, Outcome.OK)], [(1, VALUE)], "1 of b'k' is found, 2 was committed"),
        ([(VALUE, Outcome.OK), (VALUE, Outcome.FAIL)], [(1, VALUE), (2, VALUE)], "2 of b'k' was aborted"),
        ([(VALUE, Outcome.OK), (VALUE, Outcome.OK)], [(2, VALUE), (1, VALUE)], "1 of b'k' stands behind 2"),
        ([(VALUE, Outcome.OK)], [(1, VALUE), (7, VALUE)], "nobody wrote 7 of b'k'"),
        ([(VALUE, Outcome.OK)], [(1, DELETION)], "nobody wrote 1 of b'k'"),
    ],
)
def test_a_wrong_table_is_noticed(
    writes: list[tuple[bool, Outcome]], found: list[tuple[int, bool]], wrong: str
) -> None:
    assert wrong in _wrongs(_history(*writes), *found)


def test_tombstones_may_be_missing_if_they_expire() -> None:
    writes = ((VALUE, Outcome.OK), (DELETION, Outcome.OK))
    assert _wrongs(_history(*writes, keeps_deletions=False)) == []
    assert _wrongs(_history(*writes, keeps_deletions=True)) != []
    later = _history(*writes, (VALUE, Outcome.OK), keeps_deletions=False)
    assert _wrongs(later, (1, VALUE)) != []
