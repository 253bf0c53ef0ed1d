"""The output of a failed test has each command of its sequence."""

import pytest

from tests.features.setup.nodes import folder_nodes
from tests.features.setup.sequences import steps
from tests.features.setup.sequences.owner import Owner
from tests.features.setup.sequences.real_machines import RealMachines
from tests.features.setup.sequences.simulated_machines import SimulatedMachines

SEEDS = [*range(25), *(pytest.param(each, marks=pytest.mark.long) for each in range(25, 1000))]


@pytest.mark.parametrize("seed", SEEDS)
def test_simulated_nodes(tmp_path, monkeypatch, seed):
    machines = SimulatedMachines(tmp_path, monkeypatch, reports_secret_id=seed % 4 > 0)
    steps.run_sequence(Owner(machines, tmp_path, seed), 8)


@pytest.mark.long
@pytest.mark.timeout(3000)
@pytest.mark.parametrize("seed", range(3))
def test_real_nodes(tmp_path, seed):
    with folder_nodes(tmp_path) as hosts:
        steps.run_sequence(Owner(RealMachines(hosts), tmp_path, seed), 4)
