"""Decides which cluster key a host uses.

After `replace-key`, a host must not go back to the old key, because the old key may have leaked. The only exception is
the restore of a backup from before the replacement.
"""

from __future__ import annotations

from collections.abc import Sequence
from pathlib import Path

from msgspec.structs import replace

from commands.setup.cluster_key import CA, ClusterKey
from commands.setup.installation import Installation
from commands.setup.plan import SetupError
from commands.setup.rules.host import HostState


def check_same_cluster(installation: Installation, key: ClusterKey, own_id: str | None) -> None:
    if own_id not in (None, key.cluster_id):
        raise SetupError(
            f"{installation.folder} belongs to cluster {own_id}, and the key to cluster {key.cluster_id}. To give up "
            "this machine's node, stop it, and move that folder and its data away"
        )


def is_replaced_by(key: ClusterKey, other: ClusterKey) -> bool:
    """Whether the cluster key `other` has a newer CA than `key`.

    If both keys record when their CA was created, these times decide. Otherwise the keys' serial numbers decide. Serial
    numbers are less reliable, because restoring an earlier backup can lower or repeat them.
    """
    if key.revision_of(CA) and other.revision_of(CA) and key.ca_certificate != other.ca_certificate:
        return key.revision_of(CA) < other.revision_of(CA)
    return key.serial < other.serial


def merge_keys(base: ClusterKey, others: Sequence[ClusterKey]) -> ClusterKey:
    """Returns the cluster key `base`, updated with newer alert settings (`watch_variables`) from the keys in `others`.

    Each alert setting has a revision number, and the value with the highest revision wins.

    The CA is never replaced. Only its revision number can rise: the result has the highest CA revision among the keys
    that have the same CA as `base`.
    """
    for other in others:
        newer = {
            name: value
            for name, value in other.watch_variables.items()
            if name not in base.watch_variables or other.revision_of(name) > base.revision_of(name)
        }
        revisions = {name: other.revision_of(name) for name in newer}
        if other.ca_certificate == base.ca_certificate:
            revisions[CA] = max(base.revision_of(CA), other.revision_of(CA))
        base = replace(base, watch_variables=base.watch_variables | newer).with_revisions(revisions)
    return base


def check_not_outdated(installation: Installation, file: Path, key: ClusterKey, own: ClusterKey | None) -> None:
    if own is not None and is_replaced_by(key, own):
        raise SetupError(f"{file} has been replaced by a newer key in {installation.folder}: leave out --key")


def check_is_new(file: Path, key: ClusterKey) -> None:
    """Raises SetupError if `replace-key --key` was given the cluster's very first key (serial number 1).

    Every later key passes, even if this host already uses it. That allows the user to repeat an interrupted command.
    """
    if key.serial == 1:
        raise SetupError(f"{file} is not a new key: copy it from the machine where `replace-key` ran first")


def check_can_create_key(state: HostState) -> None:
    """Raises SetupError unless this host is fully set up. `replace-key` checks this before it creates a new cluster
    key.

    `replace-key` changes the cluster's passwords, and then restarts this host's node before any other. So this node
    must be able to start.
    """
    if state is not HostState.SET_UP:
        raise SetupError(
            "this machine's node has no data, or its restore is incomplete: finish `barnabas join` or `barnabas init` "
            "first, or run this on another node"
        )


def choose_restored_key(saved: ClusterKey, own: ClusterKey, backup_serial: int, unused: ClusterKey) -> ClusterKey:
    """Returns the cluster key for a restored cluster. This is normally `saved`, the key that the user has saved.

    `own` is the key on this host, and `backup_serial` is the key serial number recorded in the backup. Each
    `replace-key` raises the serial number. So if `own.serial` or `backup_serial` is above `saved.serial`, the saved key
    has been replaced, and its CA may have leaked.

    The result is then a copy of `saved` with the highest serial number and another CA:

    - If `own.serial` is at least `backup_serial`, the CA comes from `own`.
    - Otherwise the CA comes from `unused`, a newly generated key.
    """
    serial = max(backup_serial, own.serial)
    if serial <= saved.serial:
        return saved
    # The serial does not rise, so that the newer key is still accepted if the user finds it after an interruption.
    newer = own if own.serial >= backup_serial else unused
    return replace(saved, serial=serial, ca_certificate=newer.ca_certificate, ca_private_key=newer.ca_private_key)
