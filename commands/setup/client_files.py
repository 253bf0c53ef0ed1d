"""Reads and writes the folder in which `barnabas client` stores an application's Kafka client settings."""

from __future__ import annotations

import os
from collections.abc import Sequence
from pathlib import Path
from typing import Final

from client.addresses import Address
from commands.connecting.connection import read_properties
from commands.setup.client_acls import name_reader_group
from commands.setup.client_settings import ClusterAccess, build_client_files
from commands.setup.file_changes import FileChange, plan_content, plan_settings, read_settings
from commands.setup.host_checks import check_writable
from commands.setup.installation import PRIVATE, Installation, make_folder, write_file
from commands.setup.members import Membership
from commands.setup.node_settings import CLIENTS, load_config
from commands.setup.plan import Plan, SetupError
from common.paths import exists
from credentials.errors import CredentialsError
from credentials.outgoing import read_file
from credentials.stores import trusted_certificates

LOGIN_FILE: Final = "login.properties"
"""The file that records which cluster and user a client's settings folder belongs to.

This file is written first, so that even an incomplete folder shows whom it belongs to.
"""
CA_FILE: Final = "ca.pem"
_VERSION_KEY: Final = "settings.version"
VERSION: Final = 2
"""The current version of the settings in a client's folder.

A folder with an older version is updated only on request, because new keys could break the application that loads the
settings.
"""


def describe_access(cluster: Membership, cluster_id: str, ca: str) -> ClusterAccess:
    registries = [
        f"https://{Address(each.address.host, port)}"
        for each in cluster.serving
        if (port := int(each.settings.get("gateway.registry.port") or -1)) > 0
    ]
    return ClusterAccess(cluster_id, ca, [each.endpoints[CLIENTS] for each in cluster.serving], registries)


def read_client_ca(installation: Installation) -> str:
    """Returns the PEM certificates that clients must trust: the cluster's CA certificate, and the certificates in the
    client listener's trust store."""
    properties = load_config(installation).listener_properties(CLIENTS)
    try:
        trusted = trusted_certificates(properties, lambda file: read_file(str(installation.folder / file)))
    except CredentialsError as error:
        raise SetupError(f"{installation.server_settings}: {error}") from None
    return "".join(dict.fromkeys(f"{each.strip()}\n" for each in (installation.ca.read_text(), *(trusted or ()))))


def read_version(folder: Path) -> int:
    login = read_settings(folder / LOGIN_FILE)
    if not login:
        return VERSION
    try:
        return int(login.get(_VERSION_KEY, 1))
    except ValueError:
        raise SetupError(f"{folder / LOGIN_FILE}: {_VERSION_KEY} must be a number") from None


def read_password(folder: Path, access: ClusterAccess, user: str) -> str | None:
    """Returns the password that an earlier run saved in a client's folder, or None.

    Raises SetupError if the folder has unrelated files, or belongs to another Kafka user or cluster.
    """
    check_writable(folder)
    if not exists(folder / LOGIN_FILE):
        if exists(folder) and any(each.name != f".{LOGIN_FILE}.tmp" for each in folder.iterdir()):
            raise SetupError(f"{folder} has other files: name a new folder with --output")
        return None
    login = read_properties(str(folder / LOGIN_FILE))
    if (login.get("cluster.id"), login.get("username")) != (access.cluster_id, user):
        raise SetupError(f"{folder} has the settings of another user or cluster: name a new folder with --output")
    return login.get("password") or None


def plan_client_files(
    plan: Plan,
    folder: Path,
    access: ClusterAccess,
    user: str,
    password: str,
    *,
    updates_settings: bool = False,
    is_read_only: bool = False,
) -> dict[str, str]:
    """Plans writing a client's settings files into `folder`. Returns the purpose of each file, by name."""
    version = VERSION if updates_settings else read_version(folder)
    login = {"cluster.id": access.cluster_id, "username": user, "password": password}
    if version == VERSION:
        login[_VERSION_KEY] = str(version)
    changes = plan_settings(folder / LOGIN_FILE, {}, login, PRIVATE)
    purposes = {}
    for name, content in build_client_files(access, user, password, folder / CA_FILE, version).items():
        file = folder / name
        if content.since_version > version:
            continue
        settings = dict(content.connection)
        if updates_settings or (version >= VERSION and not exists(file)):
            present = read_settings(file)
            settings |= {key: value for key, value in content.defaults.items() if key not in present}
        for_reading = _choose_reader_settings(file, user, is_read_only=is_read_only) if content.needs_group else {}
        changes += plan_settings(file, {}, settings, PRIVATE, for_reading)
        purposes[name] = content.purpose
    changes += plan_content(folder / CA_FILE, access.ca, PRIVATE)
    if not exists(folder / ".gitignore"):
        changes += plan_content(folder / ".gitignore", "*\n", PRIVATE)
    if changes:
        details = [line for each in changes for line in each.description]
        plan.add(f"Write the settings in {folder}", lambda: _write(folder, changes), details)
    return purposes


def _choose_reader_settings(file: Path, user: str, *, is_read_only: bool) -> dict[str, str | None]:
    """Returns the settings to add for a read-only login, or to remove (None) once the login may do more."""
    present, group = read_settings(file), name_reader_group(user)
    settings = {"group.id": group, "enable.auto.commit": "false"}
    if is_read_only:
        return {key: value for key, value in settings.items() if key not in present}
    return dict.fromkeys(settings) if present.get("group.id") == group else {}


def _write(folder: Path, changes: Sequence[FileChange]) -> None:
    is_root = os.geteuid() == 0
    for each in reversed([each for each in (folder, *folder.parents) if not exists(each)]):
        make_folder(each, 0o700)
        if is_root:  # The person behind sudo has to copy the files to the application.
            os.chown(each, int(os.environ.get("SUDO_UID", 0)), int(os.environ.get("SUDO_GID", 0)))
    for change in changes:
        is_present = exists(change.file)
        old = (change.file if is_present else folder).stat()
        mode = old.st_mode & 0o777 if is_present else change.mode
        write_file(change.file, change.content, mode, (old.st_uid, old.st_gid) if is_root else None)
