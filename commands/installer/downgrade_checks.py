"""Checks whether it is safe to replace this release with an older one.

Usage: `PYTHON -I THIS_FILE PREFIX`.

The checks belong to this release, because the older release cannot know which features it lacks. But they run on the
older release's Python, because this release may be broken. So this file imports only the standard library, and it finds
settings by searching the text of the configuration files.

The file runs in two situations:

- The user runs the script `barnabas-rollback`, which contains this file's source.
- The user installs an older package over this release. The older installer looks for `CHECKS_FILE` in this release's
  folder, and runs it. `CHECKS_FILE` is a copy of this file.

Other releases depend on that file name, on the command line and on the exit code.
"""

from __future__ import annotations

import fcntl
import os
import re
import stat
import sys
from contextlib import suppress
from importlib import import_module
from pathlib import Path
from typing import Final

CHECKS_FILE: Final = "downgrade_checks.py"
SYSTEM_PREFIX: Final = Path("/opt/barnabas")
SYSTEM_DIRECTORY: Final = Path("/etc/barnabas")
UNIT: Final = Path("/etc/systemd/system/barnabas.service")
SECRET_KEY: Final = "barnabas.backup.secret"
_NODE_FILES: Final = ("cluster.key", "server.properties", "node.env")
_SECRET: Final = re.compile(r'barnabas[._]backup[._]secret\b|"backup_secret"\s*:\s*"', re.IGNORECASE)
"""Matches any of the ways to configure the backup's encryption secret: the setting, its environment variables, or the
field in the cluster key.
"""
JOURNAL_KEY: Final = "barnabas.journal.enable"
GUARD_FILE: Final = "outdated-voter"
GUARD_TEXT: Final = "A newer release of Barnabas has acknowledged records that may be only in its journal."
LOCK_FILE: Final = ".lock"
_LOG_DIRS: Final = re.compile(r"(?:log[._]dirs?\s*[=:]|--data[ =])\s*\"?([^\"\n]+)", re.IGNORECASE)
"""Matches the ways to name a node's directories: three settings, their environment variables, and an option."""
_SIZE_MAX: Final = 1 << 20


def check(prefix: Path) -> None:
    """Exits with an error message if it is unsafe to replace the release in `prefix` with an older release.

    Run this with the Python interpreter of the older release. The function imports that release's modules to find out
    which features the release supports.
    """
    units = _find_units(prefix)
    if not _reads_encrypted_backup():
        for file in _list_settings_files(prefix, units):
            try:
                is_encrypted = _SECRET.search(_read_without_comments(file)) is not None
            except OSError as error:
                sys.exit(f"barnabas: {file} cannot be read ({error.strerror}): run this with sudo. Nothing was changed")
            if is_encrypted:
                sys.exit(
                    f"barnabas: {file} has the secret of an encrypted backup, which the older release can neither read "
                    "nor continue. Stay on the installed release; see run/upgrade.md in the manual. Nothing was changed"
                )
    if not _replays_journal():
        for directory in _list_log_directories(prefix, units):
            if guard := _read_guard_of_stopped_node(directory):
                sys.exit(f"barnabas: the node has not stopped cleanly. Nothing was changed.\n{guard}.")


def _replays_journal() -> bool:
    return _has_setting(JOURNAL_KEY)


def _list_log_directories(prefix: Path, units: dict[Path, str]) -> list[Path]:
    """Returns the paths that may be log directories. If it misses one, the guard still stops the older release."""
    directories = []
    for file in _list_settings_files(prefix, units):
        with suppress(OSError):
            for value in _LOG_DIRS.findall(_read_without_comments(file)):
                words = [*value.split(","), *value.split()[:1]]
                directories += [file.parent / word.strip() for word in words]
    of_processes = [folder for directory in directories for folder in directory.glob("node*")]
    return directories + of_processes


def _read_guard_of_stopped_node(directory: Path) -> str:
    """Returns the text of the journal's guard, unless a node is running. Its clean stop will remove the journal."""
    try:
        text = _read_without_comments(directory / GUARD_FILE)
        if not text.startswith(GUARD_TEXT):
            return ""
        with suppress(FileNotFoundError), (directory / LOCK_FILE).open("rb") as lock:
            fcntl.lockf(lock, fcntl.LOCK_SH | fcntl.LOCK_NB)
    except (OSError, ValueError):
        return ""
    return text


def _reads_encrypted_backup() -> bool:
    return _has_setting(SECRET_KEY)


def _has_setting(key: str) -> bool:
    sys.path.insert(0, import_module("barnabas")._APP)
    return key in import_module("config.keys").BROKER_KEYS


def _is_system(prefix: Path) -> bool:
    return prefix.resolve() == SYSTEM_PREFIX.resolve()


def _find_units(prefix: Path) -> dict[Path, str]:
    """Returns the texts of the node's systemd unit file and drop-in files, keyed by path. The result is empty unless
    the service belongs to the installation in `prefix`.
    """
    units = {}
    for file in (UNIT, *sorted(UNIT.parent.glob(f"{UNIT.name}.d/*.conf"))):
        with suppress(OSError):  # Only root may switch an installation with a service, and root can read them.
            if text := _read_without_comments(file):
                units[file] = text
    return units if _is_system(prefix) or any(f"{prefix}/" in each for each in units.values()) else {}


def _list_settings_files(prefix: Path, units: dict[Path, str]) -> list[Path]:
    folders = [SYSTEM_DIRECTORY] if units or _is_system(prefix) else []
    if chosen := os.environ.get("BARNABAS_DIR", "").strip():
        folders.append(Path(chosen).expanduser())
    files = [*(folder / name for folder in folders for name in _NODE_FILES), *units]
    # A unit that was written by hand may name other files, also relative to its working directory.
    text = "\n".join(units.values())
    directory = Path([SYSTEM_DIRECTORY, *re.findall(r"(?m)^WorkingDirectory\s*=\s*-?(.+)", text)][-1])
    for line in re.findall(r"(?m)^(?:ExecStart|EnvironmentFile)\s*=\s*-?(.*)", text.replace("\\\n", " ")):
        words = ("".join(each) for each in re.findall(r'"([^"]+)"|(\S+)', line))
        files += filter(os.path.isfile, (directory / each for each in words))
    return files


def _read_without_comments(file: Path) -> str:
    """Returns a settings file's text without comment lines, or an empty string if there is no such file.

    Zero bytes are dropped, so that ASCII names are found in any encoding, including UTF-16.
    """
    try:
        if not stat.S_ISREG(file.stat().st_mode):
            return ""
    except (FileNotFoundError, NotADirectoryError):
        return ""
    with file.open("rb") as stream:
        text = stream.read(_SIZE_MAX).replace(b"\0", b"").decode(errors="ignore").lstrip("\ufeff")
    return "\n".join(line for line in map(str.strip, text.splitlines()) if not line.startswith(("#", "!", ";")))


if __name__ == "__main__":
    check(Path(sys.argv[1]))
