"""No application fares worse on the current code than on the previous release."""

import pytest

from tests.faults.client_events.comparison.cells import GROUP_COUNT, REGRESSIONS, choose_groups
from tests.faults.client_events.comparison.compare import compare
from tests.support.launcher import ROOT
from tests.support.releases import PREVIOUS_RELEASE, build_checkout

# Each test already keeps two cores busy, so they run one after another.
pytestmark = [pytest.mark.extended, pytest.mark.timeout(2400), pytest.mark.xdist_group("releases")]


def check(cells, directory):
    regressions = compare(cells, build_checkout(PREVIOUS_RELEASE), ROOT, directory)
    assert not regressions, "\n".join([*regressions, f"The logs are in {directory}."])


def test_the_cells_of_earlier_regressions_are_no_worse_than_on_the_previous_release(tmp_path):
    check(REGRESSIONS, tmp_path)


@pytest.mark.long
@pytest.mark.parametrize("group", range(GROUP_COUNT))
def test_no_cell_is_worse_than_on_the_previous_release(tmp_path, group):
    check(choose_groups()[group], tmp_path)
