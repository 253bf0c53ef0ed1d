"""The cluster key: one JSON file with everything that a new machine needs to join or restore the cluster."""

from __future__ import annotations

import hmac
import re
from collections.abc import Mapping
from pathlib import Path
from typing import Final

import msgspec
from msgspec.structs import asdict, replace

from client.addresses import parse_addresses
from client.errors import ClientError
from commands.setup.certificates import Authority, create_authority, decode_authority
from commands.setup.plan import SetupError
from common.times import now_ms
from config.backup_secret import SECRET_VARIABLE, BackupSecret, parse_secret
from config.definition import ConfigError
from config.text_file import decode_text

PLAIN_FORMAT: Final = 1
SECRET_FORMAT: Final = 2
"""The format version of a cluster key that has a backup secret.

Releases up to 0.5.0 do not know the secret, and would drop it when they write the key. The higher format version makes
them reject the key instead.
"""
SIZE_MAX: Final = 1 << 20
PASSWORD_BYTES: Final = 20
SECRET_VARIABLES: Final = (SECRET_VARIABLE, f"KAFKA_{SECRET_VARIABLE}", f"KAFKA_CFG_{SECRET_VARIABLE}")
SETTINGS: Final = ("backup_url", "backup_variables", "backup_secret", "watch_variables")
# The parts of a key that have a revision. So does each receiver, by the name of its variable.
CA: Final = "ca"
BACKUP: Final = "backup"
CREDENTIALS: Final = "credentials"
FIRST_TIME_REVISION: Final = 10**12
"""The boundary between the two kinds of revision numbers in a cluster key.

Revisions from this value on are timestamps in milliseconds. Lower ones are counters from releases up to 0.6.0.
"""


class _Format(msgspec.Struct):
    format: int = PLAIN_FORMAT


class ClusterKey(msgspec.Struct, frozen=True, kw_only=True):
    cluster_id: str
    serial: int = 1
    """The serial number of the cluster key's certificate authority (CA), starting at 1.

    `replace-key` increments the number, so that hosts can reject an older cluster key that has leaked.
    """
    ca_certificate: bytes
    ca_private_key: bytes
    brokers: tuple[str, ...] = ()
    """The last known addresses of the brokers' inter-node listeners. A saved copy of the key may have outdated ones."""
    controllers: tuple[str, ...] = ()
    backup_url: str | None = None
    backup_variables: dict[str, str] = {}
    """The environment variables with the credentials for the backup's object store."""
    backup_secret: str | None = None
    """The secret that encrypts the backup, in hex. It is not derived from the CA, so that it stays valid when
    `replace-key` replaces the CA.
    """
    watch_variables: dict[str, str] = {}
    """The environment variables that tell `doctor --watch` where to send alerts, such as to a webhook. They apply to
    all hosts.
    """
    settings_revision: int = 0
    """A single revision number for the whole cluster key: the highest value in `revisions`.

    Releases up to 0.6.0 do not know `revisions`. Those releases simply increment this number for each change.
    """
    revisions: dict[str, int] = {}
    """For each part of the cluster key, such as the CA or the backup, a number that grows whenever that part changes.

    When copies of the key are merged, these numbers keep an older copy from undoing a change.
    """
    user_id: int | None = None
    """The id of the Unix user that runs the node. If the hosts write the backup to a shared folder, this user must have
    the same id on all hosts.
    """

    def __repr__(self) -> str:
        return f"ClusterKey({self.cluster_id})"

    @property
    def format(self) -> int:
        return PLAIN_FORMAT if self.backup_secret is None else SECRET_FORMAT

    @property
    def secret(self) -> BackupSecret | None:
        return None if self.backup_secret is None else parse_secret(self.backup_secret)

    @property
    def secret_id(self) -> str:
        return "" if (secret := self.secret) is None else secret.id.hex()

    @property
    def backup(self) -> tuple[str | None, str | None]:
        """The backup's URL and secret, which always change together."""
        return self.backup_url, self.backup_secret

    @property
    def parts(self) -> dict[str, object]:
        return {
            CA: self.ca_certificate,
            BACKUP: self.backup,
            CREDENTIALS: self.backup_variables,
            **self.watch_variables,
        }

    def revision_of(self, part: str) -> int:
        """Returns the revision of one part of the cluster key, such as its CA or its backup. A higher revision is
        newer.

        Returns 0 for a part that has never been set.

        A cluster key from an older release has no `revisions`. In such a key, the CA has revision 0, and any other part
        that is set has the revision `settings_revision`.
        """
        is_set = part in self.watch_variables or (part in (BACKUP, CREDENTIALS) and self.backup_url is not None)
        return self.revisions.get(part, self.settings_revision if is_set else 0)

    def with_revisions(self, changes: Mapping[str, int]) -> ClusterKey:
        if all(self.revision_of(part) == revision for part, revision in changes.items()):
            return self
        revisions = {part: self.revision_of(part) for part in self.parts} | dict(changes)
        return replace(self, revisions=revisions, settings_revision=max(self.settings_revision, *revisions.values()))

    def with_backup_of(self, other: ClusterKey) -> ClusterKey:
        url, secret = other.backup
        key = replace(self, backup_url=url, backup_secret=secret, backup_variables=other.backup_variables)
        return key.with_revisions({part: other.revision_of(part) for part in (BACKUP, CREDENTIALS)})

    def with_ca_of(self, other: ClusterKey) -> ClusterKey:
        key = replace(
            self, serial=other.serial, ca_certificate=other.ca_certificate, ca_private_key=other.ca_private_key
        )
        return key.with_revisions({CA: other.revision_of(CA)})

    @property
    def node_variables(self) -> dict[str, str]:
        """The environment variables for the node's node.env: the backup's credentials and secret."""
        return self.backup_variables | ({} if self.backup_secret is None else {SECRET_VARIABLE: self.backup_secret})

    @property
    def authority(self) -> Authority:
        return decode_authority(self.ca_certificate, self.ca_private_key)

    def derive_password(self, user: str) -> str:
        """Returns the password of a built-in user. The password is derived from the CA, so it is the same on every
        host, and changes when the CA is replaced.
        """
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
    return renew_revisions(
        replace(old, serial=old.serial + 1, ca_certificate=certificate, ca_private_key=private_key), CA
    )


def renew_revisions(key: ClusterKey, *parts: str) -> ClusterKey:
    """Returns a copy of the cluster key in which each of `parts` has a new revision number.

    A part is, for example, the CA or the backup. A revision is the current time in milliseconds, so changes made
    independently on different hosts can be ordered. If the key already has a revision later than the current time, the
    new revision is the key's highest revision plus one.
    """
    return key.with_revisions(dict.fromkeys(parts, max(key.settings_revision + 1, now_ms())))


def count_revision(old: ClusterKey, new: ClusterKey) -> ClusterKey:
    """Compares two cluster keys, and returns `new` with a higher revision number for each changed part, such as the
    CA.
    """
    return renew_revisions(new, *(part for part, value in new.parts.items() if value != old.parts.get(part)))


def read_key(file: Path) -> ClusterKey:
    """Reads a cluster key from a file. Raises SetupError if it is unreadable, damaged, or from a newer release."""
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
    """Returns the names of the fields that differ between two cluster keys."""
    return [name for name in ClusterKey.__struct_fields__ if getattr(old, name) != getattr(new, name)]
