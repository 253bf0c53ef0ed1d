"""`init --encrypt-backup`: turns on backup encryption, and tells the user what is encrypted.

The backup is encrypted with a secret. That secret is stored in the *cluster key*, a file that also holds the cluster's
CA and addresses.

The secret of an existing backup never changes: a new secret needs a new backup URL. The secret is removed from the
cluster key only if the cluster goes back to an earlier, unencrypted backup.
"""

from __future__ import annotations

import argparse
import secrets

from msgspec.structs import replace

from broker.tiering.store_settings import store_settings
from commands.setup import backup_store
from commands.setup.cluster_key import ClusterKey, count_revision
from commands.setup.given_secret import GivenSecret
from commands.setup.installation import Installation
from commands.setup.node_settings import load_config
from commands.setup.node_setup import NodeSetup
from commands.setup.plan import SetupError
from config.backup_secret import SECRET_BYTES


def apply_option(
    installation: Installation,
    key: ClusterKey,
    old_url: str | None,
    options: argparse.Namespace,
    given: GivenSecret | None = None,
) -> ClusterKey:
    """Applies --encrypt-backup: adds a backup encryption secret to the cluster key, and returns the new key.

    The secret is random, unless the user has supplied one (`given`). `key` is returned unchanged if the option is not
    given, or if `key` already has the secret of this backup.
    """
    if not options.encrypt_backup:
        return key
    if key.backup_url is None:
        raise SetupError("--encrypt-backup needs a backup: add --backup URL")
    if options.restore:
        if key.backup_secret is None:
            raise SetupError(
                "the key has no backup secret. If the backup is encrypted, use a newer key. Otherwise restore without "
                "--encrypt-backup, and then repeat `barnabas init` with it and an empty --backup URL"
            )
        return key
    if key.backup_secret is not None and key.backup_url == old_url:
        return key
    new = replace(key, backup_secret=secrets.token_hex(SECRET_BYTES) if given is None else given.text)
    if backup_store.is_empty(installation, key) or (given and not backup_store.find_secret_problem(installation, new)):
        return count_revision(key, new)
    if key.backup_secret is not None:
        return key  # The backup was copied, or only the URL's options differ.
    raise SetupError(
        f"{key.backup_url} has a backup already, and encryption needs an empty URL: add --backup URL. "
        "If another node has turned encryption on, copy its key here, and repeat `barnabas join` instead"
    )


def check_change(setup: NodeSetup, old_key: ClusterKey) -> None:
    """Adds a question to `setup.plan`, if the secret in `setup.key` replaces a backup secret in `old_key`."""
    if old_key.backup_secret not in (None, setup.key.backup_secret):
        setup.plan.ask(
            f"The backup gets a new secret, and only a saved copy of the present key can still read the one at "
            f"{old_key.backup_url}. (Without --encrypt-backup, the secret stays.) Replace the secret?"
        )


def describe_encryption(installation: Installation, key: ClusterKey) -> list[str]:
    """Returns lines about encryption for the command's summary. They say that the backup is encrypted, and whether
    tiered segments are encrypted too. The list is empty for an unencrypted backup.
    """
    if key.backup_secret is None:
        return []
    lines = ["Backup    It is encrypted. Its secret is in the key, and nobody can restore it without that."]
    config = load_config(installation)
    if config.is_tiering_enabled and store_settings(config).format.key_pair is None:
        lines.append("Tiering   The segments of tiered topics are NOT encrypted: see run/tiering.md in the manual.")
    elif config.is_tiering_enabled:
        lines += [
            "Tiering   New segments of tiered topics are encrypted too, with key pairs that the key lacks: save those",
            "          as well. The names of their objects show the names of the topics.",
        ]
    return lines
