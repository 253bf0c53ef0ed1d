"""Ordinary workloads cost no more on the current code than on the previous release."""

from functools import partial

import pytest

from tests.faults.costs.limits import RUNS, compare
from tests.faults.costs.measurements import measure_month, measure_processes
from tests.faults.costs.month_program import WORKLOADS
from tests.support.needs import needs_linux
from tests.support.releases import build_checkout, choose_current_checkout, choose_previous_checkout

pytestmark = [pytest.mark.extended, pytest.mark.timeout(2400), pytest.mark.xdist_group("costs")]

RELEASE_0_7 = "327f187b139f038e007c3eb7e697cd24d2c478b4"
RELEASE_0_8 = "ba9a03266d7b5ca68197532162c1baa2c73f531b"


def check(measure, **options):
    costs = compare(measure, choose_previous_checkout(), choose_current_checkout(), **options)
    print(*costs, sep="\n")  # noqa: T201
    too_high = [str(each) for each in costs if each.is_too_high]
    assert not too_high, "\n".join(too_high)


def measure_briefly(directory):
    needs_linux("the address space of other systems says little")
    return partial(measure_processes, directory, 40, 4)


@pytest.mark.parametrize("workload", ["table", "tiered-events"])
def test_common_workloads_cost_no_more_in_a_month(workload):
    check(partial(measure_month, workload))


def test_a_node_holds_no_more_memory_address_space_and_files(tmp_path):
    check(measure_briefly(tmp_path))


@pytest.mark.long
@pytest.mark.parametrize("workload", WORKLOADS)
def test_no_workload_costs_more_in_a_month(workload):
    check(partial(measure_month, workload), runs_min=RUNS)


@pytest.mark.long
def test_a_node_holds_no_more_after_three_minutes(tmp_path):
    needs_linux("the address space of other systems says little")
    check(partial(measure_processes, tmp_path, 150, 90))


@pytest.mark.long
def test_the_regressions_of_0_8_0_are_found_there_and_have_not_returned(tmp_path):
    regressions = {"bytes rewritten", "bytes uploaded", "address space of node"}
    for checkout, expected in [(build_checkout(RELEASE_0_8), regressions), (choose_current_checkout(), set())]:
        builds = build_checkout(RELEASE_0_7), checkout
        costs = compare(partial(measure_month, "table"), *builds) + compare(measure_briefly(tmp_path), *builds)
        assert {each.name for each in costs if each.is_too_high} & regressions == expected, [*map(str, costs)]
