"""Remembers across restarts which object store was found at a URL, so that a replaced store is noticed.

The state is in a file beside the metadata log.
"""

from __future__ import annotations

import logging
from collections.abc import Iterable
from contextlib import suppress

import msgspec
from msgspec.structs import replace

from broker.environment.environment import Executor
from common.escaping import escape_surrogates
from storage.files import Files
from storage.remote.location import StoreLocation

logger = logging.getLogger(__name__)


class KnownStore(msgspec.Struct, frozen=True, omit_defaults=True):
    url: str
    id: str = ""
    """The id of the store last seen at this URL; empty if the URL is new."""
    former_id: str = ""
    """The id of an earlier object store at this URL, or empty if the store has not been replaced recently.

    While this id is set, the node reports that the store has been replaced. `KnownStoreFile.observe` clears the id.
    """
    replaced_ms: int = 0
    metadata_records: tuple[tuple[int, int, int], ...] = ()
    """Identifies records of the metadata log, each as (offset, epoch, timestamp).

    Each backup point refers to one metadata record. A cluster proves that it owns the backup by having that record.
    This field lists the records for this broker's latest backup points (broker/backup/ownership.py).
    """
    is_encrypted: bool = False
    """Whether the backup at this URL is encrypted. The node remembers this itself, because the object store no longer
    shows it once the store has been emptied."""


class KnownStoreFile:
    def __init__(self, files: Files, executor: Executor, path: str, location: StoreLocation) -> None:
        self._files = files
        self._executor = executor
        self._path = path
        url = f"{location} at {location.endpoint}" if location.endpoint else str(location)
        self.store = KnownStore(escape_surrogates(url))
        # Without the file, the contents of the store decide, as on a new broker.
        with suppress(OSError, ValueError, msgspec.DecodeError):
            found = msgspec.json.decode(files.read_bytes(path), type=KnownStore)
            if found.url == self.store.url:
                self.store = found

    async def observe(self, store_id: str, now_ms: int, window_ms: float) -> None:
        """Records the id of the object store that is now at the URL.

        For example, the URL has had store A, and now has store B. Then B becomes the current id, and A is kept as
        `former_id`, so that the node can report the replacement. `former_id` is cleared after `window_ms`, or earlier
        if A is found at the URL again.
        """
        known = self.store
        if store_id not in (known.id, known.former_id):
            await self.remember(store_id, known.former_id or known.id, now_ms)
        elif store_id != known.id or now_ms - known.replaced_ms > window_ms:
            await self.remember(store_id)

    async def remember(self, store_id: str, former_id: str = "", replaced_ms: int = 0) -> None:
        await self._write(replace(self.store, id=store_id, former_id=former_id, replaced_ms=replaced_ms))

    async def remember_records(self, records: Iterable[tuple[int, int, int]]) -> None:
        await self._write(replace(self.store, metadata_records=tuple(records)))

    async def remember_encryption(self, *, is_encrypted: bool) -> None:
        await self._write(replace(self.store, is_encrypted=is_encrypted))

    async def _write(self, store: KnownStore) -> None:
        if store == self.store:
            return
        self.store, is_new_id = store, store.id != self.store.id
        try:
            await self._executor.run(self._files.write_atomically, self._path, msgspec.json.encode(store))
        except OSError as error:
            # A full disk must not stop the uploads that make room on it.
            if is_new_id:
                logger.warning("The id of the store is known only until the next restart: %s", error)
