"""The fleet benchmark publishes only rounds in which the servers kept up, and its pages show what is stored."""

import json
import math
import shutil
from contextlib import nullcontext
from types import SimpleNamespace

import pytest

from bench import starts
from bench.fleet import figures, page, scenarios
from bench.fleet.__main__ import parse_options, publish
from bench.fleet.load import Load, NotMeasuredError, Report
from bench.fleet.rounds import Round, Target, find_shortfalls, is_warm
from bench.fleet.scenarios import Plan, by_figure, select_publishable
from bench.pages import NOT_MEASURED, ROOT, Section
from bench.results import Conditions, Results

CONDITIONS = Conditions("2026-01-01 00:00", "abc", 3, 1, "3.11", "4.4.0", 2, 0.1)
KEPT_UP = {"bytes in": 50e6, "read due": 3000, "read done": 2990, "bulk read due": 150_000, "bulk read done": 149_700}
BEHIND = Round({}, ["1 failed writes"])
WITHOUT_BACKUP = Target(SimpleNamespace(has_backup=False), None)


def report_with(counts, latencies):
    usual = {kind: {"p99_ms": 100, "max_ms": 1500} for kind in ("write", "probe", "read", "OffsetCommit")}
    fields = {"seconds": 10, "connections": 1800, "counts": KEPT_UP | counts, "latencies": usual | latencies}
    return Report.parse(json.dumps(fields))


@pytest.mark.parametrize(
    ("counts", "latencies", "expected"),
    [
        ({}, {}, []),
        ({"bytes in": 41.5e6}, {}, ["only 83% of the bytes to write were done"]),
        ({"read done": 0}, {}, ["only 0% of the small records to read were done"]),
        ({"bulk read done": 100_000}, {}, ["only 67% of the bulk records to read were done"]),
        ({"failed commits": 2, "assignments": 3}, {}, ["2 failed commits", "3 assignments"]),
        ({}, {"bulk read": {"p99_ms": 2900}}, ["the p99 of a bulk read was 2900 ms"]),
        ({}, {"write": {"waiting_ms": 9000}}, ["a write still waited after 9000 ms"]),
        ({}, {"OffsetCommit": {}}, ["no commit was answered"]),
    ],
)
def test_each_sign_of_falling_behind_is_named(counts, latencies, expected):
    assert find_shortfalls(Load(), report_with(counts, latencies)) == expected


def test_a_backup_must_keep_up_too():
    found = [find_shortfalls(Load(), report_with({}, {}), age_s) for age_s in (6, 40, math.inf)]
    assert found == [[], ["the backup was 40 s old"], ["the backup did not work"]]


@pytest.mark.parametrize(
    ("cpu", "compilers", "shortfalls", "expected"),
    [
        ((90, 50, 50, 50, 51, 49, 50), 3, [], True),
        ((90, 50, 50, 50, 51, 49, 50), 30, [], False),
        ((90, 80, 70, 60, 55, 50, 45), 3, [], False),
        ((90, 50, 50, 50, 51, 49, 50), 3, ["1 failed writes"], False),
        ((50, 50), 3, [], False),
    ],
)
def test_a_jvm_is_warm_once_it_keeps_up_and_neither_compiles_nor_improves(cpu, compilers, shortfalls, expected):
    rounds = [Round({figures.CPU: each, figures.COMPILER_CPU: compilers}, shortfalls) for each in cpu]
    assert is_warm(rounds) is expected


def round_with(**values):
    names = (*figures.UNITS, figures.PARTITION_COUNT, figures.CONNECTIONS)
    return Round(dict.fromkeys(names, 1) | {getattr(figures, name.upper()): each for name, each in values.items()})


@pytest.mark.parametrize("server", ["barnabas", "kafka"])
def test_one_round_in_which_either_server_fell_behind_spoils_the_comparison(server):
    columns = {"barnabas": [round_with()] * 3, "kafka": [round_with()] * 3}
    assert select_publishable(figures.STEADY, columns) == columns
    with pytest.raises(NotMeasuredError, match=f"{server}: 1 failed writes"):
        select_publishable(figures.STEADY, columns | {server: [round_with(), BEHIND]})


def test_the_steps_end_with_the_first_round_that_is_not_sustained(monkeypatch, tmp_path):
    rounds = iter([*[round_with()] * 4, round_with()._replace(shortfalls=["1 failed writes"])])
    monkeypatch.setattr(scenarios, "_running", lambda *_: nullcontext({"barnabas": WITHOUT_BACKUP}))
    monkeypatch.setattr(scenarios, "measure_round", lambda *_: {"barnabas": next(rounds)})
    columns = scenarios.core(Plan(tmp_path, tmp_path, round_s=0))
    assert {name: len(each) for name, each in columns.items()} == {"step 1": 3, "step 2": 2}
    assert list(select_publishable(figures.CORE, columns)) == ["step 1"]
    with pytest.raises(NotMeasuredError):
        select_publishable(figures.CORE, {"step 1": [BEHIND]})


@pytest.fixture
def stored(tmp_path):
    return Results(tmp_path / "fleet.json")


def texts_of(results):
    return {section.name: " ".join(section.text.split()) for section in page.sections(results)}


def test_a_scenario_is_published_without_the_others(stored, tmp_path):
    assert set(texts_of(stored).values()) == {NOT_MEASURED}
    ours = [round_with(cpu=each, connections=930, partition_count=2000) for each in (30, 40, 90)]
    stored.put(figures.STEADY, CONDITIONS, by_figure({"barnabas": ours, "kafka": [round_with(cpu=80)]}))
    texts = texts_of(stored)
    steady = texts.pop("fleet, steady")
    assert "| | unit | Barnabas | Apache Kafka 4.4.0 | ratio |" in steady
    assert "| CPU time of all processes | % of a core | 40 (30–90) | 80 (80–80) | 0.50 |" in steady
    assert set(texts.values()) == {NOT_MEASURED}
    for section in page.sections(stored):
        (tmp_path / section.page).parent.mkdir(parents=True, exist_ok=True)
        shutil.copy(ROOT / section.page, tmp_path / section.page)
        assert section.text in section.applied(tmp_path)


def columns_with_control(**of_control):
    values = {"barnabas": {"cpu": 30, "write_p99": 10}, "kafka": {"cpu": 50, "write_p99": 40}}
    values["control"] = values["barnabas"] | of_control
    return {server: [round_with(**each)] * 3 for server, each in values.items()}


def test_a_figure_whose_control_fails_gets_no_ratio_and_such_a_p99_no_line(stored):
    stored.put(figures.STEADY, CONDITIONS, by_figure(columns_with_control(cpu=31, write_p99=12, write_p50=2)))
    steady = texts_of(stored)["fleet, steady"]
    assert "| 30 (30–30) | 50 (50–50) | 0.60 ± 0.02 |" in steady
    assert "| write, p50 | ms | 1 (1–1) | 1 (1–1) | – |" in steady
    assert "| write, p99 |" not in steady
    assert "| commit, p99 |" in steady
    assert "too noisy to compare: write, p50; write, p99." in steady


def test_a_run_whose_control_of_cpu_time_fails_is_not_stored(monkeypatch, tmp_path):
    monkeypatch.setattr(page, "DATA", tmp_path / "fleet.json")
    monkeypatch.setattr(Section, "write", lambda _: None)
    with pytest.raises(NotMeasuredError, match=r"spread of CPU time is 6\.2 %"):
        publish(figures.STEADY, CONDITIONS, columns_with_control(cpu=32))
    assert not page.DATA.exists()
    publish(figures.STEADY, CONDITIONS, columns_with_control(cpu=31))
    assert figures.STEADY in Results(page.DATA)


def test_the_sizing_rule_follows_the_largest_step_within_one_core(stored):
    fixed = {"partition_count": 2000, "requests": 1500}
    steps = {
        f"step {number}": [round_with(cpu=cpu, connections=connections, written=mb, read=3 * mb, **fixed)]
        for number, (cpu, connections, mb) in enumerate(((60, 1821, 5), (95, 3021, 10.1), (120, 3021, 20)), 1)
    }
    stored.put(figures.CORE, CONDITIONS, by_figure(steps))
    texts = texts_of(stored)
    core, sizing = (" ".join(texts[name].split()) for name in ("fleet, core", "sizing"))
    assert "2,000 partitions, 3,000 connections, 1,500 requests per second, 10 MB/s in and 30 MB/s out" in core
    assert "the load of step 2. Step 4 was not sustained" in core
    assert "2,000 partitions, 2,000 connections, 1,000 requests per second, 6.7 MB/s in and 20 MB/s out" in sizing


@pytest.mark.parametrize(("with_backup", "expected"), [(21.5, "takes 1.5 % of a core"), (19, "below the noise")])
def test_the_cost_of_the_backup_is_a_difference(stored, with_backup, expected):
    columns = {figures.WITH_BACKUP: [round_with(cpu=with_backup)], figures.WITHOUT_BACKUP: [round_with(cpu=20)]}
    stored.put(figures.PARTITIONS, CONDITIONS, by_figure(columns))
    assert expected in texts_of(stored)["fleet, partitions"]


@pytest.mark.parametrize(
    ("arguments", "message"),
    [
        ("--write --scale 0.1", "--write needs"),
        ("--write --peer none", "--write needs"),
        ("--peer /no/such/barnabas", "not a checkout of Barnabas"),
        ("stormy", "no scenario stormy"),
    ],
)
def test_wrong_options_are_refused_before_anything_runs(capsys, arguments, message):
    with pytest.raises(SystemExit):
        parse_options(arguments.split())
    assert message in capsys.readouterr().err


@pytest.mark.parametrize(("failed", "expected"), [(0, "none"), (3, "3")])
def test_the_page_states_how_many_starts_failed(stored, failed, expected):
    assert starts.section(stored).text == NOT_MEASURED
    stored.put(starts.ROW, CONDITIONS, {"barnabas": {"starts": [1000], "jobs": [4], "failed": [failed]}})
    assert f"Of 1,000 starts, {expected} failed." in starts.section(stored).text
