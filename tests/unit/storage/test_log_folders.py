"""Users' folders and files in a log directory stay untouched, regardless of their names."""

from __future__ import annotations

import errno

import pytest

from protocol.ids import TopicPartition, Uuid
from storage.directory import DirectoryError
from storage.failures import CorruptLogError, ForeignFolderError
from storage.files import DiskFiles
from storage.log_folders import describe_foreign, foreign_names, has_log_files, remove_log_folder
from tests.unit.storage.logs import NOW, append
from tests.unit.storage.test_unexpected_files import CONFIG, FIRST, T0, opened

TOPIC_ID = Uuid(b"t" * 16)
LATER = NOW + 10**9


def put(folder, *names):
    folder.mkdir(parents=True, exist_ok=True)
    for name in names:
        (folder / name).write_text("mine")
    return folder


def names_in(folder):
    return sorted(each.name for each in folder.iterdir())


def folders_in(data):
    return sorted(each.name for each in data.iterdir() if each.is_dir())


def remove_deleted(directories):
    steps = directories.take_deletions(LATER)
    with pytest.raises(StopIteration) as end:
        while True:
            next(steps)
    for job in end.value.value:
        job()
    return end.value.value


@pytest.mark.parametrize(
    "name",
    [
        *(f"{FIRST}.{each}" for each in ("log", "index", "timeindex", "txnindex", "snapshot", "download")),
        *(f"{FIRST}.log.{each}" for each in ("deleted", "cleaned", "swap", "swap.deleted")),
        *("partition.metadata", "partition.metadata.tmp", "leader-epoch-checkpoint", "remote_log_snapshot"),
    ],
)
def test_the_files_of_a_log(name):
    assert has_log_files([name]) and not foreign_names([name])


@pytest.mark.parametrize(
    "name", ["app.log", "20240101.log", f"{FIRST}.json", f"{FIRST}.log.bak", "._sales.csv", ".git"]
)
def test_foreign_files(name):
    assert not has_log_files([name]) and foreign_names([name])


@pytest.mark.parametrize("name", [".DS_Store", "Thumbs.db", ".nfs00000000a1", f"._{FIRST}.log"])
def test_files_of_the_operating_system_count_as_neither(name):
    assert not has_log_files([name]) and not foreign_names([name])


def test_a_foreign_folder_is_not_opened(tmp_path):
    mine, empty = put(tmp_path / "2024-01", "sales.csv"), put(tmp_path / "2024-02")
    directories = opened(tmp_path)
    assert (directories.all_logs(), list(directories.foreign_folders)) == ([], [str(mine)])
    directories.close(NOW)
    assert (names_in(mine), names_in(empty)) == (["sales.csv"], [])


@pytest.mark.parametrize("names", [(), ("sales.csv",)])
def test_a_folder_that_a_checkpoint_lists_is_a_log_if_it_is_empty(tmp_path, names):
    directories = opened(tmp_path)
    append(directories.create(T0, TOPIC_ID, CONFIG, NOW))
    directories.close(NOW)
    for each in (tmp_path / "t-0").iterdir():
        each.unlink()
    put(tmp_path / "t-0", *names)
    assert list(opened(tmp_path).logs) == ([] if names else [T0])


@pytest.mark.parametrize("is_listed", [False, True])
def test_a_folder_that_cannot_be_listed_is_not_replaced_by_an_empty_log(tmp_path, monkeypatch, is_listed):
    directories = opened(tmp_path)
    directories.create(T0, TOPIC_ID, CONFIG, NOW)
    directories.close(NOW) if is_listed else directories.release_locks()
    list_dir = DiskFiles.list_dir

    def refuse(files, path):
        if path.endswith("t-0"):
            raise PermissionError(errno.EACCES, "Permission denied", path)
        return list_dir(files, path)

    monkeypatch.setattr(DiskFiles, "list_dir", refuse)
    with pytest.raises(DirectoryError if is_listed else CorruptLogError, match="chown"):
        opened(tmp_path).create(T0, TOPIC_ID, CONFIG, NOW)


def test_no_log_is_created_in_a_foreign_folder(tmp_path):
    directories = opened(tmp_path)
    mine = put(tmp_path / "t-0", "sales.csv")
    with pytest.raises(ForeignFolderError, match=r"t-0 is in the way: .*'sales.csv'"):
        directories.create(T0, TOPIC_ID, CONFIG, NOW)
    assert names_in(mine) == ["sales.csv"] and directories.online
    assert list(directories.foreign_folders) == [str(mine)]
    (mine / "sales.csv").rename(mine / ".DS_Store")
    directories.create(T0, TOPIC_ID, CONFIG, NOW)
    assert not directories.foreign_folders


@pytest.mark.parametrize("action", ["delete", "mark_stray"])
def test_foreign_files_keep_their_paths_when_the_log_goes(tmp_path, action):
    directories = opened(tmp_path)
    append(directories.create(T0, TOPIC_ID, CONFIG, NOW))
    put(tmp_path / "t-0", "notes.txt", ".DS_Store")
    put(tmp_path / "t-0/old", "sales.csv")
    getattr(directories, action)(T0, NOW)
    remove_deleted(directories)
    assert names_in(tmp_path / "t-0") == ["notes.txt", "old"]
    assert names_in(tmp_path / "t-0/old") == ["sales.csv"]
    assert len(folders_in(tmp_path)) == (1 if action == "delete" else 2)
    assert list(directories.foreign_folders) == [str(tmp_path / "t-0")]


def test_a_log_without_foreign_files_leaves_no_folder(tmp_path):
    directories = opened(tmp_path)
    directories.create(T0, TOPIC_ID, CONFIG, NOW)
    put(tmp_path / "t-0", ".DS_Store")
    directories.delete(T0, NOW)
    remove_deleted(directories)
    assert folders_in(tmp_path) == []


def test_foreign_files_in_the_folder_of_a_deleted_log_survive(tmp_path):
    folder = put(tmp_path / f"t-0.{'a' * 32}-delete", "sales.csv", f"{FIRST}.log")
    (job,) = remove_deleted(opened(tmp_path))
    assert names_in(folder) == ["sales.csv"] and "'sales.csv'" in job.foreign


def test_a_folder_with_the_name_of_a_segment_is_not_removed(tmp_path):
    inner = put(tmp_path / "t-0" / f"{FIRST}.log", "sales.csv")
    assert not remove_log_folder(DiskFiles(), str(tmp_path / "t-0"))
    assert names_in(inner) == ["sales.csv"]


@pytest.mark.parametrize(("name", "is_kept"), [(f"{FIRST}.log", True), ("notes.txt", True), (f"{7:020d}.index", False)])
def test_only_remains_without_records_are_removed_before_a_log_is_created(tmp_path, name, is_kept):
    directories = opened(tmp_path)
    folder = put(tmp_path / "t-0", name)
    (folder / "leader-epoch-checkpoint.tmp").touch()
    job = directories.begin_create(TopicPartition("t", 0), TOPIC_ID, CONFIG, NOW)
    job._remove_half_made()
    assert (folder / "leader-epoch-checkpoint.tmp").exists() == (folder / name).exists() == is_kept


def test_an_empty_folder_of_a_future_log_is_a_log(tmp_path):
    put(tmp_path / f"t-0.{'a' * 32}-future")
    assert list(opened(tmp_path).future_logs) == [T0]


def test_a_future_log_does_not_free_its_name_by_deleting_another_log(tmp_path):
    directories = opened(tmp_path)
    log = directories.create(T0, TOPIC_ID, CONFIG, NOW)
    directories.free_name(log)
    assert f"{FIRST}.log" in names_in(tmp_path / "t-0")


def test_a_log_with_a_users_file_is_not_foreign_and_neither_is_a_file(tmp_path):
    put(tmp_path / "t-0", "notes.txt", f"{FIRST}.log")
    put(tmp_path, "t-1")
    assert [describe_foreign(DiskFiles(), str(tmp_path / name)) for name in ("t-0", "t-1")] == [None, None]
    assert remove_log_folder(DiskFiles(), str(tmp_path / "t-1")) and (tmp_path / "t-1").exists()


@pytest.mark.parametrize(("names", "shown"), [("abc", "'a', 'b', 'c'"), ("abcd", "'a', 'b', 'c', ...")])
def test_at_most_three_foreign_files_are_named(tmp_path, names, shown):
    assert describe_foreign(DiskFiles(), str(put(tmp_path, *names))).endswith(f"({shown})")


def test_an_empty_segment_is_removed_before_a_log_is_created_but_not_before_it_is_opened(tmp_path):
    directories = opened(tmp_path)
    segment = put(tmp_path / "t-0") / f"{7:020d}.log"
    segment.touch()
    job = directories.begin_create(T0, TOPIC_ID, CONFIG, NOW)
    job._topic_id = None
    job._remove_half_made()
    assert segment.exists()
    job._topic_id = TOPIC_ID
    job._remove_half_made()
    assert not segment.exists()
