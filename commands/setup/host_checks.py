"""Checks the host before a command changes it: permissions, the host name, ports and the data directory."""

from __future__ import annotations

import os
import pwd
import socket
import subprocess
from collections.abc import Mapping, Sequence
from contextlib import suppress
from pathlib import Path
from typing import Final

from admin.diagnosis.node_pages import is_local_host
from broker.environment.errors import StartupError
from broker.node.formatting import METADATA_DIRECTORY
from broker.process.format_command import check_new, missing_mount
from client.addresses import Address
from commands.setup.installation import SERVICE_USER, Installation
from commands.setup.node_settings import NodeSpec, Ports, is_loopback
from commands.setup.plan import SetupError
from commands.setup.units import UNIT_PROGRAM
from common.listing import some_of
from common.paths import exists, is_directory
from common.tcp import open_connection
from fsck.metadata_salvage import SalvagedMetadata
from protocol.errors import DecodeError
from storage.checkpoints import LOCK, MetaProperties
from storage.disk_lock import DiskLock
from storage.files import DiskFiles
from storage.identity import read_meta_properties

SYSTEMD_MARKER: Final = Path("/run/systemd/system")
CONNECT_S: Final = 5.0


def open_installation(folder: str | None) -> Installation:
    """Returns this host's `Installation`, which has the paths of the node's files. The installation is locked, so that
    no other command can change it at the same time.

    Raises SetupError if this process may not change the node's files.
    """
    installation = Installation(folder)
    if installation.is_system:
        if not is_directory(SYSTEMD_MARKER):
            raise SetupError("this machine does not run systemd: add --dir FOLDER, which keeps the node in one folder")
        if os.geteuid() != 0:
            raise SetupError("this changes a system service: run it with sudo, or keep the node in a --dir FOLDER")
    else:
        check_writable(installation.folder)
        if exists(installation.key) and (owner := installation.key.stat().st_uid) != os.geteuid():
            raise SetupError(f"the node in {installation.folder} belongs to user {owner}: run the command as that user")
    if foreign := installation.find_foreign_files():
        raise SetupError(
            f"{installation.folder} has files of a node that was set up by hand "
            f"({', '.join(each.name for each in foreign)}): move them away, or choose another folder with --dir"
        )
    installation.lock()
    return installation


def find_existing_parent(path: Path) -> Path:
    """Returns the path itself if it exists, and otherwise its nearest existing ancestor."""
    return next(each for each in (path, *path.parents) if os.path.lexists(each))


def check_writable(folder: Path) -> None:
    existing = find_existing_parent(folder)
    if not is_directory(existing):
        raise SetupError(f"{existing} is not a folder")
    if not os.access(existing, os.W_OK | os.X_OK):
        raise SetupError(f"this user cannot write to {existing}")


def choose_bind_address(host: str) -> str:
    """Checks that the name or address `host` belongs to this machine, and returns the address that the node should
    bind.
    """
    try:
        families = {each[0] for each in socket.getaddrinfo(host, None, type=socket.SOCK_STREAM)}
    except OSError as error:
        raise SetupError(
            f"the name {host} does not resolve ({error.strerror}). Clients and other nodes connect to it: add it to "
            "your DNS or to /etc/hosts of each machine, or give this machine's IP address"
        ) from None
    if host == "localhost":
        return "127.0.0.1"
    if not is_local_host(host):
        raise SetupError(
            f"{host} is not this machine. Give the name or address of the machine on which you run the command. "
            "Behind NAT, use a name, and let /etc/hosts of each node map it to the machine's private address"
        )
    if is_loopback(host):
        return host
    # Debian maps a machine's own name to 127.0.1.1, so a node that bound the name would be unreachable.
    return "0.0.0.0" if socket.AF_INET in families else "::"


def check_ports_free(node: NodeSpec, uses: Sequence[str] = Ports._fields) -> None:
    for use, port in node.ports._asdict().items():
        if port <= 0 or use not in uses or (use == "controller" and not node.is_controller):
            continue
        host = node.local_address if use in ("console", "metrics") else node.bind_address
        try:
            socket.create_server((host, port), family=socket.AF_INET6 if ":" in host else socket.AF_INET).close()
        except OSError as error:
            raise SetupError(
                f"port {port}, for the {use}, cannot be used: {os.strerror(error.errno or 0)}. Stop the program that "
                f"is using it, or give a new node the {len(node.ports)} ports from N on with --port N"
            ) from None


def check_reachable(node_id: int, address: Address) -> None:
    try:
        open_connection(address, lambda: CONNECT_S).close()
    except OSError as error:
        raise SetupError(
            f"node {node_id} runs, but {address} cannot be reached from here ({error.strerror or error}). Check that "
            "every node resolves that name, and that the firewall allows the port"
        ) from None


def check_service_access(user_id: int, data: Path) -> None:
    """Checks that the service's user account can run Barnabas and enter the data directory. The account need not exist
    yet.
    """
    if not succeeds_as(user_id, [*UNIT_PROGRAM, "--version"]):
        raise SetupError(
            f"the user {SERVICE_USER} cannot run {UNIT_PROGRAM[0]}, as happens with an installation in a home folder. "
            "Install Barnabas in /opt/barnabas, readable for all; see 'On a server' in start/install.md of the manual"
        )
    check_can_enter(user_id, find_existing_parent(data.parent))
    if is_directory(data) and data.stat().st_uid != user_id and read_identity(data) is None and list_contents(data):
        raise _describe_not_empty(data)  # The service user would become the owner of these files.


def list_contents(folder: Path) -> list[str]:
    """Returns the names of a folder's entries. Entries that the file system creates, such as `lost+found`, are left
    out.
    """
    return sorted({each.name for each in folder.iterdir()} - {"lost+found", ".snapshot", ".zfs"})


def _describe_not_empty(data: Path) -> SetupError:
    names = some_of(list_contents(data))
    return SetupError(f"{data} is not empty ({names}): move its contents away, or choose another folder with --data")


def check_can_enter(user_id: int, folder: Path) -> None:
    if not succeeds_as(user_id, ["test", "-x", str(folder)]):
        raise SetupError(f"the user {SERVICE_USER} cannot enter {folder}: allow that, or choose another place")


def succeeds_as(user_id: int, words: Sequence[str]) -> bool:
    groups = [user_id]
    with suppress(KeyError):
        user = pwd.getpwuid(user_id)
        groups = [user.pw_gid, *os.getgrouplist(user.pw_name, user.pw_gid)]
    try:
        done = subprocess.run(
            words, user=user_id, group=groups[0], extra_groups=groups, cwd="/", env={}, capture_output=True, check=False
        )
    except PermissionError:
        return False
    return done.returncode == 0


def read_identity(data: Path) -> MetaProperties | None:
    """Returns the content of a data directory's meta.properties, or None if the directory is not formatted."""
    try:
        return read_meta_properties(DiskFiles(), str(data))
    except DecodeError as error:
        raise SetupError(f"{data}/meta.properties is damaged ({error}): `barnabas fsck --repair` repairs it") from None


def read_stored_settings(node: NodeSpec) -> Mapping[str, str] | None:
    """Reads the cluster-wide dynamic settings from the node's metadata log. Returns None if the log is empty."""
    metadata = SalvagedMetadata(DiskFiles(), str(node.find_data() / METADATA_DIRECTORY))
    return metadata.image.configs.of_cluster() if metadata.end_offset else None


def check_empty(data: Path) -> None:
    """Raises SetupError unless the directory is safe to format.

    The directory must be writable and contain no data. If it belongs on a disk listed in /etc/fstab, that disk must be
    mounted.
    """
    check_writable(data)
    try:
        check_new(DiskFiles(), [str(data)], [])
    except StartupError as error:
        if missing_mount(DiskFiles(), str(data)):
            raise SetupError(str(error)) from None
        raise _describe_not_empty(data) from None


def check_unused(data: Path) -> None:
    if (process_id := DiskLock.holder_of(str(data / LOCK))) is not None:
        raise SetupError(f"process {process_id} uses {data}: stop it first")
