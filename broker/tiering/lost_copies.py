"""Makes a leader upload a segment again if the object store has lost the copy. The segment must still be on the local
disk.

The backup's checks and `topic verify` report lost copies. Such a report may be outdated, or come from a broker that
uses a different store. So the leader first tries to read the copy itself.

After the new upload, the metadata lists both copies, and readers use whichever one is readable.
"""

from __future__ import annotations

import logging
from collections.abc import Callable, Collection
from contextlib import suppress

from broker.replication.replica import Replica
from broker.tiering.context import lineage_of
from broker.tiering.local_retention import CONCURRENCY, COPIES_MAX
from broker.tiering.metadata_topic import MetadataTopic, key_of
from broker.tiering.storage_manager import RemoteStorageManager
from broker.tiering.store_identity import StoreIdentity
from broker.tiering.work_queue import WorkQueue
from protocol.ids import Uuid
from storage.remote.errors import StoreError
from storage.remote.segment_metadata import RemoteSegment

logger = logging.getLogger(__name__)


class LostCopies:
    def __init__(
        self,
        metadata: MetadataTopic,
        storage: RemoteStorageManager,
        identity: StoreIdentity,
        on_found: Callable[[], None],
    ) -> None:
        self._metadata = metadata
        self._storage = storage
        self._identity = identity
        self._on_found = on_found
        self._suspects: dict[Replica, set[Uuid]] = {}
        self._lost: dict[Replica, set[Uuid]] = {}
        """For each leader replica, the ids of its remote segments that are confirmed lost. Only segments that are still
        on the local disk are listed.
        """
        self.queue = WorkQueue("a check of lost remote segments", self._step, lambda: CONCURRENCY)

    def of(self, replica: Replica) -> set[Uuid]:
        return self._lost.get(replica, set())

    def suspect(self, replica: Replica, ids: Collection[Uuid]) -> None:
        if ids and (new := {each for each in self._replaceable(replica) if each in ids} - self.of(replica)):
            self._suspects.setdefault(replica, set()).update(new)
            self.queue.add(replica)

    def forget_unneeded(self) -> None:
        kept = ((replica, ids.intersection(self._replaceable(replica))) for replica, ids in self._lost.items())
        self._lost = {replica: ids for replica, ids in kept if ids}

    def _replaceable(self, replica: Replica) -> dict[Uuid, RemoteSegment]:
        log, segments = replica.log, self._metadata.state.partition(*key_of(replica))
        if replica.is_stopped or not replica.state.is_leader or log.config.is_copy_disabled:
            return {}
        lineage = lineage_of(log)
        local = segments.ending_from(log.local_start_offset)
        return {each.id: each for each in local if len(list(segments.copies(each.end_offset, lineage))) < COPIES_MAX}

    async def _step(self, replica: Replica) -> bool:
        ids = self._suspects.pop(replica, set())
        with suppress(StoreError):  # The next report names them again.
            for segment in self._replaceable(replica).values():
                if segment.id in ids and (problem := await self._storage.find_copy_damage(segment)):
                    await self._identity.confirm()
                    logger.warning("%s: a remote segment is copied again: %s", replica.topic_partition, problem)
                    self._lost.setdefault(replica, set()).add(segment.id)
                    self._on_found()
        return replica in self._suspects
