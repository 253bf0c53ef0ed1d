"""A command names the error of a path that it cannot examine, and does not take the path for a missing one."""

import errno
import os

import pytest

from commands.installer import downgrade_checks
from commands.main import main
from commands.setup.installation import Installation
from common.exits import FAILED
from common.paths import exists, is_directory, is_regular_file, is_symlink

CHECKS = (exists, is_directory, is_regular_file, is_symlink)
SETTINGS = "process.roles=broker,controller\nnode.id=1\ncontroller.listener.names=CONTROLLER\nlog.dirs=closed/data\n"
SETTINGS += "listeners=PLAINTEXT://127.0.0.1:1,CONTROLLER://127.0.0.1:2\ncontroller.quorum.voters=1@127.0.0.1:2\n"


@pytest.fixture
def closed(tmp_path, monkeypatch):
    """A folder that this process may not enter. Permissions would not stop root."""
    folder, stat = tmp_path / "closed", os.stat
    folder.mkdir()

    def deny(path, **options):
        if not isinstance(path, int) and os.path.abspath(os.fsdecode(path)).startswith(f"{folder}/"):
            raise PermissionError(errno.EACCES, os.strerror(errno.EACCES), path)
        return stat(path, **options)

    monkeypatch.chdir(tmp_path)
    monkeypatch.setattr(os, "stat", deny)
    return folder


def test_the_checks_know_each_kind_of_file(tmp_path):
    (tmp_path / "file").touch()
    for name, target in (("link", "file"), ("broken", "missing"), ("loop", "loop")):
        (tmp_path / name).symlink_to(target)
    for name, expected in {
        ".": {exists, is_directory},
        "file": {exists, is_regular_file},
        "link": {exists, is_regular_file, is_symlink},
        "broken": {is_symlink},
        "loop": {is_symlink},
        "missing": set(),
        "file/below": set(),
        "zero\0byte": set(),
    }.items():
        assert {check for check in CHECKS if check(tmp_path / name)} == expected, name


@pytest.mark.parametrize("check", CHECKS)
def test_the_checks_raise_other_errors(closed, check):
    with pytest.raises(PermissionError):
        check(closed / "file")


@pytest.mark.parametrize(
    ("words", "message"),
    [
        (["dump-log", "closed/orders-0"], "closed/orders-0 cannot be read: Permission denied"),
        (["kafka-storage", "info", "-c", "server.properties"], "Permission denied"),
        (["client", "shop", "--dir", "closed"], "server.properties cannot be read: run the command with sudo"),
        (["cluster", "grow", "--dir", "closed"], "server.properties cannot be read: run the command with sudo"),
        pytest.param(
            ["sql", "select * from 'closed/a.csv'", "-b", "127.0.0.1:1"],
            "closed/a.csv cannot be read: Permission denied",
            marks=pytest.mark.extended,
        ),
    ],
)
def test_a_command_names_the_cause(closed, capsys, words, message):
    (closed.parent / "server.properties").write_text(SETTINGS)
    assert main(words) == FAILED
    assert message in "".join(capsys.readouterr())


def test_an_unreadable_cluster_key_is_not_missing(closed):
    with pytest.raises(PermissionError):
        Installation(str(closed)).read_key()


def test_a_downgrade_is_not_allowed_without_reading_the_settings(closed, monkeypatch):
    monkeypatch.setenv("BARNABAS_DIR", str(closed))
    monkeypatch.setattr(downgrade_checks, "_reads_encrypted_backup", lambda: False)
    with pytest.raises(SystemExit, match=r"cluster\.key cannot be read"):
        downgrade_checks.check(closed.parent / "prefix")
