"""Implements `sh barnabas-VERSION.run`, which installs a package. This code runs from the release being installed."""

from __future__ import annotations

import argparse
import subprocess
import sys
from pathlib import Path

from commands.installer.downgrade_checks import CHECKS_FILE
from commands.installer.file_edits import record_edit
from commands.installer.local_node import EXEC_START, LocalNode
from commands.installer.releases import LINK_FOLDER, VENV_MARKER, Releases
from commands.installer.rules import (
    OLDEST_COMPATIBLE_RELEASE,
    VENV,
    FileEdit,
    NodeState,
    Phase,
    choose_command_line,
    choose_installation,
    find_python,
    is_older,
)
from commands.installer.switch import Switch
from commands.setup.default_changes import has_header
from commands.setup.file_changes import read_settings
from commands.setup.host_checks import succeeds_as
from commands.setup.plan import Plan, SetupError
from commands.setup.services import run_tool
from commands.setup.units import UNIT_FOLDER
from commands.terminal.rows import warn
from common.listing import some_of
from common.packages import RELEASE_FILE
from common.paths import exists, is_regular_file, is_symlink
from config.property_file import read_text


def run(options: argparse.Namespace) -> None:
    unpacked = Path(sys.prefix).parent
    release = (unpacked / RELEASE_FILE).read_text().strip()
    releases = Releases(options.prefix)
    node = LocalNode(releases)
    active = releases.read_active()
    environment = _find_environment(releases, node) if active in (None, VENV) else None
    _check_nothing_is_overwritten(releases, environment)
    if node.state is NodeState.SERVING:
        _check_rolling_upgrade(node, _read_version(environment) if environment else active)
    if active not in (None, release) and not is_older(active, release):
        _run_downgrade_checks(releases)
    _check_program(unpacked / "bin" / "barnabas", releases, node)
    edits, description = _plan_edits(releases, node)
    upgrade = choose_installation(releases.read_upgrade(), VENV if environment else active, release, edits)
    plan = Plan()
    if is_older(release, active) and not upgrade.is_going_back:
        plan.question = f"This package has {release}, which is older than the installed {active}. Install it?"
    is_stored = releases.has_copy(release, unpacked)
    if not is_stored:
        plan.add(f"Put release {release} into {releases.folder}", lambda: releases.store(release, unpacked))
    if environment is not None and upgrade.phase is Phase.PREPARED:
        text = f"Take over from the virtual environment in {environment}"
        plan.add(text, lambda: releases.store_environment(environment))
    keeps_libraries = is_stored and release == active
    if not keeps_libraries and any((environment or releases.current / "python").glob("lib/*/site-packages/duckdb")):
        warn("the package does not include the libraries of `barnabas sql`; that command says how to add them")
    Switch(releases, node, upgrade).run(plan, options, description)


def _find_environment(releases: Releases, node: LocalNode) -> Path | None:
    """Returns the Python virtual environment that the systemd services or the `barnabas` command run from.

    Returns None if there is no such environment.
    """
    programs = [Path(each) for each in map(find_python, node.units.values()) if each is not None]
    programs += [releases.command, releases.locate_python(VENV), *(each.resolve() for each in releases.links)]
    for program in programs:
        script = program.with_name("barnabas")
        if exists(program.parent.parent / VENV_MARKER) and is_regular_file(script) and not is_symlink(script):
            return program.parent.parent
    return None


def _check_nothing_is_overwritten(releases: Releases, environment: Path | None) -> None:
    links = [releases.current, *releases.links, *([] if environment else [releases.command])]
    for link in links:
        if exists(link) and not is_symlink(link):
            raise SetupError(f"{link} belongs to another installation: remove that, or move the file away")


def _read_version(environment: Path) -> str | None:
    """Returns the version of Barnabas in a virtual environment, or None if its command no longer runs."""
    try:
        return run_tool(str(environment / "bin" / "barnabas"), "version").removeprefix("barnabas ").partition(" ")[0]
    except SetupError, OSError:
        return None


def _check_rolling_upgrade(node: LocalNode, serving: str | None) -> None:
    """Raises SetupError if this release would run beside nodes that are too old for it.

    Nodes do not report their release, so the release that this machine's node is `serving` stands for theirs.
    """
    # Without the key, the check whether the node can stop refuses anyway.
    if is_older(serving, OLDEST_COMPATIBLE_RELEASE) and node.has_key and (others := node.list_other_nodes()):
        raise SetupError(
            f"this node runs release {serving}, and its cluster has other nodes ({some_of(others)}). The new release "
            f"cannot run beside releases before {OLDEST_COMPATIBLE_RELEASE}. Nothing was changed.\n"
            f"Upgrade every node to {OLDEST_COMPATIBLE_RELEASE} first. Or stop every node, before you run this "
            "package on any of them:\n"
            "  sudo barnabas service stop"
        )


def _run_downgrade_checks(releases: Releases) -> None:
    """Runs the installed release's downgrade checks before an older release replaces it. Raises SetupError if a check
    fails.

    Only the installed release knows which of its features the older release may lack. A virtual environment has
    no such checks.
    """
    checks = releases.current / CHECKS_FILE
    if exists(checks):
        words = [sys.executable, "-I", str(checks), str(releases.prefix)]
        done = subprocess.run(words, capture_output=True, text=True, errors="replace", check=False)
        if done.returncode:
            reason = done.stderr.strip().removeprefix("barnabas: ")
            raise SetupError(reason or f"{checks} has failed with exit code {done.returncode}. Nothing was changed")
        print(done.stderr, end="", file=sys.stderr)


def _check_program(program: Path, releases: Releases, node: LocalNode) -> None:
    settings = node.installation.server_settings
    arguments = [str(settings)] if node.units and exists(settings) else []
    done = subprocess.run([program, "package-installer", "check", *arguments], check=False)
    if done.returncode:
        raise SetupError(f"the new program has failed its check with exit code {done.returncode}. Nothing was changed")
    user = node.installation.find_service_user() if node.units else None
    if user is None:
        return
    folders = [each for each in (releases.command.parent, releases.folder) if exists(each)]
    for words in ([str(program), "version"], *(["test", "-x", str(each)] for each in folders)):
        if not succeeds_as(user.pw_uid, words):
            raise SetupError(
                f"the user {user.pw_name} cannot run programs in {releases.command.parent}: let all users enter that "
                "folder and its parents, with `chmod a+rx`. Nothing was changed"
            )


def _plan_edits(releases: Releases, node: LocalNode) -> tuple[list[FileEdit], list[str]]:
    """Returns the edits that an upgrade makes to configuration files, and lines that describe the edits to the user.

    Edits of systemd units come first, because a unit's ExecStart line may still name the old program.
    """
    values: dict[Path, dict[str, str | None]] = {}
    description = []
    programs = [str(releases.command), str(releases.prefix.resolve() / "bin/barnabas"), str(LINK_FOLDER / "barnabas")]
    for unit, effective in node.units.items():
        file = UNIT_FOLDER / unit
        generated = read_settings(file).get(EXEC_START) if has_header(read_text(file)) else None
        if line := choose_command_line(unit, effective, generated, programs):
            values[file] = {EXEC_START: line}
            description.append(f"{unit}: ExecStart={line}")
    for change in node.setup.list_new_defaults() if node.has_key else ():
        values.setdefault(change.file, {}).update(change.values or {})
        description += change.description
    return [record_edit(file, each) for file, each in values.items()], description
