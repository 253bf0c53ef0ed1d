"""A node is killed while compacted segments replace the originals, between any two renames."""

from __future__ import annotations

import shutil
from pathlib import Path

import pytest

from storage.files import DiskFiles
from tests.kafka.oracle.compaction.comparison import KAFKAS, OURS, TP, Both, Kept, Limits
from tests.kafka.oracle.storage.oracle import KafkaLog

pytestmark = pytest.mark.extended


class Witness(DiskFiles):
    """Copies a file's directory before the file is renamed or deleted."""

    def __init__(self, root: Path) -> None:
        self._root = root
        self.copies: list[Path] = []

    def rename(self, old: str, new: str) -> None:
        self._copy(Path(old).parent)
        super().rename(old, new)

    def remove(self, path: str) -> None:
        self._copy(Path(path).parent)
        super().remove(path)

    def _copy(self, directory: Path) -> None:
        self.copies.append(self._root / str(len(self.copies)) / str(TP))
        shutil.copytree(directory, self.copies[-1])


def test_kafka_recovers_the_same_log_after_an_interrupted_compaction(kafka: KafkaLog, tmp_path: Path) -> None:
    log = Both(kafka, tmp_path, Limits(segment_bytes=1000), goes_on=lambda: OURS)
    for number, is_commit in enumerate((False, True, False)):
        log.write([(b"a", b"%d" % number)], producer_id=7, is_transactional=True)
        log.end_transaction(7, commit=is_commit)
        log.write([(b"b", bytes(100)), (b"%d" % number, bytes(100))])
        log.roll()
    log.files = witness = Witness(tmp_path / "cut-off")
    after = log.clean_alone(OURS)
    log.files = DiskFiles()
    assert {each.segment for each in after} == {0, 8}, "two have become one"

    found = []
    for directory in witness.copies:
        same = directory.with_name("same") / directory.name
        shutil.copytree(directory, same)
        found.append(log.opened(OURS, directory))
        assert found[-1] == log.opened(KAFKAS, same), directory
    assert found[0] != found[-1] == after
    for each in found:
        assert offsets(after) <= offsets(each)


def offsets(kept: list[Kept]) -> set[int]:
    return {record.offset for batch in kept for record in batch.records}
