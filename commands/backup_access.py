"""Finds the secret of an encrypted backup. Used by the commands that take a backup URL."""

from __future__ import annotations

import argparse
import os
from pathlib import Path
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from commands.setup.cluster_key import ClusterKey
    from config.backup_secret import BackupSecret
    from config.node_config import NodeConfig
    from storage.remote.location import StoreLocation


def add_key_option(parser: argparse.ArgumentParser) -> None:
    parser.add_argument(
        "--key",
        metavar="FILE",
        type=Path,
        help="for an encrypted backup: the cluster key with its secret; default: $BARNABAS_BACKUP_SECRET, or this "
        "machine's key",
    )


def find_secret(location: StoreLocation, key_file: Path | None, config: NodeConfig | None) -> BackupSecret | None:
    """Returns the secret of an encrypted backup, or None if none is configured.

    The secret comes from the first of these sources that has one: the file given with `--key`; the node's `config` (or
    environment variables, if `config` is None); and the cluster key file that `barnabas init` wrote on this machine.

    Raises ClientError and StoreError.
    """
    from client.errors import ClientError
    from config.backup_secret import SECRET_KEY, parse_secret, secret_of
    from config.definition import ConfigError
    from config.variables import read_environment

    if key_file is not None:
        from commands.setup.cluster_key import read_key

        return read_key(key_file).secret
    if config is not None:
        secret = secret_of(config)
    else:
        variable = read_environment(os.environ).settings.get(SECRET_KEY)
        try:
            secret = None if variable is None else parse_secret(variable.value)
        except ConfigError as error:
            raise ClientError(f"the {variable and variable.source} {error}") from None
    return secret or _find_own_secret(location)


def _find_own_secret(location: StoreLocation) -> BackupSecret | None:
    """Returns the backup secret from this machine's cluster key file, if the backup at `location` needs a secret.

    The key file may hold a secret, together with the URL of the backup that this secret encrypts.

    - If the file has no secret, the result is None.
    - If `location` is the URL in the file, the result is the secret.
    - Any other backup may or may not be encrypted. The function tries to open that backup without a secret, and returns
      the secret only if the backup turns out to need one.
    """
    from restore.store_access import open_retrying_backup
    from storage.backup.secret_check import BackupSecretError, check_secret
    from storage.remote.location import parse_url

    key = _read_own_key()
    if key is None or key.secret is None:
        return None
    if key.backup_url is None or str(parse_url(key.backup_url)) != str(location):
        try:
            check_secret(open_retrying_backup(location, None))
        except BackupSecretError:
            return key.secret
        return None
    return key.secret


def _read_own_key() -> ClusterKey | None:
    from commands.setup.installation import Installation
    from commands.setup.plan import SetupError
    from commands.terminal.rows import warn

    installation = Installation(None)
    try:
        return installation.read_key() if os.access(installation.key, os.R_OK) else None
    except SetupError as error:  # A damaged key must not block the restore of a backup that does not need it.
        warn(str(error))
        return None
