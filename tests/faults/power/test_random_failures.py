"""Seeds of the simulator with power failures, and planted bugs that they must catch."""

from unittest.mock import patch

import pytest

from broker.coordinator.groups.lost_offsets import LostOffsets
from broker.coordinator.transactions.open_transactions import OpenTransactions
from broker.coordinator.transactions.partition_checks import PartitionChecks
from broker.node.run_state import RunStateFile
from storage.producer_state import ProducerState
from tests.faults.simulation.plan import POWER
from tests.faults.simulation.power_world import MODES, PowerWorld

pytestmark = pytest.mark.extended

PLANTED = {
    "offsets stay": (LostOffsets, "correct", lambda _, topic, partition, stored: stored),
    "transactions stay open": (OpenTransactions, "_add", lambda *_: None),
    "transactions are not synced": (PartitionChecks, "needs_sync", lambda *_: False),
    "a crash has no proof": (RunStateFile, "_page_cache_id", lambda *_: None),
    "sequences may not skip": (ProducerState, "_may_skip", lambda *_: False),
}


@pytest.mark.parametrize("seed", POWER[: 2 * len(MODES)])
def test_a_failure_costs_no_more_than_the_manual_says(seed):
    result = PowerWorld(seed).run()
    assert result.is_good, result.violations
    assert result.meets_floor(), result.counts


@pytest.mark.parametrize("name", PLANTED)
def test_planted_bugs_are_caught(name):
    with patch.object(*PLANTED[name]):
        assert not all(PowerWorld(seed).run().is_good for seed in POWER[1:100:2])
