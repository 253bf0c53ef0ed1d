"""The shards contain every long test once, CI runs all of them, and only a pass on a clean commit is recorded."""

import os
import shutil
import subprocess
import sys
from collections import Counter

import pytest
import yaml

from tests.packaging.programs import commit_all, run
from tests.shards.records import Record, Records
from tests.shards.runner import describe_status, run_shards
from tests.shards.table import DOCKER_SHARDS, LONG_SHARDS, NAMES, PROGRAM_SHARDS
from tests.support.launcher import ROOT
from tests.support.needs import needs
from tests.support.waiting import DEADLINE_S

PATHS = {path for shards in (LONG_SHARDS, DOCKER_SHARDS) for paths in shards.values() for path in paths}
TESTS = """
import pytest

def test_unmarked(): pass

@pytest.mark.extended
@pytest.mark.long
def test_long(): pass

@pytest.mark.long
@pytest.mark.docker
def test_docker(): pass
"""
COLLECT_EACH_SHARD = """
import pytest
from tests.shards.table import DOCKER_SHARDS, LONG_SHARDS, select_tests

for name in [*LONG_SHARDS, *DOCKER_SHARDS]:
    assert pytest.main(["--collect-only", "-q", "--import-mode=importlib", *select_tests(name)]) == 0, name
"""
PASSES, FAILS = ["-c", "pass"], ["-c", "raise SystemExit(3)"]


def test_the_paths_exist_and_the_names_are_unique():
    assert [path for path in PATHS if not (ROOT / path).exists()] == []
    assert len(set(NAMES)) == len(NAMES)


@pytest.mark.extended
def test_pytest_selects_each_long_test_in_exactly_one_shard(tmp_path):
    """The project here has a file at each path of the table, beside it, and in a new folder below it."""
    files = {path for path in PATHS if path.endswith(".py")}
    for folder in {path.rpartition("/")[0] if path in files else path for path in PATHS}:
        files |= {f"{folder}/test_new.py", f"{folder}/new/test_new.py"}
    for file in files:
        (tmp_path / file).parent.mkdir(parents=True, exist_ok=True)
        (tmp_path / file).write_text(TESTS)
    (tmp_path / "pytest.ini").write_text("[pytest]\naddopts = -m 'not long'\nmarkers =\n long\n extended\n docker")
    done = subprocess.run(
        [sys.executable, "-P", "-c", COLLECT_EACH_SHARD],
        cwd=tmp_path,
        env={**os.environ, "PYTHONPATH": str(ROOT), "PYTEST_DISABLE_PLUGIN_AUTOLOAD": "1", "PYTEST_ADDOPTS": ""},
        capture_output=True,
        text=True,
        timeout=DEADLINE_S,
    )
    assert done.returncode == 0, done.stdout + done.stderr
    selected = Counter(line for line in done.stdout.splitlines() if "::" in line)
    assert selected == {f"{file}::{test}": 1 for file in files for test in ("test_long", "test_docker")}


def test_the_workflow_runs_every_shard_and_gives_docker_to_those_that_need_it():
    jobs = yaml.safe_load((ROOT / ".github/workflows/long.yml").read_text())["jobs"]
    shards = {"container" in job: job["strategy"]["matrix"]["shard"] for job in jobs.values()}
    assert shards == {True: [*LONG_SHARDS, *PROGRAM_SHARDS], False: [*DOCKER_SHARDS]}


@pytest.fixture
def clone(tmp_path):
    needs(shutil.which("git") is not None, "git")
    commit_change(tmp_path, "first")
    return tmp_path


def commit_change(clone, text):
    (clone / "source.py").write_text(f"# {text}\n")
    return commit_all(clone)


def test_a_failed_shard_loses_its_record_and_the_later_shards_still_run(clone):
    records = Records(clone)
    assert run_shards({"one": PASSES}, clone) == 0
    commit = commit_all(clone)
    assert records.read("one") is not None
    assert run_shards({"one": FAILS, "two": PASSES}, clone) == 1
    assert records.read("one") is None
    assert records.read("two").commit == commit


def test_a_shard_cannot_pass_by_leaving_out_tests(clone, monkeypatch):
    monkeypatch.delenv("CI", raising=False)
    monkeypatch.setenv("PYTEST_ADDOPTS", "-k one")
    check = "import os; assert (os.environ['CI'], os.environ['PYTEST_ADDOPTS']) == ('true', '')"
    assert run_shards({"one": ["-c", check]}, clone) == 0


def test_a_pass_is_not_recorded_if_a_file_is_modified_during_or_before_the_run(clone, capsys):
    modifies = ["-c", "open('source.py', 'w').close()"]
    assert run_shards({"during": modifies, "before": PASSES}, clone) == 0
    assert [Records(clone).read(name) for name in ("during", "before")] == [None, None]
    assert capsys.readouterr().out.count("passed, but is not recorded") == 2


def test_only_a_pass_after_the_release_and_in_this_history_counts(clone):
    commits = {name: commit_change(clone, name) for name in ("older", "release", "newer", "dropped")}
    run("git", "reset", "--hard", commits["newer"], cwd=clone)
    commit_change(clone, "last")
    for name, commit in {**commits, "unknown": "1" * 40}.items():
        Records(clone).write(name, Record(commit, 19.5, 2))
    status = describe_status([*commits, "unknown", "never"], clone, commits["release"])
    assert status.endswith("make long SHARDS='older release dropped unknown never'")
    assert f"passed on {commits['newer'][:8]} (commits since then: 1), in 19.5 min on 2 cores" in status
    assert "NOT passed" not in describe_status(["newer"], clone, commits["release"])
    assert "NOT passed" in describe_status(["newer"], clone, "2" * 40)
