"""The command `barnabas fsck --repair`: its output, its prompts, and the files that it leaves alone."""

from __future__ import annotations

import json
import os
import tarfile
from pathlib import Path
from typing import NamedTuple

import pytest

from commands.fsck import permissions
from common.exits import FAILED, OK, UNUSABLE
from storage.checkpoints import LOCK
from storage.files import DiskFiles
from tests.unit.commands.node.damaged_nodes import sound_node
from tests.unit.fsck.test_command import SEGMENT, copy_to, damage, fsck

Output = pytest.CaptureFixture[str]


@pytest.fixture
def data(tmp_path: Path) -> Path:
    return copy_to(tmp_path / "data", sound_node())


def content(data: Path) -> dict[str, bytes]:
    return {str(path): path.read_bytes() for path in data.rglob("*") if path.is_file() and path.name != LOCK}


def test_healthy_data_is_unchanged(data: Path, capsys: Output) -> None:
    before = content(data)
    assert fsck("--repair", data) == OK
    assert capsys.readouterr().out == "there was nothing to repair\n"
    assert content(data) == before


def test_a_dry_run_prints_the_plan_and_changes_nothing(data: Path, capsys: Output) -> None:
    damage(data)
    before = content(data)
    assert fsck("--dry-run", data) == FAILED
    out = capsys.readouterr().out
    assert f"plan: {data}/orders-0: writes 1 of 4 segments again, with their indexes\n" in out
    assert "lost: orders-0: offsets 36 to 37\n" in out
    assert out.endswith("nothing was changed\n")
    assert content(data) == before


def test_no_records_are_dropped_without_confirmation(
    data: Path, capsys: Output, monkeypatch: pytest.MonkeyPatch
) -> None:
    damage(data)
    before = content(data)
    assert fsck("--repair", data) == UNUSABLE
    assert "Discard the damaged records of orders-0? Without a terminal, confirm with --yes" in capsys.readouterr().err
    monkeypatch.setattr("sys.stdin.isatty", lambda: True, raising=False)
    monkeypatch.setattr("sys.stderr.isatty", lambda: True, raising=False)
    monkeypatch.setattr("sys.stdin.readline", lambda: "n\n", raising=False)
    assert fsck("--repair", data) == UNUSABLE
    assert content(data) == before


def test_a_repair_and_its_copy(data: Path, capsys: Output) -> None:
    damage(data)
    damaged = (data / SEGMENT).read_bytes()
    assert fsck("--repair", "--yes", data) == OK
    (kept,) = data.glob("fsck-*.tar")
    lines = capsys.readouterr().out.splitlines()
    assert f"repaired: {data}/orders-0" in lines
    assert lines[-1] == f"2 repairs done. Copies of the changed files are in {kept}"
    with tarfile.open(kept) as archive:
        member = archive.extractfile(SEGMENT)
        assert member is not None and member.read() == damaged
    assert fsck(data) == OK


def test_json_output(data: Path, capsys: Output) -> None:
    damage(data)
    assert fsck("--repair", "--yes", "--json", data) == OK
    told = [json.loads(line) for line in capsys.readouterr().out.splitlines()]
    assert {"kind": "lost", "topic": "orders", "partition": 0, "first_offset": 36, "last_offset": 37} in told
    assert {"kind": "mended", "path": f"{data}/orders-0"} in told
    assert (told[-1]["kind"], told[-1]["mended"], told[-1]["left"]) == ("summary", 2, 0)


def test_a_running_node_is_left_alone(data: Path, capsys: Output) -> None:
    damage(data)
    lock = DiskFiles().lock(str(data / LOCK))
    try:
        assert fsck("--repair", "--yes", data) == UNUSABLE
    finally:
        lock.release()
    assert f"in use by process {os.getpid()}: stop the node first" in capsys.readouterr().err


def test_too_little_free_space_is_reported_in_advance(
    data: Path, capsys: Output, monkeypatch: pytest.MonkeyPatch
) -> None:
    damage(data)
    before = content(data)
    monkeypatch.setattr(DiskFiles, "disk_usage", lambda self, path: (1 << 40, 16 << 20))
    assert fsck("--repair", "--yes", data) == UNUSABLE
    assert "are free. Nothing was done" in capsys.readouterr().err
    assert content(data) == before


class Wrong(NamedTuple):
    path: str
    mode: int
    needs_root: bool


@pytest.mark.parametrize(
    "wrong", [Wrong("orders-0", 0o500, False), Wrong(SEGMENT, 0o400, False), Wrong(SEGMENT, 0o644, True)]
)
def test_files_that_the_owner_cannot_use(data: Path, capsys: Output, wrong: Wrong) -> None:
    is_root = os.geteuid() == 0
    if wrong.needs_root and not is_root:
        pytest.skip("only root can give files away")
    if is_root:
        for path in [data, *data.rglob("*")]:
            os.chown(path, 4711, 4711)
    assert fsck(data) == OK
    if wrong.needs_root:
        os.chown(data / wrong.path, 0, 0)
    (data / wrong.path).chmod(wrong.mode)
    assert fsck(data) == FAILED
    assert f"damage: {data}/{wrong.path}: user {os.stat(data).st_uid}, the owner of" in capsys.readouterr().out
    assert fsck("--repair", data) == OK
    assert not list(permissions.find_permission_problems(str(data)))
    assert fsck(data) == OK


def test_files_repaired_by_root_keep_their_owner(data: Path) -> None:
    if os.geteuid() != 0:
        pytest.skip("only root can give files away")
    for path in [data, *data.rglob("*")]:
        os.chown(path, 4711, 4711)
    damage(data)
    assert fsck("--repair", "--yes", data) == OK
    assert {path.stat().st_uid for path in data.rglob("*")} == {4711}


def test_another_user_is_told_to_run_it_as_the_owner(data, capsys):
    assert fsck(data) == OK  # This imports the modules, which the other user may be unable to read.
    user = os.geteuid()
    data.parent.chmod(0)
    os.seteuid(user or 4711)
    try:
        assert fsck(data) == UNUSABLE
    finally:
        os.seteuid(user)
        data.parent.chmod(0o700)
    error = capsys.readouterr().err
    assert "Permission denied" in error and "sudo -u" in error
