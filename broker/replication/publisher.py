"""Applies metadata changes to this broker's replicas: creates, deletes and configures their logs, and makes the
replicas leaders or followers.

This is one of the metadata publishers, which get each metadata change in turn. The next publisher gets a change only
after this one has finished three steps:

1. It deletes logs. This comes first, so that a recreated topic can reuse its name.
2. It gives the existing replicas their new roles.
3. It creates the missing logs, in batches on executors.

In these cases a log is not deleted, but renamed as *stray*, which keeps its files:

- The log's topic id differs from the metadata.
- At startup, the partition is not assigned to this broker, and the replayed metadata log has no record of its removal.
- The replica is reassigned to another broker while its records differ from another replica's. The log may hold the last
  copy of those records.

On a full disk, creating a log is retried every second (`retry_creation`), and clients get KAFKA_STORAGE_ERROR
meanwhile. Kafka treats a full disk as a failed directory. Creation is also retried while an unrelated folder has the
name that the log needs.

A missing log is normally created empty. But in these cases its records may still exist, so the replica stays offline
instead:

- A log directory is offline, and may hold the log.
- The log was the only in-sync replica, and its log directory was removed from `log.dirs`. (Apache Kafka instead creates
  an empty log in another directory, and serves the empty log after one more restart.)
- The log was the only in-sync replica, and its folder has disappeared from the log directory.

Counterpart: ReplicaManager.applyDelta, BrokerMetadataPublisher, TopicConfigHandler, LogManager's stray detection.
"""

from __future__ import annotations

import asyncio
import logging
import math
from collections.abc import Callable, Iterable, Iterator, Sequence
from functools import partial
from typing import Final, NamedTuple

import msgspec

from broker.environment.environment import Clock, Executor
from broker.environment.time_slicing import TimeSlicer, group_by, slices
from broker.metadata.delta import MetadataDelta
from broker.metadata.image import EMPTY_IMAGE, ConfigResourceType, MetadataImage, TopicImage
from broker.metadata.part_deltas import ConfigsDelta
from broker.metadata.partitions import PartitionRegistration
from broker.metadata.publishers import LoaderManifest, LongWork
from broker.metadata.registrations import LOST_DIRECTORY, MIGRATING_DIRECTORY, UNASSIGNED_DIRECTORY
from broker.metadata.topics_delta import LocalReplicaChanges, TopicsDelta
from broker.replication.directories.kept_folders import report_kept_folders
from broker.replication.partition import Partition
from broker.replication.replica import Replica
from broker.replication.replica_manager import ReplicaManager
from broker.replication.topic_settings import TopicSettings, always_synced_topics, effective_overrides, topic_settings
from common.log_throttle import LogThrottle
from config.dynamic import ConfigLayers
from protocol.errors import ApiError, ErrorCode, StorageError
from protocol.extensions.safeguards import Reason
from protocol.ids import TopicPartition, Uuid, uuid_to_string
from storage.damage.holes import Evidence
from storage.directory import LoadJob, LogDirectory
from storage.failures import ForeignFolderError, TransientStorageError
from storage.log import Log
from storage.log_config import LogConfig
from storage.log_setup import is_damaged_topic_id

logger = logging.getLogger(__name__)

CHANGED_AT_ONCE: Final = 64
"""The maximum number of replicas that get new roles or settings at once, without yielding to the event loop.

A change that affects more replicas is applied in time slices.
"""
SCANNED_AT_ONCE: Final = 500
"""The maximum number of changed partitions that the publisher scans at once, without yielding to the event loop.

The scan finds the partitions that have a replica on this broker. If more partitions have changed, the scan runs in time
slices.
"""
CREATED_AT_ONCE: Final = 50
"""How many logs one executor call creates."""
CREATE_THREADS: Final = 1
"""The number of threads that create logs in one log directory."""
CREATE_RETRY_S: Final = 1.0
"""The delay before the next attempt to create logs that could not be created because the disk was full."""
DELETE_TOPIC: Final = "delete the topic"
ELECT_ANOTHER: Final = (
    "let another replica lead, and lose the records that it lacks (barnabas cluster elect --unclean TOPIC:PARTITION)"
)


AssignDirectory = Callable[[Uuid, int, Uuid], None]
"""A callback that reports which log directory holds a replica. Its arguments are (topic id, partition, directory
id).
"""


class _LocalPartition(NamedTuple):
    """A partition that has a replica on this broker, according to the metadata."""

    topic_partition: TopicPartition
    topic_id: Uuid
    registration: PartitionRegistration


def _is_needed(registration: PartitionRegistration, broker_id: int) -> bool:
    """Whether this broker's replica may be the only one with all committed records.

    The first of these sets that is not empty decides:

    1. The ISR: True if this broker is its only member.
    2. The eligible leader replicas (ELR, KIP-966): True if this broker is one of them.
    3. The last known ELR: True if this broker is one of them.
    """
    if registration.isr:
        return registration.isr == (broker_id,)
    return broker_id in (registration.elr or registration.last_known_elr)


class ReplicaPublisher:
    def __init__(
        self,
        node_id: int,
        manager: ReplicaManager,
        layers: ConfigLayers,
        assign_directory: AssignDirectory,
        clock: Clock,
        executor: Executor,
    ) -> None:
        """Creates the publisher. `assign_directory` is called for each replica whose actual log directory is not the
        one that the metadata records.
        """
        self._node_id = node_id
        self._manager = manager
        self._directories = manager.directories
        self._layers = layers
        self._assign_directory = assign_directory
        self._clock = clock
        self._executor = executor
        manager.moves.assign_directory = assign_directory
        self._image = EMPTY_IMAGE
        self._synced_topics: set[str] = set()
        self._high_watermarks: dict[TopicPartition, int] = {}
        """The high watermarks that were checkpointed before the node started. This is emptied once the first metadata
        image has been applied.
        """
        self._is_first = True
        self._lock = asyncio.Lock()
        """The lock that is held while logs are created, deleted or replaced."""
        self._to_retry: dict[TopicPartition, Uuid] = {}
        """The partitions whose logs must still be created, with their topic ids. The logs could not be created so far,
        for example because the disk is full or an unrelated folder has a log's name.
        """
        self._settings: dict[tuple[tuple[str, str], ...], TopicSettings] = {}
        """A cache of resolved topic settings, keyed by the topic's overrides. Most topics have the same overrides."""
        self._tiered_throttle = LogThrottle(math.inf)
        self._has_new_defaults = False
        """Whether a change of the node's configuration affects topics and has not been applied to the replicas yet."""

    def reconfigure(self, layers: ConfigLayers) -> None:
        """Stores the node's new configuration, without updating the replicas yet.

        The new configuration may change the default settings of topics. The replicas get those settings when this
        publisher applies its next metadata change.
        """
        self._layers = layers
        self._directories.are_strays_logs = layers.effective.barnabas_compatible_release is not None
        known, self._settings = self._settings, {}
        self._has_new_defaults |= any(topic_settings(layers, dict(key)) != value for key, value in known.items())

    def foresee(self, image: MetadataImage) -> None:
        """Sets the metadata that `log_config` uses at startup, before any metadata has been published.

        `image` is the first image that will be published, or a slightly older one.
        """
        self._set_image(image)

    def log_config(self, topic: str) -> LogConfig:
        """Returns the configuration with which to open a log at startup, based on the metadata known so far.

        That metadata may be outdated, and may not show yet that the topic is tiered. Opening a tiered log as a local
        one would change the log irreversibly, whereas the opposite mistake can be corrected. So every log is opened as
        tiered, and gets its real setting when its replica is set up.
        """
        return msgspec.structs.replace(self._settings_of(topic).log_config, is_tiered=True, has_remote_store=False)

    def on_metadata(self, delta: MetadataDelta, image: MetadataImage, manifest: LoaderManifest) -> LongWork | None:
        self._image = image
        if self._is_first or delta.topics_delta is not None:
            self._set_image(image)
        self._manager.lost_leaders.on_metadata()
        is_first, self._is_first = self._is_first, False
        concerned = [] if delta.configs_delta is None or is_first else self._concerned_by(delta.configs_delta)
        to_configure: Iterable[Replica | None] = self._replicas_of(concerned)
        count = sum(len(topic.partitions) for topic in concerned)
        if self._has_new_defaults:
            self._has_new_defaults, to_configure, count = False, list(self._manager), len(self._manager)
        if count <= CHANGED_AT_ONCE:
            for replica in to_configure:
                self._configure(replica)
            to_configure = ()
        if delta.cluster_delta is not None:
            self._manager.brokers_changed()
        if delta.topics_delta is None and not is_first and not to_configure:
            return None
        topics = delta.topics_delta
        if topics is not None and not (is_first or to_configure) and topics.size <= SCANNED_AT_ONCE:
            changes = topics.local_changes(self._node_id)
            if not changes.deletes and self._take_roles(changes):
                return None
        return partial(self._apply_locked, topics, to_configure, is_first=is_first)

    def _take_roles(self, changes: LocalReplicaChanges) -> bool:
        """Makes replicas leaders or followers without yielding to the event loop. Most metadata changes need nothing
        else.

        Returns False and changes nothing in two cases: one of the partitions is not hosted here yet, or there are too
        many changes for one loop iteration.
        """
        if len(changes.leaders) + len(changes.followers) > CHANGED_AT_ONCE:
            return False
        infos = (*changes.leaders.items(), *changes.followers.items())
        found = [(self._manager.find(*name), info) for name, info in infos]
        if any(replica is None for replica, _ in found):
            return False
        for replica, info in found:
            assert replica is not None
            self._set_role(replica, info.partition)
        return True

    async def retry_creation(self) -> None:
        """Tries again to create the logs whose creation has failed, if their partitions are still in the metadata. Call
        this periodically.
        """
        if not self._to_retry:
            return
        async with self._lock:
            waiting, self._to_retry = self._to_retry, {}
            missing: list[_LocalPartition] = []
            for name, topic_id in waiting.items():
                registration = self._image.topics.partition(topic_id, name.partition)
                is_missing = self._manager.offline_topic_id(name) == topic_id
                if is_missing and registration is not None and self._node_id in registration.replicas:
                    missing.append(_LocalPartition(name, topic_id, registration))
            await self._create([wanted for wanted in missing if not self._adopt_future(wanted)])

    async def _apply_locked(
        self, topics: TopicsDelta | None, to_configure: Iterable[Replica | None], *, is_first: bool
    ) -> None:
        async with self._lock:
            slicer = TimeSlicer(self._clock)
            for replica in to_configure:
                self._configure(replica)
                await slicer.pause()
            changes = LocalReplicaChanges()
            for _ in () if topics is None else topics.collect_local_changes(self._node_id, changes):
                await slicer.pause()
            if is_first and topics is not None:
                changes.deletes.update(self._removed_while_stopped(topics))
            await self._apply(changes, is_first=is_first)

    def _removed_while_stopped(self, topics: TopicsDelta) -> Iterator[tuple[TopicPartition, Uuid]]:
        for name, log in self._directories.logs.items():
            if log.topic_id is not None and topics.has_removed(log.topic_id, name.partition, self._node_id):
                now = self._image.topics.partition(log.topic_id, name.partition)
                if now is None or self._node_id not in now.replicas:
                    yield name, log.topic_id

    async def _apply(self, changes: LocalReplicaChanges, *, is_first: bool) -> None:
        if is_first:
            self._high_watermarks = await self._executor.run(self._read_high_watermarks)
        slicer = TimeSlicer(self._clock)
        journals = self._manager.journals
        for topic_partition, topic_id in changes.deletes.items():
            # No replay would complete a log that is kept as stray.
            is_kept = self._is_side_of_difference(topic_partition, topic_id)
            async with journals.release([topic_partition] if is_kept else []):
                self._delete(topic_partition, topic_id)
            await slicer.pause()
        if changes.followers and not self._manager.fetchers.is_loaded:
            await self._executor.run(self._manager.fetchers.load)
        missing: list[_LocalPartition] = []
        reused: list[_LocalPartition] = []
        for topic_partition, info in (*changes.leaders.items(), *changes.followers.items()):
            wanted = _LocalPartition(topic_partition, info.topic_id, info.partition)
            is_hosted = self._manager.find_by_id(info.topic_id, topic_partition.partition) is not None
            if not is_hosted and journals.has_entries(topic_partition):
                reused.append(wanted)  # An earlier log had its name. The other partitions need not wait for it.
            elif not self._host_existing(wanted):
                missing.append(wanted)
            await slicer.pause()
        async with journals.release(wanted.topic_partition for wanted in reused):
            for wanted in reused:
                if not self._host_existing(wanted):
                    missing.append(wanted)
                await slicer.pause()
        if is_first:
            await self._mark_strays()
            self._high_watermarks = {}
        if missing:
            await self._create(missing)
        if is_first:
            for directory in self._directories.online:
                for name in [each for each in directory.missing if self._manager.offline_topic_id(each) is None]:
                    del directory.missing[name]
                directory.missing_after_crash.clear()
            self._manager.moves.drop_strays()
        report_kept_folders(self._directories, self._manager.safeguards)

    # Configuration.

    def is_synced(self, topic: str) -> bool:
        return self._settings_of(topic).is_synced

    def is_tiered(self, topic: str) -> bool:
        return self._settings_of(topic).log_config.is_tiered

    def _set_image(self, image: MetadataImage) -> None:
        self._image = image
        synced = always_synced_topics(self._layers.effective, image)
        self._has_new_defaults |= synced != self._synced_topics and not self._is_first
        self._synced_topics = synced

    def _settings_of(self, topic: str) -> TopicSettings:
        overrides = effective_overrides(topic, self._image.configs.of_topic(topic))
        if topic in self._synced_topics:
            overrides = {**overrides, "flush.messages": "1"}
        key = tuple(sorted(overrides.items()))
        settings = self._settings.get(key)
        if settings is None:
            settings = self._settings[key] = topic_settings(self._layers, overrides)
        return settings

    def _concerned_by(self, delta: ConfigsDelta) -> list[TopicImage]:
        """Returns the topics whose settings have changed."""
        topics = {resource.name: None for resource in delta.changes if resource.type == ConfigResourceType.TOPIC}
        return [image for image in map(self._image.topics.by_name.get, topics) if image is not None]

    def _replicas_of(self, topics: Iterable[TopicImage]) -> Iterator[Replica | None]:
        """For each partition of the topics, yields this broker's replica, or None if the broker has no such replica."""
        for topic in topics:
            for partition in topic.partitions:
                yield self._manager.find(topic.name, partition)

    def _configure(self, replica: Replica | None) -> None:
        if replica is not None:
            replica.when_idle(lambda: replica.configure(self._settings_of(replica.topic_partition.topic)))

    # Roles.

    def _set_role(self, replica: Replica, registration: PartitionRegistration) -> None:
        replica.when_idle(lambda: self._set_role_now(replica, registration))

    def _set_role_now(self, replica: Replica, registration: PartitionRegistration) -> None:
        fetchers = self._manager.fetchers
        if registration.leader == self._node_id:
            fetchers.stop(replica)
            replica.become_leader(registration, self._clock.monotonic())
        else:
            replica.become_follower(registration)
            missing = replica.log.missing
            if missing is not None and registration.has_leader and replica.log.log_end_offset < missing.end_offset:
                replica.log.damage.clear_missing()  # It copies its lost end from the leader.
            own = self._image.cluster.brokers.get(self._node_id)
            if own is not None and own.in_controlled_shutdown and self._node_id not in registration.isr:
                fetchers.stop(replica)  # It cannot return to the ISR, and each fetch would make the leader read it.
            else:
                fetchers.follow(replica)

    def _host_existing(self, wanted: _LocalPartition) -> bool:
        """Makes this broker the partition's leader or follower, if the partition's log already exists. Returns False if
        the log has to be created first, and True otherwise, even if the partition stays offline.
        """
        name = wanted.topic_partition
        replica = self._manager.find(*name)
        if replica is not None and replica.topic_id == wanted.topic_id:
            self._set_role(replica, wanted.registration)
            return True
        if self._manager.offline_topic_id(name) == wanted.topic_id:
            return True
        if name in self._directories.corrupt:
            self._manager.set_offline(name, wanted.topic_id)
            return True
        self._directories.take_duplicate_log(name, wanted.topic_id)
        partition_log = self._directories.log(name)
        if partition_log is None:
            return self._adopt_future(wanted)
        if partition_log.topic_id is None and self._has_unknown_topic(partition_log):
            logger.warning("%s holds records of an unknown topic; it is renamed as stray", partition_log.directory)
            self._mark_stray(name)
            return False
        if partition_log.topic_id is None:
            partition_log.assign_topic_id(wanted.topic_id)
        elif is_damaged_topic_id(partition_log.topic_id, wanted.topic_id):
            logger.warning("%s: one character of the topic id is damaged; it is corrected", partition_log.directory)
            partition_log.correct_topic_id(wanted.topic_id)
        if partition_log.topic_id != wanted.topic_id:
            logger.warning("%s belongs to another topic of this name; it is renamed as stray", partition_log.directory)
            self._mark_stray(name)
            return False
        self._host(wanted, partition_log)
        return True

    def _adopt_future(self, wanted: _LocalPartition) -> bool:
        """Makes the future log (the copy left by an interrupted directory move) the partition's log. Returns False if a
        new log has to be created instead.
        """
        name = wanted.topic_partition
        try:
            future = self._manager.moves.adopt(name, wanted.topic_id, wanted.registration.directory(self._node_id))
        except ForeignFolderError as error:
            self._wait_for_folder(wanted, error)
            return True
        if future is not None:
            self._host(wanted, future)
        return future is not None

    def _wait_for_folder(self, wanted: _LocalPartition, error: ForeignFolderError) -> None:
        self._withhold(wanted, Reason.LOG_FOLDER_TAKEN, f"the partition is offline here, because {error.message}")
        self._to_retry[wanted.topic_partition] = wanted.topic_id

    def _withhold(self, wanted: _LocalPartition, reason: Reason, detail: str) -> None:
        """Keeps the partition offline instead of creating its log."""
        self._manager.set_offline(wanted.topic_partition, wanted.topic_id)
        self._manager.safeguards.update(reason, str(wanted.topic_partition), detail)
        if len(wanted.registration.replicas) > 1 and not self._directories.offline:
            self._to_retry[wanted.topic_partition] = wanted.topic_id  # Another replica may take over.

    def _end_safeguards(self, name: TopicPartition) -> None:
        for reason in (Reason.LOG_FOLDER_TAKEN, Reason.LOG_MISSING):
            self._manager.safeguards.update(reason, str(name), None)

    def _forget_missing(self, name: TopicPartition) -> None:
        for directory in self._directories.online:
            directory.forget_missing(name)

    def _has_unknown_topic(self, partition_log: Log) -> bool:
        """Whether a log without a topic id may hold the records of a deleted topic of the same name. The caller renames
        such a log as stray, as Kafka does.

        The result is True if the log has records, was never flushed, and was not shut down cleanly. Such a log can
        arise as follows:

        1. The node crashes before the log's first flush, which would have synced the topic id. The records survive, but
           the id is lost.
        2. While the node is down, the topic is deleted and created again.
        """
        never_flushed = partition_log.recovery_point == 0 and not self._directories.of(partition_log).had_clean_shutdown
        return never_flushed and partition_log.log_end_offset > 0

    def _host(self, wanted: _LocalPartition, partition_log: Log) -> None:
        name = wanted.topic_partition
        state = Partition(name, wanted.topic_id, self._node_id)
        settings = self._settings_of(name.topic)
        self._look_for_missing_records(wanted, partition_log, settings.log_config)
        partition_log.update_config(settings.log_config)
        if settings.log_config.is_start_frozen and self._tiered_throttle.is_due(name.topic, self._clock.monotonic()):
            logger.warning(
                "%s has remote.storage.enable=true, but this node has no barnabas.tiered.url: its records in remote "
                "storage cannot be read, and retention deletes none of its local ones",
                name.topic,
            )
        high_watermark = self._high_watermarks.get(name)
        if high_watermark is not None:
            partition_log.update_high_watermark(high_watermark)
        replica = Replica(self._manager, state, partition_log, settings)
        self._manager.add(replica)
        self._end_safeguards(name)
        self._set_role(replica, wanted.registration)
        directory_id = self._directories.of(partition_log).id
        if directory_id is not None and wanted.registration.directory(self._node_id) != directory_id:
            self._assign_directory(wanted.topic_id, name.partition, directory_id)
        self._manager.moves.resume(replica)

    def _look_for_missing_records(self, wanted: _LocalPartition, partition_log: Log, config: LogConfig) -> None:
        directory = self._directories.of(partition_log)
        synced_offset = directory.missing_after_crash.pop(wanted.topic_partition, 0)
        if not _is_needed(wanted.registration, self._node_id):
            partition_log.damage.clear_missing()  # It copies a lost end from the leader.
        elif partition_log.log_end_offset < synced_offset:
            partition_log.note_missing(Evidence.LOST_FOLDER, 0, synced_offset)
        # A clean shutdown leaves the leader epochs beginning at the log start.
        earliest = partition_log.leader_epochs.earliest
        if earliest is not None and directory.had_clean_shutdown and not (config.is_tiered or config.is_compacted):
            start_offset = max(earliest.start_offset, partition_log.log_start_offset)
            if start_offset < partition_log.local_start_offset:
                partition_log.note_missing(Evidence.EARLIER_EPOCHS, start_offset, partition_log.local_start_offset)

    async def replace_log(self, replica: Replica, copy: Log, is_wanted: Callable[[], bool]) -> bool:
        """Replaces a follower's log with `copy`, and keeps the old log as a stray log. Metadata changes wait until the
        replacement is done.

        `copy` is a new log that was created by `LogDirectories.begin_copy`, and has been filled and synced. Returns
        False if `copy` is no longer wanted, or has had a storage failure.
        """
        manager = self._manager
        name = replica.topic_partition
        async with manager.journals.release([name]), self._lock:
            while replica.is_writing:
                await replica.change_log(lambda: None)
            old = replica.log
            registration = self._image.topics.partition(replica.topic_id, name.partition)
            if registration is None or not is_wanted() or old.log_dir != copy.log_dir or name in manager.moves:
                return False
            manager.set_offline(name, replica.topic_id)
            self._directories.mark_stray(name, self._clock.wall_ms())
            await manager.checkpoints.write(copy.log_dir)  # No checkpoint of the old log may be read for the new one.
            await manager.run_in_order(copy.log_dir, self._directories.adopt_copy(copy))
            if copy.failure is not None:
                return False
            self._host(_LocalPartition(name, replica.topic_id, registration), copy)
            manager.checkpoints.write(copy.log_dir)
            return True

    # Creating.

    async def _create(self, missing: list[_LocalPartition]) -> None:
        now_ms = self._clock.wall_ms()
        jobs: list[tuple[_LocalPartition, LoadJob]] = []
        slicer = TimeSlicer(self._clock)
        for wanted in missing:
            job = self._begin_create(wanted, now_ms)
            if job is not None:
                jobs.append((wanted, job))
            await slicer.pause()
        by_directory = group_by(jobs, lambda each: each[1].directory.path)
        await asyncio.gather(*(self._create_in(path, part) for path, part in by_directory.items()))

    def _begin_create(self, wanted: _LocalPartition, now_ms: int) -> LoadJob | None:
        name = wanted.topic_partition
        assigned = wanted.registration.directory(self._node_id)
        directory = None if assigned is None else self._directories.by_id(assigned)
        if directory is None and assigned not in (None, UNASSIGNED_DIRECTORY):
            if self._directories.offline:
                offline = ", ".join(each.path for each in self._directories.offline)
                detail = f"it is not created: its log may be in a directory that is offline ({offline})"
                self._withhold(wanted, Reason.LOG_MISSING, detail)
                return None
            if assigned != MIGRATING_DIRECTORY and _is_needed(wanted.registration, self._node_id):
                detail = (
                    f"{name} is offline: its only replica in sync was in a log directory that this node no longer has "
                    f"(directory.id {uuid_to_string(assigned)}). Add that directory to log.dirs again, or "
                    f"{DELETE_TOPIC if len(wanted.registration.replicas) == 1 else ELECT_ANOTHER}"
                )
                self._withhold(wanted, Reason.LOG_MISSING, detail)
                return None
        if directory is not None and name in directory.missing and _is_needed(wanted.registration, self._node_id):
            directory.keep_missing(name)
            if set(wanted.registration.elr) - {self._node_id}:
                # Another replica has all committed records too. The controller elects it, and this one copies it.
                self._assign_directory(wanted.topic_id, name.partition, LOST_DIRECTORY)
            detail = (
                f"{name} is offline: its only replica in sync ended at offset {directory.missing[name][0]}, and its "
                f"folder is no longer in {directory.path}. Put it back and restart the node. If it is lost, stop the "
                "node and run `barnabas fsck --repair`, or delete the topic"
            )
            self._withhold(wanted, Reason.LOG_MISSING, detail)
            return None
        self._forget_missing(name)
        preferred = self._manager.moves.take_preferred(name)
        if preferred is not None and self._directories.directories[preferred].is_online:
            directory = self._directories.directories[preferred]
        try:
            return self._directories.begin_create(
                name, wanted.topic_id, self._settings_of(name.topic).log_config, now_ms, directory=directory
            )
        except StorageError as error:
            logger.error("%s cannot be created: %s", name, error)
            self._manager.set_offline(name, wanted.topic_id)
            return None

    async def _create_in(self, path: str, jobs: list[tuple[_LocalPartition, LoadJob]]) -> None:
        in_turn = [(wanted, job) for wanted, job in jobs if job.writes_checkpoint]
        beside = [(wanted, job) for wanted, job in jobs if not job.writes_checkpoint]
        lanes = ((self._executor.lane(path), in_turn), (self._executor.lane(f"{path}:create", CREATE_THREADS), beside))
        await asyncio.gather(
            *(self._create_batch(lane, batch) for lane, part in lanes for batch in slices(part, CREATED_AT_ONCE))
        )

    async def _create_batch(self, lane: Executor, batch: Sequence[tuple[_LocalPartition, LoadJob]]) -> None:
        await lane.run(_run_all, [job for _, job in batch])
        slicer = TimeSlicer(self._clock)
        for wanted, job in batch:
            self._on_created(wanted, job)
            await slicer.pause()

    def _on_created(self, wanted: _LocalPartition, job: LoadJob) -> None:
        name = wanted.topic_partition
        if isinstance(job.failure, ForeignFolderError):
            self._wait_for_folder(wanted, job.failure)
        elif isinstance(job.failure, StorageError):
            self._manager.storage_failed(job.failure)
        try:
            partition_log = self._directories.loaded(job)
        except ApiError as error:
            logger.error("%s cannot be created: %s", name, error)
            partition_log = None
        if partition_log is None:
            self._manager.set_offline(name, wanted.topic_id)
            if isinstance(job.failure, TransientStorageError):
                self._to_retry[name] = wanted.topic_id
            return
        self._host(wanted, partition_log)

    # Deleted and stray logs.

    def _is_side_of_difference(self, name: TopicPartition, topic_id: Uuid) -> bool:
        """Whether a replica was reassigned away from this broker while the replica's records are known to differ from
        those of another replica.

        This broker must then keep the log, because the operator may still want the records in it. The result is False
        if the operator has allowed the deletion (`Replica.discardable_epoch`).
        """
        manager, key = self._manager, (topic_id, name.partition)
        replica = manager.find_by_id(*key)
        if replica is not None and replica.discardable_epoch == replica.state.leader_epoch:
            return False
        return self._image.topics.partition(*key) is not None and manager.has_difference(name, topic_id)

    def _delete(self, topic_partition: TopicPartition, topic_id: Uuid) -> None:
        is_kept = self._is_side_of_difference(topic_partition, topic_id)
        replica = self._manager.find(*topic_partition)
        if replica is not None and replica.topic_id == topic_id:
            self._manager.remove(replica, ErrorCode.UNKNOWN_TOPIC_OR_PARTITION)
        self._manager.forget_offline(topic_partition)
        self._end_safeguards(topic_partition)
        self._forget_missing(topic_partition)
        found = self._directories.log(topic_partition)
        if found is None or found.topic_id != topic_id:
            return
        if is_kept:
            logger.warning("%s was moved away while its replicas differ; its log is renamed as stray", topic_partition)
            self._mark_stray(topic_partition)
            return
        try:
            self._checkpoint(self._directories.delete(topic_partition, self._clock.wall_ms()))
        except StorageError as error:
            self._manager.storage_failed(error)

    async def _mark_strays(self) -> None:
        strays = [name for name in self._directories.logs if self._manager.find(*name) is None]
        slicer = TimeSlicer(self._clock)
        for name in strays:
            logger.warning("%s is not a partition of this broker; its log is renamed as stray", name)
            self._mark_stray(name)
            await slicer.pause()
        while self._directories.duplicate_logs:
            directory = self._directories.duplicate_logs[-1].directory
            logger.warning("%s belongs to another topic of this name; it is renamed as stray", directory)
            try:
                self._checkpoint(self._directories.mark_duplicate_stray(self._clock.wall_ms()))
            except StorageError as error:
                self._manager.storage_failed(error)
            await slicer.pause()

    def _mark_stray(self, name: TopicPartition) -> None:
        replica = self._manager.find(*name)
        if replica is not None:
            self._manager.remove(replica, ErrorCode.UNKNOWN_TOPIC_OR_PARTITION)
        try:
            self._checkpoint(self._directories.mark_stray(name, self._clock.wall_ms()))
        except StorageError as error:
            self._manager.storage_failed(error)

    def _checkpoint(self, directory: LogDirectory | None) -> None:
        if directory is not None:
            self._manager.checkpoints.write(directory.path)

    def _read_high_watermarks(self) -> dict[TopicPartition, int]:
        high_watermarks: dict[TopicPartition, int] = {}
        for directory in self._directories.online:
            high_watermarks.update(self._directories.read_high_watermarks(directory))
        return high_watermarks


def _run_all(jobs: list[LoadJob]) -> None:
    for job in jobs:
        job.run()
