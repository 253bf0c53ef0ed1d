"""Runs shards, and reports which of them have passed since the previous release."""

import argparse
import os
import subprocess
import sys
import time

from tests import shards
from tests.shards.records import FOLDER, Record, Records
from tests.shards.table import NAMES, list_python_arguments
from tests.support.launcher import ROOT
from tests.support.releases import PREVIOUS_RELEASE


def main():
    parser = argparse.ArgumentParser(description=shards.__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("names", nargs="*", default=NAMES, metavar="SHARD", help=", ".join(NAMES))
    parser.add_argument("--workers", type=int, default=os.cpu_count() + 1, help="the number of pytest processes")
    parser.add_argument("--status", action="store_true", help="show the records instead of running the shards")
    options = parser.parse_args()
    if unknown := [name for name in options.names if name not in NAMES]:
        parser.error(f"unknown shard {', '.join(unknown)}; the shards are {', '.join(NAMES)}")
    if options.status:
        _write(describe_status(options.names, ROOT, PREVIOUS_RELEASE))
        return 0
    return run_shards({name: list_python_arguments(name, options.workers) for name in options.names}, ROOT)


def run_shards(arguments_by_name, root):
    """Runs each shard even if an earlier one has failed, prints a line for each, and returns the exit code."""
    records, summary, exit_code = Records(root), [], 0
    # With CI=true, a test whose tool is missing fails. If it were skipped, the shard would pass without it.
    # Options in PYTEST_ADDOPTS could leave out tests too.
    environment = {**os.environ, "CI": "true", "PYTEST_ADDOPTS": "", "PYTHONDONTWRITEBYTECODE": ""}
    for name, arguments in arguments_by_name.items():
        commit, started_s = records.find_clean_commit(), time.monotonic()
        warning = "" if commit else " (it will not be recorded, because this is not a clean git checkout)"
        _write(f"running the shard {name}{warning}")
        has_passed = subprocess.run([sys.executable, *arguments], cwd=root, env=environment).returncode == 0
        minutes = round((time.monotonic() - started_s) / 60, 1)
        if not has_passed:
            if commit:  # An earlier pass must not hide this failure.
                records.remove(name)
            outcome, exit_code = "FAILED", 1
        elif commit and commit == records.find_clean_commit():
            records.write(name, Record(commit, minutes, os.cpu_count()))
            outcome = f"passed on {commit[:8]}; commit {FOLDER}/{name}.json"
        else:
            outcome = "passed, but is not recorded: the checkout was not one clean commit during the run"
        summary.append(f"{name:<17} {minutes:5.1f} min  {outcome}")
    _write("\n".join(summary))
    return exit_code


def describe_status(names, root, release):
    """Returns a line for each shard, and a last line with those that have not passed since the commit `release`."""
    records, lines, missing = Records(root), [], []
    for name in names:
        if problem := records.describe_problem(name, release):
            missing.append(name)
            lines.append(f"{name:<17} {problem}")
        else:
            record = records.read(name)
            commit = f"{record.commit[:8]} (commits since then: {records.count_later_commits(record)})"
            lines.append(f"{name:<17} passed on {commit}, in {record.minutes} min on {record.cores} cores")
    if missing:
        lines.append(f"NOT passed since the previous release; run: make long SHARDS='{' '.join(missing)}'")
    else:
        lines.append("all of these shards have passed since the previous release")
    return "\n".join(lines)


def _write(text):
    sys.stdout.write(f"{text}\n")
    sys.stdout.flush()
