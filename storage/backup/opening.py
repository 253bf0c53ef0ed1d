"""Opens the backup in an object store, with or without an encryption secret. All code that reads or writes a backup
opens it with this module.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator

from config.backup_secret import BackupSecret
from protocol.wire import Buffer
from storage.backup.envelope import NO_SECRET, read_secret_id
from storage.backup.secret_check import check_secret_id
from storage.remote.object_store import ObjectInfo, ObjectStore


def open_backup(store: ObjectStore, secret: BackupSecret | None) -> ObjectStore:
    """Wraps a store so that the backup's objects are read and written as plaintext.

    This sends no request, so a wrong or missing secret is not noticed here. A later read then raises BackupSecretError.
    """
    if secret is None:
        return PlainStore(store)
    from storage.backup.encrypted_store import EncryptedStore  # Other backups do without the library.

    return EncryptedStore(store, secret)


class PlainStore:
    """Wraps the object store of a backup that is opened without an encryption secret.

    If `get` finds an encrypted object, it reports that the secret is missing. Without this check, the object would look
    damaged.

    Reads of byte ranges need no check. To learn which byte ranges to read, a reader must first fetch another object
    with `get`. That call already fails if the backup is encrypted.
    """

    def __init__(self, store: ObjectStore) -> None:
        self._store = store

    def get(self, key: str) -> bytes:
        data = self._store.get(key)
        check_secret_id(self._store, key, read_secret_id(data) or NO_SECRET, NO_SECRET)
        return data

    def put(self, key: str, parts: Iterable[Buffer]) -> int:
        return self._store.put(key, parts)

    def create(self, key: str, data: Buffer) -> None:
        self._store.create(key, data)

    def get_range(self, key: str, position: int, size: int) -> Buffer:
        return self._store.get_range(key, position, size)

    def get_at_most(self, key: str, position: int, size: int) -> Buffer:
        return self._store.get_at_most(key, position, size)

    def list(self, prefix: str = "", start_after: str = "") -> Iterator[ObjectInfo]:
        return self._store.list(prefix, start_after)

    def delete(self, keys: Iterable[str]) -> None:
        self._store.delete(keys)

    def copy(self, source: str, target: str) -> None:
        self._store.copy(source, target)
