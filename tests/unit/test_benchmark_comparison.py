"""Ratios of servers, their controls, and the verdict of the comparison with the previous release."""

import pytest

from bench import peers
from bench.comparison import Comparison, Ratio, compare, divide, format_report, geometric_mean
from bench.fleet import figures
from bench.pages import ROOT
from bench.release.__main__ import judge, parse_options
from bench.release.parts import list_background_costs


def comparison(ratio, control=1.0, *, error=0.0, control_error=0.0):
    return Comparison(Ratio(ratio, error), Ratio(control, control_error))


def test_drift_that_slows_both_servers_is_no_error():
    assert divide([10, 20, 40], [20, 40, 80]) == (0.5, 0)


def test_rounds_that_disagree_are_an_error():
    assert divide([90, 110], [100, 100]) == pytest.approx((1, 0.1))


def test_work_in_a_single_round_counts():
    assert divide([10, 10, 40], [10, 10, 10]).value == 2


@pytest.mark.parametrize(
    ("ours", "control", "theirs"),
    [([1], [1], [2]), ([0, 0], [0, 0], [1, 1]), ([1, 1], [0, 0], [1, 1]), ([1, 1], [1, 1], [-1, 0])],
)
def test_one_round_or_a_missing_cost_is_neither_published_nor_passed(ours, control, theirs):
    found = compare({"barnabas": ours, "control": control, "previous": theirs}, "previous")
    assert found.format() == "–"
    verdict, code = judge({"row": found})
    assert code == 1 and "No result:\n  row" in verdict


@pytest.mark.parametrize(
    ("found", "expected"),
    [
        (comparison(0.654), "0.65 ± 0.01"),
        (comparison(0.654, 1.02), "0.65 ± 0.02"),
        (comparison(0.654, 0.96), "0.65 ± 0.03"),
        (comparison(0.654, control_error=0.04), "0.65 ± 0.03"),
        (comparison(0.654, error=0.2), "0.7 ± 0.2"),
        (comparison(2.54, 1.04), "2.5 ± 0.2"),
        (comparison(0.654, 1.051), "–"),
        (comparison(0.654, 0.949), "–"),
        (comparison(0.654, control_error=0.051), "–"),
    ],
)
def test_a_ratio_is_published_with_the_precision_of_its_control(found, expected):
    assert found.format() == expected


def test_the_errors_of_rows_shrink_in_their_geometric_mean():
    mean = geometric_mean([comparison(0.25, 1.1, control_error=0.03), comparison(1, 1 / 1.1, control_error=0.04)])
    assert mean.ratio.value == pytest.approx(0.5) and mean.spread == pytest.approx(0.025)


def test_a_mean_has_no_control_unless_every_row_has_one():
    assert geometric_mean([comparison(0.25), Comparison(Ratio(1), None)]).format() == "0.50"


def test_the_report_has_both_builds_over_kafka_the_spread_and_the_mean():
    first = {"barnabas": [51, 51], "control": [50, 50], "kafka": [102, 102], "previous": [68, 68]}
    second = dict.fromkeys(first, (10, 10))
    lines = [" ".join(line.split()) for line in format_report({"a": first, "b": second}, "mean").splitlines()]
    assert lines[0].endswith("barnabas/control barnabas/kafka barnabas/previous previous/kafka control's spread")
    assert lines[1] == "a 51 50 102 68 1.020 0.500 0.750 0.667 2.0 %"
    assert lines[3] == "mean 1.010 0.707 0.866 0.816 1.0 %"


@pytest.mark.parametrize(
    ("found", "title", "code"),
    [
        (comparison(1.07, 1.03), "Worse by more than the noise:\n  row: 1.07 times", 1),
        (comparison(1.5, 1.2), "Worse by more than the noise:\n  row", 1),
        (comparison(1.05, 0.97), "None of the 1", 0),
        (comparison(1.05, error=0.03), "None of the 1", 0),
        (comparison(1.015), "None of the 1", 0),
        (comparison(0.5, 1.1), "None of the 1", 0),
        (comparison(1.15, 1.1), "Too noisy to show a small regression:\n  row", 0),
    ],
)
def test_a_row_is_worse_only_beyond_its_noise(found, title, code):
    verdict, found_code = judge({"row": found})
    assert verdict.startswith(title) and found_code == code


def test_a_part_without_a_result_fails_the_comparison():
    verdict, code = judge({"row": comparison(1)}, ["fleet: a server fell behind"])
    assert code == 1 and "fleet: a server fell behind" in verdict


def test_the_backup_costs_what_a_node_of_the_same_release_saves_without_it():
    columns = {
        name: {figures.CPU: [cpu], figures.WATCHER_CPU: [watcher], figures.MEMORY: [300]}
        for name, cpu, watcher in (
            ("barnabas", 15, 2),
            ("control", 16, 2),
            ("previous", 24, 4),
            ("barnabas without a backup", 11, 1),
            ("previous without a backup", 16, 4),
        )
    }
    rows = list_background_costs(columns)
    assert rows["the backup, % of a core"] == {"barnabas": [3], "control": [4], "previous": [8]}
    assert rows["the backup and the watcher, % of a core"] == {"barnabas": [5], "control": [6], "previous": [12]}


def test_every_comparison_has_a_control(monkeypatch, tmp_path):
    monkeypatch.setattr(peers, "PACKAGES", ())
    monkeypatch.setattr(peers, "build_checkout", lambda _: tmp_path)
    both = {"barnabas": ROOT, "control": ROOT}
    assert peers.prepare_checkouts(["none"]) == {"barnabas": ROOT}
    assert peers.prepare_checkouts(["control"]) == both
    assert peers.prepare_checkouts(["kafka", "previous"]) == both | {"kafka": None, "previous": tmp_path}
    assert list(peers.prepare_checkouts(["/a", "/b"])) == [*both, "peer1", "peer2"]


@pytest.mark.parametrize(
    ("arguments", "message"),
    [
        ("sql", "no part sql"),
        ("--previous kafka", "directory of a checkout"),
        ("--previous /no/such/folder", "not a checkout"),
        ("--rows brotli", "no row has 'brotli'"),
        ("--rounds 1", "at least 2"),
        ("--scale 0", "above 0"),
    ],
)
def test_wrong_options_are_refused_before_anything_runs(capsys, arguments, message):
    with pytest.raises(SystemExit):
        parse_options(arguments.split())
    assert message in capsys.readouterr().err
