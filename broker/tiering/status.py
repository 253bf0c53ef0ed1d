"""Reports the remote size and the copy lag of the tiered partitions that this broker leads, for tools."""

from __future__ import annotations

from typing import NamedTuple

from broker.replication.replica import Replica
from broker.tiering.context import TieringContext
from broker.tiering.copying import SegmentCopier, copy_lag, uncopied_segments
from broker.tiering.metadata_topic import MetadataTopic, key_of
from broker.tiering.storage_manager import RemoteStorageManager
from protocol.tiering_status import TieredPartition
from protocol.topic_names import REMOTE_LOG_METADATA_TOPIC


class _Wait(NamedTuple):
    base_offset: int
    """Of the next segment to copy."""
    since_s: float


class TieringStatus:
    def __init__(
        self, context: TieringContext, metadata: MetadataTopic, copier: SegmentCopier, storage: RemoteStorageManager
    ) -> None:
        self._context = context
        self._metadata = metadata
        self._copier = copier
        self._storage = storage
        self._waits: dict[Replica, _Wait] = {}

    @property
    def store_error(self) -> str:
        return self._storage.last_error or ""

    def observe(self, replica: Replica) -> None:
        """Notes since when the replica's next segment has been waiting. Each round calls it."""
        log = replica.log
        uncopied = uncopied_segments(log)
        # With a configured lag, waiting is intended until a copy has failed.
        is_due = 0 in (log.config.copy_lag_ms, log.config.copy_lag_bytes) or replica in self._copier.last_errors
        if not (replica.state.is_leader and len(uncopied) > 1 and is_due) or log.config.is_copy_disabled:
            self._waits.pop(replica, None)
            self._copier.last_errors.pop(replica, None)
        elif self._current_wait(replica) is None:
            self._waits[replica] = _Wait(uncopied[0].base_offset, self._context.clock.monotonic())

    def forget_stopped(self) -> None:
        for table in (self._waits, self._copier.last_errors):
            for replica in [each for each in table if each.is_stopped or not each.log.config.is_tiered]:
                del table[replica]

    def describe(self, replica: Replica) -> TieredPartition | None:
        """Returns None unless the replica is the leader of a tiered partition."""
        log, key = replica.log, key_of(replica)
        if replica.is_stopped or not replica.state.is_leader or not log.config.is_tiered:
            return None
        wait = self._current_wait(replica)
        return TieredPartition(
            topic=replica.topic_partition.topic,
            partition=replica.topic_partition.partition,
            local_start_offset=log.local_start_offset,
            remote_bytes=self._metadata.segments_of(replica).finished_bytes if self._metadata.is_loaded(key) else None,
            lag_bytes=copy_lag(log).size,
            stalled_ms=0 if wait is None else int((self._context.clock.monotonic() - wait.since_s) * 1000),
            cause="" if wait is None else self._cause(replica),
        )

    def _current_wait(self, replica: Replica) -> _Wait | None:
        wait = self._waits.get(replica)
        return wait if wait and wait.base_offset == uncopied_segments(replica.log)[0].base_offset else None

    def _cause(self, replica: Replica) -> str:
        log = replica.log
        if not self._context.guards.may_write():
            return "this cluster must not write to the store; see the status of its backup"
        if not self._metadata.is_loaded(key_of(replica)):
            return f"{REMOTE_LOG_METADATA_TOPIC} cannot be created or read"
        if any(log.last_stable_offset < each.base_offset for each in uncopied_segments(log)[1:2]):
            is_open = log.last_stable_offset < log.high_watermark
            return "a transaction is still open" if is_open else "its records are not replicated yet"
        return self._copier.last_errors.get(replica, "")
