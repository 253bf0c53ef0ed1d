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
    machines = SimulatedMachines(tmp_path, monkeypatch)
    steps.run_sequence(Owner(machines, tmp_path, seed), 8)


@pytest.mark.long
@pytest.mark.timeout(3000)
@pytest.mark.parametrize("seed", range(3))
def test_real_nodes(tmp_path, seed):
    with folder_nodes(tmp_path) as hosts:
        steps.run_sequence(Owner(RealMachines(hosts), tmp_path, seed), 4)


@pytest.mark.long
@pytest.mark.timeout(3000)
@pytest.mark.parametrize("is_new", [True, False])
def test_real_nodes_reuse_a_number_and_a_path(tmp_path, is_new):
    with folder_nodes(tmp_path) as hosts:
        owner = Owner(RealMachines(hosts), tmp_path, 0, interruption_rate=0)
        steps.found(owner)
        steps.reuse_number(owner, is_new=is_new, is_unregistered=True)
        steps.reuse_path(owner, is_new=is_new)
