"""Runs the backup's jobs on its store, and repeats them after short failures."""

from __future__ import annotations

import asyncio
from collections.abc import Sequence
from typing import Final, TypeVar

from broker.environment.store_clients import Lane, StoreClient
from storage.files import File
from storage.remote.errors import LocalFileError, StoreError
from storage.remote.jobs import StoreJob
from storage.remote.location import StoreLocation

T = TypeVar("T")

RETRY_DELAYS_S: Final = (0.1, 0.4)


class BackupStore:
    def __init__(self, client: StoreClient, location: StoreLocation) -> None:
        self._client = client
        self.location = location

    def at(self, location: StoreLocation) -> BackupStore:
        return BackupStore(self._client, location)

    async def run(self, job: StoreJob[T], files: Sequence[File] = ()) -> T:
        """Raises StoreError. The job must be idempotent."""
        lane = Lane.BACKUP if files else Lane.CONTROL
        for delay_s in RETRY_DELAYS_S:
            try:
                return await self._client.run(self.location, job, lane, files)
            except StoreError as error:
                if not error.retriable or isinstance(error, LocalFileError):
                    raise
            await asyncio.sleep(delay_s)
        return await self._client.run(self.location, job, lane, files)
