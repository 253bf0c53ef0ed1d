"""Recorded observations of real broken clusters lead to exactly the expected findings."""

from __future__ import annotations

from pathlib import Path

import pytest

from tests.features.doctor.broken import OURS, SCENARIOS, is_right
from tests.features.doctor.record import RECORDED
from tests.support.cluster_snapshots import from_json

FILES = sorted(RECORDED.glob("*.json"))


def test_every_broken_cluster_is_recorded() -> None:
    wanted = {name for name, scenario in SCENARIOS.items() if scenario.only in ("", OURS)}
    assert {path.stem.rpartition("-")[0] for path in FILES if path.stem.endswith(f"-{OURS}")} == wanted


@pytest.mark.parametrize("file", FILES, ids=lambda path: path.stem)
def test_doctor_finds_exactly_the_expected_faults(file: Path) -> None:
    name = file.stem.rpartition("-")[0]
    assert is_right(from_json(file.read_bytes()), SCENARIOS[name])
