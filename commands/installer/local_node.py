"""Controls this machine's systemd services during an upgrade, and queries the local node's cluster.

The services are the node and the watcher (`doctor --watch`).
"""

from __future__ import annotations

import os
from contextlib import suppress
from functools import cached_property, partial
from typing import Final

from client.availability.admin_source import observe_for_stop
from client.availability.rules import Allowances, describe_obstacles
from client.cluster import brokers
from client.errors import ClientError
from client.features import describe_features
from commands.connecting.target import SYSTEM_DIRECTORY
from commands.installer.releases import Releases
from commands.installer.rules import NodeState, classify_unit, describe_pause
from commands.setup.host_checks import SYSTEMD_MARKER
from commands.setup.installation import Installation, lock_folder
from commands.setup.members import wait_until_each_can_stop
from commands.setup.node_settings import is_needed_for_quorum, load_config, read_spec
from commands.setup.node_setup import NodeSetup
from commands.setup.plan import Plan, SetupError, wait_until_clear
from commands.setup.services import NODE_UNIT, STOP_S, WATCH_UNIT, run_tool
from commands.setup.unit_file import parse_unit
from commands.setup.units import UNIT_FOLDER, update_unit_exceptions
from commands.terminal.rows import warn
from common.paths import exists, is_directory, is_regular_file

EXEC_START: Final = "Service.ExecStart"
_STOP_ADVICE: Final = "To accept an outage, first stop the node: sudo systemctl stop barnabas"


class LocalNode:
    """The node that systemd runs on this machine.

    Creating this object locks the installation and its settings until the process exits.
    """

    def __init__(self, releases: Releases) -> None:
        self.installation = Installation(str(SYSTEM_DIRECTORY))
        self.units = {
            unit: line
            for unit, line in _read_command_lines().items()
            if releases.is_system or f"{releases.prefix}/" in line
        }
        """The ExecStart command line of each systemd unit that belongs to this installation."""
        if (releases.is_system or self.units) and os.geteuid() != 0:
            raise SetupError("this changes the machine's installation: run it with sudo")
        if exists(releases.prefix):
            lock_folder(releases.prefix)
        self.state = NodeState.ABSENT
        self.has_key = False
        if NODE_UNIT in self.units:
            self.installation.lock()
            self.state = _read_state(NODE_UNIT)
            self.has_key = self.installation.is_set_up and exists(self.installation.key)

    @cached_property
    def setup(self) -> NodeSetup:
        return NodeSetup(Plan(), self.installation, read_spec(self.installation), self.installation.read_key_in_use())

    def plan_stop_check(self, plan: Plan, timeout_s: float) -> str | None:
        """Adds a step to the plan: wait until the node can stop safely.

        Some nodes cannot stop without an outage even in a healthy cluster, for example a node with a partition's only
        replica. Returns a description of that outage for the user to confirm, or None if there would be no outage.
        """
        if not self.has_key:
            raise SetupError(
                f"the node runs, and without {self.installation.key} from `barnabas init`, this command cannot ask its "
                "cluster. Run `barnabas cluster can-stop` and `sudo systemctl stop barnabas` first; see "
                "run/upgrade.md in the manual"
            )
        node_id = self.setup.node.id
        try:
            with self.setup.connect() as client:
                cluster = observe_for_stop(client, {node_id})
        except ClientError as error:
            raise SetupError(f"it is unknown whether node {node_id} can stop: {error}\n{_STOP_ADVICE}") from None
        voters = cluster.liveness.voters if cluster.liveness else frozenset()
        pause = describe_pause(node_id, voters, cluster.partitions)
        if not is_needed_for_quorum(node_id, voters):
            allowances = Allowances(single_replica=bool(pause), min_isr_equals_replicas=bool(pause))
            obstacles = [f"at present: {each}" for each in describe_obstacles(cluster.obstacles(allowances))]
            wait = partial(self._await_can_stop, allowances, timeout_s)
            plan.add(f"Wait until node {node_id} can stop safely", wait, obstacles)
        return pause

    def _await_can_stop(self, allowances: Allowances, timeout_s: float) -> None:
        try:
            with self.setup.connect() as client:
                wait_until_each_can_stop(client, [self.setup.node.id], allowances, timeout_s)
        except ClientError as error:
            raise SetupError(f"{error}\n{_STOP_ADVICE}") from None

    def list_other_nodes(self) -> list[int]:
        """Returns the ids of the cluster's other nodes, including those that are down."""
        try:
            with self.setup.connect() as client:
                return sorted({each.broker_id for each in brokers(client)} - {self.setup.node.id})
        except ClientError as error:
            raise SetupError(f"it is unknown whether the cluster has other nodes: {error}\n{_STOP_ADVICE}") from None

    def read_feature_levels(self) -> dict[str, int]:
        with self.setup.connect() as client:
            return {name: each.level for name, each in describe_features(client).items()}

    def restart(self) -> None:
        """Restarts the node unless somebody has stopped it. Once begun, the restart completes even if this process
        exits."""
        if self.has_key:
            update_unit_exceptions(self.installation, load_config(self.installation))
        run_tool("systemctl", "daemon-reload")
        self._restart_unless_stopped(NODE_UNIT)

    def restart_watcher(self) -> None:
        self._restart_unless_stopped(WATCH_UNIT)

    def _restart_unless_stopped(self, unit: str) -> None:
        if unit in self.units and _read_state(unit) is not NodeState.STOPPED:
            _restart(unit)

    def await_sync(self) -> None:
        setup = self.setup
        if self.state is NodeState.SERVING or not setup.node.is_controller:
            setup.wait_until_responding(str(setup.node.broker_address))
        elif missing := setup.wait_unless_quorum_is_down():
            # The same fault may have stopped all nodes, and the user repairs one after the other.
            warn(
                "the node is running, and will serve clients once a majority of the controllers is up. These do not "
                f"respond: {', '.join(missing)}"
            )
            return
        with setup.connect() as client:
            setup.wait_for_replicas(client)


def _read_command_lines() -> dict[str, str]:
    """Returns the ExecStart lines of the node's systemd unit and of the `doctor --watch` unit, keyed by unit name.

    Units and drop-ins are read from disk, because an interrupted command may not have told systemd to reload them.
    """
    lines = {}
    for unit in (NODE_UNIT, WATCH_UNIT):
        if is_directory(SYSTEMD_MARKER) and is_regular_file(UNIT_FOLDER / unit):
            text = run_tool("systemctl", "cat", unit).replace("\\\n", " ")
            lines[unit] = parse_unit(text).get(EXEC_START, "").rpartition("\n")[2]
    return lines


def _show(unit: str) -> dict[str, str]:
    output = run_tool("systemctl", "show", "--property=ActiveState,SubState,InvocationID,Job", unit)
    return dict(line.split("=", 1) for line in output.splitlines())


def _read_state(unit: str) -> NodeState:
    """Returns the state of a systemd unit.

    If the unit is stopping, this waits for the outcome first, because the stop may be part of a restart.
    """
    shown: dict[str, str] = {}

    def find_obstacle() -> str | None:
        shown.update(_show(unit))
        is_about_to_start = shown["ActiveState"] == "inactive" and shown["Job"] not in ("", "0")
        if shown["ActiveState"] == "deactivating" or is_about_to_start:
            return f"systemd is still stopping or starting {unit}"
        return None

    wait_until_clear(find_obstacle, 2 * STOP_S)
    return classify_unit(shown["ActiveState"], shown["SubState"])


def _restart(unit: str) -> None:
    """Restarts a systemd unit, and waits until the old process has ended.

    Without the wait, later checks could mistake the old process for the new one.
    """
    old = _show(unit)["InvocationID"]
    with suppress(SetupError):  # It fails for a unit that is not loaded.
        run_tool("systemctl", "reset-failed", unit)
    run_tool("systemctl", "restart", "--no-block", unit)
    wait_until_clear(lambda: f"{unit} is still stopping" if _show(unit)["InvocationID"] == old else None, 2 * STOP_S)
