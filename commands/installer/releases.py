"""Manages the installation folder, normally /opt/barnabas, that holds the releases. Each change is atomic and
repeatable.

    releases/NAME/          a package's files
    releases/venv/          a release that links to a virtual environment, if Barnabas ran from one before an upgrade
    current                 a link to the active release
    bin/barnabas            a link to `current/bin/barnabas`, or a script if Barnabas runs from a virtual environment
    bin/barnabas-rollback   a script that returns to the previous release
    upgrade.json            a description of the last upgrade

The rollback script contains a copy of the downgrade checks of the release that was installed last. So the script works
even if that release is broken.

The installation folder may itself be a virtual environment. In that case, `bin/barnabas` is the only file of the
environment that is replaced.
"""

from __future__ import annotations

import errno
import os
import shlex
import shutil
from collections.abc import Collection
from pathlib import Path
from typing import Final

import msgspec

from commands.installer import downgrade_checks
from commands.installer.file_trees import is_folder, list_differences, repair_copy
from commands.installer.processes import find_processes
from commands.installer.rules import NO_PREVIOUS_RELEASE, VENV, Upgrade, is_older
from commands.setup.installation import PRIVATE, PUBLIC, make_folder, rename_durably, write_file
from commands.setup.plan import SetupError
from commands.setup.services import run_tool
from common.packages import RELEASE_FILE
from common.paths import exists, is_symlink

SYSTEM_PREFIX: Final = downgrade_checks.SYSTEM_PREFIX
LINK_FOLDER: Final = Path("/usr/local/bin")
VENV_MARKER: Final = "pyvenv.cfg"
EXECUTABLE: Final = 0o755
_TEMPORARY: Final = ".barnabas-temporary"
"""The name of the installer's temporary folder. Only the process that holds the installation's lock uses the folder.

The server package's shell script (`ops/package/header.sh`) also depends on this name, and on `_UNPACKED`.
"""
_UNPACKED: Final = ".barnabas-unpacked-"
"""The name prefix of the folder into which the self-extracting server package unpacks its files.

The rest of the name is the installer's process id. The installer keeps the folder open as file descriptor 9, which
shows that the folder is still in use.
"""


class Releases:
    def __init__(self, prefix: Path) -> None:
        self.prefix = prefix.resolve()
        self.is_system = self.prefix == SYSTEM_PREFIX.resolve()
        if self.is_system:
            self.prefix = SYSTEM_PREFIX  # Units have this name, even if it is a link.
        self.folder = self.prefix / "releases"
        self.current = self.prefix / "current"
        self.command = self.prefix / "bin" / "barnabas"
        self.rollback_command = self.prefix / "bin" / "barnabas-rollback"
        self.upgrade_file = self.prefix / "upgrade.json"

    @property
    def links(self) -> dict[Path, Path]:
        """Maps each symbolic link in /usr/local/bin to the command that it points to.

        Empty unless this is the system-wide installation.
        """
        commands = (self.rollback_command, self.command) if self.is_system else ()
        return {LINK_FOLDER / each.name: each for each in commands}

    def read_active(self) -> str | None:
        if is_symlink(self.command):
            return self.current.readlink().name if is_symlink(self.current) else None
        return VENV if exists(self.command) else None

    def read_upgrade(self) -> Upgrade | None:
        try:
            return msgspec.json.decode(self.upgrade_file.read_bytes(), type=Upgrade)
        except FileNotFoundError:
            return None
        except msgspec.DecodeError as error:
            raise SetupError(
                f"{self.upgrade_file} is damaged ({error}). Delete it; the last upgrade then cannot be undone"
            ) from None

    def write_upgrade(self, upgrade: Upgrade) -> None:
        _write_if_changed(self.upgrade_file, msgspec.json.format(msgspec.json.encode(upgrade)), PRIVATE)

    def locate_python(self, release: str) -> Path:
        return (self.folder / release / "python").resolve() / "bin" / "python3"

    def has_copy(self, release: str, unpacked: Path) -> bool:
        stored = self.folder / release
        return stored.resolve() == unpacked.resolve() or next(list_differences(unpacked, stored), None) is None

    def store(self, release: str, unpacked: Path) -> None:
        """Stores an unpacked release under `releases/`. Files are hard-linked, not moved, because this process runs
        from the `unpacked` folder.
        """
        if found := find_node_folders(self.folder / release):
            raise SetupError(f"{found[0]} has a node's files, and is inside a damaged release: move it away first")
        temporary = self._clear_temporary()
        shutil.copytree(unpacked, temporary, symlinks=True, copy_function=os.link)
        self._publish(temporary, release)

    def store_environment(self, environment: Path) -> None:
        """Creates a release named `venv`, so that a rollback can return to a virtual environment.

        `environment` is the virtual environment from which Barnabas ran before the upgrade. The release has a link to
        that environment.
        """
        temporary = self._clear_temporary()
        (temporary / "bin").mkdir(parents=True)
        (temporary / "python").symlink_to(environment)
        write_file(temporary / "bin" / "barnabas", (environment / "bin" / "barnabas").read_bytes(), EXECUTABLE)
        write_file(temporary / RELEASE_FILE, f"{VENV}\n".encode(), PUBLIC)
        self._publish(temporary, VENV)

    def _publish(self, temporary: Path, release: str) -> None:
        """Renames the prepared folder `temporary` to `releases/<release>`.

        If `releases/<release>` already exists, only the files that differ are replaced. That folder is never deleted
        first, because processes may be running from it, or a rollback may need it.
        """
        make_folder(self.folder, EXECUTABLE)
        run_tool("sync", "-f", str(temporary))
        target = self.folder / release
        if is_folder(target):
            repair_copy(temporary, target)
            run_tool("sync", "-f", str(target))
            self._clear_temporary()
        else:
            target.unlink(missing_ok=True)
            rename_durably(temporary, target)

    def write_rollback_command(self, upgrade: Upgrade) -> None:
        previous = upgrade.previous
        if previous is None:
            lines = [f"echo {shlex.quote(f'barnabas: {NO_PREVIOUS_RELEASE}')} >&2", "exit 1"]
        else:
            program = shlex.join(self._choose_rollback_program(previous, upgrade.release))
            lines = [
                f"if ! {shlex.quote(str(self.folder / previous / 'bin' / 'barnabas'))} version > /dev/null; then",
                "    echo 'barnabas: the previous release no longer runs on this machine. Nothing was changed.' >&2",
                "    exit 1",
                "fi",
                *([] if is_older(upgrade.release, previous) else self._format_downgrade_checks(previous)),
                f'exec {program} package-installer rollback --prefix {shlex.quote(str(self.prefix))} "$@"',
            ]
        make_folder(self.command.parent, EXECUTABLE)
        write_file(self.rollback_command, "\n".join(["#!/bin/sh", *lines, ""]).encode(), EXECUTABLE)
        self._put_on_path(self.rollback_command)

    def _choose_rollback_program(self, previous: str, release: str) -> list[str]:
        """Returns the command that runs the installer for going back from `release` to `previous`.

        Each release's code runs only on its own Python, because another one may be too old for it. The installer is
        that of `previous`, unless that is a virtual environment from before the first package, which has none.
        """
        installer = "lib/*/site-packages/barnabas/_app/commands/installer"
        if previous == VENV and not any((self.folder / VENV / "python").glob(installer)):
            return [str(self.folder / release / "bin" / "barnabas")]
        return [str(self.locate_python(previous)), "-I", "-m", "barnabas"]

    def _format_downgrade_checks(self, previous: str) -> list[str]:
        """Returns the lines of the rollback script that run the downgrade checks.

        The lines contain the checks' source code, so the script needs no file from the new release.
        """
        source = Path(downgrade_checks.__file__).read_text(encoding="utf-8")
        command = shlex.join([str(self.locate_python(previous)), "-I", "-c", source, str(self.prefix)])
        return ['case " $* " in', '*" -h "* | *" --help "*) ;;', f"*) {command} || exit ;;", "esac"]

    def activate(self, release: str) -> None:
        _set_link(self.current, Path(self.folder.name, release))
        if release == VENV:
            write_file(self.command, (self.current / "bin" / "barnabas").read_bytes(), EXECUTABLE)
        else:
            _set_link(self.command, Path("..", self.current.name, "bin", "barnabas"))
        self._put_on_path(self.command)

    def restore_links(self) -> None:
        for link, command in self.links.items():
            if exists(command) and not (is_symlink(link) and link.readlink() == command):
                _set_link(link, command)

    def _put_on_path(self, command: Path) -> None:
        if self.is_system:
            _set_link(LINK_FOLDER / command.name, command)

    def list_stored(self) -> list[Path]:
        return sorted(each.parent for each in self.folder.glob(f"*/{RELEASE_FILE}"))

    def list_leftovers(self) -> list[Path]:
        """Returns the temporary folders of unpacked packages that were left behind because their installer was
        killed.
        """
        found = self.prefix.glob(f"{_UNPACKED}*")
        return [each for each in found if not _is_held_by_package(each)]

    def remove_unused(self, kept: Collection[str | None]) -> None:
        self._clear_temporary()
        for each in (*self.list_stored(), *self.list_leftovers()):
            if each.name not in kept and not find_processes(each) and not find_node_folders(each):
                self.remove(each)

    def remove(self, path: Path) -> None:
        """Deletes a file, link or folder, without following links.

        A folder is renamed first, so that a half-deleted one is never mistaken for a release.
        """
        if is_folder(path):
            try:
                rename_durably(path, self._clear_temporary())
            except OSError as error:
                if error.errno != errno.EXDEV:  # overlayfs cannot rename the folders of an image.
                    raise
                shutil.rmtree(path)
            self._clear_temporary()
        else:
            path.unlink(missing_ok=True)

    def _clear_temporary(self) -> Path:
        temporary = self.prefix / _TEMPORARY
        if exists(temporary):
            shutil.rmtree(temporary)
        return temporary


def find_node_folders(folder: Path) -> list[Path]:
    """Returns the folders below `folder` that hold a node's data or a cluster key. These folders must not be deleted.

    `barnabas serve` puts its data into the working directory, and a user may have run it inside the installation's
    folders.
    """
    return [each.parent for name in ("meta.properties", "cluster.key") for each in folder.rglob(name)]


def _is_held_by_package(unpacked: Path) -> bool:
    """Whether the installer that unpacked this folder is still running.

    The folder's name contains the installer's process id. Process ids are reused, so this also checks that the process
    has the folder open.
    """
    descriptor = Path("/proc", unpacked.name.removeprefix(_UNPACKED), "fd", "9")
    return os.path.exists(descriptor) and descriptor.samefile(unpacked)


def _write_if_changed(file: Path, content: bytes, mode: int) -> None:
    """Writes a file, unless it already has this content.

    Skipping the write lets a user repeat a successful installer command even if the disk is full.
    """
    if not (exists(file) and file.read_bytes() == content):
        write_file(file, content, mode)


def _set_link(link: Path, target: Path) -> None:
    make_folder(link.parent, EXECUTABLE)
    temporary = link.with_name(f".{link.name}.tmp")
    temporary.unlink(missing_ok=True)
    temporary.symlink_to(target)
    rename_durably(temporary, link)
