"""Distinguishes a wrong or missing encryption secret from damage to the backup.

A wrong secret must never be mistaken for damage, because the cluster would then automatically repair an intact backup.
One object that does not match the given secret proves nothing, because someone may have replaced that object. So the
check also reads the `backup-id` object and the newest and oldest backup points. If any of them matches the given
secret, that secret is right, and the mismatching object counts as damaged.
"""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import suppress

from config.backup_secret import SECRET_KEY, SECRET_VARIABLE
from storage.backup.chain import Chain
from storage.backup.envelope import HEADER_BYTES, NO_SECRET, read_secret_id
from storage.backup.points import BACKUP_ID, point_key
from storage.remote.errors import CorruptObjectError, DamagedCopyError, StoreAccessError
from storage.remote.object_store import ObjectStore


class BackupSecretError(StoreAccessError):
    """The backup's encryption secret is wrong or missing, or is given for a backup that is not encrypted."""


def check_secret(backup: ObjectStore) -> None:
    """Checks the encryption secret that was passed to `open_backup`. Raises BackupSecretError if the secret is wrong or
    missing.

    The check does not fail because of damaged objects or an empty store.
    """
    for key in _list_deciding_keys(backup):
        with suppress(DamagedCopyError):
            backup.get(key)


def check_secret_id(store: ObjectStore, key: str, found_id: bytes, own_id: bytes) -> None:
    """Checks that the backup object `key` is encrypted with the caller's secret.

    `found_id` is the secret id in the object, and `own_id` is the id of the caller's secret. If they differ, either the
    object or the caller's secret is wrong. To find out which, this looks at other objects of the backup:

    - If one of them uses the caller's secret, the object `key` is damaged. This raises CorruptObjectError.
    - Otherwise the caller has the wrong secret. This raises BackupSecretError.

    `store` must return objects as they are stored, without decrypting them.
    """
    if found_id == own_id:
        return
    backup_ids = []
    for each in _read_secret_ids(store):
        if each == own_id:
            state = f"is encrypted with the secret {found_id.hex()}" if found_id else "is not encrypted"
            raise CorruptObjectError(f"{key} has been replaced: it {state}, unlike the rest of the backup")
        backup_ids.append(each)
    raise BackupSecretError(_describe_mismatch(backup_ids[0] if backup_ids else found_id, own_id))


def _read_secret_ids(store: ObjectStore) -> Iterator[bytes]:
    for key in _list_deciding_keys(store):
        with suppress(DamagedCopyError):
            if (secret_id := read_secret_id(store.get_at_most(key, 0, HEADER_BYTES))) is not None:
                yield secret_id


def _list_deciding_keys(store: ObjectStore) -> Iterator[str]:
    yield BACKUP_ID
    if numbers := Chain(store).numbers() - {0}:
        yield from map(point_key, (max(numbers), min(numbers)))


def _describe_mismatch(backup_id: bytes, own_id: bytes) -> str:
    if own_id == NO_SECRET:
        return (
            f"the backup is encrypted, and its secret (id {backup_id.hex()}) is missing. Give the newest cluster key, "
            f"or set {SECRET_KEY} or {SECRET_VARIABLE}"
        )
    if backup_id == NO_SECRET:
        return (
            "the backup is not encrypted, but a secret is given. Read it without the secret; an encrypted backup needs "
            "an empty URL"
        )
    return (
        f"the backup's secret is wrong: the backup needs the one with id {backup_id.hex()}, and the given one has id "
        f"{own_id.hex()}"
    )
