"""Parses the secret of an encrypted backup. The secret comes from a setting or an environment variable."""

from __future__ import annotations

import hmac
import re
from dataclasses import dataclass, field
from typing import TYPE_CHECKING, Final

from config.definition import ConfigError

if TYPE_CHECKING:
    from config.node_config import NodeConfig

SECRET_KEY: Final = "barnabas.backup.secret"
SECRET_VARIABLE: Final = "BARNABAS_BACKUP_SECRET"
SECRET_BYTES: Final = 32
ID_BYTES: Final = 8


@dataclass(frozen=True, slots=True)
class BackupSecret:
    value: bytes = field(repr=False)

    @property
    def id(self) -> bytes:
        """A short id that identifies the secret in the backup's files and in messages, without revealing the secret."""
        return hmac.digest(self.value, b"barnabas backup secret id", "sha256")[:ID_BYTES]


def parse_secret(text: str) -> BackupSecret:
    """Parses a backup secret of 64 hexadecimal digits. Raises ConfigError, which never quotes the text.

    A password is not accepted, because anyone who can read the object store could try to guess a password offline. An
    empty text is rejected too, so that an unset shell variable cannot turn encryption off.
    """
    text, length = text.strip(), 2 * SECRET_BYTES
    if re.fullmatch(rf"[0-9A-Fa-f]{{{length}}}", text):
        return BackupSecret(bytes.fromhex(text))
    if not text:
        fault = "it is empty"
    elif len(text) == length or not text.isalnum():
        fault = "it has other characters"
    else:
        fault = f"it has {len(text)} characters"
    raise ConfigError(f"must be {length} hexadecimal digits, as `openssl rand -hex {SECRET_BYTES}` prints, but {fault}")


def secret_of(config: NodeConfig) -> BackupSecret | None:
    """Returns the node's backup secret, or None if it has none. Raises ConfigError if the secret is malformed."""
    text = config.barnabas_backup_secret
    return None if text is None else parse_secret(text)


def problems(config: NodeConfig) -> list[str]:
    try:
        secret_of(config)
    except ConfigError as error:
        return [f"{SECRET_KEY}{config.describe_source(SECRET_KEY)}: {error}"]
    return []
