"""The choice of cells, the counting of problems, and the decision that a cell is worse."""

from itertools import combinations, product
from types import SimpleNamespace

import pytest

from tests.faults.client_events.comparison.cells import RECONNECTING, REGRESSIONS, VALUES, Cell, choose_groups
from tests.faults.client_events.comparison.outcomes import Outcome, count_problems, find_regressions, measure_polls

JAVA = Cell("Java", isolation="read_committed")


def test_every_possible_pair_of_values_is_in_a_cell():
    groups = choose_groups()
    cells = [cell for group in groups for cell in group]
    missing = [
        values
        for names in combinations(VALUES, 2)
        for values in product(*(VALUES[name] for name in names))
        if not any(tuple(getattr(cell, name) for name in names) == values for cell in cells)
    ]
    assert missing == [("KafkaJS", "assign")]
    assert {*REGRESSIONS, RECONNECTING} <= set(cells) and max(map(len, groups)) <= 10


@pytest.mark.parametrize(
    ("log", "read", "problems"),
    [
        ("a b c", "a b c", {}),
        ("a c", "a c", {"lost": 1}),
        ("a b c", "a c", {"lost": 1}),
        ("a b c", "a", {"consumer_stalls": 1}),
        ("a b b c", "a b b c", {"repeated": 1}),
        ("a b c", "a b a b c", {"repeated": 2}),
        ("c a b", "c a b", {"reordered": 2}),
        ("a b c", "a c b", {"reordered": 1}),
        ("a aborted-1 b c", "a b c", {}),
        ("a aborted-1 b c", "a aborted-1 b c", {"aborted_read": 1}),
    ],
)
def test_the_log_and_the_consumer_are_judged(log, read, problems):
    workload = SimpleNamespace(sent=[*"abc"], acknowledged={*"abc"}, rejected=(), pending=[], has_ended=False)
    workload.read = read.split()
    assert count_problems(JAVA, workload, [log.split(), []]) == Outcome(**problems)


def test_a_record_that_is_not_acknowledged_is_not_lost():
    workload = SimpleNamespace(sent=[*"ab"], acknowledged=(), rejected={"a"}, pending=["b"], has_ended=True, read=[])
    assert count_problems(JAVA, workload, [[]]) == Outcome(rejected=1, producer_stalls=1, fatal_errors=1)


def test_polls_count_from_the_fourth_until_the_backlog_or_the_pauses_end():
    polls = [[0], [1], [2], [3, 4], [5, 6, 7, 8], [9], [10]]
    assert [measure_polls(polls, range(10), pauses) for pauses in (0, 3, 4, 7)] == [None, 2, 3, 3]


@pytest.mark.parametrize(
    ("cell", "name", "previous", "current", "is_worse"),
    [
        (JAVA, "lost", [0, 0, 0], [1, 0, 0], True),
        (JAVA, "lost", [0, 2, 0], [1, 0, 0], False),
        (JAVA, "lost", [2, 2, 2], [9, 8, 9], True),
        (JAVA, "consumer_stalls", [1], [0], False),
        (JAVA._replace(event="failover"), "repeated", [0], [1], True),
        (Cell("KafkaJS", event="failover"), "repeated", [0], [1], False),
        (Cell("KafkaJS", event="failover"), "repeated", [0, 1, 0], [90, 80, 90], True),
        (Cell("KafkaJS", event="failover"), "lost", [0], [1], True),
        (JAVA, "records_per_poll", [300, 290, 300], [40, 38, 41], True),
        (JAVA, "records_per_poll", [300, 290, 300], [250, 240, 250], False),
        (JAVA, "records_per_poll", [300, 120, 300], [70, 70, 70], False),
        (JAVA, "records_per_poll", [None], [40], False),
        (JAVA, "requests_min requests_max", [9, 9, 10], [30, 31, 29], True),
        (JAVA, "requests_min requests_max", [1, 1, 1], [4, 4, 4], False),
        (JAVA, "requests_min requests_max", [9, 25, 10], [30, 31, 29], False),
    ],
)
def test_a_new_problem_is_always_worse_and_a_rate_only_beyond_its_spread(cell, name, previous, current, is_worse):
    def build_runs(values):
        return [Outcome(backlog_records=2400, **dict.fromkeys(name.split(), each)) for each in values]

    assert len(find_regressions(cell, build_runs(previous), build_runs(current))) == is_worse
