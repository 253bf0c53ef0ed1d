"""The installer on real folders, with small releases and a simulated node."""

import itertools
import os
from argparse import Namespace
from types import SimpleNamespace
from unittest.mock import Mock

import pytest

from commands.installer import install, main, releases, switch, uninstall
from commands.installer.releases import Releases
from commands.installer.rules import VENV, NodeState, Phase
from commands.setup import installation
from commands.setup.file_changes import plan_settings
from commands.setup.plan import Plan, SetupError
from common.packages import RELEASE_FILE
from storage.files import DiskFiles

A, B, C = "1.0.0-a", "2.0.0-b", "3.0.0-c"
ADD = Plan.add
KEY = "barnabas.sasl.revocation.enable"
SETTINGS = b"# Written by barnabas. Keep this line.\r\nbroker.rack=K\xf6ln\r\n"


class KilledError(BaseException):
    pass


def write(file, text=""):
    file.parent.mkdir(parents=True, exist_ok=True)
    file.write_text(text)


class Machine:
    """It stands in for `LocalNode`. A release's command is a file with the release's name."""

    state = NodeState.SERVING
    has_key = True

    def __init__(self, folder, patch, first):
        self.folder = folder
        self.patch = patch
        self.releases = Releases(folder / "opt")
        self.options = Namespace(prefix=self.releases.prefix, dry_run=False, yes=False, timeout=1)
        self.units = dict.fromkeys(("barnabas.service", "barnabas-watch.service"), str(self.releases.command))
        self.setup = SimpleNamespace(node=SimpleNamespace(id=1), list_new_defaults=list)
        self.changes_left = -1
        self.running = self.watcher = first
        self.is_in_sync = True
        self.levels = {}
        self.settings = folder / "server.properties"
        for unit in self.units:
            write(folder / unit)
        write(folder / "code/__main__.py")
        self.settings.write_bytes(SETTINGS)
        self._patch()
        if first == VENV:
            write(self.releases.command, VENV)
            write(self.releases.prefix / "pyvenv.cfg")
            write(self.releases.prefix / "lib/module.py")
        else:
            self.install(first)
        defaults = {KEY: "true"}
        self.setup.list_new_defaults = lambda: plan_settings(self.settings, defaults, defaults, 0, is_upgrade=True)

    def _patch(self):
        patch = self.patch.setattr
        for module in (install, main):
            patch(module, "LocalNode", self._open)
        for module in (installation, releases):
            patch(module, "rename_durably", self._interruptible(os.replace))
        patch(Plan, "add", lambda plan, text, run, details=(): ADD(plan, text, self._interruptible(run), details))
        patch(install, "UNIT_FOLDER", self.folder)
        patch(install, "ENTRY", self.folder / "code/__main__.py")
        patch(switch, "run_tool", lambda *_: "{}")
        for owner, name in (
            (install, "_check_program"),
            (releases, "run_tool"),
            (installation, "sync_all"),
            (DiskFiles, "sync_dir"),
        ):
            patch(owner, name, lambda *_: None)

    def _interruptible(self, change):
        def run(*arguments):
            self.changes_left -= 1
            if self.changes_left == -1:
                raise KilledError
            change(*arguments)

        return run

    def _open(self, _):
        self.may_stop = False
        return self

    def plan_stop_check(self, plan, timeout_s):
        plan.add("can-stop", lambda: setattr(self, "may_stop", True))

    def read_feature_levels(self):
        return self.levels

    def restart(self):
        assert self.may_stop
        self.boot()

    def restart_watcher(self):
        self.watcher = self.releases.command.read_text() if self.is_in_sync else "reports the node"

    def boot(self):
        self.running = self.releases.command.read_text()
        self.loaded = self.settings.read_bytes()
        self.is_in_sync = False

    def await_sync(self):
        self.is_in_sync = True

    def install(self, release=B):
        unpacked = self.folder / release
        for file in (unpacked / RELEASE_FILE, unpacked / "bin/barnabas"):
            write(file, release)
        self.patch.setattr(install, "sys", SimpleNamespace(prefix=unpacked / "python"))
        install.run(self.options)

    def roll_back(self):
        main.roll_back(self.options)

    def kill(self, command, changes):
        """Returns False if the command ends first."""
        self.changes_left = changes
        try:
            command(self)
        except KilledError:
            return True
        finally:
            self.changes_left = -1
        return False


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
