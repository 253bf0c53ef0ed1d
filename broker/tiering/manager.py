"""Creates the components of tiered storage, and schedules their work.

The work is done in rounds. A round goes through all tiered replicas, and queues whatever each of them needs. Rounds run
every remote.log.manager.task.interval.ms, and soon after changes of the cluster's metadata. A round looks only at the
current state, so work that has failed is simply found again by the next round.

Nothing here delays the node's start: `__remote_log_metadata` is loaded while the node already serves requests.
Counterpart: RemoteLogManager.
"""

from __future__ import annotations

import asyncio
import logging
from contextlib import suppress
from typing import Final

from broker.environment.known_store import KnownStoreFile
from broker.environment.periodic import INTERVAL_MAX_S
from broker.environment.time_slicing import TimeSlicer
from broker.metadata.delta import MetadataDelta
from broker.metadata.image import MetadataImage
from broker.metadata.publishers import LoaderManifest
from broker.replication.remote_tier import ComparedCopies
from broker.replication.replica import Replica
from broker.tiering.abandoned_records import AbandonedRecords
from broker.tiering.context import TieringContext, lineage_of
from broker.tiering.copy_comparison import CopyComparison
from broker.tiering.copying import SegmentCopier
from broker.tiering.deletion import SegmentDeleter
from broker.tiering.fetches import PendingFetches
from broker.tiering.follower_start import FollowerStarts
from broker.tiering.local_retention import LocalRetention
from broker.tiering.lost_copies import LostCopies
from broker.tiering.metadata_topic import MetadataTopic, key_of
from broker.tiering.reading import RemoteLogReader
from broker.tiering.remote_parts import RemoteParts
from broker.tiering.status import TieringStatus
from broker.tiering.storage_manager import RemoteStorageManager
from broker.tiering.store_identity import StoreIdentity
from storage.log import Log, RemotePrefix
from storage.remote.segment_metadata import SegmentEvent, SegmentState

logger = logging.getLogger(__name__)

SHORTEST_PAUSE_S: Final = 1.0
"""The minimum pause between two rounds of tiering work.

Rounds normally run every remote.log.manager.task.interval.ms. A metadata change starts the next round early, but not
before this pause is over. If the configured interval is shorter than this pause, the pause shrinks to the interval.
"""


class RemoteLogManager:
    """Runs tiered storage on a broker. It implements `RemoteTier`, and is a metadata publisher that must be installed
    after `ReplicaPublisher`.
    """

    def __init__(self, context: TieringContext, storage: RemoteStorageManager, known: KnownStoreFile) -> None:
        self.context = context
        self.guards = context.guards
        self.storage = storage
        self.metadata = MetadataTopic(context, self._on_remote_change)
        self._is_round_due = asyncio.Event()
        self._identity = StoreIdentity(context, self.metadata, storage, known, self._is_round_due.set)
        self._lost = LostCopies(self.metadata, storage, self._identity, self._is_round_due.set)
        self.copier = SegmentCopier(context, self.metadata, storage, self._identity)
        self._parts = RemoteParts(context, self.metadata)
        self._local_retention = LocalRetention(context, self.metadata, storage)
        self.deleter = SegmentDeleter(context, self.metadata, storage, self._parts, self._identity)
        self.reader = RemoteLogReader(context, self.metadata, storage)
        self.status = TieringStatus(context, self.metadata, self.copier, self.reader, storage, self._lost)
        self._abandoned = AbandonedRecords(context, self._identity, self.status.verify)
        self.fetches = PendingFetches(context, self.reader, storage.block_cache)
        self._follower_starts = FollowerStarts(context, self.metadata, storage)
        storage.on_missing_object = self._identity.doubt
        storage.on_usable = self._is_round_due.set
        self._task: asyncio.Task[None] | None = None

    def start(self, *, is_read_only: bool) -> None:
        self.storage.start(may_write=not is_read_only)
        self._task = asyncio.get_running_loop().create_task(self._run(), name="tiered storage")

    async def close(self) -> None:
        if self._task is not None:
            self._task.cancel()
            await asyncio.gather(self._task, return_exceptions=True)
        await self.copier.queue.close()
        await self.deleter.queue.close()
        await self._local_retention.queue.close()
        await self._abandoned.queue.close()
        await self._lost.queue.close()
        await self._identity.queue.close()
        await self.fetches.close()
        await self.reader.close()
        await self.metadata.close()
        self._follower_starts.close()
        await self.storage.close()

    def apply_local_retention(self, replica: Replica) -> None:
        self._local_retention.schedule(replica)

    async def remote_prefix(self, replica: Replica, leader_id: int, leader_epoch: int, log: Log) -> RemotePrefix | None:
        return await self._follower_starts.remote_prefix(replica, leader_id, leader_epoch, log)

    async def compare_copies(self, replica: Replica, offset: int) -> ComparedCopies:
        return await CopyComparison(self.context, self.metadata, self.storage, replica).run(offset)

    # Changes.

    def on_metadata(self, delta: MetadataDelta, image: MetadataImage, manifest: LoaderManifest) -> None:
        if delta.configs_delta is not None:
            self.deleter.on_configs(delta.image, image, delta.configs_delta.changes)
        if delta.topics_delta is not None or delta.configs_delta is not None:
            self.metadata.on_metadata()
            self._is_round_due.set()

    def _on_remote_change(self, event: SegmentEvent | None) -> None:
        # A partition of the metadata has loaded, or the reader has started over.
        if event is None:
            self._is_round_due.set()
        elif event.state in (SegmentState.COPY_FINISHED, SegmentState.DELETE_STARTED):
            replica = self.context.replicas.find_by_id(event.topic_id, event.partition)
            if replica is not None:
                if event.broker_id != self.context.config.node_id:
                    self._parts.on_change_by_other_broker(replica)
                self._update_tiered_end(replica, is_appended=event.state is SegmentState.COPY_FINISHED)

    def _update_tiered_end(self, replica: Replica, *, is_appended: bool = False) -> None:
        """Recomputes the offset up to which the log is copied to remote storage.

        Set `is_appended` if the only change is one more copied segment. The computation then continues from the
        previously computed offset.
        """

        def update() -> None:
            log, key = replica.log, key_of(replica)
            if not log.config.is_tiered or not self.metadata.is_loaded(key):
                log.set_tiered_end_offset(0)  # Unknown counts as not copied.
                return
            offset = max(log.local_start_offset, log.tiered_end_offset if is_appended else 0)
            segments, damaged = self.metadata.state.partition(*key), self._local_retention.damaged_copies(replica)
            end_offset = segments.copied_end(
                offset, lineage_of(log), log.log_end_offset, damaged | self._lost.of(replica)
            )
            log.set_tiered_end_offset(end_offset if end_offset > log.log_start_offset else 0)

        # With a slow directory, another thread may be writing to the log.
        replica.when_idle(update)

    # Rounds.

    async def _run(self) -> None:
        interval_s = min(self.context.config.remote_log_manager_task_interval_ms / 1000, INTERVAL_MAX_S)
        pause_s = min(SHORTEST_PAUSE_S, interval_s)
        while True:
            # Cleared before the round, so that a change during it causes another.
            self._is_round_due.clear()
            try:
                await self._run_round()
            except Exception:
                logger.exception("a round of tiered storage failed")
            await asyncio.sleep(pause_s)
            if interval_s > pause_s:
                with suppress(TimeoutError):
                    async with asyncio.timeout(interval_s - pause_s):
                        await self._is_round_due.wait()

    async def _run_round(self) -> None:
        context = self.context
        await self.storage.update_upload_limit()
        slicer = TimeSlicer(context.clock)
        tiered = [replica for replica in context.replicas if replica.log.config.is_tiered]
        if tiered and not self.metadata.exists and self.guards.may_write():
            await self.metadata.create()
        self._identity.schedule()
        self._lost.forget_unneeded()
        suspects = set(self.guards.damaged_segments())
        if suspects:
            self._identity.doubt()
        for replica in tiered:
            if not replica.is_stopped:
                await self._parts.inspect(replica)
                self._update_tiered_end(replica)
                self.copier.schedule(replica)
                self._lost.suspect(replica, suspects)
                self._abandoned.schedule(replica)
                if context.replicas.has_difference(replica.topic_partition, replica.topic_id):
                    self.deleter.schedule(key_of(replica))  # It may have no remote segment yet.
            await slicer.pause()
        for key in list(self.metadata.state.partitions):
            self.deleter.schedule(key)
            await slicer.pause()
        self.copier.forget_stopped()
        self._local_retention.retry_failures()
        self._parts.report(self._abandoned.describe())
        self.deleter.report()
        context.forget_deleted_topics()
