"""Deletes remote segments: expired ones, failed copies, and all segments of a topic that was deleted or is no longer
tiered.

    raise the log start offset -> write DELETE_STARTED -> remove the objects -> write DELETE_FINISHED

The partition's leader does this. A deleted topic has no leader, so the work falls to the leader of the
`__remote_log_metadata` partition that holds the topic's events. All progress is stored in `__remote_log_metadata`, so
another broker can continue after a failure.

Other clusters may write to the same object store under the same key prefix. So this module never lists the store. It
removes an object only if the object's segment is in this cluster's metadata.

Some deletions have to wait:

- A failed copy is deleted only once its records are in another copy, or lie below the log start offset.
- An upload that timed out may still arrive, and would recreate a deleted object. So the deletion of a failed copy waits
  for `barnabas.tiered.failed.copy.delete.delay.ms` before DELETE_STARTED, and for the same time again before removing
  the objects.
- If the cluster has a backup, a segment is kept for as long as the backup may need it.

Counterpart: RemoteLogManager.RLMExpirationTask and deleteRemoteLogPartition, which makes a single attempt.
"""

from __future__ import annotations

import logging
from collections.abc import Iterable, Sequence
from functools import partial
from itertools import chain, islice
from typing import Final

from broker.environment.time_slicing import compute_in_slices
from broker.metadata.image import ConfigResource, ConfigResourceType, MetadataImage
from broker.replication.replica import Replica
from broker.tiering.context import TieringContext, advance_log_start, lineage_of
from broker.tiering.copying import uncopied_segments
from broker.tiering.metadata_topic import EVENTS_PER_BATCH, MetadataTopic
from broker.tiering.remote_parts import RemoteParts
from broker.tiering.storage_manager import RemoteStorageManager
from broker.tiering.store_identity import StoreIdentity
from broker.tiering.work_queue import WorkQueue
from common.log_throttle import LogThrottle
from config.tiered_topics import ENABLE
from protocol.errors import ApiError, StorageError
from protocol.extensions.safeguards import Reason
from protocol.ids import Uuid
from storage.log import Log
from storage.remote.errors import StoreError
from storage.remote.expiration import LocalPart, expired_unreferenced, failed_copies, obsolete_segments, retained_start
from storage.remote.partition_state import PartitionKey
from storage.remote.segment_metadata import RemoteSegment, SegmentState, update_of
from storage.retention import count_deletable

logger = logging.getLogger(__name__)

ERROR_INTERVAL_S: Final = 60.0


class SegmentDeleter:
    def __init__(
        self,
        context: TieringContext,
        metadata: MetadataTopic,
        storage: RemoteStorageManager,
        parts: RemoteParts,
        identity: StoreIdentity,
    ) -> None:
        self._identity = identity
        self._context = context
        self._parts = parts
        self._metadata = metadata
        self._storage = storage
        self.queue = WorkQueue(
            "a deletion from remote storage",
            self._step,
            lambda: context.config.remote_log_manager_expiration_thread_pool_size,
        )
        self._error_throttle = LogThrottle(ERROR_INTERVAL_S)
        self._disabled: set[Uuid] = set()
        """The topics for which this broker has seen a configuration change that turned tiering off."""

    def on_configs(self, before: MetadataImage, after: MetadataImage, changed: Iterable[ConfigResource]) -> None:
        """Handles a configuration change. If the change turns tiering off for a topic, the topic is remembered so that
        its remote segments can be deleted.

        The controller lets a user turn tiering off only together with `remote.log.delete.on.disable`, which confirms
        the deletion. But the user may remove that setting again before all objects are deleted. Remembering the topic
        lets the deletion continue.
        """
        layers = self._context.layers()
        for resource in changed:
            old, new = (each.topics.by_name.get(resource.name) for each in (before, after))
            # A topic that was deleted and created again has not had its tiering turned off.
            if resource.type != ConfigResourceType.TOPIC or old is None or new is None or old.id != new.id:
                continue
            was_tiered, is_tiered = (layers.topic_values(each.configs.of(resource))[ENABLE] for each in (before, after))
            if is_tiered:
                self._disabled.discard(new.id)
            elif was_tiered:
                self._disabled.add(new.id)

    def report(self) -> None:
        """Reports the topics that are no longer tiered but still have remote segments. Their segments are kept, because
        the user has not confirmed the deletion with `remote.log.delete.on.disable`.
        """
        context, details = self._context, {}
        self._disabled.intersection_update(context.image().topics.by_id)
        for key in self._metadata.state.partitions:
            replica = context.replicas.find_by_id(*key)
            is_local = replica is not None and replica.state.is_leader and not replica.log.config.is_tiered
            if replica is not None and is_local and not self._is_disabled(replica):
                detail = "it is not tiered, but has remote segments, and nothing confirms that they may be deleted"
                details[replica.topic_partition.topic] = detail
        context.replicas.safeguards.replace(Reason.TIERING_OFF_UNCONFIRMED, details)

    def schedule(self, key: PartitionKey) -> None:
        if self._is_responsible(key):
            self.queue.add(key)

    def _is_responsible(self, key: PartitionKey) -> bool:
        replica = self._context.replicas.find_by_id(*key)
        if replica is not None:
            is_owner = replica.state.is_leader
        else:
            is_owner = self._is_topic_deleted(key) and self._metadata.is_led_here(key)
        return is_owner and self._metadata.is_loaded(key) and self._context.guards.may_write()

    def _is_topic_deleted(self, key: PartitionKey) -> bool:
        return key[0] not in self._context.image().topics.by_id

    async def _step(self, key: PartitionKey) -> bool:
        """Deletes a limited number of a partition's unneeded remote segments. Returns whether more may be left."""
        if not self._is_responsible(key):
            return False
        replica = self._context.replicas.find_by_id(*key)
        try:
            if replica is not None and replica.log.config.is_tiered:
                unneeded = await self._expired(replica)
            else:
                unneeded = await self._abandoned(key, replica)
            # Recorded first, so that no reader is sent to missing objects, and another broker can finish.
            await self._write(unneeded, SegmentState.DELETE_STARTED)
            return await self._remove_objects(key) or len(unneeded) == EVENTS_PER_BATCH
        except (ApiError, StoreError, StorageError, OSError) as error:
            if self._error_throttle.is_due(key[0], self._context.clock.monotonic()):
                logger.warning("Remote segments cannot be deleted now, which is tried again: %s", error)
            return False

    # Selecting.

    async def _expired(self, replica: Replica) -> list[RemoteSegment]:
        context, log, leader_epoch = self._context, replica.log, replica.state.leader_epoch
        now_ms, config = context.replicas.retention_clock.wall_ms(), log.config
        segments = self._metadata.segments_of(replica)
        retention = retained_start(segments, lineage_of(log), config, log.log_start_offset, _local_part(log), now_ms)
        start_offset = await self._expire_held(replica, await compute_in_slices(retention, context.clock), now_ms)
        discarded = list(expired_unreferenced(self._parts.unreferenced(replica), lineage_of(log), config, now_ms))
        if start_offset > log.log_start_offset or discarded:
            # A deposed leader might apply retention settings that have changed since.
            is_current = replica.is_certainly_leader() or await context.is_metadata_current()
            if not is_current or replica.log.config != config:
                return []
            await advance_log_start(replica, leader_epoch, start_offset)
        # The log start and the epochs below must be a leader's, and no other thread may be changing them.
        if not replica.leads_in(leader_epoch) or replica.is_writing:
            return []
        log, segments = replica.log, self._metadata.segments_of(replica)
        lineage = lineage_of(log)
        return _first_batch(
            chain(
                obsolete_segments(segments, lineage, log.log_start_offset),
                # Only those whose state has not changed during the waits above.
                (each for each in discarded if segments.by_id.get(each.id) is each),
                failed_copies(segments, lineage, log.log_start_offset, now_ms - self._failed_copy_delay_ms),
            )
        )

    async def _expire_held(self, replica: Replica, start_offset: int, now_ms: int) -> int:
        """If a partition's replicas have diverged, applies retention to its local segments. Returns the new log start
        offset.

        Normally a segment of a tiered log expires only after it has been copied to remote storage. But copying stops at
        the offset where the replicas diverge. Without this method, the segments after that offset would never expire.
        """
        log, segments = replica.log, uncopied_segments(replica.log)
        has_difference = self._context.replicas.has_difference(replica.topic_partition, replica.topic_id)
        if not has_difference or start_offset < segments[0].base_offset:
            return start_offset
        count_expired = partial(
            count_deletable,
            segments,
            log.config,
            log_start_offset=start_offset,
            high_watermark=log.last_stable_offset,
            log_end_offset=log.log_end_offset,
            now_ms=now_ms,
            most=len(segments) - 1,
        )
        return max(start_offset, segments[await self._context.read_lane(log).run(count_expired)].base_offset)

    async def _abandoned(self, key: PartitionKey, replica: Replica | None) -> list[RemoteSegment]:
        """Returns the next remote segments to delete for a topic that is deleted or no longer tiered.

        A very new topic also looks deleted, because this broker's cluster metadata does not have it yet. So after
        listing the segments, this method waits for the cluster metadata to catch up. It returns the segments only if
        the topic is then still deleted or not tiered.
        """
        state = self._metadata.state.partition(*key)
        segments = _first_batch(chain(state.finished, state.copying.values()))
        if not segments or not self._is_abandoned(key, replica) or not await self._context.is_metadata_current():
            return []
        return segments if self._is_abandoned(key, replica) else []

    def _is_abandoned(self, key: PartitionKey, replica: Replica | None) -> bool:
        if self._context.config.barnabas_retention_paused:
            return False  # A repair of the metadata may have lost the topic.
        if self._is_topic_deleted(key):
            return True
        return replica is not None and replica.state.is_leader and not replica.is_stopped and self._is_disabled(replica)

    def _is_disabled(self, replica: Replica) -> bool:
        overrides = self._context.image().configs.of_topic(replica.topic_partition.topic)
        values = self._context.layers().topic_values(overrides)
        # Without a confirmation, the topic has lost its settings, for example in a repair of the metadata.
        is_confirmed = bool(values["remote.log.delete.on.disable"]) or replica.topic_id in self._disabled
        return is_confirmed and not values[ENABLE]

    @property
    def _failed_copy_delay_ms(self) -> int:
        return self._context.config.barnabas_tiered_failed_copy_delete_delay_ms

    # Deleting.

    async def _remove_objects(self, key: PartitionKey) -> bool:
        """Takes a limited number of remote segments in the state DELETE_STARTED, and deletes their objects from the
        store. Returns whether more such segments may be left.

        Once a segment is in the remote log metadata, only this method deletes its objects.
        """
        due = _first_batch(filter(self._is_due, self._metadata.state.partition(*key).deleting.values()))
        if not due or not self._identity.may_be_right:
            return False
        removed: list[RemoteSegment] = []
        try:
            for segment in due:
                # In another store the deletion would succeed, and leave the objects in the right one forever.
                await self._identity.confirm()
                # Checked before each deletion, because the backup may find this cluster fenced at any time.
                if not self._context.guards.may_write():
                    return False
                self._context.counters[segment.topic].delete_requests += 1
                await self._storage.delete_segment(segment)
                removed.append(segment)
        except StoreError:
            # The segments that are gone are still recorded, so that the next attempt starts after them.
            self._context.counters[due[0].topic].delete_errors += 1
            await self._write(removed, SegmentState.DELETE_FINISHED)
            raise
        await self._write(removed, SegmentState.DELETE_FINISHED)
        logger.info("%s-%d: deleted %d remote segments", due[0].topic, due[0].partition, len(removed))
        return len(due) == EVENTS_PER_BATCH

    def _is_due(self, segment: RemoteSegment) -> bool:
        waited_ms = self._context.replicas.retention_clock.wall_ms() - segment.event_timestamp_ms
        # A write of an unfinished copy may still land, and its object would then stay forever.
        is_settled = segment.was_finished or waited_ms >= self._failed_copy_delay_ms
        return is_settled and self._context.guards.may_delete(segment)

    async def _write(self, segments: Sequence[RemoteSegment], state: SegmentState) -> None:
        if segments and self._context.guards.may_write():
            node_id = self._context.config.node_id
            now_ms = max(self._context.clock.wall_ms(), self._context.guards.earliest_ms())
            await self._metadata.write([update_of(each, state, node_id, now_ms) for each in segments])


def _local_part(log: Log) -> LocalPart:
    first, *later = uncopied_segments(log)
    start_offset = max(log.tiered_end_offset, first.base_offset)
    end_offset = later[0].base_offset if later else log.log_end_offset
    # An earlier leader rolled at other offsets, so the first segment may be partly copied.
    size = first.size * (end_offset - start_offset) // max(end_offset - first.base_offset, 1)
    return LocalPart(start_offset, size + sum(each.size for each in later))


def _first_batch(segments: Iterable[RemoteSegment]) -> list[RemoteSegment]:
    return list(islice(segments, EVENTS_PER_BATCH))
