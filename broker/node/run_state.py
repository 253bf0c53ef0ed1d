"""Keeps the run state file, with which a broker can prove after a crash that it lost no acknowledged record.

After `kill -9`, unsynced records survive in the page cache. After a power failure they are gone. From its logs alone, a
restarted broker cannot tell which of the two has happened. It could always assume a loss, but that would abort
transactions and fence producers. So a running broker writes two facts to a file in each log directory. Either one can
prove that a log is complete:

- An id of the page cache. If the next start finds the same id, there was no reboot or remount in between, so all
  unsynced writes are still there.
- The topics that are synced before each acknowledgement. Their acknowledged records survive even a power failure. While
  the directory has a journal, they are listed with its id, and count only after its replay (`storage/journal`).

A missing or unreadable file proves nothing. A failed disk may have dropped cached writes. So when any disk fails, the
broker removes the file, and does not write it again during this run.

The file also has the broker epoch of the run that it describes. The controller accepts the proof only if the broker's
last registration has that same epoch. For example, the power fails during run 1. Run 2 is killed before it registers,
so the last registration is still from run 1. Run 3 then needs a proof about run 1. A proof about run 2 would say
nothing about the records lost in the power failure.

A starting broker can be killed at any point, so it writes the file up to three times:

| when                                       | what the broker writes                                        |
|--------------------------------------------|---------------------------------------------------------------|
| before it removes the clean shutdown file  | a note of the clean shutdown (skipped after a crash)          |
| after log recovery                         | the previous run's facts, and the logs that have lost records |
| after it has registered                    | its new broker epoch, and the current id of the page cache    |

The broker may be killed after registering, but before the third write. The file then lacks the new epoch. For that
case, the first two writes include the process's incarnation id. If the broker's registration has the same incarnation
id, the next start takes the epoch from the registration.
"""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Callable
from contextlib import suppress
from typing import Final

import msgspec

from broker.environment.environment import Environment
from broker.metadata.delta import MetadataDelta
from broker.metadata.image import ConfigResourceType, MetadataImage
from broker.metadata.publishers import LoaderManifest
from broker.metadata.registrations import BrokerRegistration
from broker.node.last_run import LastRunFile
from broker.replication.directories.flusher import sync_replicas
from broker.replication.replica_manager import ReplicaManager
from protocol.errors import StorageError
from protocol.extensions.files import RUN_STATE
from protocol.extensions.log_recovery import IntactLogs
from protocol.ids import TopicPartition, Uuid
from storage.checkpoints import META_PROPERTIES
from storage.directory import LogDirectory
from storage.directory_names import parse_name
from storage.mounts import is_other_file
from storage.run_state import PendingRegistration, RunState, SyncedTopics, read_run_state

logger = logging.getLogger(__name__)

SYNC_TIMEOUT_S: Final = 30.0
RETRY_S: Final = 1.0
CRASHES_MAX: Final = 100


_NO_PROOF: Final = RunState(-1, None, SyncedTopics())


def _resolve_registration(state: RunState, registration: BrokerRegistration | None) -> RunState:
    """Fills in the broker epoch that the previous process had no time to store.

    A process can be killed after it has registered, but before it has written its new epoch to the run state file. If
    `registration` is from such a process, the result has the epoch of `registration`. Otherwise the result is `state`.
    """
    if state.pending is None or registration is None or state.pending.incarnation != registration.incarnation_id:
        return state
    return RunState(registration.epoch, state.pending.page_cache_id, SyncedTopics())


class RunStateFile:
    """Manages the run state file, which can prove that an unclean stop lost no records. At startup, this class checks
    the file that the previous run has left. Afterwards it keeps the file up to date for the current run.
    """

    def __init__(
        self,
        environment: Environment,
        node_id: int,
        incarnation: Uuid,
        replicas: ReplicaManager,
        is_synced: Callable[[str], bool],
    ) -> None:
        """Creates the manager of the run state file.

        `is_synced` says whether a topic is synced before each acknowledgement. For a topic that does not exist,
        `is_synced` must return the default for new topics.
        """
        self._files = environment.files
        self._clock = environment.clock
        self.crashes_ms: tuple[int, ...] = ()
        self._executor = environment.executor.lane("run-state")
        self._node_id = node_id
        self._incarnation = incarnation
        self._replicas = replicas
        self._directories = replicas.directories
        self._last_run = LastRunFile(self._files, self._executor, replicas.retention_clock, self._directories)
        self._is_synced = is_synced
        self._broker_epoch: int | None = None
        self._written = SyncedTopics()
        self._on_disk = SyncedTopics()
        """Like `_written`, but for the executor's thread, which is ahead of the event loop."""
        self._previous: dict[str, RunState] = {}
        """The contents of the run state files that the broker's previous process has left, by log directory."""
        self._is_withdrawn = False
        self._is_due = False
        self._task: asyncio.Task[None] | None = None

    # ---- the previous run

    async def prepare_load(self, clean_epoch: int) -> None:
        """Reads the run state files that the broker's previous process has left. Call this before the logs are loaded.

        `clean_epoch` is the broker epoch from the clean shutdown file, or negative if the last shutdown was not clean.
        Loading the logs removes the clean shutdown file. So this method first records the clean shutdown in the run
        state file, in case the process is killed during this start.
        """
        await self._last_run.load()
        if clean_epoch < 0:
            await self._executor.run(self._read_previous)
            if self._previous:  # A new or restored node has no such file.
                earlier = max((each.crashes_ms for each in self._previous.values()), key=len)
                self.crashes_ms = (*earlier, self._clock.wall_ms())[-CRASHES_MAX:]
            return

        def after_clean_stop(directory: LogDirectory) -> RunState:
            pending = self._pending_registration(directory)
            return RunState(clean_epoch, pending.page_cache_id, SyncedTopics(by_default=True), pending=pending)

        await self._executor.run(self._write_states, after_clean_stop, False)
        await self._executor.run(self._read_previous)  # It applies if the load finds that a log has lost its end.

    def _read_previous(self) -> None:
        for directory in self._directories.online:
            if (state := read_run_state(self._files, directory.path)) is not None:
                self._previous[directory.path] = state

    async def find_intact_logs(self, image: MetadataImage, shortened: set[TopicPartition]) -> IntactLogs | None:
        """Returns the logs that provably lost no records, or None if the previous run left no usable run state file.
        Call this once the logs are recovered.

        `shortened` lists the logs that are already known to have lost records. This method writes all losses to the run
        state file. So the losses are still known if the broker is killed during startup and starts again.
        """
        # The file is rewritten only after a topic's setting has changed, so the setting must agree with it.
        synced = set(filter(self._is_synced, image.topics.by_name))
        try:
            return await self._executor.run(self._find_intact_logs, image, synced, shortened)
        except OSError:
            await self.withdraw()
            return None

    def _find_intact_logs(
        self, image: MetadataImage, synced: set[str], shortened: set[TopicPartition]
    ) -> IntactLogs | None:
        online = self._directories.online
        registration = image.cluster.brokers.get(self._node_id)
        states = [_resolve_registration(self._previous.get(each.path, _NO_PROOF), registration) for each in online]
        # The files of a copy may be from different instants, however well the original was synced.
        is_copy = any(
            map(is_other_file, (each.page_cache_id for each in states), map(self._page_cache_id, online), strict=False)
        )
        if is_copy or self._directories.offline or len({each.broker_epoch for each in states}) != 1:
            states = [_NO_PROOF for _ in online]
        has_page_cache = all(
            state.page_cache_id is not None and state.page_cache_id == self._page_cache_id(directory)
            for state, directory in zip(states, online, strict=True)
        )
        damaged = self._find_shortened_logs().union(shortened, *(each.damaged for each in states))
        if has_page_cache:
            damaged |= {name for name, log in self._directories.logs.items() if log.has_cut_whole_batches}
        self._pass_on(dict(zip(online, states, strict=True)), damaged)
        if states[0].broker_epoch < 0:
            return None
        intact: dict[Uuid, set[int]] = {}
        for topic, index, partition in image.topics.partitions():
            name = TopicPartition(topic.name, index)
            if self._node_id not in partition.replicas or name in damaged:
                continue
            if (has_page_cache and name in self._directories.logs) or (
                topic.name in synced and all(topic.name in each.synced for each in states)
            ):
                intact.setdefault(topic.id, set()).add(index)
        return IntactLogs(states[0].broker_epoch, {key: frozenset(each) for key, each in intact.items()})

    def _pass_on(self, states: dict[LogDirectory, RunState], damaged: set[TopicPartition]) -> None:
        """Rewrites the run state files of the previous run, adding the logs that have lost records (`damaged`).

        Each file keeps the previous run's page cache id. This id changes at a reboot, and so tells a starting broker
        that unsynced writes may be lost.

        Storing the current id would be unsafe. Suppose that the machine has just rebooted, and this start is killed.
        The next start would find a matching id, and would wrongly conclude that no writes were lost.
        """

        def after_recovery(directory: LogDirectory) -> RunState:
            pending = self._pending_registration(directory)
            return msgspec.structs.replace(states[directory], damaged=tuple(sorted(damaged)), pending=pending)

        outlasts_power_failure = any(each.synced != SyncedTopics() for each in states.values())
        if not self._write_states(after_recovery, outlasts_power_failure) and damaged:
            self._remove()

    def _pending_registration(self, directory: LogDirectory) -> PendingRegistration:
        return PendingRegistration(self._incarnation, self._page_cache_id(directory))

    def _find_shortened_logs(self) -> set[TopicPartition]:
        """Returns the logs that show signs of lost records, such as a log end offset below the checkpointed high
        watermark.

        These never count as intact, whatever the run state file says.
        """
        logs = self._directories.logs
        found = {name for name, log in logs.items() if log.missing is not None} | self._directories.corrupt.keys()
        found |= {name for name, log in logs.items() if log.is_end_unknown}
        # A crash has come between a log and its new copy.
        strays = filter(None, (parse_name(each.rpartition("/")[2]) for each in self._directories.stray_directories))
        found |= {each.topic_partition for each in strays} - logs.keys()
        # As followers, these will be truncated.
        found |= {name for name, log in logs.items() if log.unconfirmed_tail and log.unconfirmed_tail.is_out_of_order}
        for directory in self._directories.online:
            for name, offset in self._directories.read_high_watermarks(directory).items():
                if offset > (logs[name].log_end_offset if name in logs else 0):
                    found.add(name)
        return found

    def _page_cache_id(self, directory: LogDirectory) -> str | None:
        return self._files.page_cache_id(directory.file(META_PROPERTIES))

    # ---- this run

    async def begin(self, broker_epoch: int) -> None:
        """Writes the run state file for this run, once the controller has assigned the run's broker epoch."""
        self._broker_epoch = broker_epoch
        self._last_run.start()
        await self._executor.run(self._write, broker_epoch, self._written, False)

    def on_metadata(self, delta: MetadataDelta, image: MetadataImage, manifest: LoaderManifest) -> None:
        """Rewrites the run state file if there is a change in which topics are synced before each acknowledgement. This
        method must run after the metadata publisher that updates the replicas.
        """
        changed = () if delta.topics_delta is None else delta.topics_delta.changed.values()
        configured = () if delta.configs_delta is None else delta.configs_delta.changes
        names = ("", *(each.name for each in (*changed, *configured)))
        # Only new defaults can concern topics that are not named. A running update may be about to replace `_written`.
        needs_scan = any(each.type == ConfigResourceType.BROKER or self._task is not None for each in configured)
        if not needs_scan and all(self._is_synced(each) == (each in self._written) for each in names):
            return
        self._is_due = True
        if self._task is None and self._broker_epoch is not None:
            self._task = asyncio.get_running_loop().create_task(self._update(self._broker_epoch))

    async def _update(self, broker_epoch: int) -> None:
        while self._is_due and not self._is_withdrawn:
            self._is_due = False
            by_default = self._is_synced("")
            exceptions = frozenset(each for each in self._replicas.topics if self._is_synced(each) != by_default)
            synced = SyncedTopics(by_default, exceptions)
            if synced == self._written:
                continue
            # The proof must also hold for records that were acknowledged before the setting applied.
            logs = [each for each in self._replicas if each.topic_partition.topic in synced]
            if await sync_replicas(logs, SYNC_TIMEOUT_S) and await self._executor.run(
                self._write, broker_epoch, synced, True
            ):
                self._written = synced
            else:
                self._is_due = True
                await asyncio.sleep(RETRY_S)
        self._task = None

    async def store_journals(self) -> bool:
        """Writes and syncs the file again, after a directory has got its `journal_id`. Returns whether it has."""
        broker_epoch = self._broker_epoch
        return broker_epoch is not None and await self._executor.run(
            lambda: self._write(broker_epoch, self._on_disk, True)
        )

    def _write(self, broker_epoch: int, synced: SyncedTopics, is_durable: bool) -> bool:
        self._on_disk = synced
        return self._write_states(lambda each: RunState(broker_epoch, self._page_cache_id(each), synced), is_durable)

    def _write_states(self, state_of: Callable[[LogDirectory], RunState], is_durable: bool) -> bool:
        """Writes the run state file in each online log directory, and syncs it if `is_durable` is set. Returns whether
        all files were written."""
        if self._is_withdrawn:
            return False
        try:
            for directory in self._directories.online:
                path = directory.file(RUN_STATE)
                state = msgspec.structs.replace(state_of(directory), crashes_ms=self.crashes_ms)
                if directory.journal_id is not None:  # One state without the id would make the journal stale.
                    state = state.with_journal(directory.journal_id)
                data = state.encode()
                if is_durable:
                    self._files.write_atomically(path, data)
                else:
                    self._files.write_bytes(f"{path}.tmp", data)  # A kill must not leave an empty file.
                    self._files.rename(f"{path}.tmp", path)
        except (OSError, StorageError) as error:
            logger.debug("%s cannot be written: %s", RUN_STATE, error)  # The logs report the disk's trouble.
            return False
        return True

    def stop(self) -> None:
        self._last_run.stop()
        self._broker_epoch = None
        if self._task is not None:
            self._task.cancel()

    async def wait_until_written(self) -> None:
        """Waits for a write that was under way when `stop` was called."""
        await self._executor.run(lambda: None)

    def withdraw(self) -> asyncio.Future[None]:
        """Removes the run state file, and stops writing it for the rest of this run.

        Called after a clean shutdown, and when a disk fails. After a crash, the file normally proves that no records
        were lost. A failed disk may have dropped cached writes, so that proof would no longer be true.
        """
        self._is_withdrawn = True
        return self._executor.run(self._remove)

    def _remove(self) -> None:
        """Removes the run state file from each log directory where that is possible.

        The file may stay on a failed disk. That is harmless, because the file is gone from the healthy disks. At the
        next startup, the broker trusts the file only if every log directory has it.
        """
        for directory in (*self._directories.online, *self._directories.offline):
            with suppress(OSError):
                self._files.remove(directory.file(RUN_STATE))
