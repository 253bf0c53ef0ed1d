"""Copies the closed segments of the partitions that this broker leads, oldest first.

Each copy has these steps:

1. Check the segment's batches.
2. Write a COPY_STARTED event to `__remote_log_metadata`.
3. Upload the segment.
4. Write a COPY_FINISHED event, and wait until this broker has read the event back.

Step 2 precedes the upload, so the object store never has an unrecorded object. Local retention may delete the segment
only after step 4.

No copy starts while the store's health check fails. A segment is also not copied if its records may differ between the
replicas. `failed_copies.py` limits the attempts, and `deletion.py` removes the objects of failed attempts.

Counterpart: RemoteLogManager.RLMCopyTask.
"""

from __future__ import annotations

import logging
from collections.abc import Sequence
from typing import Final, NamedTuple

from msgspec.structs import replace

from broker.replication.replica import Replica
from broker.tiering.context import TieringContext, lineage_of
from broker.tiering.failed_copies import FailedCopies
from broker.tiering.metadata_topic import MetadataTopic, key_of
from broker.tiering.quota import ByteQuota
from broker.tiering.segment_files import KnownProducers, SegmentFiles, collect_files
from broker.tiering.storage_manager import RemoteStorageManager
from broker.tiering.store_identity import StoreIdentity
from broker.tiering.work_queue import WorkQueue
from common.log_throttle import LogThrottle
from protocol.errors import ApiError, ErrorCode, StorageError
from protocol.ids import uuid_to_string
from storage.damage.log_verification import LogVerifier
from storage.log import Log
from storage.log_config import LogConfig
from storage.readable_log import floor_of
from storage.remote.errors import StoreAccessError, StoreError
from storage.remote.partition_state import Lineage
from storage.remote.segment_metadata import RemoteSegment, SegmentState, update_of
from storage.segment import Segment

logger = logging.getLogger(__name__)

ERROR_INTERVAL_S: Final = 60.0


class CopyLag(NamedTuple):
    segments: int
    size: int


def uncopied_segments(log: Log) -> Sequence[Segment]:
    """Returns the local segments that are not completely copied to remote storage, including the active one."""
    segments = log.segments
    return segments[floor_of(segments, max(log.tiered_end_offset, log.log_start_offset)) :]


def is_copy_due(segments: Sequence[Segment], config: LogConfig, now_ms: int) -> bool:
    """Whether the first of `segments` should be copied to remote storage now.

    The segment is due once it is older than remote.copy.lag.ms, or once the total size of the later segments reaches
    remote.copy.lag.bytes. This function may read the segment's time index.
    """
    if config.copy_lag_ms == 0 or config.copy_lag_bytes == 0:
        return True
    # A timestamp far in the future would otherwise hold back all later segments.
    if 0 < config.copy_lag_ms <= abs(now_ms - segments[0].largest_timestamp()):
        return True
    return 0 < config.copy_lag_bytes <= sum(each.size for each in segments[1:])


class SegmentCopier:
    def __init__(
        self, context: TieringContext, metadata: MetadataTopic, storage: RemoteStorageManager, identity: StoreIdentity
    ) -> None:
        self.identity = identity
        self._context = context
        self._metadata = metadata
        self._storage = storage
        config = context.config
        self.quota = ByteQuota(
            lambda: context.config.remote_log_manager_copy_max_bytes_per_second,
            config.remote_log_manager_copy_quota_window_num,
            config.remote_log_manager_copy_quota_window_size_seconds,
            context.clock,
        )
        self.queue = WorkQueue(
            "a copy to remote storage", self._step, lambda: context.config.remote_log_manager_copier_thread_pool_size
        )
        self.failures: dict[Replica, FailedCopies] = {}
        self._error_throttle = LogThrottle(ERROR_INTERVAL_S)
        self._waiting_since_s: dict[Replica, float] = {}
        self._producers: dict[Replica, KnownProducers] = {}
        """For each replica, the producer snapshot at the end of its last copied segment.

        The upload of the next segment needs a producer snapshot too. If that snapshot's file is missing, the snapshot
        is rebuilt from the one kept here.
        """

    def schedule(self, replica: Replica) -> None:
        if self._next_end_offset(replica) is None or self._context.config.barnabas_read_only:
            self._end_wait(replica)
            return
        self._waiting_since_s.setdefault(replica, self._context.clock.monotonic())
        if self._has_candidate(replica):
            self.queue.add(replica)

    def forget_stopped(self) -> None:
        for replica in [each for each in self._waiting_since_s if each.is_stopped or not each.log.config.is_tiered]:
            self._end_wait(replica)

    def _end_wait(self, replica: Replica) -> None:
        self._waiting_since_s.pop(replica, None)
        self.failures.pop(replica, None)

    def lag(self, replica: Replica) -> CopyLag:
        """Returns the number and total size of the closed segments that are not copied yet."""
        closed = () if replica.log.config.is_copy_disabled else uncopied_segments(replica.log)[:-1]
        return CopyLag(len(closed), sum(each.size for each in closed))

    def stalled_s(self, replica: Replica) -> float:
        """Returns how many seconds the partition has been waiting for a segment to be copied to remote storage,
        whatever the reason. The time starts when a segment becomes due, and is reset whenever a copy finishes.
        """
        now_s = self._context.clock.monotonic()
        return now_s - self._waiting_since_s.get(replica, now_s)

    def _next_end_offset(self, replica: Replica) -> int | None:
        """Returns the end offset of the next closed segment that this broker must copy to remote storage, or None if
        there is none.
        """
        log = replica.log
        if not replica.state.is_leader or replica.is_stopped or not log.config.is_tiered or log.config.is_copy_disabled:
            return None
        segments = log.segments
        following = floor_of(segments, max(log.tiered_end_offset, log.log_start_offset)) + 1
        if following == len(segments) or self._awaits_choice(replica, segments[following].base_offset):
            return None
        return segments[following].base_offset

    def _awaits_choice(self, replica: Replica, end_offset: int) -> bool:
        return self._context.limit_to_difference(replica, end_offset) < end_offset

    def _has_candidate(self, replica: Replica) -> bool:
        end_offset, failures = self._next_end_offset(replica), self.failures.get(replica)
        return (
            end_offset is not None
            # Only committed records whose transactions have ended are copied.
            and end_offset <= replica.log.last_stable_offset
            and not uncopied_segments(replica.log)[0].holes
            # Until then, an earlier leader's copy of this segment may be unknown.
            and self._metadata.is_loaded(key_of(replica))
            and self._context.guards.may_write()
            and self._storage.is_usable
            and self.identity.may_be_right
            and (failures is None or failures.may_try(self._context.clock.monotonic()))
        )

    async def _step(self, replica: Replica) -> bool:
        """Copies at most one of the replica's segments to remote storage. Returns whether this should be called again
        for the replica.
        """
        known = self._producers.pop(replica, None)
        await self.quota.wait()
        # Checked again, because the leadership or the log may have changed in the queue or during the wait.
        if not self._has_candidate(replica):
            self.schedule(replica)
            return False
        log, end_offset = replica.log, self._next_end_offset(replica)
        try:
            return await self._copy_next(replica, known)
        except Exception as error:
            # A copy may also fail because its segment was deleted or moved, or another broker leads by now.
            if replica.log is log and self._next_end_offset(replica) == end_offset:
                self._report(replica, error)
            return False

    def _report(self, replica: Replica, error: Exception) -> None:
        name = replica.topic_partition
        self._context.counters[name.topic].copy_errors += 1
        failures = self.failures.setdefault(replica, FailedCopies())
        failures.error, failures.is_refused = str(error) or repr(error), isinstance(error, StoreAccessError)
        if self._error_throttle.is_due(name.topic, self._context.clock.monotonic()):
            is_expected = isinstance(error, StoreError | ApiError | StorageError | OSError)
            message = "Error occurred while copying log segments of partition %s, which stay on the local disk: %s"
            logger.error(message, name, error, exc_info=None if is_expected else error)

    async def _copy_next(self, replica: Replica, known: KnownProducers | None) -> bool:
        context, log = self._context, replica.log
        # A move to another directory replaces `replica.log`, and a truncation changes its files. Both are checked after
        # the waits below.
        truncations, lineage, uncopied = log.truncations, lineage_of(log), uncopied_segments(log)
        segment, end_offset, lane = uncopied[0], uncopied[1].base_offset, context.read_lane(log)
        prefix = log.segments[: floor_of(log.segments, end_offset) + 1]
        if not await lane.run(is_copy_due, uncopied, log.config, context.clock.wall_ms()):
            self._waiting_since_s.pop(replica, None)
            return False
        if self.quota.throttle_ms():
            return True  # Another copy has started meanwhile.
        self.quota.record(segment.size)
        await self.identity.confirm()
        # Once the copy is recorded, all replicas delete their segments, so it must not have this one's damage.
        verifier = context.executor.lane(f"{log.log_dir}:scrub")
        await verifier.run(LogVerifier(log).require_intact, segment, end_offset)
        files = await lane.run(collect_files, log, prefix, lineage, known)
        if replica.log is not log or log.truncations != truncations:
            return False
        # Recorded before the upload: the store is never listed, so an unrecorded object would stay forever.
        remote = await self._begin_attempt(replica, self._describe(replica, segment, end_offset, files, lineage))
        counters = context.counters[remote.topic]
        counters.copy_requests += 1
        try:
            custom_metadata = await self._storage.copy_segment(remote, files.source, files.indexes)
            await self.identity.confirm()  # A volume may have been unmounted during the upload.
        except StoreError:
            # A request that timed out may still write its object until then.
            settled_s = context.clock.monotonic() + context.config.barnabas_tiered_failed_copy_delete_delay_ms / 1000
            self.failures.setdefault(replica, FailedCopies()).add(remote, settled_s)
            raise
        # The upload has read the file a second time, maybe minutes later.
        await verifier.run(LogVerifier(log).require_intact, segment, end_offset)
        if replica.log is not log or log.truncations != truncations or segment not in log.segments:
            return False  # The file may have changed while it was read.
        if self._awaits_choice(replica, end_offset):
            return False
        await self._finish(replace(remote, custom_metadata=custom_metadata))
        self.failures.pop(replica, None)
        counters.copy_bytes += remote.size
        message = "%s: Copied %020d.log to remote storage with segment-id %s"
        logger.info(message, replica.topic_partition, segment.base_offset, uuid_to_string(remote.id))
        # Without progress, the same segment would be copied in a tight loop.
        if max(log.tiered_end_offset, log.log_start_offset) < end_offset:
            return False
        self._waiting_since_s[replica] = context.clock.monotonic()
        self._producers[replica] = KnownProducers(end_offset, files.indexes.producer_snapshot)
        return True

    async def _begin_attempt(self, replica: Replica, new: RemoteSegment) -> RemoteSegment:
        """Records the start of an upload in `__remote_log_metadata`, and returns the segment metadata for the upload.

        Normally, this method writes `new` to the topic and returns `new`. Each attempt thus adds a segment id to the
        topic.

        An upload that keeps failing would add ids without limit. So after many failed uploads of the same records, this
        method writes nothing. It returns the metadata of an earlier attempt instead, and the upload reuses that segment
        id.
        """
        failures = self.failures.get(replica)
        failed = None if failures is None else failures.take_settled()
        # An id may be used again only for the same records, and while no deletion of it has begun.
        is_same = failed is not None and failed == replace(
            new, id=failed.id, event_timestamp_ms=failed.event_timestamp_ms
        )
        if failed is not None and is_same and failed.id in self._metadata.segments_of(replica).copying:
            return failed
        await self._metadata.write([new])
        return new

    def _describe(
        self, replica: Replica, segment: Segment, end_offset: int, files: SegmentFiles, lineage: Lineage
    ) -> RemoteSegment:
        return RemoteSegment(
            topic=replica.topic_partition.topic,
            topic_id=replica.topic_id,
            partition=replica.topic_partition.partition,
            id=self._context.random.uuid(),
            start_offset=segment.base_offset,
            end_offset=end_offset - 1,
            max_timestamp_ms=files.max_timestamp_ms,
            broker_id=self._context.config.node_id,
            event_timestamp_ms=self._context.clock.wall_ms(),
            size=files.size,
            leader_epochs=lineage.epochs_between(segment.base_offset, end_offset),
            is_txn_index_empty=files.indexes.transaction is None,
        )

    async def _finish(self, segment: RemoteSegment) -> None:
        context = self._context
        limit = context.config.remote_log_metadata_custom_metadata_max_bytes
        if len(segment.custom_metadata or b"") > limit:
            await self._storage.delete_segment(segment)
            message = f"its custom metadata exceeds remote.log.metadata.custom.metadata.max.bytes, {limit}"
            raise ApiError(ErrorCode.INVALID_CONFIG, message)
        finished = update_of(segment, SegmentState.COPY_FINISHED, context.config.node_id, context.clock.wall_ms())
        if segment.id in self._metadata.state.partition(segment.topic_id, segment.partition).by_id:
            await self._metadata.write([finished])
        else:
            # It was deleted during the upload. Naming it again gets the objects removed that have landed since.
            await self._metadata.write([segment])
