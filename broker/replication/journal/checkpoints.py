"""Creates one log directory's journal, and keeps it short with checkpoints. One task does both, step by step."""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Callable
from contextlib import suppress
from functools import partial
from typing import TYPE_CHECKING, Final, Protocol

from broker.environment.environment import JournalOptions, Random
from broker.replication.journal.file import JournaledLog, JournalFile
from broker.replication.journal.rounds import JournalHost, JournalRounds
from protocol.errors import StorageError
from protocol.ids import Uuid
from storage.directory import LogDirectories, LogDirectory
from storage.failures import DISK_FULL, explain, storage_error
from storage.files import BLOCK_BYTES, File
from storage.journal import folder
from storage.journal.format import FIRST_BLOCK, SALT_BYTES

if TYPE_CHECKING:
    from broker.replication.replica import Replica

logger = logging.getLogger(__name__)

FREE_SPACE_FACTOR: Final = 6
"""A journal is created only if this many times its size is free."""
CREATE_RETRY_S: Final = 60.0
DISK_FULL_RETRY_S: Final = 1.0
FLUSHED_AT_ONCE: Final = 4
"""A checkpoint leaves most of the disk's capacity to the rounds."""
FLUSHED_AT_ONCE_IN_A_HURRY: Final = 16
GUARD_LANE: Final = "journal-guard"


class CheckpointHost(JournalHost, Protocol):
    directories: LogDirectories
    random: Random

    async def store_run_state(self) -> bool: ...
    async def flush_to(self, replica: Replica, offset: int) -> bool: ...
    async def sync_file(self, replica: Replica, file: File) -> None: ...


class DirectoryJournal:
    def __init__(self, host: CheckpointHost, directory: LogDirectory, options: JournalOptions) -> None:
        """Begins to create the journal in the background."""
        self.rounds: JournalRounds | None = None
        """None until the journal can take entries."""
        self._host = host
        self._directory = directory
        self._options = options
        self._lane = host.executor.lane(f"{directory.path}:journal")
        self._files: list[JournalFile] = []
        self._is_checkpoint_due = asyncio.Event()
        self._has_changed = asyncio.Event()
        self._waiting_releases = 0
        self._is_stopped = False
        self._task = asyncio.get_running_loop().create_task(self._run(), name=f"journal of {directory.path}")

    def has_entries(self, key: str) -> bool:
        """Whether the partition with this `release_key` has live entries that a start could replay."""
        return self._directory.is_online and any(key in file.release_keys for file in self._files)

    async def wait_until_voided(self, key: str) -> None:
        """Runs checkpoints until a partition has no live entry. The caller must keep it from getting new ones."""
        self._waiting_releases += 1
        try:
            while self.has_entries(key):
                assert self.rounds is not None
                if key in self.rounds.file.release_keys:
                    self._is_checkpoint_due.set()
                self._has_changed.clear()
                await self._has_changed.wait()
        finally:
            self._waiting_releases -= 1

    def stop(self) -> None:
        """Stops writing to the journal, which stays on the disk as it is."""
        self._is_stopped = True
        self._task.cancel()
        self._has_changed.set()
        if self.rounds is not None:
            self.rounds.stop()

    async def wait_until_stopped(self) -> None:
        """Waits until no thread changes the journal's files. Syncs may still be running."""
        await asyncio.wait([self._task])
        executor = self._host.executor
        for lane in (executor.lane(GUARD_LANE), self._lane, executor.lane(f"{self._directory.path}:journal-write")):
            await lane.run(_nothing)

    async def _run(self) -> None:
        path = self._directory.path
        try:
            await self._create()
            while self._directory.is_online:
                with suppress(TimeoutError):
                    async with asyncio.timeout(self._options.checkpoint_interval_s):
                        await self._is_checkpoint_due.wait()
                await self._keep_short()
        except OSError as error:
            self._host.storage_failed(StorageError(path, f"syncing the journal: {explain(error, path)}"))
        except Exception as error:
            logger.exception("the journal of %s failed", path)
            self._host.storage_failed(StorageError(path, f"the journal failed: {error!r}"))
        finally:
            self._has_changed.set()

    # Creating.

    async def _create(self) -> None:
        """Takes the steps in the order of invariant 7: the guard, the folder, the run state, and only then entries."""
        host, directory = self._host, self._directory
        journal_id = host.random.uuid()
        while not self._files:
            try:
                if host.is_enabled and await self._lane.run(self._is_disk_suitable):
                    await self._create_files(journal_id)
            except OSError as error:
                host.storage_failed(storage_error(directory.path, error, "creating the journal"))
            if not self._files:
                await asyncio.sleep(CREATE_RETRY_S)
        directory.journal_id = journal_id
        while not await host.store_run_state():
            await asyncio.sleep(CREATE_RETRY_S)
        self.rounds = JournalRounds(host, directory, self._options, self._files[0], self._is_checkpoint_due.set)

    def _is_disk_suitable(self) -> bool:
        # On a tmpfs, syncs cost nothing, and the journal's files would count against a container's memory limit.
        if self._host.directories.files.is_in_memory(self._directory.path):
            return False
        _, free_bytes = self._directory.space.measure()
        return free_bytes >= FREE_SPACE_FACTOR * len(folder.FILE_NAMES) * self._options.file_bytes

    async def _create_files(self, journal_id: Uuid) -> None:
        directories, directory = self._host.directories, self._directory
        directory.may_have_journal = True
        try:
            await self._host.executor.lane(GUARD_LANE).run(directories.add_to_guard, directory)
        except OSError as error:
            logger.warning("%s gets no journal for now, because its guard cannot be written: %s", directory.path, error)
            return
        salts = [self._new_salt() for _ in folder.FILE_NAMES]
        descriptors = await self._lane.run(self._write_files, journal_id, salts)
        self._files = [
            JournalFile(directory.path, opened, salt, directories.live_paths)
            for opened, salt in zip(descriptors, salts, strict=False)
        ]

    def _write_files(self, journal_id: Uuid, salts: list[bytes]) -> list[list[File]]:
        """Returns the descriptors of each file, or an empty list if the node is stopping."""
        files, directory, options = self._host.directories.files, self._directory, self._options
        folder.delete_folder(files, directory.path)  # An earlier attempt may have left it.
        try:
            if not folder.create_folder(files, directory.path, journal_id, salts, options.file_bytes, self._is_wanted):
                return []
            paths = folder.file_paths(directory.path)
            descriptors = [[files.open(path) for _ in range(1 + options.rounds_max)] for path in paths]
        except OSError:
            with suppress(OSError):
                folder.delete_folder(files, directory.path)
            raise
        directory.space.allowance = 0  # The next append measures the free space again.
        return descriptors

    def _is_wanted(self) -> bool:
        return not self._is_stopped

    def _new_salt(self) -> bytes:
        return self._host.random.uuid()[-SALT_BYTES:]

    # Checkpoints.

    async def _keep_short(self) -> None:
        rounds = self.rounds
        assert rounds is not None
        current = rounds.file
        [other] = [file for file in self._files if file is not current]
        if current.logs or current.is_full or self._is_erasure_due(current):
            await rounds.switch_to(other)
            self._is_checkpoint_due.clear()
            await self._checkpoint(current)
            other = current
        else:
            self._is_checkpoint_due.clear()
        if self._is_erasure_due(other) and not other.logs:
            rounds.can_switch = False
            await self._erase(other)
        rounds.can_switch = True

    async def _checkpoint(self, file: JournalFile) -> None:
        running: set[asyncio.Task[None]] = set()
        async with asyncio.TaskGroup() as tasks:
            for journaled in file.logs.values():
                while len(running) >= self._choose_flush_limit():
                    _, running = await asyncio.wait(running, return_when=asyncio.FIRST_COMPLETED)
                running.add(tasks.create_task(self._sync_segment(journaled)))
        if self._directory.is_online:
            await self._void(file)

    def _choose_flush_limit(self) -> int:
        assert self.rounds is not None
        is_filling_up = self.rounds.file.position > self._options.file_bytes // 2
        return FLUSHED_AT_ONCE_IN_A_HURRY if self._waiting_releases or is_filling_up else FLUSHED_AT_ONCE

    async def _sync_segment(self, journaled: JournaledLog) -> None:
        """Syncs a log's entries in its segment, or takes the directory offline."""
        replica, end = journaled.replica, journaled.end
        if replica.log is end.log and await self._host.flush_to(replica, end.offset):
            return
        # The log was deleted or moved, or the disk is too full for the other files that a flush writes.
        try:
            await self._host.sync_file(replica, end.file)
        except FileNotFoundError:
            return  # It was revoked, because it is deleted for good.
        except OSError as error:
            path = self._directory.path
            self._host.storage_failed(StorageError(path, f"syncing {end.log.topic_partition}: {explain(error, path)}"))

    async def _void(self, file: JournalFile) -> None:
        journal_id, salt = self._directory.journal_id, self._new_salt()
        assert journal_id is not None
        write_header = partial(folder.write_header, file.writer, journal_id, salt, self._options.file_bytes)
        while not await self._write_unless_full(write_header):
            await asyncio.sleep(DISK_FULL_RETRY_S)
        await self._lane.run(file.writer.sync)
        file.on_voided(salt)
        self._host.stats.checkpoints += 1
        self._has_changed.set()

    async def _write_unless_full(self, write: Callable[[], None]) -> bool:
        """Returns False if a copy-on-write file system has no space for the write, and frees some reserved space."""
        try:
            await self._lane.run(write)
        except OSError as error:
            if error.errno not in DISK_FULL:
                raise
            await self._lane.run(partial(self._directory.space.release, 4 * BLOCK_BYTES, is_essential=True))
            return False
        return True

    # Voided entries still have their records, which a user may have deleted since.

    def _is_erasure_due(self, file: JournalFile) -> bool:
        since_s = file.unerased_since_s
        return since_s is not None and self._host.clock.monotonic() - since_s >= self._options.erase_after_s

    async def _erase(self, file: JournalFile) -> None:
        try:
            await self._lane.run(folder.erase_blocks, file.writer, file.unerased_end, self._is_wanted)
        except OSError as error:
            if error.errno not in DISK_FULL:
                raise
            return  # The next checkpoint tries again.
        file.unerased_end, file.unerased_since_s = FIRST_BLOCK, None


def _nothing() -> None:
    pass
