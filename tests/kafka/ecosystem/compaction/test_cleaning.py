"""The compaction check detects a log that was not compacted."""

from __future__ import annotations

from collections.abc import Sequence
from pathlib import Path

import pytest

from protocol.ids import TopicPartition
from protocol.records.builder import build_batch
from protocol.records.record import Record
from storage.checkpoints import CLEANER_OFFSET_CHECKPOINT, encode_offsets
from tests.kafka.ecosystem.compaction.cleaning import missing_offsets

pytestmark = pytest.mark.extended

PARTITION = TopicPartition("settings", 0)


def write_log(data: Path, records: Sequence[tuple[int, bytes]], cleaned_to: int) -> None:
    """`records`: offsets and keys."""
    folder = data / str(PARTITION)
    folder.mkdir()
    batches = [build_batch([Record(offset, 0, key, b"")]) for offset, key in records]
    (folder / f"{records[0][0]:020}.log").write_bytes(b"".join(batches))
    (data / CLEANER_OFFSET_CHECKPOINT).write_bytes(encode_offsets({PARTITION: cleaned_to}))


def test_removed_records_are_counted_from_the_log_start_to_the_checkpoint(tmp_path: Path) -> None:
    write_log(tmp_path, [(10, b"a"), (14, b"b"), (16, b"a"), (17, b"a")], cleaned_to=16)
    assert missing_offsets(tmp_path, PARTITION) == 4


def test_a_checkpoint_without_compaction_is_detected(tmp_path: Path) -> None:
    write_log(tmp_path, [(0, b"a"), (1, b"b"), (2, b"a")], cleaned_to=3)
    with pytest.raises(AssertionError, match="more than once"):
        missing_offsets(tmp_path, PARTITION)
