"""Batches of seeds: seeds in the report are not run again, and the summary counts correctly."""

from __future__ import annotations

import json
from pathlib import Path
from typing import Any

import pytest

from tests.faults.simulation.batch import COUNTED, read_report, run_batch, seed_range, summary

pytestmark = pytest.mark.extended


def _line(seed: int, **changes: Any) -> dict[str, Any]:
    line = {
        "seed": seed, "good": True, "meets_floor": True, "violations": [], "nodes": 3, "kinds": {"kill": 2},
        "virtual_s": 1800.0, "cpu_s": 1.0, "commit": "abc", **dict.fromkeys(COUNTED, 7),
    }  # fmt: skip
    return {**line, **changes}


def test_ranges_of_seeds_have_both_ends() -> None:
    assert list(seed_range("3..5")) == [3, 4, 5]


@pytest.mark.parametrize("text", ["3", "5..3", "a..b", "..", "3.."])
def test_an_invalid_range_is_rejected(text: str) -> None:
    with pytest.raises(ValueError):
        seed_range(text)


def test_a_seed_with_a_partial_line_is_run_again(tmp_path: Path) -> None:
    report = tmp_path / "report.jsonl"
    report.write_text(json.dumps(_line(1)) + "\n" + json.dumps(_line(2))[:30])
    assert [line["seed"] for line in read_report(report)] == [1]


def test_seeds_of_the_report_are_not_run_again(tmp_path: Path, capsys: pytest.CaptureFixture[str]) -> None:
    report = tmp_path / "report.jsonl"
    report.write_text("".join(json.dumps(_line(seed)) + "\n" for seed in (1, 2, 9)))
    before = report.read_text()
    assert run_batch(seed_range("1..2"), 1, report)
    assert report.read_text() == before
    assert capsys.readouterr().out.startswith("2 seeds, 0 bad; 2 ")


def test_a_seed_is_run_and_recorded(tmp_path: Path, capsys: pytest.CaptureFixture[str]) -> None:
    report = tmp_path / "report.jsonl"
    report.write_text(json.dumps(_line(1))[:30])
    assert run_batch(seed_range("1..1"), 1, report)
    (line,) = read_report(report)
    assert line["good"] and line["acknowledged"] >= 1000
    assert sum(line["kinds"].values()) == line["faults"]
    assert "1 seeds, 0 bad" in capsys.readouterr().out


def test_failing_seeds_are_reported_and_do_not_count() -> None:
    text = summary([_line(1), _line(2, good=False, violations=["lost: a record"]), _line(3, meets_floor=False)])
    assert "3 seeds, 1 bad; 1 have enough" in text
    assert "bad: 2: ['lost: a record']" in text
    assert "acknowledged 14," in text
    assert "virtual hours: 1.0" in text
