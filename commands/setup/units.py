"""Creates the Unix user and the systemd units for a node that runs as a system service."""

from __future__ import annotations

import json
import os
import pwd
import re
import sys
from contextlib import suppress
from importlib.resources import files
from pathlib import Path
from typing import Final

from commands.setup.default_changes import format_header, has_header
from commands.setup.file_changes import FileChange, plan_settings
from commands.setup.installation import PUBLIC, SERVICE_USER, SYSTEM_DATA, Installation, make_folder, write_file
from commands.setup.plan import SetupError
from commands.setup.services import NODE_UNIT, WATCH_UNIT, run_tool
from commands.setup.unit_file import parse_unit
from common.packages import find_package_prefix
from common.paths import exists
from config.node_config import NodeConfig
from storage.remote.errors import InvalidLocationError
from storage.remote.location import parse_url

UNIT_FOLDER: Final = Path("/etc/systemd/system")
_PREFIX: Final = find_package_prefix()
UNIT_PROGRAM: Final = (str(_PREFIX / "bin" / "barnabas"),) if _PREFIX else (sys.executable, "-P", "-m", "barnabas")
"""The command with which the systemd units run Barnabas. Its path contains no release or Python version, so it stays
valid after an upgrade.
"""
_TEMPLATES: Final = {NODE_UNIT: "commands.setup", WATCH_UNIT: "admin.watch"}
_READ_ONLY_FOLDERS: Final = ("/usr", "/etc", "/boot", "/efi")
"""The folders that systemd makes read-only under ProtectSystem=full."""
_PRIVILEGED_PORTS: Final = range(1, 1024)
_SYSTEM_USER_IDS: Final = range(892, 500, -1)
"""The candidate ids for the service's Unix user. That user should have the same id on all hosts.

These ids are likely to be free everywhere, because Linux distributions count up from 100 or down from 999.
"""


def choose_user_id(installation: Installation, wanted: int | None) -> int | None:
    """Returns the Unix user id of the service user. If that user does not exist yet, chooses a free id for it.

    `wanted` is preferred if it is free. Returns None for an installation with `--dir`, which has no service user.
    """
    if not installation.is_system:
        return None
    if (user := installation.find_service_user()) is not None:
        return user.pw_uid
    taken = {each.pw_uid for each in pwd.getpwall()}
    candidates: list[int] = [*([] if wanted is None else [wanted]), *_SYSTEM_USER_IDS]
    return next(each for each in candidates if each not in taken)


def create_service_user(user_id: int) -> None:
    run_tool("groupadd", "--system", "--force", f"--gid={user_id}", SERVICE_USER)
    home = f"--home-dir={SYSTEM_DATA.parent}"
    run_tool(
        "useradd", "--system", f"--uid={user_id}", f"--gid={SERVICE_USER}", home, "--shell=/bin/false", SERVICE_USER
    )


def plan_units(installation: Installation, old_data: Path, data: Path, *, is_upgrade: bool) -> list[FileChange]:
    """Returns the file changes that create or update the systemd units of the node and of `doctor --watch`.

    The user's edits to a generated unit are kept. A unit that the user has written from scratch is never changed.
    """
    changes = []
    for name in _TEMPLATES:
        file = UNIT_FOLDER / name
        text = build_unit(name, data)
        if not exists(file):
            changes.append(FileChange(file, text.encode(), PUBLIC, [f"{file}: new"]))
        elif not has_header(file.read_text(errors="replace")):
            if not installation.is_set_up:
                raise SetupError(f"{file} was installed by hand: disable and remove it first, or use --dir")
        elif installation.is_set_up:
            before = parse_unit(build_unit(name, old_data))
            changes += plan_settings(file, before, parse_unit(text), PUBLIC, is_upgrade=is_upgrade)
        else:
            changes.append(FileChange(file, text.encode(), PUBLIC, [f"{file}: replaced"]))
    return changes


def build_unit(name: str, data: Path) -> str:
    """Returns the text of a systemd unit: the template from the manual, filled in with the paths of this installation's
    program and data folder.
    """
    _, _, text = files(_TEMPLATES[name]).joinpath(name).read_text().partition("\n")
    text = text.replace("/opt/barnabas/bin/barnabas", " ".join(map(_quote, UNIT_PROGRAM)))
    text = text.replace(f"RequiresMountsFor={SYSTEM_DATA.parent}", f"RequiresMountsFor={_quote(str(data))}")
    return f"{format_header()}. To change it, run `systemctl edit {name}`.\n{text}"


def update_unit_exceptions(installation: Installation, config: NodeConfig) -> None:
    """Adapts a generated systemd unit to the folders and ports in server.properties, by writing drop-in files."""
    unit = UNIT_FOLDER / NODE_UNIT
    text = unit.read_text(errors="replace") if exists(unit) else ""
    if not has_header(text):
        return
    _write_drop_in(installation, "10-disks.conf", "Unit", build_mount_dependencies(installation, config))
    if parse_unit(text).keys() & {"Service.ProtectSystem", "Service.CapabilityBoundingSet"}:
        _write_drop_in(
            installation, "10-folders-and-ports.conf", "Service", build_unit_exceptions(installation, config)
        )


def _write_drop_in(installation: Installation, name: str, section: str, lines: list[str]) -> None:
    file = UNIT_FOLDER / f"{NODE_UNIT}.d" / name
    if lines:
        header = f"# `barnabas service restart` derives this file from {installation.server_settings}."
        make_folder(file.parent, 0o755)
        write_file(file, "\n".join([header, f"[{section}]", *lines, ""]).encode(), PUBLIC)
    else:
        file.unlink(missing_ok=True)


def build_mount_dependencies(installation: Installation, config: NodeConfig) -> list[str]:
    """Returns the systemd unit lines that order the node's start and stop. The node starts after its additional disks
    are mounted, and stops before they are unmounted.

    RequiresMountsFor= is not used, because systemd would then stop the whole node when one disk disappears.
    WantsMountsFor= would fit, but needs systemd 256. So the lines use Wants= and After= with every mount unit that
    could contain a log directory.
    """
    folders = {(installation.folder / each).resolve() for each in config.log_dirs if each != config.metadata_log_dir}
    paths = sorted({path for each in folders for path in (each, *each.parents) if path.name})
    names = " ".join(f"{_escape_path(each)}.mount" for each in paths)
    return [f"Wants={names}", f"After={names}"] if names else []


def _escape_path(path: Path) -> str:
    """Escapes an absolute path as `systemd-escape --path` does."""
    escaped = re.sub(rb"^\.|[^\w:./]", lambda found: rb"\x%02x" % found[0][0], os.fsencode(path)[1:])
    return escaped.decode().replace("/", "-")


def build_unit_exceptions(installation: Installation, config: NodeConfig) -> list[str]:
    folders = [*config.log_dirs, config.metadata_log_dir]
    folders += [text for key, text in config.original.items() if key.endswith("storage.root")]  # Aiven's plug-in
    for url in filter(None, (config.barnabas_backup_url, config.barnabas_tiered_url)):
        with suppress(InvalidLocationError):  # The node reports it.
            if (location := parse_url(url)).scheme == "file":
                folders.append(location.bucket)
    lines = [
        f"ReadWritePaths={_quote(f'-{path}')}"  # With the dash, the node itself reports a missing folder.
        for path in sorted({(installation.folder / each).resolve() for each in folders})
        if any(map(path.is_relative_to, _READ_ONLY_FOLDERS))
    ]
    ports = [each.port for each in config.listeners]
    ports += [config.console_port, config.metrics_port, config.gateway_registry_port, config.gateway_rest_port]
    if any(each in _PRIVILEGED_PORTS for each in ports):
        lines += ["CapabilityBoundingSet=CAP_NET_BIND_SERVICE", "AmbientCapabilities=CAP_NET_BIND_SERVICE"]
    return lines


def _quote(word: str) -> str:
    return word if re.fullmatch(r"[\w./-]+", word) else json.dumps(word, ensure_ascii=False).replace("%", "%%")
