"""Reports the tiering status to tools: the size in remote storage and the copy lag of each tiered partition that this
broker leads.
"""

from __future__ import annotations

from broker.replication.replica import Replica
from broker.tiering.context import TieringContext
from broker.tiering.copying import SegmentCopier, uncopied_segments
from broker.tiering.lost_copies import LostCopies
from broker.tiering.metadata_topic import MetadataTopic, key_of
from broker.tiering.reading import RemoteLogReader
from broker.tiering.storage_manager import RemoteStorageManager
from broker.tiering.verification import verify_part
from protocol.extensions.tiering_status import TieredPartition, VerifiedPart
from protocol.internal_topics import REMOTE_LOG_METADATA_TOPIC


class TieringStatus:
    def __init__(
        self,
        context: TieringContext,
        metadata: MetadataTopic,
        copier: SegmentCopier,
        reader: RemoteLogReader,
        storage: RemoteStorageManager,
        lost: LostCopies,
    ) -> None:
        self._lost = lost
        self._context = context
        self._metadata = metadata
        self._copier = copier
        self._reader = reader
        self._storage = storage

    @property
    def store_error(self) -> str:
        return self._storage.last_error or ""

    def describe(self, replica: Replica) -> TieredPartition | None:
        """Returns the tiering status of a partition; None unless it is tiered and this replica is its leader."""
        log, key = replica.log, key_of(replica)
        if replica.is_stopped or not replica.state.is_leader or not log.config.is_tiered:
            return None
        stalled_s, failures = self._copier.stalled_s(replica), self._copier.failures.get(replica)
        return TieredPartition(
            topic=replica.topic_partition.topic,
            partition=replica.topic_partition.partition,
            local_start_offset=log.local_start_offset,
            remote_bytes=self._metadata.segments_of(replica).finished_bytes if self._metadata.is_loaded(key) else None,
            lag_bytes=self._copier.lag(replica).size,
            stalled_ms=int(stalled_s * 1000),
            cause=self._cause(replica) if stalled_s else "",
            is_refused=failures is not None and failures.is_refused,
            read_error=self._reader.recent_error(replica.topic_partition),
        )

    def _cause(self, replica: Replica) -> str:
        log = replica.log
        if not self._context.guards.may_write():
            return "this cluster must not write to the store; see the status of its backup"
        if self._copier.identity.problem:
            return self._copier.identity.problem
        if not self._metadata.is_loaded(key_of(replica)) or not self._copier.identity.may_be_right:
            return f"{REMOTE_LOG_METADATA_TOPIC} cannot be created or read"
        if any(log.last_stable_offset < each.base_offset for each in uncopied_segments(log)[1:2]):
            is_open = log.last_stable_offset < log.high_watermark
            return "a transaction is still open" if is_open else "its records are not replicated yet"
        failures = self._copier.failures.get(replica)
        return self.store_error if failures is None else failures.error

    async def verify(self, replica: Replica, offset: int) -> VerifiedPart:
        return await verify_part(self._metadata, self._storage, self._lost, replica, offset)
