"""Where a host keeps the files of its node, and who may read them."""

from __future__ import annotations

import base64
import fcntl
import grp
import os
import pwd
import shlex
from pathlib import Path
from typing import Final

from commands.connecting.connection import read_properties
from commands.connecting.target import ADMIN_FILE, DIRECTORY, SYSTEM_DIRECTORY
from commands.setup.cluster_key import ClusterKey, read_key
from commands.setup.plan import SetupError
from common.node_folder import NODE_KEY_STORE
from common.paths import exists, is_directory
from config.single_node import CLUSTER_ID_KEY
from storage.files import DiskFiles, make_dirs_durably, sync_all

SYSTEM_DATA: Final = Path("/var/lib/barnabas/data")
SERVICE_USER: Final = "barnabas"

PRIVATE: Final = 0o600
FOR_SERVICE: Final = 0o640
"""The file mode that lets the service user read a file as a member of the file's group, but not change the file."""
PUBLIC: Final = 0o644


class Installation:
    """The paths of one node's files.

    The files are in /etc/barnabas if systemd runs the node, or else in the folder given with `--dir`.
    """

    def __init__(self, folder: str | None) -> None:
        folder = folder or os.environ.get(DIRECTORY, "").strip()
        self.folder = Path(os.path.abspath(os.path.expanduser(folder or SYSTEM_DIRECTORY)))
        self.is_system = self.folder == SYSTEM_DIRECTORY
        self.default_data = SYSTEM_DATA if self.is_system else self.folder / "data"
        self.key = self.folder / "cluster.key"
        self.applied_key = self.folder / ".applied.key"
        """The path of a hidden copy of the cluster key from which the node's files were generated.

        Releases up to 0.6.0 do not update this copy.
        """
        self.ca = self.folder / "ca.pem"
        self.node_store = self.folder / NODE_KEY_STORE
        self.admin_store = self.folder / "admin.pem"
        self.admin_password = self.folder / "admin.password"
        self.server_settings = self.folder / "server.properties"
        self.admin_settings = self.folder / ADMIN_FILE
        self.registry_settings = self.folder / "registry.properties"
        self.node_variables = self.folder / "node.env"
        self.watch_variables = self.folder / "watch.env"
        # These exist only while a command is unfinished.
        self.founding_key = self.folder / ".founding.key"
        """The path where `init` keeps a new cluster's key until the node's data directory is formatted.

        `init` formats a data directory for a new cluster only while this file exists.
        """
        self.next_key = self.folder / ".next.key"
        self.restore_marker = self.folder / ".restoring"
        self.restart_marker = self.folder / ".restart-needed"
        self.key_notice = self.folder / ".key-unsaved"
        """The path of a file that holds a reminder for the user to save a changed cluster key.

        The file stays until the setup command succeeds, so that the reminder is printed again after an interruption.
        """
        self.users_marker = self.folder / ".users-needed"
        """The path of a marker file that exists until the built-in users' passwords have been set. These passwords are
        derived from the cluster key."""
        self._lock: int | None = None

    @property
    def is_set_up(self) -> bool:
        return exists(self.server_settings) and CLUSTER_ID_KEY in read_properties(str(self.server_settings))

    def require_set_up(self) -> None:
        try:
            is_denied = exists(self.server_settings) and not os.access(self.server_settings, os.R_OK)
        except PermissionError:
            is_denied = True
        if is_denied:
            raise SetupError(f"{self.server_settings} cannot be read: run the command with sudo")
        if not self.is_set_up:
            hint = "; for a node that was set up with --dir, add that option" if self.is_system else ""
            raise SetupError(f"{self.folder} has no node that `barnabas init` or `barnabas join` has set up{hint}")

    def read_key(self) -> ClusterKey | None:
        return read_key(self.key) if exists(self.key) else None

    def read_applied_key(self) -> ClusterKey | None:
        """Returns the cluster key that the node's files were generated from, or None if that is unknown.

        The key is read from a hidden file. `rm *` does not delete hidden files, so the file may be left over from an
        earlier cluster. It is therefore used only if its cluster id matches the one in server.properties.
        """
        if not (exists(self.applied_key) and exists(self.server_settings)):
            return None
        key = read_key(self.applied_key)
        return key if read_properties(str(self.server_settings)).get(CLUSTER_ID_KEY) == key.cluster_id else None

    def read_key_in_use(self) -> ClusterKey:
        """Returns the cluster key to use for connecting to the local node.

        This is normally the key in the file cluster.key. But the node may not trust that key's CA. In that case, this
        method returns the key that the node's files were generated from, if that key is known.
        """
        key = read_key(self.key)
        return key if self.trusts(key) else self.read_applied_key() or key

    def trusts(self, key: ClusterKey) -> bool:
        """Whether the node's ca.pem contains the CA certificate from the cluster key `key`. The file may have other
        certificates too."""
        return exists(self.ca) and base64.b64encode(key.ca_certificate) in b"".join(self.ca.read_bytes().split())

    def find_foreign_files(self) -> list[Path]:
        """Returns the files that a setup command would overwrite, but that no setup command created.

        For example, they may belong to a node that was set up by hand.
        """
        if exists(self.key) or exists(self.founding_key) or self.is_set_up:
            return []
        stores = (self.ca, self.node_store, self.admin_store, self.admin_password)
        settings = (self.server_settings, self.admin_settings, self.registry_settings)
        return [each for each in (*settings, *stores, self.node_variables, self.watch_variables) if exists(each)]

    def format_command(self, *words: str) -> str:
        """Returns a `barnabas` command line for the user to paste, with `sudo` or `--dir` as this installation
        needs.
        """
        if self.is_system:
            return shlex.join(["sudo", "barnabas", *words])
        return shlex.join(["barnabas", *words, "--dir", str(self.folder)])

    def lock(self) -> None:
        """Locks the installation's folder against other commands until this process exits.

        This does nothing if the folder does not exist yet. `write` takes the lock when it creates the folder.
        """
        if self._lock is None and is_directory(self.folder):
            self._lock = lock_folder(self.folder)

    def write(self, file: Path, content: bytes, mode: int = PRIVATE) -> None:
        if not exists(self.folder):
            make_folder(self.folder, 0o755 if self.is_system else 0o700)
        self.lock()
        if mode == FOR_SERVICE and self.is_system:
            write_file(file, content, mode, (0, grp.getgrnam(SERVICE_USER).gr_gid))
        else:
            write_file(file, content, PUBLIC if mode == PUBLIC else PRIVATE)

    def find_service_user(self) -> pwd.struct_passwd | None:
        """Returns the system user that runs the node.

        Returns None if that user does not exist yet. Also returns None for a node set up with `--dir`, which runs as
        the user who starts it.
        """
        try:
            return pwd.getpwnam(SERVICE_USER) if self.is_system else None
        except KeyError:
            return None

    def give_to_service(self, folder: Path, *, with_contents: bool = False) -> None:
        """Creates the folder if necessary, and makes the service user its owner."""
        make_folder(folder, 0o750)
        if (user := self.find_service_user()) is not None:
            for path in (folder.resolve(), *(folder.rglob("*") if with_contents else ())):
                os.chown(path, user.pw_uid, user.pw_gid, follow_symlinks=False)


def lock_folder(folder: Path) -> int:
    """Locks a folder exclusively, and returns the descriptor that holds the lock. Raises SetupError if the folder is
    already locked."""
    descriptor = os.open(folder, os.O_RDONLY)
    try:
        fcntl.flock(descriptor, fcntl.LOCK_EX | fcntl.LOCK_NB)
    except BlockingIOError:
        os.close(descriptor)
        raise SetupError(f"another barnabas command is changing {folder}: wait for it") from None
    return descriptor


def make_folder(folder: Path, mode: int) -> None:
    """Durably creates a folder with `mode`, unless it exists. Missing parents get mode 755, whatever the umask is."""
    if not exists(folder):
        make_folder(folder.parent, 0o755)
        make_dirs_durably(DiskFiles(), str(folder))
        folder.chmod(mode)


def write_file(file: Path, content: bytes, mode: int, owner: tuple[int, int] | None = None) -> None:
    """Replaces a file atomically and durably. The temporary file is private until it has its final owner and `mode`."""
    temporary = file.with_name(f".{file.name}.tmp")
    temporary.unlink(missing_ok=True)
    with open(os.open(temporary, os.O_WRONLY | os.O_CREAT | os.O_EXCL, PRIVATE), "wb") as stream:
        stream.write(content)
        stream.flush()
        if owner is not None:
            os.fchown(stream.fileno(), *owner)
        os.fchmod(stream.fileno(), mode)
        sync_all(stream.fileno())
    rename_durably(temporary, file)


def rename_durably(old: Path, new: Path) -> None:
    old.replace(new)
    DiskFiles().sync_dir(str(new.parent))
