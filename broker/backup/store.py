"""Runs jobs on the backup's object store, and retries them after transient failures."""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Sequence
from typing import Final, NamedTuple

from broker.backup.jobs import BackupJob, FunctionJob
from broker.environment.store_clients import Lane, StoreClient
from config.backup_secret import BackupSecret
from storage.files import File
from storage.remote.errors import LocalFileError, StoreError
from storage.remote.jobs import StoreJob
from storage.remote.location import StoreLocation
from storage.remote.object_store import ObjectStore

RETRY_DELAYS_S: Final = (0.1, 0.4)
ENCRYPTED_MARK: Final = ", encrypted with secret id "


class BackupStore(NamedTuple):
    client: StoreClient
    location: StoreLocation
    secret: BackupSecret | None
    lane: Lane = Lane.BACKUP_CONTROL

    @property
    def description(self) -> str:
        """The store's URL, followed by the id of its encryption secret if there is one. Brokers compare this text to
        check that they use the same backup.
        """
        return str(self.location) + (f"{ENCRYPTED_MARK}{self.secret.id.hex()}" if self.secret else "")

    async def call[*Ts, T](self, function: Callable[[ObjectStore, *Ts], T], *arguments: *Ts) -> T:
        return await self.run(FunctionJob(function, arguments))

    async def run[T](self, job: StoreJob[T], files: Sequence[File] = ()) -> T:
        """Runs an idempotent job on the store, and retries it after transient failures. Raises StoreError."""
        lane, job = Lane.BACKUP if files else self.lane, BackupJob(self.secret, job)
        for delay_s in RETRY_DELAYS_S:
            try:
                return await self.client.run(self.location, job, lane, files)
            except StoreError as error:
                if not error.retriable or isinstance(error, LocalFileError):
                    raise
            await asyncio.sleep(delay_s)
        return await self.client.run(self.location, job, lane, files)
