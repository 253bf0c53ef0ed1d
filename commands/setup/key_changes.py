"""Applies a changed cluster key to a host: writes the key files and node.env, and reminds the user to save the key."""

from __future__ import annotations

from collections.abc import Sequence
from pathlib import Path
from typing import Final

from commands.setup.cluster_key import SETTINGS, ClusterKey, describe_changes
from commands.setup.file_changes import FileChange, read_settings
from commands.setup.installation import PRIVATE, Installation
from common.paths import exists
from config.backup_secret import SECRET_VARIABLE

PASS_ON: Final = "copy the key to each, and repeat its `barnabas join`"


def plan_key_file(file: Path, key: ClusterKey, present: ClusterKey | None) -> list[FileChange]:
    if present is None:
        change = "new"
    elif fields := describe_changes(present, key):
        change = f"set {', '.join(each for each in fields if 'revision' not in each) or 'revisions'}"
    elif file.stat().st_mode & 0o077:
        change = "hide it from other users"
    else:
        return []
    return [FileChange(file, key.encode(), PRIVATE, [f"cluster.key: {change}"])]


def plan_key_files(
    installation: Installation, key: ClusterKey, installed: ClusterKey | None
) -> tuple[list[FileChange], list[FileChange]]:
    """Plans the writing of the cluster key's files. Returns two lists of file changes.

    The first list writes cluster.key. Apply this list before the host's configuration files are generated from the key,
    and apply the second list afterwards. The second list writes a hidden copy of the key, to record that the
    configuration files match the key.

    If the command is interrupted between the two lists, cluster.key and the hidden copy differ. The next run sees this,
    and finishes the work.
    """

    def record(content: ClusterKey) -> list[FileChange]:
        return [FileChange(installation.applied_key, content.encode(), PRIVATE, [])]

    applied = installation.read_applied_key()
    first = plan_key_file(installation.key, key, installation.read_key())
    if first and installed is not None and applied is None:
        first = record(installed) + first
    return first, [] if applied == key else record(key)


def choose_node_variables(
    installation: Installation, key: ClusterKey, before: Sequence[ClusterKey]
) -> dict[str, str | None]:
    """Returns the variables to write to node.env for the cluster key `key`. A value of None removes the variable.

    A cluster key supplies two kinds of variables: the credentials for the backup's store, and the secret that encrypts
    the backup. The user may have edited these variables in node.env. A variable counts as unedited if its value comes
    from one of the host's previous cluster keys (`before`).

    - An unedited variable is updated.
    - An edited credential is normally kept. It is overwritten if `key` changes the backup's URL or the secret.
    - An edited secret is overwritten if `key` has a secret. Otherwise the node would encrypt the backup with a secret
      that is not in the user's saved cluster key.
    """
    present = read_settings(installation.node_variables)
    names = {name for each in before for name, value in each.node_variables.items() if present.get(name) == value}
    if key.backup_secret is not None:
        names.add(SECRET_VARIABLE)
    if before and before[0].backup != key.backup:
        names.update(key.node_variables)
    return {name: key.node_variables.get(name) for name in sorted(names)}


def find_unapplied_variables(installation: Installation, old: ClusterKey, key: ClusterKey) -> list[str]:
    """Returns warnings about variables of the cluster key `key` that are missing or different in node.env or watch.env.

    Use this if the host has not recorded from which key those files were generated. A difference then has two possible
    causes: the user has edited the variable, or has replaced cluster.key. The command cannot tell which value the user
    wants, so it only warns.

    `old` is the host's key before this command. A variable is checked only if `old` and `key` give it the same value.
    node.env is not checked if the backup's URL or secret changes.
    """
    files = [(installation.watch_variables, old.watch_variables, key.watch_variables)]
    if old.backup == key.backup:
        files.append((installation.node_variables, old.backup_variables, key.backup_variables))
    warnings = []
    for file, before, after in files:
        for name, value in after.items():
            is_unchanged = before.get(name) == value
            if is_unchanged and exists(file) and read_settings(file).get(name) != value:
                warnings.append(
                    f"{file} does not have the key's {name}, and stays so. Unless that is your edit, repeat the option "
                    "that has set it, with `barnabas init` on this machine"
                )
    return warnings


def build_notice(
    installation: Installation, key: ClusterKey, before: Sequence[ClusterKey], *, is_required: bool
) -> list[str]:
    """Returns the lines that ask the user to save a new copy of the cluster key, or an empty list if the user's copy is
    still good.

    A new copy is needed if the CA, the backup's settings or an alert receiver has changed. If `is_required` is True,
    the lines are returned even without such a change.

    `key` is compared with the host's previous keys, `before`. The host's configuration files were generated from
    `before[0]`.
    """
    changed = {name for each in before for name in describe_changes(each, key)}
    has_new_settings = not changed.isdisjoint(SETTINGS)
    if not (is_required or has_new_settings or "ca_certificate" in changed):
        return []
    old = before[0] if before else key
    is_secret_new = key.backup_secret not in (None, old.backup_secret)
    reason = "earlier copies cannot restore this backup" if is_secret_new else "it has changed"
    lines = [f"Save {installation.key} again NOW: {reason}."]
    if key.backup_url:
        lines.append("Keep the previous copy too, at least until `barnabas backup status` says ok.")
    if has_new_settings and old.ca_certificate == key.ca_certificate:
        lines.append(f"If other nodes lack this change, {PASS_ON}.")
    if is_secret_new and old.backup_url not in (None, key.backup_url):
        readers = "all who can read its store" if old.backup_secret is None else "the previous key"
        lines += [
            f"The old backup at {old.backup_url} stays readable for {readers}.",
            "Delete it once the new one is ok, and you no longer need its points.",
        ]
    if old.backup_secret and not key.backup_secret:
        lines.append(f"The backup at {key.backup_url} is NOT encrypted, unlike this machine's previous one.")
    return lines
