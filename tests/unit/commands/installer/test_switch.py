"""The installer on real folders, with small releases and a simulated node."""

import itertools
from unittest.mock import Mock

import pytest

from commands.installer import releases, uninstall
from commands.installer.file_trees import list_differences
from commands.installer.rules import VENV, NodeState, Phase
from commands.setup.plan import SetupError
from commands.terminal.questions import NotConfirmedError
from common.packages import RELEASE_FILE
from tests.unit.commands.installer.layouts import read_layout
from tests.unit.commands.installer.machine import KEY, SETTINGS, A, B, C, KilledError, Machine, write


@pytest.mark.parametrize("first", [VENV, A])
@pytest.mark.parametrize("killed", [Machine.install, Machine.roll_back])
@pytest.mark.parametrize("following", [Machine.install, Machine.roll_back])
def test_either_command_finishes_after_a_kill_at_any_change(tmp_path, monkeypatch, first, killed, following):
    for changes in itertools.count():
        machine = Machine(tmp_path / str(changes), monkeypatch, first)
        if killed is Machine.roll_back:
            machine.install()
        if not machine.kill(killed, changes):
            break
        # A reboot at this point must find a program, and files that it knows.
        program = machine.releases.command.read_text()
        assert program == B or (program, machine.settings.read_bytes()) == (first, SETTINGS)
        if following is Machine.install:
            machine.install()
            assert machine.running == machine.watcher == B and KEY.encode() in machine.loaded and machine.is_in_sync
        elif getattr(machine.releases.read_upgrade(), "release", None) != B:
            assert machine.running == program == first
            continue
        machine.roll_back()
        assert machine.running == machine.watcher == machine.releases.read_active() == first and machine.is_in_sync
        assert machine.settings.read_bytes() == SETTINGS and machine.releases.read_upgrade().phase is Phase.DONE
    assert changes > 10


@pytest.fixture
def machine(tmp_path, monkeypatch):
    machine = Machine(tmp_path, monkeypatch, VENV)
    machine.install(A)
    return machine


def test_going_back_keeps_later_edits_and_the_mode(machine):
    machine.settings.write_bytes(machine.settings.read_bytes().replace(b"=true", b"=false") + b"log.retention.ms=-1\n")
    machine.settings.chmod(0o640)
    machine.roll_back()
    assert machine.loaded == SETTINGS + f"{KEY}=false\r\nlog.retention.ms=-1\n".encode()
    assert machine.settings.stat().st_mode & 0o777 == 0o640


def test_a_raised_level_keeps_the_node_on_its_release(machine):
    machine.levels = {"new.version": 1}
    with pytest.raises(SetupError, match=r"new\.version=1"):
        machine.roll_back()
    assert machine.releases.read_active() == A


@pytest.mark.parametrize("is_in_environment", [False, True])
@pytest.mark.parametrize(
    ("version", "state", "other_nodes", "is_refused"),
    [
        ("0.9.0", NodeState.SERVING, [2, 3], True),
        ("0.4.0+g1234567", NodeState.SERVING, [2], True),
        ("0.9.0", NodeState.SERVING, [], False),
        ("0.9.0", NodeState.STOPPED, [2, 3], False),
        ("0.9.0", NodeState.FAILED, [2, 3], False),
        ("0.10.0", NodeState.SERVING, [2, 3], False),
        ("0.11.0.dev0", NodeState.SERVING, [2, 3], False),
        ("unknown", NodeState.SERVING, [2, 3], False),
    ],
)
def test_a_node_before_the_previous_release_is_not_upgraded_beside_others(
    tmp_path, monkeypatch, is_in_environment, version, state, other_nodes, is_refused
):
    first = VENV if is_in_environment else f"{version}-a"
    machine = Machine(tmp_path, monkeypatch, first)
    if is_in_environment:
        write(machine.releases.command, f"#!/bin/sh\necho 'barnabas {version} (Apache Kafka 4.4.0; Python 3.11.2)'")
        machine.releases.command.chmod(0o755)
    machine.state, machine.other_nodes = state, other_nodes
    before = read_layout(machine)
    if is_refused:
        with pytest.raises(SetupError, match=r"Upgrade every node to 0\.10\.0 first"):
            machine.install()
        assert read_layout(machine) == before
    else:
        machine.install()
        assert machine.releases.read_active() == B


def test_the_watcher_reports_a_node_that_does_not_come_back(machine):
    machine.await_sync = Mock(side_effect=SetupError("the node has stopped"))
    with pytest.raises(SetupError, match="To go back"):
        machine.install()
    assert machine.watcher == "reports the node"


def test_ctrl_c_says_that_the_upgrade_is_unfinished(machine, capsys):
    machine.await_sync = Mock(side_effect=KeyboardInterrupt)
    with pytest.raises(KeyboardInterrupt):
        machine.install()
    assert "Run the same command again" in capsys.readouterr().err


def test_installing_again_repairs_a_release(machine):
    machine.releases.command.resolve().unlink()
    machine.install(A)
    assert machine.releases.command.read_text() == A


@pytest.mark.parametrize("first", [VENV, A])
def test_a_release_stays_usable_while_it_is_stored_again(tmp_path, monkeypatch, first):
    """The active release is repaired; a virtual environment is stored again after a rollback."""
    for syncs in itertools.count():
        machine = Machine(tmp_path / str(syncs), monkeypatch, first)
        machine.install(A)
        if first == VENV:
            machine.roll_back()
        stored = machine.releases.folder / first
        (stored / RELEASE_FILE).unlink()
        monkeypatch.setattr(releases, "run_tool", Mock(side_effect=[*[""] * syncs, KilledError]))
        was_killed = machine.kill(lambda each: each.install(A), -1)
        assert (stored / "bin/barnabas").read_text() == first and machine.releases.command.exists()
        assert (stored / RELEASE_FILE).exists() == (syncs > 0)
        if not was_killed:
            break
    assert syncs == 2


def test_a_repair_replaces_only_damage_and_leaves_a_true_copy(machine):
    original, stored = machine.folder / A, machine.releases.folder / A
    for name in ("lib/changed", "lib/mode", "lib/now-a-folder", "now-a-link/file", "lost/file"):
        write(original / name, "right")
    (original / "link").symlink_to("lib/changed")
    for name in ("lib/changed", "lib/now-a-folder/file", "added/file", "../../elsewhere/file"):
        write(stored / name, "other")
    write(stored / "lib/mode", "right")
    (stored / "lib/mode").chmod(0o600)
    (stored / "lib").chmod(0o700)
    (stored / "now-a-link").symlink_to("../../elsewhere")
    (stored / "link").symlink_to("lib/mode")
    folder = stored.stat().st_ino
    machine.install(A)
    assert [*list_differences(original, stored), *list_differences(stored, original)] == []
    assert (stored / "link").read_text() == (stored / "now-a-link/file").read_text() == "right"
    assert (machine.releases.prefix / "elsewhere/file").read_text() == "other" and stored.stat().st_ino == folder


def test_repeating_a_finished_installation_writes_nothing(machine, monkeypatch):
    monkeypatch.setattr(releases, "write_file", Mock(side_effect=OSError("No space left on device")))
    machine.install(A)
    assert machine.running == A


def test_an_older_package_is_installed_after_a_question_and_can_be_undone(tmp_path, monkeypatch, capsys):
    machine = Machine(tmp_path, monkeypatch, C)
    with pytest.raises(NotConfirmedError, match=f"older than the installed {C}"):
        machine.install(A)
    assert machine.releases.read_active() == C
    machine.options.yes = True
    machine.install(A)
    assert machine.running == machine.watcher == A
    machine.roll_back()
    assert machine.running == C and "cannot be checked" not in capsys.readouterr().err


def test_an_older_package_needs_the_feature_levels(tmp_path, monkeypatch):
    machine = Machine(tmp_path, monkeypatch, C)
    machine.options.yes = True
    machine.levels = {"new.version": 1}
    with pytest.raises(SetupError, match=r"new\.version=1.*Going back by a restore"):
        machine.install(A)
    assert [each.name for each in machine.releases.list_stored()] == [C]


@pytest.mark.parametrize("state", [each for each in NodeState if each is not NodeState.SERVING])
@pytest.mark.parametrize("go_back", [Machine.roll_back, lambda machine: machine.install(A)])
def test_going_back_without_a_serving_node_warns_of_the_levels(tmp_path, monkeypatch, capsys, state, go_back):
    machine = Machine(tmp_path, monkeypatch, B)
    machine.state, machine.options.yes = state, True
    machine.install(C)
    assert capsys.readouterr().err == ""
    go_back(machine)
    assert "feature levels cannot be checked" in capsys.readouterr().err and machine.releases.read_active() != C


def test_an_old_release_stays_while_a_process_uses_it(machine, monkeypatch):
    monkeypatch.setattr(releases, "find_processes", lambda folder: [7] if folder.name == A else [])
    machine.install(B)
    machine.install(C)
    assert [each.name for each in machine.releases.list_stored()] == [A, B, C]


def test_uninstalling_leaves_other_files_in_the_prefix(machine):
    prefix = machine.releases.prefix
    others = {prefix / "data/meta.properties", prefix / "releases/mine/notes"}
    for each in others:
        write(each)
    paths = uninstall.list_program_paths(machine.releases)
    uninstall.check_nothing_else_is_deleted(paths, {str(prefix / "data"): "data", "s3://bucket": "backup"})
    uninstall.remove_program(machine.releases, paths)
    assert {each for each in prefix.rglob("*") if not each.is_dir()} == others


@pytest.mark.parametrize("file", ["lib/backup/point", "current/data/meta.properties", "bin/node/cluster.key"])
def test_uninstalling_refuses_if_the_program_holds_files_of_a_node(machine, file):
    path = machine.releases.prefix / file
    write(path)
    kept = {str(path.parent): "backup"} if "backup" in file else {}
    with pytest.raises(SetupError, match="move it away"):
        uninstall.check_nothing_else_is_deleted(uninstall.list_program_paths(machine.releases), kept)


def test_an_old_release_stays_if_it_holds_files_of_a_node(machine):
    write(machine.releases.current / "data/meta.properties")
    machine.install(B)
    machine.install(C)
    assert (machine.releases.folder / A / "data/meta.properties").exists()
