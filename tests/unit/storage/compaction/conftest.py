"""Compaction is tested twice: with the compiled loops, and with their pure Python versions."""

from __future__ import annotations

import pytest

from protocol.records import walk
from tests.support.needs import needs


@pytest.fixture(params=["compiled", "pure"])
def _loops(request: pytest.FixtureRequest, monkeypatch: pytest.MonkeyPatch) -> None:
    if request.param == "pure":
        monkeypatch.setattr("storage.compaction.key_map._native", None)
    else:
        needs(walk.NATIVE, "the C extension (ops/build_native.py)")
