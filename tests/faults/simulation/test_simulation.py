"""A short fixed set of simulated clusters, and the simulator's guarantees: runs repeat, planted bugs are caught."""

from __future__ import annotations

import os
import re
import subprocess
import sys
from collections import Counter
from pathlib import Path

import pytest

from tests.faults.simulation.faults import ALL
from tests.faults.simulation.planted import PLANTED
from tests.faults.simulation.power_world import new_world
from tests.faults.simulation.recovery_faults import RecoveryFaults
from tests.faults.simulation.seeds import CAUGHT_BY, REGRESSIONS, SHORT, catch
from tests.faults.simulation.world import World

ROOT = Path(__file__).parents[3]

pytestmark = [
    # A coroutine that nobody awaits is work that is lost. It is noticed when its memory is freed, where an exception
    # reaches nobody but pytest, which makes a warning of it.
    pytest.mark.filterwarnings("error:coroutine .* was never awaited:RuntimeWarning"),
    pytest.mark.filterwarnings("error:(?s).*was never awaited:pytest.PytestUnraisableExceptionWarning"),
]

QUICK = (4, 2003725, 3000001)
SEEDS = [
    *QUICK,
    *(pytest.param(each, marks=pytest.mark.extended) for each in SHORT if each not in QUICK),
    *(pytest.param(each, marks=pytest.mark.long) for each in REGRESSIONS),
]


@pytest.mark.parametrize("seed", SEEDS)
def test_promises_are_kept_whatever_goes_wrong(seed: int) -> None:
    result = new_world(seed).run()
    assert result.is_good, result.violations
    assert result.meets_floor() or result.nodes == 1, result.counts


@pytest.mark.extended
def test_same_seed_same_trace_whatever_the_order_of_hashes() -> None:
    traces: Counter[str] = Counter()
    for hash_seed in ("1", "2"):
        output = subprocess.run(
            [sys.executable, "-m", "tests.faults.simulation", str(SHORT[0])],
            cwd=ROOT,
            env={**os.environ, "PYTHONHASHSEED": hash_seed},
            check=True,
            capture_output=True,
            text=True,
        ).stdout
        found = re.search(r"trace (\w+)", output)
        assert found is not None, output
        traces[found[1]] += 1
    assert list(traces.values()) == [2]


@pytest.mark.long
def test_other_seed_other_trace() -> None:
    assert World(SHORT[1]).run().trace != World(SHORT[2]).run().trace


@pytest.mark.extended
def test_every_fault_can_strike() -> None:
    assert all(callable(getattr(RecoveryFaults, f"_{kind}")) for kind in ALL)


@pytest.mark.extended
def test_every_planted_bug_has_a_seed() -> None:
    assert set(CAUGHT_BY) == set(PLANTED)


# These tests check the checkers, which rarely change. `make sim` and `make long` plant all bugs.
ALWAYS_PLANTED = ("ack-before-isr", "no-truncation", "sequence-not-checked", "dead-letters-dropped")


@pytest.mark.extended
@pytest.mark.parametrize(
    "name", [pytest.param(each, marks=() if each in ALWAYS_PLANTED else pytest.mark.long) for each in PLANTED]
)
def test_planted_bugs_are_caught(name: str) -> None:
    assert catch(name) is not None, PLANTED[name].breaks
