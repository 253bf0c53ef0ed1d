"""`barnabas uninstall`: removes the services and the program. Only paths known to belong to the program are deleted."""

from __future__ import annotations

import argparse
import os
import sys
from collections.abc import Iterable, Mapping, Sequence
from contextlib import suppress
from functools import partial
from pathlib import Path

from commands.connecting.target import DIRECTORY
from commands.installer.file_trees import is_folder
from commands.installer.local_node import LocalNode
from commands.installer.processes import find_processes
from commands.installer.releases import SYSTEM_PREFIX, VENV_MARKER, Releases, find_node_folders
from commands.installer.rules import NodeState
from commands.setup.file_changes import read_settings
from commands.setup.installation import SERVICE_USER, SYSTEM_DATA, Installation
from commands.setup.plan import Plan, SetupError, say
from commands.setup.services import SystemdService, run_tool
from commands.setup.units import UNIT_FOLDER
from common.listing import some_of
from common.packages import find_package_prefix
from common.paths import exists, is_symlink


def run(options: argparse.Namespace) -> None:
    if os.environ.get(DIRECTORY, "").strip():
        raise SetupError(
            f"{DIRECTORY} is set, but this command removes the machine's services and program. Unset it, or stop a "
            "node in a folder with `barnabas service stop`"
        )
    releases = Releases(find_package_prefix() or SYSTEM_PREFIX)
    paths = list_program_paths(releases)
    other_installer = f"Remove the program in {sys.prefix} as you have installed it, as with `pipx uninstall barnabas`."
    if not paths and not any(UNIT_FOLDER.glob("barnabas*.service")):
        raise SetupError(
            f"this machine has no service of Barnabas, and no program in {releases.prefix}. {other_installer}"
        )
    node = LocalNode(releases)
    kept = list_kept(node.installation) if releases.is_system or node.units else {}
    check_nothing_else_is_deleted(paths, kept)
    if processes := sorted({each for path in filter(is_folder, paths) for each in find_processes(path, node.units)}):
        raise SetupError(f"these processes still run the program: {some_of(processes)}. Stop them first")
    is_own_program = Path(sys.prefix).resolve().is_relative_to(releases.prefix.resolve())
    plan = Plan()
    pause = node.plan_stop_check(plan, options.timeout) if node.state is NodeState.SERVING else None
    plan.question = f"{pause or ''} Remove Barnabas from this machine? Its data, settings and key stay.".lstrip()
    for unit in reversed(node.units):  # The watcher would report the node.
        copy = node.installation.folder / f"{unit}.removed"
        remove = partial(_remove_unit, node.installation, unit, copy)
        plan.add(f"Stop and remove {unit}", remove, [f"{copy} keeps any edits of yours"])
    if paths:
        has_environment = releases.prefix / VENV_MARKER in paths
        details = ["with the virtual environment there, and all its libraries"] if has_environment else []
        plan.add(f"Remove the program from {releases.prefix}", partial(remove_program, releases, paths), details)
    if plan.execute(is_dry_run=options.dry_run, is_confirmed=options.yes):
        say("Barnabas is removed." if is_own_program else other_installer)
    if kept:
        say("These stay:", *(f"  {purpose:<10}{place}" for place, purpose in kept.items()))
        if node.installation.find_service_user() is not None:
            say(f"  {'user':<10}{SERVICE_USER}")


def list_program_paths(releases: Releases) -> list[Path]:
    """Returns the paths of the installed Barnabas program, in the order in which to delete them.

    The paths that `uninstall` itself needs come last, so that the command can be repeated after an interruption.
    """
    prefix = releases.prefix
    stored = releases.list_stored()
    active = [each for each in stored if each.name == releases.read_active()]
    paths = [releases.rollback_command, releases.upgrade_file, *releases.list_leftovers()]
    paths += [each for each in stored if each not in active]
    if exists(prefix / VENV_MARKER):
        paths += [prefix / name for name in ("include", "lib64", "lib")]
        paths += [each for each in prefix.glob("bin/*") if each not in (releases.command, releases.rollback_command)]
        paths += [prefix / ".gitignore", prefix / VENV_MARKER]
    paths += [link for link, target in releases.links.items() if link.resolve() == target.resolve()]
    paths += [releases.command, *filter(is_symlink, [releases.current]), *active]
    return [each for each in paths if os.path.lexists(each)]


def list_kept(installation: Installation) -> dict[str, str]:
    """Returns the paths and URLs that `uninstall` keeps, each with its purpose. Works even if the node's settings are
    invalid.
    """
    settings = read_settings(installation.server_settings)
    names = ",".join(settings.get(key, "") for key in ("log.dirs", "log.dir", "metadata.log.dir"))
    folders = [installation.folder / each.strip() for each in names.split(",") if each.strip()]
    kept = {str(each): "data" for each in folders or filter(exists, [SYSTEM_DATA.parent])}
    for path in filter(exists, (installation.folder, *sorted(UNIT_FOLDER.glob("barnabas*.service.d")))):
        kept[str(path)] = "settings"
    if exists(installation.key):
        kept[str(installation.key)] = "key"
    for key, purpose in (("barnabas.backup.url", "backup"), ("barnabas.tiered.url", "tiered")):
        if url := settings.get(key):
            kept[url.removeprefix("file://").partition("?")[0]] = purpose
    return kept


def check_nothing_else_is_deleted(paths: Iterable[Path], kept: Mapping[str, str]) -> None:
    for folder in filter(is_folder, paths):
        places = [Path(each).resolve() for each in kept if os.path.isabs(each)]
        inside = [each for each in places if each.is_relative_to(folder.resolve())]
        inside += find_node_folders(folder)
        if inside:
            raise SetupError(
                f"{inside[0]} has a node's files, and is inside the program's {folder}: move it away first"
            )


def remove_program(releases: Releases, paths: Sequence[Path]) -> None:
    """Deletes the program's paths, and then the installation's folders if they are empty.

    This process's own code is among the deleted files, so the process cannot import any more modules afterwards.
    """
    for each in paths:
        releases.remove(each)
    for folder in (releases.folder, releases.command.parent, releases.prefix):
        with suppress(OSError):  # It has other files.
            folder.rmdir()


def _remove_unit(installation: Installation, unit: str, copy: Path) -> None:
    file = UNIT_FOLDER / unit
    installation.write(copy, file.read_bytes())
    SystemdService(unit).stop()
    run_tool("systemctl", "disable", unit)
    with suppress(SetupError):  # It fails for a unit that is not loaded.
        run_tool("systemctl", "reset-failed", unit)
    file.unlink(missing_ok=True)
    run_tool("systemctl", "daemon-reload")
