"""Plans and runs the switch from one release to another, for both upgrades and rollbacks."""

from __future__ import annotations

import argparse
import json
from collections.abc import Mapping, Sequence
from typing import Final

from msgspec.structs import replace

from commands.installer.file_edits import apply_edit
from commands.installer.local_node import LocalNode
from commands.installer.releases import Releases
from commands.installer.rules import (
    UNCHECKED_LEVELS,
    Action,
    NodeState,
    Phase,
    Upgrade,
    check_features,
    describe_release,
    list_actions,
)
from commands.setup.plan import Plan, SetupError, say
from commands.setup.services import WATCH_UNIT, run_tool
from commands.terminal.rows import warn
from common.paths import exists
from protocol.features import supported_features

_PRINT_FEATURES: Final = """\
import barnabas, json, sys
sys.path.insert(0, barnabas._APP)
from protocol.features import supported_features
print(json.dumps(supported_features()))
"""


class Switch:
    def __init__(self, releases: Releases, node: LocalNode, upgrade: Upgrade) -> None:
        self._releases = releases
        self._node = node
        self._upgrade = upgrade

    def run(self, plan: Plan, options: argparse.Namespace, file_changes: Sequence[str] = ()) -> None:
        """Adds the remaining steps of the upgrade or rollback to `plan`, and executes the plan.

        `plan` may already have steps, which run first. `file_changes` has lines for the user that describe an upgrade's
        edits of configuration files.
        """
        upgrade = self._upgrade
        if upgrade.is_going_back:
            file_changes = [
                f"{each.file}: undo the change to {', '.join(each.new) or 'its header'}" for each in upgrade.edits
            ]
        for action in list_actions(upgrade.phase, self._node.state, has_key=self._node.has_key):
            match action:
                case Action.PREPARE if upgrade.previous is not None:
                    plan.add(f"Keep {describe_release(upgrade.previous)} for going back", self._prepare)
                case Action.AWAIT_CAN_STOP:
                    if pause := self._node.plan_stop_check(plan, options.timeout):
                        first = f"{pause} Applications will wait while it restarts."
                        plan.question = f"{first} {plan.question or 'Continue?'}"
                    check_features(upgrade.target, self._node.read_feature_levels(), self._read_supported_features())
                case Action.SWITCH:
                    if upgrade.may_be_downgrade and self._node.state is not NodeState.SERVING:
                        warn(UNCHECKED_LEVELS)
                    plan.add(f"Switch to {describe_release(upgrade.target)}", self._switch, file_changes)
                case Action.RESTART if self._node.units:
                    plan.add("Restart the node, unless you have stopped it", self._restart)
                case Action.AWAIT_SYNC:
                    plan.add(f"Wait until node {self._node.setup.node.id} is in sync", self._await_sync)
                case Action.RESTART_WATCHER if WATCH_UNIT in self._node.units:
                    plan.add("Restart the watcher, unless you have stopped it", self._node.restart_watcher)
                case Action.FINISH:
                    plan.add("Remove older releases, if any", self._finish)
        if plan.execute(is_dry_run=options.dry_run, is_confirmed=options.yes):
            self._print_summary()

    def _read_supported_features(self) -> Mapping[str, Sequence[int]]:
        if not self._upgrade.is_going_back:
            return supported_features()
        python = self._releases.locate_python(self._upgrade.target)
        return dict(json.loads(run_tool(str(python), "-I", "-c", _PRINT_FEATURES)))

    def _record(self, phase: Phase) -> None:
        self._releases.write_upgrade(replace(self._upgrade, phase=phase))

    def _prepare(self) -> None:
        """Records the upgrade on disk, and writes its rollback script.

        From then on, `barnabas-rollback` undoes this upgrade instead of the previous one.
        """
        self._record(Phase.PREPARED)
        self._releases.write_rollback_command(self._upgrade)

    def _switch(self) -> None:
        """Activates the target release, and changes the generated configuration files to match it.

        An upgrade edits the files after activating the newer release. A rollback undoes those edits before activating
        the older release. So the older release never starts with the newer release's files, even if the machine reboots
        midway.
        """
        upgrade = self._upgrade
        self._record(Phase.SWITCHING)
        self._releases.write_rollback_command(upgrade)
        if upgrade.is_going_back:
            for edit in reversed(upgrade.edits):
                apply_edit(edit.invert())
            self._releases.activate(upgrade.target)
        else:
            self._releases.activate(upgrade.target)
            for edit in upgrade.edits:
                apply_edit(edit)

    def _restart(self) -> None:
        self._node.restart()
        self._record(Phase.RESTARTED)

    def _await_sync(self) -> None:
        try:
            self._node.await_sync()
        except SetupError as error:
            self._node.restart_watcher()  # It may have failed with the other release, and must report this node.
            raise SetupError("\n".join([str(error).rstrip(), *self._describe_way_back()])) from None

    def _finish(self) -> None:
        self._record(Phase.DONE)
        self._releases.restore_links()
        self._releases.remove_unused({self._upgrade.previous, self._upgrade.release})

    def _describe_way_back(self) -> list[str]:
        previous = self._upgrade.previous
        if previous is None or self._upgrade.is_going_back:
            return []
        command = "sudo barnabas-rollback" if self._releases.is_system else self._releases.rollback_command
        return [f"To go back to {describe_release(previous)}: {command}"]

    def _print_summary(self) -> None:
        upgrade = self._upgrade
        node = self._node
        verb = "already runs" if upgrade.phase is Phase.DONE else "now runs"
        say(f"{self._releases.command} {verb} {describe_release(upgrade.target)}.", *self._describe_way_back())
        if node.state is NodeState.ABSENT:
            if self._releases.is_system and exists(node.installation.key):
                say("To get this machine's node back, repeat its `sudo barnabas init` or `sudo barnabas join`.")
            elif upgrade.previous is None:
                manual = self._releases.current / "manual"
                say(f"To set up a node, run `sudo barnabas init HOST`, or `join`. The manual is in {manual}.")
        elif node.state is NodeState.STOPPED or (node.state is NodeState.FAILED and upgrade.phase is Phase.DONE):
            command = "barnabas service start" if node.has_key else "systemctl start barnabas"
            say(f"The node is stopped. To start it: sudo {command}")
        elif not node.has_key:
            say("To see whether the node is ready: systemctl status barnabas")
