"""The file with which the next start proves that an unclean stop lost no acknowledged record.

There are two proofs: the page cache has survived, or the topic was synced before each acknowledgement. A missing or
unreadable file proves nothing. The file is written only after the registration, so a start that fails before then
cannot hide an earlier power failure from the controller.
"""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Callable, Iterable
from contextlib import suppress
from typing import Final

import msgspec

from broker.environment.environment import Environment
from broker.metadata.delta import MetadataDelta
from broker.metadata.image import MetadataImage
from broker.metadata.publishers import LoaderManifest
from broker.replication.directories.flusher import sync_replicas
from broker.replication.replica_manager import ReplicaManager
from protocol.errors import StorageError
from protocol.extensions.files import RUN_STATE
from protocol.extensions.log_recovery import IntactLogs
from protocol.ids import TopicPartition, Uuid
from storage.checkpoints import META_PROPERTIES
from storage.directory import LogDirectory

logger = logging.getLogger(__name__)

SYNC_TIMEOUT_S: Final = 30.0
RETRY_S: Final = 1.0


class SyncedTopics(msgspec.Struct, frozen=True):
    by_default: bool = False
    exceptions: frozenset[str] = frozenset()

    def __contains__(self, topic: str) -> bool:
        return self.by_default != (topic in self.exceptions)


class RunState(msgspec.Struct, frozen=True):
    broker_epoch: int
    page_cache_id: str | None
    synced: SyncedTopics


class RunStateFile:
    def __init__(
        self, environment: Environment, node_id: int, replicas: ReplicaManager, is_synced: Callable[[str], bool]
    ) -> None:
        """`is_synced` takes the name of a topic, which need not exist."""
        self._files = environment.files
        self._executor = environment.executor.lane("run-state")
        self._node_id = node_id
        self._replicas = replicas
        self._directories = replicas.directories
        self._is_synced = is_synced
        self._broker_epoch: int | None = None
        self._written = SyncedTopics()
        self._is_due = False
        self._task: asyncio.Task[None] | None = None

    # ---- the previous run

    async def find_intact_logs(self, image: MetadataImage) -> IntactLogs | None:
        """Call this once the logs are loaded."""
        # The file is rewritten only after a topic's setting has changed, so the setting must agree with it.
        synced = set(filter(self._is_synced, image.topics.by_name))
        try:
            return await self._executor.run(self._find_intact_logs, image, synced)
        except (OSError, msgspec.DecodeError):
            return None

    def _find_intact_logs(self, image: MetadataImage, synced: set[str]) -> IntactLogs | None:
        online = self._directories.online
        states = [msgspec.json.decode(self._files.read_bytes(each.file(RUN_STATE)), type=RunState) for each in online]
        if self._directories.offline or len({each.broker_epoch for each in states}) != 1:
            return None
        has_page_cache = all(
            state.page_cache_id is not None and state.page_cache_id == self._page_cache_id(directory)
            for state, directory in zip(states, online, strict=True)
        )
        damaged = self._find_shortened_logs()
        if has_page_cache:
            damaged |= {name for name, log in self._directories.logs.items() if log.has_cut_whole_batches}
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

    def _find_shortened_logs(self) -> set[TopicPartition]:
        """Returns the logs that end before a checkpoint. That overrules either proof."""
        logs = self._directories.logs
        found = {name for name, log in logs.items() if log.missing is not None} | self._directories.corrupt.keys()
        found |= {name for name, log in logs.items() if log.is_end_unknown}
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
        self._broker_epoch = broker_epoch
        await self._executor.run(self._write, broker_epoch, self._written, False)

    def on_metadata(self, delta: MetadataDelta, image: MetadataImage, manifest: LoaderManifest) -> None:
        """Rewrites the file if other topics are synced by now. This publisher comes after that of the replicas."""
        changed = () if delta.topics_delta is None else delta.topics_delta.changed.values()
        names = ("", *(topic.name for topic in changed))
        if delta.configs_delta is None and all(self._is_synced(each) == (each in self._written) for each in names):
            return
        self._is_due = True
        if self._task is None and self._broker_epoch is not None:
            self._task = asyncio.get_running_loop().create_task(self._update(self._broker_epoch))

    async def _update(self, broker_epoch: int) -> None:
        while self._is_due:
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

    def _write(self, broker_epoch: int, synced: SyncedTopics, is_durable: bool) -> bool:
        write = self._files.write_atomically if is_durable else self._files.write_bytes
        try:
            for directory in self._directories.online:
                state = RunState(broker_epoch, self._page_cache_id(directory), synced)
                write(directory.file(RUN_STATE), msgspec.json.encode(state, order="deterministic"))
        except (OSError, StorageError) as error:
            logger.debug("%s cannot be written: %s", RUN_STATE, error)  # The logs report the disk's trouble.
            return False
        return True

    def stop(self) -> None:
        self._broker_epoch = None
        if self._task is not None:
            self._task.cancel()

    def remove(self, directories: Iterable[LogDirectory]) -> asyncio.Future[None]:
        """Withdraws the proof, after a clean shutdown or because a failed disk may have dropped cached writes."""
        return self._executor.run(self._remove, [each.file(RUN_STATE) for each in directories])

    def _remove(self, paths: list[str]) -> None:
        for path in paths:
            with suppress(OSError):
                self._files.remove(path)
