"""A few clusters of real nodes, broken in this run."""

from __future__ import annotations

from pathlib import Path

import pytest

from tests.features.doctor.broken import OURS, broken, is_right, seen


@pytest.mark.parametrize("name", ["client-without-tls", "transaction-hangs"])
def test_doctor_finds_the_faults_of_a_real_cluster(name: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("admin.diagnosis.open_transactions.OPEN_FOR_MS", 0)
    with broken(OURS, name, tmp_path) as (site, scenario):
        assert is_right(seen(site, scenario), scenario)
