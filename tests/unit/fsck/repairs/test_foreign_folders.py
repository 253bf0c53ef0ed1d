"""A check and a repair leave users' folders alone."""

from __future__ import annotations

from contextlib import suppress
from unittest.mock import Mock

import pytest

from fsck.checks.directory import check_directories
from fsck.checks.findings import Findings
from fsck.repairs.directory import Rename
from protocol.ids import Uuid
from tests.unit.fsck.checks.written import DATA, ORDERS, findings_in, written_cleanly
from tests.unit.fsck.repairs.repaired import plan, repair
from tests.unit.fsck.repairs.test_repairs import ALONE


def test_a_folder_that_is_only_named_like_a_partition_is_noted_and_not_repaired():
    files = written_cleanly()
    for folder in ("logs-2024", "logs-2025"):
        files.make_dirs(f"{DATA}/{folder}")
    files.write_bytes(f"{DATA}/logs-2024/app.log", b"mine")
    assert not repair(files, cluster=ALONE)
    assert (files.list_dir(f"{DATA}/logs-2024"), files.list_dir(f"{DATA}/logs-2025")) == (["app.log"], [])
    (note,) = findings_in(files)
    assert "not partitions: logs-2024, logs-2025" in note.problem


def test_a_lost_log_is_not_rebuilt_in_a_foreign_folder():
    files, folder = written_cleanly(), f"{DATA}/{ORDERS}"
    files.remove_tree(folder)
    files.make_dirs(folder)
    files.write_bytes(f"{folder}/app.log", b"mine")
    made, _ = plan(files, cluster=ALONE._replace(topics={ORDERS.topic: Uuid(b"o" * 16)}))
    assert [each.path for each in made.left] == [folder]
    assert not any(step.path == folder for step in made.steps)


def test_foreign_files_stay_when_a_log_is_set_aside():
    files = written_cleanly()
    files.write_bytes(f"{DATA}/{ORDERS}/notes.txt", b"mine")
    Rename(files, DATA, str(ORDERS), "aside", "").run(None)
    assert files.list_dir(f"{DATA}/{ORDERS}") == ["notes.txt"]


@pytest.mark.parametrize(
    ("folder", "names", "is_foreign"),
    [(str(ORDERS), [], False), (str(ORDERS), ["sales.csv"], True), (f"new-0.{'a' * 32}-stray", [], False)],
)
def test_a_folder_without_log_files_is_foreign_unless_it_is_empty_and_known(folder, names, is_foreign):
    files = written_cleanly()
    files.remove_tree(f"{DATA}/{folder}")
    files.make_dirs(f"{DATA}/{folder}")
    for name in names:
        files.write_bytes(f"{DATA}/{folder}/{name}", b"mine")
    assert any("not partitions" in each.problem for each in findings_in(files)) == is_foreign


def test_a_log_with_a_users_file_and_an_emptied_metadata_log_are_checked():
    files = written_cleanly()
    files.write_bytes(f"{DATA}/{ORDERS}/notes.txt", b"mine")
    assert not any("not partitions" in each.problem for each in findings_in(files))
    files.make_dirs(f"{DATA}/__cluster_metadata-0")
    check_metadata_log = Mock(side_effect=InterruptedError)
    with suppress(InterruptedError):
        check_directories(files, (DATA,), Findings(lambda _: None), check_metadata_log=check_metadata_log)
    assert check_metadata_log.called
