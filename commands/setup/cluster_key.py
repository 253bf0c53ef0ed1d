"""The cluster key: one JSON file with all that a new machine needs to join the cluster, or to restore it."""

from __future__ import annotations

import hmac
import re
from pathlib import Path
from typing import Final

import msgspec
from msgspec.structs import asdict, replace

from client.addresses import parse_addresses
from client.errors import ClientError
from commands.setup.certificates import Authority, create_authority, decode_authority
from commands.setup.plan import SetupError
from config.backup_secret import SECRET_VARIABLE, BackupSecret, parse_secret
from config.definition import ConfigError
from config.text_file import decode_text

PLAIN_FORMAT: Final = 1
SECRET_FORMAT: Final = 2
"""Of a key with a backup secret. Releases up to 0.5.0 must refuse such a key, because they would drop the secret."""
SIZE_MAX: Final = 1 << 20
PASSWORD_BYTES: Final = 20
_BACKUP_SETTINGS: Final = ("backup_url", "backup_variables", "backup_secret")
_SETTINGS: Final = (*_BACKUP_SETTINGS, "watch_variables")


class _Format(msgspec.Struct):
    format: int = PLAIN_FORMAT


class ClusterKey(msgspec.Struct, frozen=True, kw_only=True):
    cluster_id: str
    serial: int = 1
    """`replace-key` raises it, so that no host goes back to a leaked key."""
    ca_certificate: bytes
    ca_private_key: bytes
    brokers: tuple[str, ...] = ()
    """The addresses of the listeners between nodes, as last seen. A saved copy of the key may have outdated ones."""
    controllers: tuple[str, ...] = ()
    backup_url: str | None = None
    backup_variables: dict[str, str] = {}
    """The credentials of the backup's store."""
    backup_secret: str | None = None
    """Encrypts the backup. It is not derived from the CA, so that it outlasts `replace-key`."""
    watch_variables: dict[str, str] = {}
    """The receivers that the watchers of all hosts share."""
    settings_revision: int = 0
    """Counts the changes of the backup and the receivers, so that an older copy of the key does not undo them."""
    user_id: int | None = None
    """The id of the service user. A backup in a shared folder needs the same one on all hosts."""

    def __repr__(self) -> str:
        return f"ClusterKey({self.cluster_id})"

    @property
    def format(self) -> int:
        return PLAIN_FORMAT if self.backup_secret is None else SECRET_FORMAT

    @property
    def secret(self) -> BackupSecret | None:
        return None if self.backup_secret is None else parse_secret(self.backup_secret)

    @property
    def node_variables(self) -> dict[str, str]:
        """The contents of node.env."""
        return self.backup_variables | ({} if self.backup_secret is None else {SECRET_VARIABLE: self.backup_secret})

    @property
    def authority(self) -> Authority:
        return decode_authority(self.ca_certificate, self.ca_private_key)

    def derive_password(self, user: str) -> str:
        """Returns the password of a built-in user. Every host derives the same one, and a new CA changes it."""
        return hmac.digest(self.ca_private_key, f"password of {user}".encode(), "sha256")[:PASSWORD_BYTES].hex()

    def encode(self) -> bytes:
        fields = {"format": self.format, **asdict(self)}
        if self.backup_secret is None:
            del fields["backup_secret"]
        return msgspec.json.format(msgspec.json.encode(fields)) + b"\n"


def create_key(cluster_id: str) -> ClusterKey:
    certificate, private_key = create_authority().encode()
    return ClusterKey(cluster_id=cluster_id, ca_certificate=certificate, ca_private_key=private_key)


def create_next_key(old: ClusterKey) -> ClusterKey:
    certificate, private_key = create_authority().encode()
    return replace(old, serial=old.serial + 1, ca_certificate=certificate, ca_private_key=private_key)


def count_revision(old: ClusterKey, new: ClusterKey) -> ClusterKey:
    """Returns the new key, with the next revision if its settings differ."""
    is_changed = any(name in _SETTINGS for name in describe_changes(old, new))
    return replace(new, settings_revision=old.settings_revision + is_changed)


def keep_newer_settings(key: ClusterKey, other: ClusterKey | None) -> ClusterKey:
    if other is None:
        return key
    newer, older = (other, key) if other.settings_revision > key.settings_revision else (key, other)
    settings = {name: getattr(newer, name) for name in (*_SETTINGS, "settings_revision")}
    # Each host counts its own revisions. No command turns encryption off, so a key without a secret is outdated.
    if newer.backup_secret is None and older.backup_secret is not None:
        settings |= {name: getattr(older, name) for name in _BACKUP_SETTINGS}
    return replace(key, **settings)


def read_key(file: Path) -> ClusterKey:
    """Raises SetupError."""
    try:
        with file.open("rb") as stream:
            text, _ = decode_text(stream.read(SIZE_MAX), "cluster key")
        if not text.strip():
            raise SetupError("the file is empty")
        # A key that was saved in a note may have a title, comments or a code fence.
        text = re.sub(r"(?m)^\s*(#|//|```).*", "", text)
        text = text[max(text.find("{"), 0) :]
        # Password managers and mail programs turn the indentation into no-break spaces.
        text = "".join(map(str.strip, text.split("\n")))
        stated_format = msgspec.json.decode(text, type=_Format).format
        key = None if stated_format > SECRET_FORMAT else _decode_key(text, stated_format)
    except OSError as error:
        raise SetupError(f"the key {file} cannot be read: {error.strerror}") from None
    except (ConfigError, ClientError, ValueError) as error:
        raise SetupError(f"{file} is not a whole cluster key, as `barnabas init` writes it: {error}") from None
    if key is None:
        raise SetupError(f"{file} was written by a newer release of Barnabas: install that release here too")
    return key


def _decode_key(text: str, stated_format: int) -> ClusterKey:
    key = msgspec.json.decode(text, type=ClusterKey)
    decode_authority(key.ca_certificate, key.ca_private_key)
    parse_addresses(",".join(key.brokers))
    if stated_format == SECRET_FORMAT or key.backup_secret is not None:
        try:
            return replace(key, backup_secret=parse_secret(key.backup_secret or "").value.hex())
        except ConfigError as error:
            raise SetupError(f"its backup_secret {error}") from None
    return key


def describe_changes(old: ClusterKey, new: ClusterKey) -> list[str]:
    """Returns the names of the fields that differ."""
    return [name for name in ClusterKey.__struct_fields__ if getattr(old, name) != getattr(new, name)]
