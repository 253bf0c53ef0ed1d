"""Every scenario of the benchmark of operations runs at a tiny size. Each checks its own result."""

import pytest

from bench.operations.scenarios import SCENARIOS, measure
from bench.pages import ROOT
from tests.support.needs import needs_linux

pytestmark = pytest.mark.long

ROW_COUNTS = {"topics": 3, "restarts": 3, "compaction": 2, "replica": 2, "tiered": 2}


@pytest.mark.parametrize("checkout", [ROOT, None], ids=["barnabas", "kafka"])
@pytest.mark.parametrize("name", SCENARIOS)
def test_a_scenario_can_be_repeated(tmp_path, name, checkout):
    needs_linux("the benchmark reads /proc")
    rows = measure(SCENARIOS[name]._replace(warm_up=1), {"server": checkout}, 1, 0.01, tmp_path)
    assert len(rows) == ROW_COUNTS.get(name, 1)
    assert all(len(rounds["server"]) == 1 and rounds["server"][0] > 0 for rounds in rows.values()), rows
    assert list(tmp_path.iterdir()) == []
