"""The parts of `.ci/run` that the workflow runs side by side add up to `make check test-all`."""

import re
import shlex
import shutil
import subprocess
import sys
from collections import Counter

import pytest
import yaml

from tests.support.launcher import ROOT
from tests.support.needs import needs_tool
from tests.support.waiting import DEADLINE_S

pytestmark = pytest.mark.extended

FOLDERS = ("tests", "tests/new", "tests/faults", "tests/features", "tests/features/new", "tests/unit", "tests/unit/new")
TESTS = """
import pytest

def test_unmarked(): pass

@pytest.mark.extended
def test_extended(): pass

@pytest.mark.extended
@pytest.mark.long
def test_long(): pass
"""
CONFIGURATION = """
[pytest]
testpaths = tests
addopts = --import-mode=importlib
markers =
    long
    extended
"""
LIST_TESTS = f"""
case "$*" in *--sample*) echo "the imports of make test" >> checks.log; exit ;; esac
exec {shlex.quote(sys.executable)} -m pytest -p xdist.plugin "$@" --collect-only -q >> tests.log
"""


def write_script(path, text):
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_text(f"#!/bin/sh\n{text}\n")
    path.chmod(0o755)


@pytest.fixture
def project(tmp_path):
    """The real script and Makefile with a few tests. Its tools only record their calls, and it can install nothing."""
    needs_tool(shutil.which("make") is not None, "make")
    shutil.copytree(ROOT / ".ci", tmp_path / ".ci")
    shutil.copy(ROOT / "Makefile", tmp_path)
    (tmp_path / "pytest.ini").write_text(CONFIGURATION)
    for folder in FOLDERS:
        (tmp_path / folder).mkdir(parents=True, exist_ok=True)
        (tmp_path / folder / "test_one.py").write_text(TESTS)

    needed = re.findall(r"(?m)^need (\S+)", (ROOT / ".ci/run").read_text())
    for name in (*needed, "git"):
        write_script(tmp_path / "bin" / name, "")
    for name in ("bash", "dirname", "tail"):
        (tmp_path / "bin" / name).symlink_to(shutil.which(name))
    write_script(tmp_path / "bin/make", f'exec {shlex.quote(shutil.which("make"))} -o setup -o setup-test "$@"')
    for name in ("ruff", "mypy", "lint-imports"):
        write_script(tmp_path / ".venv/bin" / name, f'echo {name} "$@" >> checks.log')
    write_script(tmp_path / ".venv/bin/pytest", LIST_TESTS)
    return tmp_path


def run_in(project, *command):
    environment = {"PATH": str(project / "bin"), "WORKERS": "2", "PYTEST_DISABLE_PLUGIN_AUTOLOAD": "1"}
    return subprocess.run(command, cwd=project, env=environment, capture_output=True, text=True, timeout=DEADLINE_S)


def count_steps(project, *command):
    """Returns how often a command runs each check and each test."""
    checks, tests = project / "checks.log", project / "tests.log"
    checks.write_text("")
    tests.write_text("")
    done = run_in(project, *command)
    assert done.returncode == 0, done.stdout + done.stderr + tests.read_text()
    selected = [line for line in tests.read_text().splitlines() if "::" in line]
    return Counter([*checks.read_text().splitlines(), *selected])


def test_the_parts_of_the_workflow_run_each_check_and_each_test_once(project):
    expected = count_steps(project, "make", "check", "test-all")
    tests = {f"{folder}/test_one.py::{test}": 1 for folder in FOLDERS for test in ("test_unmarked", "test_extended")}
    assert {step: count for step, count in expected.items() if "::" in step} == tests
    assert expected["mypy"] == 1
    expected["the imports of make test"] = 1

    workflow = yaml.safe_load((ROOT / ".github/workflows/linux.yml").read_text())
    together = Counter()
    for part in workflow["jobs"]["test"]["strategy"]["matrix"]["part"]:
        together += count_steps(project, "make", "ci", f"PART={part}")
    assert together == expected
    assert count_steps(project, "make", "ci") == expected


@pytest.mark.parametrize("arguments", [["units"], ["unit", "rest"]])
def test_an_unknown_part_is_refused(project, arguments):
    done = run_in(project, ".ci/run", *arguments)
    assert done.returncode == 2
    assert f"unknown part '{' '.join(arguments)}'" in done.stderr
