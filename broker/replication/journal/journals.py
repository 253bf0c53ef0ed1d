"""The journals of a node's log directories."""

from __future__ import annotations

from collections import Counter
from collections.abc import AsyncIterator, Awaitable, Callable, Iterable
from contextlib import asynccontextmanager
from typing import TYPE_CHECKING, NamedTuple

from broker.environment.environment import Clock, Executor, JournalOptions, Random
from broker.replication.directories.flusher import Flusher
from broker.replication.directories.slow_directories import SlowDirectories
from broker.replication.journal.checkpoints import DirectoryJournal
from broker.replication.journal.file import release_key
from broker.replication.journal.rounds import JournalStats
from config.dynamic import ConfigLayers
from protocol.errors import StorageError
from protocol.ids import TopicPartition
from storage.directory import LogDirectories
from storage.files import File
from storage.log import Log
from storage.segment import Segment

if TYPE_CHECKING:
    from broker.replication.replica import Replica


class JournalSetup(NamedTuple):
    options: JournalOptions | None
    """None if this environment has no journals."""
    random: Random
    store_run_state: Callable[[], Awaitable[bool]]
    """Writes and syncs the run state with each directory's `journal_id`, and returns whether that has succeeded."""


class Journals:
    def __init__(
        self,
        setup: JournalSetup,
        directories: LogDirectories,
        clock: Clock,
        executor: Executor,
        slow_directories: SlowDirectories,
        storage_failed: Callable[[StorageError], None],
    ) -> None:
        self.flusher = Flusher(executor, clock, self.request_sync, self._on_flush_failed)
        self.clock = clock
        self.directories = directories
        self.durations = self.flusher.durations
        self.executor = executor
        self.random = setup.random
        self.slow_directories = slow_directories
        self.stats = JournalStats()
        self.is_enabled = False
        self.released: Counter[str] = Counter()
        """How many callers keep each partition out of the journals, by `release_key`."""
        self._setup = setup
        self._storage_failed = storage_failed
        self._journals: dict[str, DirectoryJournal] = {}
        self._is_stopped = False

    def reconfigure(self, layers: ConfigLayers) -> None:
        """Only a node that syncs all topics by default has journals. Others sync a few internal topics too, but must
        stay readable for Apache Kafka after a crash.
        """
        config = layers.effective
        self.is_enabled = (
            config.barnabas_journal_enable
            and config.log_flush_interval_messages == 1
            and config.barnabas_compatible_release is None
            and not self._is_stopped
        )

    def request_sync(self, replica: Replica) -> None:
        """Raises the log's `synced_end` to its end, and then calls the replica's `on_sync`."""
        if self.is_enabled and replica.settings.is_synced:
            journal = self._journals.get(replica.log.log_dir)
            if journal is None:
                self._create_journal(replica)
            elif journal.rounds is not None:
                journal.rounds.request(replica)
                return
        self.flusher.request_sync(replica)

    def _create_journal(self, replica: Replica) -> None:
        log, options = replica.log, self._setup.options
        directory = self.directories.of(log)
        if options is not None and directory.is_online and log.synced_end < log.log_end_offset:
            self._journals[directory.path] = DirectoryJournal(self, directory, options)

    def has_entries(self, name: TopicPartition) -> bool:
        return any(journal.has_entries(release_key(name)) for journal in self._journals.values())

    @asynccontextmanager
    async def release(self, names: Iterable[TopicPartition]) -> AsyncIterator[None]:
        """Waits until no journal has a live entry of these partitions, and gives them none until the block ends.

        That includes the entries of deleted segments, and of an earlier log with the same name. It can take two
        checkpoints. Never enter the block from `Replica.run_alone` or `change_log`, because a checkpoint needs the log.
        """
        keys = Counter(map(release_key, names))
        self.released += keys
        try:
            for key in keys:
                for journal in list(self._journals.values()):
                    await journal.wait_until_voided(key)
            yield
        finally:
            self.released -= keys

    async def release_closed(self, log: Log, segments: Iterable[Segment]) -> None:
        """Waits until these closed segments have no live entries and can be replaced. They get no new ones."""
        if any(segment.journal_files for segment in segments):
            async with self.release([log.topic_partition]):
                pass

    async def wait_until_voided(self, name: TopicPartition, log_dir: str) -> None:
        """Waits until one directory's journal has no live entry of a partition that has no log there."""
        if (journal := self._journals.get(log_dir)) is not None:
            await journal.wait_until_voided(release_key(name))

    def on_directory_failed(self, log_dir: str) -> None:
        if (journal := self._journals.get(log_dir)) is not None:
            journal.stop()

    async def stop(self) -> None:
        """Stops all changes to the journals' files. Later requests are flushed."""
        self._is_stopped, self.is_enabled = True, False
        for journal in self._journals.values():
            journal.stop()
        for journal in self._journals.values():
            await journal.wait_until_stopped()

    async def finish(self) -> None:
        """Waits for the running syncs of the journals and the logs. Call `stop` first."""
        for journal in self._journals.values():
            if journal.rounds is not None:
                await journal.rounds.close()
        await self.flusher.finish()

    def _on_flush_failed(self, replica: Replica, failure: StorageError) -> None:
        """Takes the directory offline also if the replica is stopped, when nothing else would. A later sync of its
        segment would succeed without writing anything, and the checkpoint would void the only copy.
        """
        journal = self._journals.get(failure.directory)
        if journal is not None and journal.has_entries(release_key(replica.topic_partition)):
            self._storage_failed(failure)

    # For the journals.

    def flush_instead(self, replica: Replica) -> None:
        self.flusher.request_sync(replica)

    def storage_failed(self, failure: StorageError) -> None:
        self._storage_failed(failure)

    async def store_run_state(self) -> bool:
        return await self._setup.store_run_state()

    async def flush_to(self, replica: Replica, offset: int) -> bool:
        return await self.flusher.flush_to(replica, offset)

    async def sync_file(self, replica: Replica, file: File) -> None:
        await self.flusher.sync_file(replica, file)
