"""Decides what an installation, an upgrade or a rollback still has to do, and what it may do. Does no I/O."""

from __future__ import annotations

import re
import shlex
from collections.abc import Collection, Iterable, Mapping, Sequence
from enum import Enum, auto
from typing import Final

from msgspec import Struct
from msgspec.structs import replace

from client.availability.rules import PartitionState
from commands.installer.downgrade_checks import RESTORE_ADVICE
from commands.setup.node_settings import is_needed_for_quorum
from commands.setup.plan import SetupError
from common.listing import some_of

VENV: Final = "venv"
"""The release name that stands for an installation in a Python virtual environment."""
NO_PREVIOUS_RELEASE: Final = (
    "this machine has no previous release to go back to. Run the older release's package instead. That of 0.5.0 needs "
    '`sudo barnabas uninstall` first, which keeps all data; see "Installing an older release" in run/upgrade.md'
)
_PYTHON_COMMAND: Final = re.compile(r'("[^"]+"|\S+) -P -m barnabas(?= )')


class FileEdit(Struct, frozen=True):
    """The change that an upgrade makes to a file that `barnabas init` generated.

    `old` and `new` map each changed key to its value. None means that the key is absent.
    """

    file: str
    old: dict[str, str | None]
    new: dict[str, str | None]
    old_header: str
    new_header: str

    def invert(self) -> FileEdit:
        return FileEdit(self.file, self.new, self.old, self.new_header, self.old_header)

    def select_changes(self, present: Mapping[str, str]) -> dict[str, str | None]:
        """Returns the changes of this edit that still apply to the file. The result maps each key to its new value.

        `present` has the file's current values. A key is included only if its current value equals its value in
        `self.old`.
        """
        return {key: value for key, value in self.new.items() if present.get(key) == self.old[key]}


class Phase(Enum):
    PREPARED = "prepared"
    """The upgrade has been recorded on disk, but nothing has been switched yet. Links, files and services still belong
    to the previous release.
    """
    SWITCHING = "switching"
    """The switch between releases has begun. Each link, file and service may belong to the old release or to the new
    one.
    """
    RESTARTED = "restarted"
    DONE = "done"


class Upgrade(Struct, frozen=True):
    """The record of a machine's last upgrade, as stored in upgrade.json."""

    previous: str | None
    release: str
    phase: Phase
    edits: tuple[FileEdit, ...] = ()
    is_going_back: bool = False

    @property
    def target(self) -> str:
        return self.previous if self.is_going_back and self.previous else self.release

    @property
    def may_be_downgrade(self) -> bool:
        if self.is_going_back:
            return not is_older(self.release, self.previous)
        return is_older(self.release, self.previous)


class NodeState(Enum):
    ABSENT = auto()
    STOPPED = auto()
    FAILED = auto()
    STARTING = auto()
    SERVING = auto()


class Action(Enum):
    PREPARE = auto()
    AWAIT_CAN_STOP = auto()
    SWITCH = auto()
    RESTART = auto()
    AWAIT_SYNC = auto()
    RESTART_WATCHER = auto()
    """Restarts the watcher (`doctor --watch`).

    The node must be restarted before the watcher. In release 0.4.0, a watcher that has just started reports every
    problem without delay. Such a watcher would report a restarting node as down.
    """
    FINISH = auto()


def choose_installation(stored: Upgrade | None, active: str | None, release: str, edits: Sequence[FileEdit]) -> Upgrade:
    """Decides how to install `release`, and returns the `Upgrade` to carry out.

    The result is usually a new upgrade. It can also continue the last upgrade, or roll that upgrade back.

    `stored` is the record of the last upgrade. `active` is the release that the `barnabas` command runs now. `edits`
    are the changes that the generated configuration files still need.
    """
    last = _unless_outdated(stored, active)
    if last is not None and release == last.previous:
        # After an older package, the newer one is an ordinary upgrade, which applies its defaults.
        is_upgrade = last.phase is Phase.DONE and is_older(active, release)
        if not is_upgrade:
            return choose_rollback(last, active)
    if last is not None and last.target == release and last.phase in (Phase.RESTARTED, Phase.DONE):
        return last
    if last is None or last.phase in (Phase.PREPARED, Phase.DONE):
        return Upgrade(None if active == release else active, release, Phase.PREPARED, tuple(edits))
    # The unfinished release may never have worked, so the way back still leads to the one before it.
    added = [each for each in edits if each not in last.edits]
    return Upgrade(last.previous, release, Phase.SWITCHING, (*last.edits, *added))


def choose_rollback(stored: Upgrade | None, active: str | None) -> Upgrade:
    last = _unless_outdated(stored, active)
    if last is None or last.previous is None:
        raise SetupError(NO_PREVIOUS_RELEASE)
    if last.is_going_back:
        return last
    return replace(last, is_going_back=True, phase=Phase.DONE if last.phase is Phase.PREPARED else Phase.SWITCHING)


def _unless_outdated(stored: Upgrade | None, active: str | None) -> Upgrade | None:
    """Returns the record of the last upgrade, or None if the record does not match the `active` release.

    A mismatch means that another tool, such as pip, has replaced the `barnabas` command since that upgrade.
    """
    if stored is None or stored.phase is Phase.SWITCHING:
        return stored
    expected = stored.previous if stored.phase is Phase.PREPARED else stored.target
    return stored if active == expected else None


def is_older(release: str | None, other: str | None) -> bool:
    """Whether `release` has a lower version than `other`. False if a version is unknown, as for a virtual
    environment.
    """
    versions = _parse_version(release or ""), _parse_version(other or "")
    return all(versions) and versions[0] < versions[1]


def _parse_version(release: str) -> list[int]:
    return [int(each) for each in re.findall(r"\d+", release)[:3]]


def list_actions(phase: Phase, node: NodeState, *, has_key: bool) -> list[Action]:
    must_switch = phase in (Phase.PREPARED, Phase.SWITCHING)
    should_run = phase is not Phase.DONE and node not in (NodeState.ABSENT, NodeState.STOPPED)
    is_needed = {
        Action.PREPARE: phase is Phase.PREPARED,
        Action.AWAIT_CAN_STOP: must_switch and node is NodeState.SERVING,
        Action.SWITCH: must_switch,
        Action.RESTART: must_switch or (should_run and node is NodeState.FAILED),
        Action.AWAIT_SYNC: should_run and has_key,
        Action.RESTART_WATCHER: phase is not Phase.DONE,
        Action.FINISH: True,
    }
    return [each for each in Action if is_needed[each]]


def classify_unit(active_state: str, sub_state: str) -> NodeState:
    """Maps systemd's unit states to a NodeState.

    An unknown state is treated as serving, so that the node is not stopped without a safety check.
    """
    if active_state == "activating":
        return NodeState.FAILED if sub_state.startswith("auto-restart") else NodeState.STARTING
    return {"inactive": NodeState.STOPPED, "failed": NodeState.FAILED}.get(active_state, NodeState.SERVING)


def describe_pause(node_id: int, voters: Collection[int], partitions: Iterable[PartitionState]) -> str | None:
    """Describes the outage that stopping the node would cause even in a healthy cluster.

    For example, the node may have a partition's only replica. Returns None if the node can stop without an outage.
    """
    if is_needed_for_quorum(node_id, voters):
        return f"The cluster cannot serve without node {node_id}."
    topics = {each.topic for each in partitions if node_id in each.replicas and len(each.replicas) <= each.min_isr}
    if topics:
        return f"These topics have no spare replica, and need node {node_id}: {some_of(sorted(topics))}."
    return None


def check_features(release: str, levels: Mapping[str, int], supported: Mapping[str, Sequence[int]]) -> None:
    for name, level in levels.items():
        lowest, highest = supported.get(name, (0, 0))
        if not lowest <= level <= highest:
            raise SetupError(
                f"the cluster has {name}={level}, and {describe_release(release)} supports only {lowest} to {highest}, "
                f"so the node would not start. Stay on the installed release, or {RESTORE_ADVICE}"
            )


def describe_release(release: str) -> str:
    return "the virtual environment" if release == VENV else f"release {release}"


def find_python(command_line: str) -> str | None:
    """Returns the Python executable in a unit's command line, if `init` wrote that line for a virtual environment."""
    found = _PYTHON_COMMAND.search(command_line)
    return None if found is None else found[1].strip('"')


def choose_command_line(unit: str, effective: str, generated: str | None, programs: Sequence[str]) -> str | None:
    """Returns a new ExecStart line for a systemd unit, so that the unit will run the program `programs[0]`.

    `effective` is the unit's current ExecStart line, with drop-in files applied. If that line already runs one of
    `programs`, no change is needed and the result is None.

    `generated` is the line in the unit file itself, or None if `barnabas init` did not write that file. Only a line
    from `init` is replaced. If the user has customized the line, this function raises SetupError.
    """
    if any(each in effective for each in programs):
        return None
    if effective == generated and find_python(effective) is not None:
        return _PYTHON_COMMAND.sub(lambda _: shlex.quote(programs[0]), effective, count=1)
    raise SetupError(
        f"{unit} runs `{effective}`, so it would not use this package. Let that line run {programs[0]}; "
        f"`systemctl cat {unit}` shows its file"
    )
