"""Files that users and other programs leave in log directories harm no log, or are named in an error."""

from __future__ import annotations

import os
from collections.abc import Callable
from pathlib import Path

import pytest

from protocol.ids import TopicPartition, Uuid
from storage.directory import DirectoryError, LogDirectories
from storage.files import DiskFiles
from storage.log_config import LogConfig
from tests.unit.storage.logs import NOW, append, offsets

T0, OTHER = TopicPartition("t", 0), TopicPartition("other", 0)
CONFIG = LogConfig()
FIRST = f"{0:020d}"

HARMLESS = (
    *("t-0/copia.log.swap", "t-0/copia.log.cleaned", "t-0/copia.deleted", "t-0/5.snapshot", "t-0/año.log.swap"),
    *("t-0/99999999999999999999.log", "t-0/٠٠٠٠٠٠٠٠٠٠٠٠٠٠٠٠٠٠٠٠.log", f"t-0/{FIRST}.log.old", "t-0/.DS_Store"),
    *("t-0/20240101.log", "t-0/caf\udce9.swap", "copia.swap", "notes-1", "recovery-point-offset-checkpoint~"),
)


def opened(data: Path) -> LogDirectories:
    made = LogDirectories(DiskFiles(), [str(data)], new_uuid=lambda: Uuid(os.urandom(16)))
    made.open()
    made.load(lambda topic: CONFIG, NOW)
    return made


@pytest.fixture(params=["clean", "killed"])
def data(request: pytest.FixtureRequest, tmp_path: Path) -> Path:
    made = opened(tmp_path / "data")
    for topic_partition in (T0, OTHER):
        log = made.create(topic_partition, Uuid(topic_partition.topic.encode().ljust(16, b"x")), CONFIG, NOW)
        for _ in range(3):
            append(log)
        log.flush(NOW)
    if request.param == "clean":
        made.close(NOW)
    else:
        made.release_locks()
    return tmp_path / "data"


@pytest.mark.parametrize("content", [b"", b"x\n"])
def test_files_of_others_stay_and_harm_nothing(data: Path, content: bytes) -> None:
    for name in HARMLESS:
        (data / name).write_bytes(content)
    (data / f"t-0/{FIRST}.timeindex.cleaned").mkdir()
    (data / f"t-0/{FIRST}.log.swap").mkdir()
    os.symlink("/nowhere", data / "t-0/x.log.swap")
    made = opened(data)
    assert {name: offsets(log) for name, log in made.logs.items()} == {
        name: [(0, 0), (1, 1), (2, 2)] for name in (T0, OTHER)
    }
    made.close(NOW)
    assert all((data / name).read_bytes() == content for name in HARMLESS)


def replaced_by_a_directory(name: str) -> Callable[[Path], None]:
    def replace(data: Path) -> None:
        (data / name).unlink(missing_ok=True)
        (data / name).mkdir()

    return replace


@pytest.mark.parametrize("name", [f"t-0/{FIRST}.log", f"t-0/{7:020d}.log", "t-0/partition.metadata"])
def test_a_directory_in_place_of_a_file_keeps_one_log_closed(data: Path, name: str) -> None:
    replaced_by_a_directory(name)(data)
    made = opened(data)
    assert list(made.logs) == [OTHER]
    assert f"{data}/{name} is in the way: Is a directory" in str(made.corrupt[T0])


def test_a_damaged_replacement_of_segments_takes_no_place(data: Path) -> None:
    swap = data / f"t-0/{FIRST}.log.swap"
    swap.write_bytes(b"no batches at all")
    made = opened(data)
    assert list(made.logs) == [OTHER]
    assert f"{FIRST}.log.swap at position 0" in str(made.corrupt[T0])
    made.release_locks()
    swap.unlink()
    assert offsets(opened(data).logs[T0]) == [(0, 0), (1, 1), (2, 2)]


@pytest.mark.parametrize(
    "name", ["recovery-point-offset-checkpoint", "replication-offset-checkpoint", ".kafka_cleanshutdown", ".lock"]
)
def test_a_directory_in_place_of_a_file_of_all_logs_is_named(data: Path, name: str) -> None:
    replaced_by_a_directory(name)(data)
    with pytest.raises(DirectoryError, match=f"Is a directory: '{data}/{name}'"):
        opened(data)


def test_a_file_in_place_of_a_log(data: Path) -> None:
    (data / "new-0").write_text("mine")
    made = opened(data)
    job = made.begin_create(TopicPartition("new", 0), Uuid(b"n" * 16), CONFIG, NOW)
    job.run()
    assert made.loaded(job) is None
    assert f"{data}/new-0 is in the way: File exists" in str(made.corrupt[TopicPartition("new", 0)])
    assert len(made.online) == 1
    assert (data / "new-0").read_text() == "mine"
