"""The seeds with pipelining producers notice a new replica that lets a producer skip."""

from unittest.mock import patch

import pytest

from storage.producer_state import ProducerState
from tests.faults.simulation.plan import PIPELINING_PRODUCERS
from tests.faults.simulation.power_world import new_world

pytestmark = pytest.mark.extended


def test_batches_are_overtaken_only_without_the_leaders_confirmation():
    with patch.object(ProducerState, "confirm_sequences", return_value=False):
        results = (new_world(seed).run() for seed in PIPELINING_PRODUCERS[:10])
        failed = next(each for each in results if not each.is_good)
    assert "was overtaken" in failed.violations[0]
    assert new_world(failed.seed).run().is_good
