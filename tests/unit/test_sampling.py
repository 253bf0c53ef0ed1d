"""The sample of `make test`, as pytest runs it in a small project."""

import os
import re
import subprocess
import sys

import pytest

from tests.support.marks import is_deselected
from tests.support.node import ROOT
from tests.support.sampling import EXAMPLES_MAX, GUARD_TESTS
from tests.support.waiting import DEADLINE_S

HEADER = """
import os, pytest

def note(text):
    with open(os.environ["CALLS"], "a") as calls:
        print(text, file=calls)
"""
CORE = """
from hypothesis import given, settings, stateful, strategies

@pytest.mark.parametrize("seed", range(50))
def test_seeds(seed): note(f"seeds {seed}")

@pytest.mark.parametrize("seed", [0, *(pytest.param(each, marks=pytest.mark.long) for each in range(1, 50))])
def test_marked(seed): note(f"marked {seed}")

class TestOne:
    def test_method(self): note("method 1")

class TestTwo:
    def test_method(self): note("method 2")

@settings(max_examples=30, deadline=None)
@given(strategies.integers())
def test_examples(number): note(f"example {number}")

class Machine(stateful.RuleBasedStateMachine):
    @stateful.rule(number=strategies.integers())
    def step(self, number): pass

    def teardown(self): note("history")

TestMachine = Machine.TestCase
TestMachine.settings = settings(max_examples=30, stateful_step_count=2, deadline=None)
"""
COMMAND = "\n".join(f"def test_{each}(): note('command {each}')" for each in "edcba")
GUARD = """
@pytest.mark.parametrize("condition", "abc")
def test_conditions(condition): note(f"condition {condition}")

@pytest.mark.parametrize("seed", range(5))
def test_random(seed): note(f"random {seed}")
"""


def run_pytest(project, *options):
    """Returns the notes of all calls of test functions."""
    calls = project / "calls"
    calls.write_text("")
    plugins = ("-p", "tests.support.sampling", "-p", "xdist.plugin", "--import-mode=importlib")
    done = subprocess.run(
        [sys.executable, "-P", "-m", "pytest", *plugins, "-m", "not long", *options],
        cwd=project,
        env={**os.environ, "CALLS": str(calls), "PYTHONPATH": str(ROOT), "PYTEST_DISABLE_PLUGIN_AUTOLOAD": "1"},
        capture_output=True,
        text=True,
        timeout=DEADLINE_S,
    )
    assert done.returncode == 0, done.stdout + done.stderr
    return sorted(calls.read_text().splitlines())


def select(calls, word):
    return [each.partition(" ")[2] for each in calls if each.startswith(word)]


@pytest.fixture
def project(tmp_path):
    (tmp_path / "pytest.ini").write_text("[pytest]\nmarkers = long")
    sources = {"tests/unit/raft/test_a.py": CORE, "tests/unit/commands/test_b.py": COMMAND, GUARD_TESTS[0]: GUARD}
    for path, source in sources.items():
        (tmp_path / path).parent.mkdir(parents=True)
        (tmp_path / path).write_text(HEADER + source)
    return tmp_path


@pytest.mark.extended
def test_the_sample_has_a_case_of_each_function_and_all_conditions_of_guards_and_is_always_the_same(project):
    calls = run_pytest(project, "--sample")
    assert len(select(calls, "seeds")) == 1
    assert select(calls, "marked") == ["0"]
    assert select(calls, "method") == ["1", "2"]
    assert len(select(calls, "example")) == EXAMPLES_MAX
    assert 0 < len(select(calls, "history")) < 30
    assert select(calls, "command") == ["a", "b", "c", "d", "e"]
    assert select(calls, "condition") == ["a", "b", "c"]
    assert len(select(calls, "random")) == 1
    assert run_pytest(project, "--sample", "-n", "2", "--dist", "loadgroup") == calls


@pytest.mark.extended
def test_without_the_option_all_tests_run(project):
    calls = run_pytest(project)
    assert [len(select(calls, word)) for word in ("seeds", "example", "command")] == [50, 30, 5]
    assert len(select(calls, "history")) >= 30


def test_make_test_runs_the_tests_of_each_guard_in_the_table_of_evidence():
    table = (ROOT / "tests/faults/mutation/README.md").read_text()
    paths = {f"tests/unit/{each}" for each in re.findall(r"`([\w/]+/test_\w+\.py)`", table)}
    assert paths
    assert [each for each in paths if not each.startswith(GUARD_TESTS)] == []
    paths |= {each for each in GUARD_TESTS if not (ROOT / each).is_dir()}
    assert [each for each in paths if is_deselected((ROOT / each).read_text(), "not extended and not long")] == []
