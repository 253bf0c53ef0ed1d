"""Opens the backup in an object store, with its secret or without one. Every reader and writer goes through here."""

from __future__ import annotations

from collections.abc import Iterable, Iterator

from config.backup_secret import BackupSecret
from protocol.wire import Buffer
from storage.backup.envelope import NO_SECRET, read_secret_id
from storage.backup.secret_check import check_secret_id
from storage.remote.object_store import ObjectInfo, ObjectStore


def open_backup(store: ObjectStore, secret: BackupSecret | None) -> ObjectStore:
    """Wraps a store so that the backup's objects are read and written as plaintext.

    This sends no request, so a wrong or missing secret only raises BackupSecretError on a later read.
    """
    if secret is None:
        return PlainStore(store)
    from storage.backup.encrypted_store import EncryptedStore  # Other backups do without the library.

    return EncryptedStore(store, secret)


class PlainStore:
    """Wraps the store of a backup that is opened without a secret. Reading an encrypted object reports the missing
    secret, instead of what would look like damage.

    Range reads need no such check, because a reader must first have read a backup point to know the range.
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
