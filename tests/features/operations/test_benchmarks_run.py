"""The benchmarks of many clients, commands, first starts, long requests, syncs and releases run, at a tiny size.

No test needs a server to keep up.
"""

import os
import shutil
import sys
import time

import pytest

from bench import long_requests, starts
from bench.commands import __main__ as commands
from bench.fleet import figures, page, scenarios
from bench.fleet.load import build_clients
from bench.fleet.scenarios import SCENARIOS, Plan, by_figure
from bench.peers import prepare_checkouts
from bench.release.parts import PARTS, Run
from bench.results import Conditions, Results
from bench.synced_writes import disks
from bench.synced_writes.measure import AMPLIFICATION, WRITES, measure_rows
from bench.synced_writes.rows import select_rows
from tests.support.needs import forget_cached, needs, needs_linux, needs_tool

pytestmark = [pytest.mark.long, pytest.mark.xdist_group("fleet")]


@pytest.fixture(scope="module")
def clients(tmp_path_factory):
    needs_linux("the benchmark reads /proc")
    needs_tool(shutil.which("go") is not None, "go")
    return build_clients(tmp_path_factory.mktemp("clients"))


@pytest.mark.parametrize(
    ("scenario", "positive"),
    [
        (figures.STEADY, (figures.CPU, figures.MEMORY, figures.REQUESTS)),
        (figures.STORM, (figures.NEW_CONNECTIONS, figures.STORM_TIME)),
        (figures.RESTARTS, (figures.SLOWEST_PROBE,)),
        (figures.PARTITIONS, (figures.NODE_CPU,)),
        (figures.CORE, (figures.LOOP_CPU,)),
    ],
)
def test_a_scenario_yields_a_table(clients, tmp_path, monkeypatch, scenario, positive):
    monkeypatch.setattr(scenarios, "STEPS", scenarios.STEPS[:2])
    plan = Plan(tmp_path, clients, prepare_checkouts(["control"]), rounds=1, round_s=2, settle_s=0, scale=0.01)
    measured = by_figure(SCENARIOS[scenario](plan))
    for name, column in measured.items():
        assert all(column[figure][0] > 0 for figure in (figures.CONNECTIONS, *positive)), (name, column)
    if scenario == figures.STEADY:
        measured["kafka"] = measured["barnabas"]
    stored = Results(tmp_path / "fleet.json")
    stored.put(scenario, Conditions.now(1, plan.scale), measured)
    [text] = (each.text for each in page.sections(stored) if each.name == f"fleet, {scenario}")
    assert "| connections |" in text


@pytest.mark.parametrize("part", ["start", "commands", "doctor", "operations", "capacity"])
def test_a_part_of_the_comparison_measures_both_releases_and_the_control(tmp_path, part):
    needs_linux("the benchmark reads /proc")
    rows = PARTS[part](Run(tmp_path, prepare_checkouts(["previous"]), 1, 0.01, ["commit 1 offset"]))
    assert rows
    for name, rounds in rows.items():
        assert list(rounds) == ["barnabas", "control", "previous"], name
        assert all(len(values) == 1 and values[0] > 0 for values in rounds.values()), (name, rounds)


def test_a_simulated_volume_keeps_its_data_and_delays_and_counts_each_sync(tmp_path):
    needs(disks.can_simulate_volumes(), "needs root, FUSE and loop devices")
    folder, data = tmp_path / "disk", os.urandom(1 << 20)
    with disks.mounted_volume(folder, disks.VOLUMES[disks.CLOUD]), (folder / "file").open("w+b", buffering=0) as file:
        file.write(data)
        before, began_s = disks.count_writes(folder), time.monotonic()
        for _ in range(100):
            os.pwrite(file.fileno(), data[:4096], 0)
            os.fdatasync(file.fileno())
        assert time.monotonic() - began_s >= 0.1
        assert 100 <= disks.count_writes(folder).operations - before.operations < 200
        forget_cached(file.fileno())
        assert os.pread(file.fileno(), 2 << 20, 0) == data
    assert not folder.is_mount()


def test_each_row_of_synced_writes_has_its_figures(tmp_path):
    needs(disks.can_simulate_volumes(), "needs root, FUSE and loop devices")
    rows = dict(measure_rows(select_rows(["all"]), prepare_checkouts(["none"]), tmp_path, 1, 0.01))
    by_name = {row.name: measured["barnabas"] for row, measured in rows.items()}
    for name, found in by_name.items():
        assert found and all(value > 0 for (value,) in found.values()), (name, found)
    assert by_name["single"][WRITES][0] >= 1000, "each record is synced"
    assert by_name["three-bulk-1"][AMPLIFICATION][0] >= 3, "all three volumes count"


def test_each_long_request_succeeds_and_is_measured(tmp_path):
    longest_ms = long_requests.measure(tmp_path, 0.01, is_durable=False, settle_s=0)
    assert len(longest_ms) == 7 and min(longest_ms.values()) > 0


def test_each_daily_command_does_its_work_and_is_measured(capsys):
    needs_linux("the benchmark reads /proc")
    needs_tool(shutil.which("kcat") is not None, "kcat")
    commands.main(["--peer", "none", "--records", "100", "--topics", "10", "20", "--letters", "10"])
    output = capsys.readouterr().out
    assert all(title in output for title in (*commands.RECORD_ROWS, *commands.TOPIC_ROWS, *commands.LETTER_ROWS))
    assert "growth from 10 to 20" in output and "Peak memory" in output


def test_good_starts_leave_nothing_behind(tmp_path):
    assert starts.count_failures(2, 2, tmp_path, tmp_path / "failures") == 0
    assert list(tmp_path.iterdir()) == []


def test_the_output_of_a_failed_start_is_kept(tmp_path, monkeypatch):
    monkeypatch.setattr(starts, "PROGRAM", (sys.executable, "-c", "raise SystemExit('no luck')"))
    assert starts.count_failures(2, 1, tmp_path, tmp_path / "failures") == 2
    assert [log.read_text() for log in tmp_path.glob("failures/*/*/node.log")] == ["no luck\n"] * 2
    assert all("exit code 1" in file.read_text() for file in tmp_path.glob("failures/*/*/reason.txt"))
