"""A machine for the installer: real folders, small releases, and a simulated node."""

import os
import sys
from argparse import Namespace
from types import SimpleNamespace

from commands.installer import install, main, releases, switch
from commands.installer.releases import Releases
from commands.installer.rules import VENV, NodeState
from commands.setup import installation
from commands.setup.file_changes import plan_settings
from commands.setup.plan import Plan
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
    other_nodes = (2, 3)
    python = sys.executable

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

    def list_other_nodes(self):
        return self.other_nodes

    def read_feature_levels(self):
        return self.levels

    def restart(self):
        if self.state is NodeState.SERVING:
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
        self.patch.setattr(
            install, "sys", SimpleNamespace(prefix=unpacked / "python", executable=self.python, stderr=sys.stderr)
        )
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
