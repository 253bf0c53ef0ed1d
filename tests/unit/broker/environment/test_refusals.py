import msgspec
import pytest

from broker.environment.refusals import PERIOD_S, ROWS_PER_KIND, ROWS_PER_OWNER, RefusalTable
from protocol.extensions.refusals import NAME_CHARACTERS_MAX, RefusalKey, RefusalKind
from tests.support.clock import ManualClock

LOGIN = RefusalKey(RefusalKind.LOGIN, "User:shop")
TIMEOUT = RefusalKey(RefusalKind.TRANSACTION_TIMEOUT, name="billing")
CRASH = RefusalKey(RefusalKind.CRASH)
CASES = {
    "one mistyped password": (LOGIN, [0], 0),
    "one attempt of many requests": (LOGIN, [0] * 100, 0),
    "a renewed password arrives after seconds": (LOGIN, range(15), 0),
    "two commands that retry": (LOGIN, [*range(10), *range(1800, 1810)], 0),
    "a typing error each day": (LOGIN, range(0, 10**6, 86_400), 0),
    "an optional request": (RefusalKey(RefusalKind.DENIAL, is_optional=True), range(100), 0),
    "a timeout at each deployment": (TIMEOUT, range(0, 20_000, 1000), 0),
    "two crashes": (CRASH, [0, 0], 0),
    "a client retries": (LOGIN, range(21), 30),
    "it has retried for hours": (LOGIN, range(0, 20_000, 10), 30),
    "a crash loop": (LOGIN, [start + each for start in range(0, 1550, 310) for each in range(11)], 900),
    "an hourly job": (LOGIN, range(0, 18_000, 3600), 4500),
    "every transaction times out": (TIMEOUT, range(0, 350, 70), 210),
    "three crashes": (CRASH, [0, 0, 0], 1800),
    "records expire once": (RefusalKey(RefusalKind.EXPIRED), [0], 900),
}
"""The times of the events, and for how long after the last one there is a problem."""


@pytest.fixture
def clock():
    return ManualClock()


@pytest.fixture
def table(clock):
    return RefusalTable(clock.monotonic, lambda: PERIOD_S)


def has_problem(table):
    return any(each.is_problem for each in table)


@pytest.mark.parametrize("case", CASES)
def test_only_what_keeps_happening_is_a_problem_and_it_ends(table, clock, case):
    key, times_s, lasts_s = CASES[case]
    for each in times_s:
        clock.now_s = each
        table.add(key)
        assert lasts_s or not has_problem(table)
    clock.now_s += lasts_s
    assert has_problem(table) == bool(lasts_s)
    clock.now_s += 1
    assert not has_problem(table)


def test_a_user_with_many_names_is_a_problem_and_displaces_nobody(table, clock):
    other = RefusalKey(RefusalKind.DENIAL, "User:other", "orders")
    table.add(other)
    for _ in range(5):
        clock.now_s += 300
        for number in range(100):
            table.add(RefusalKey(RefusalKind.DENIAL, "User:shop", str(number)))
    assert [each.key for each in table if not each.is_problem] == [other]
    assert len(list(table)) == ROWS_PER_OWNER + 1


def test_the_table_is_bounded_and_idle_rows_make_room(table, clock):
    for number in range(200):
        table.add(RefusalKey(RefusalKind.LOGIN, str(number), "\udcff" * 30_000))
    assert len(msgspec.json.encode(list(table))) < ROWS_PER_KIND * 2 * NAME_CHARACTERS_MAX
    clock.now_s += 60
    table.add(LOGIN)
    assert [each.key for each in table][ROWS_PER_KIND - 1 :] == [LOGIN]
