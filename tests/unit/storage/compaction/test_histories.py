"""Logs that are written and compacted in any order, against the model."""

from __future__ import annotations

from typing import Any
from unittest.mock import patch

import pytest

from protocol.records import walk
from storage.compaction import key_map
from storage.compaction.compact import compact
from storage.compaction.job import CompactionJob, CompactionResult
from storage.files import Files
from storage.segment import CLEANED
from tests.support.needs import needs
from tests.unit.storage.compaction.histories import SEEDS, World, begin, crash_anywhere, draw
from tests.unit.storage.compaction.passes import unhurried

pytestmark = pytest.mark.extended


class Twins(World):
    """Runs each pass with both the compiled and the pure Python loops first, which must write the same bytes."""

    def run(self, job: CompactionJob) -> CompactionResult:
        if self.files.crash_at_step is None:
            compiled = outcome(self.files, job)
            with patch.object(key_map, "_native", None):
                assert outcome(self.files, job) == compiled
        return super().run(job)


def outcome(files: Files, job: CompactionJob) -> tuple[list[Any], dict[str, bytes]]:
    """Return the reports of a pass and the files that it writes, and remove the files."""
    reports = [each for each in compact(files, job, unhurried()) if each is not None]
    paths = [f"{job.directory}/{name}" for name in files.list_dir(job.directory) if name.endswith(CLEANED)]
    written = {path: files.read_bytes(path) for path in paths}
    for path in paths:
        files.remove(path)
    return reports, written


@pytest.mark.parametrize("seed", SEEDS)
def test_a_compacted_log_matches_the_model(seed: int) -> None:
    needs(walk.NATIVE, "the C extension (ops/build_native.py)")
    begin(seed, Twins).play(draw(seed))


@pytest.mark.parametrize("is_power_cut", [False, True], ids=["killed", "power cut"])
def test_a_crash_at_any_step_of_a_pass_and_of_the_start_after_it(is_power_cut: bool) -> None:
    assert crash_anywhere(1, is_power_cut=is_power_cut) > 60
