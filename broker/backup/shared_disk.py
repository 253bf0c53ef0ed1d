"""Checks whether a backup folder is on the same disk as this node's data. `barnabas doctor` reports a shared disk."""

from __future__ import annotations

import asyncio
import os
from collections.abc import Sequence
from typing import Final

from broker.backup.context import BackupContext
from storage.block_devices import is_same_disk
from storage.remote.errors import StoreError
from storage.remote.object_store import ObjectStore

INTERVAL_S: Final = 3600.0
"""The time between checks of the backup's disk. Mounts rarely change, and each check may start the node's child process
for object store I/O."""
RECHECK_S: Final = 60.0
"""The time until the next check, if the last check failed or found the backup on the data disk. It is short, because
the operator may be moving the backup."""


class SharedDiskMonitor:
    def __init__(self, context: BackupContext) -> None:
        self._context = context
        self._task: asyncio.Task[None] | None = None
        self.directory: str | None = None
        """A log directory that was found to be on the same disk as the backup folder, or None."""

    def start(self) -> None:
        """Starts checking whether the backup folder is on the same disk as the data.

        The check runs only on nodes that `barnabas init` set up, because that command promises that the backup survives
        the loss of the data disk. Backups in an object store need no check.
        """
        if self._context.store.location.scheme == "file" and self._context.config.barnabas_cluster_id:
            self._task = asyncio.create_task(self._run())

    def stop(self) -> None:
        if self._task is not None:
            self._task.cancel()

    async def _run(self) -> None:
        store, config = self._context.store, self._context.config
        directories = [os.path.abspath(each) for each in (*config.log_dirs, config.metadata_log_dir)]
        while True:
            try:
                self.directory = await store.call(find_shared_directory, store.location.bucket, directories)
            except StoreError:  # The backup's status reports a failing store.
                await asyncio.sleep(RECHECK_S)
            else:
                await asyncio.sleep(RECHECK_S if self.directory else INTERVAL_S)


def find_shared_directory(_: ObjectStore, folder: str, directories: Sequence[str]) -> str | None:
    """Returns the first of the directories that is on the same disk as `folder`, or None. Runs in the node's child
    process for object store I/O, because a network file system may hang.
    """
    return next((each for each in directories if is_same_disk(folder, each)), None)
