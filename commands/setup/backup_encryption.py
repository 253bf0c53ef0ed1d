"""`init --encrypt-backup`: gives the cluster key a secret, and tells the owner what that protects.

A URL never changes its secret, and no command removes one from a key.
"""

from __future__ import annotations

import argparse
import secrets
from contextlib import suppress

from msgspec.structs import replace

from broker.tiering.store_settings import store_settings
from client.errors import ClientError
from commands.setup import backup_store
from commands.setup.cluster_key import ClusterKey, count_revision, read_key
from commands.setup.file_changes import read_settings
from commands.setup.installation import Installation
from commands.setup.members import read_membership
from commands.setup.node_settings import load_config
from commands.setup.node_setup import NodeSetup
from commands.setup.plan import SetupError
from commands.setup.rules.keys import check_all_can_encrypt
from commands.terminal.rows import warn
from config.backup_secret import SECRET_BYTES, SECRET_VARIABLE, parse_secret
from config.definition import ConfigError


def apply_option(
    installation: Installation, key: ClusterKey, old_url: str | None, options: argparse.Namespace
) -> ClusterKey:
    """Returns the key with the secret for its URL. The option makes a new one, unless the URL has the key's already."""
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
    # An interrupted command has written node.env before the key, and the node may have used that secret since.
    secret = _read_node_secret(installation)
    if secret in (None, key.backup_secret):
        if backup_store.is_empty(installation, key):
            secret = secrets.token_hex(SECRET_BYTES)
        elif key.backup_secret is not None:
            return key  # The backup was copied, or only the URL's options differ.
        else:
            raise SetupError(
                f"{key.backup_url} has a backup already, and encryption needs an empty URL: add --backup URL. "
                "If another node has turned encryption on, copy its key here, and repeat `barnabas join` instead"
            )
    return count_revision(key, replace(key, backup_secret=secret))


def _read_node_secret(installation: Installation) -> str | None:
    with suppress(ConfigError):
        return parse_secret(read_settings(installation.node_variables).get(SECRET_VARIABLE, "")).value.hex()
    return None


def choose_restored_secret(installation: Installation, key: ClusterKey, options: argparse.Namespace) -> ClusterKey:
    """A host's own key wins over an older copy. But an earlier backup needs the secret of its time, or none."""
    if options.key is None or not options.backup:
        return key
    earlier = replace(key, backup_secret=read_key(options.key).backup_secret)
    if earlier == key or backup_store.find_secret_problem(installation, key) is None:
        return key
    if backup_store.find_secret_problem(installation, earlier) is not None:
        return key
    state = "is not encrypted" if earlier.backup_secret is None else "has an earlier secret"
    warn(f"the backup at {key.backup_url} {state}, and the restored cluster continues it like that")
    return count_revision(key, earlier)


def check_change(setup: NodeSetup, old_key: ClusterKey) -> None:
    """For a cluster that has run with `old_key`."""
    if setup.key.backup_secret == old_key.backup_secret:
        return
    if old_key.backup_secret is not None:
        setup.plan.question = (
            f"The backup gets a new secret, and only a saved copy of the present key can still read the one at "
            f"{old_key.backup_url}. (Without --encrypt-backup, the secret stays.) Replace the secret?"
        )
        return
    try:
        with setup.connect() as client:
            members = read_membership(client).members
    except ClientError as error:
        raise SetupError(
            f"the cluster must run, to show that all its nodes can encrypt the backup: {error}\n"
            f"Start it with `{setup.installation.format_command('service', 'start')}`."
        ) from None
    check_all_can_encrypt({node: each.settings for node, each in members.items()})


def describe_encryption(installation: Installation, key: ClusterKey, old_key: ClusterKey | None) -> list[str]:
    """Returns the summary's lines. `old_key` is the host's key from before the command."""
    if key.backup_secret is None:
        return []
    lines = ["Backup    It is encrypted. Its secret is in the key, and nobody can restore it without that."]
    if old_key is not None and old_key.backup_secret != key.backup_secret:
        lines.append(f"          Save {installation.key} again NOW: earlier copies cannot restore this backup.")
        if old_key.backup_url not in (None, key.backup_url):
            readers = "all who can read its store" if old_key.backup_secret is None else "the previous key"
            lines += [
                f"          The old backup at {old_key.backup_url} stays readable for {readers}.",
                "          Delete it once all nodes have the new key, and you no longer need its points.",
            ]
    config = load_config(installation)
    if config.is_tiering_enabled and store_settings(config).format.key_pair is None:
        lines.append("Tiering   The segments of tiered topics are NOT encrypted: see tiering.md in the manual.")
    elif config.is_tiering_enabled:
        lines += [
            "Tiering   New segments of tiered topics are encrypted too, with key pairs that the key lacks: save those",
            "          as well. The names of their objects show the names of the topics.",
        ]
    return lines
