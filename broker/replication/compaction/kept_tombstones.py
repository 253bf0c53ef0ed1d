"""Reports compacted logs whose tombstones have been kept for a long time because a replica is out of sync."""

from __future__ import annotations

from collections.abc import Iterable
from typing import Final

from broker.environment.time_slicing import TimeSlicer
from broker.replication.replica import Replica
from broker.replication.replica_manager import ReplicaManager
from protocol.extensions.safeguards import Reason

SHORTEST_WAIT_S: Final = 3600.0


class KeptTombstones:
    def __init__(self, manager: ReplicaManager) -> None:
        self._manager = manager
        self._since_s: dict[Replica, float] = {}

    async def report(self, compacted: Iterable[Replica]) -> None:
        manager, before, self._since_s = self._manager, self._since_s, {}
        now_s, details, slicer = manager.clock.monotonic(), {}, TimeSlicer(manager.clock)
        for replica in compacted:
            if (
                replica.state.is_leader
                and replica.log.first_dirty_offset
                and (absent := manager.absent_replicas(replica))
            ):
                since_s = self._since_s[replica] = before.get(replica, now_s)
                if now_s - since_s > max(replica.log.config.delete_retention_ms / 1000, SHORTEST_WAIT_S):
                    details[str(replica.topic_partition)] = (
                        f"tombstones and transaction markers outlast delete.retention.ms, because broker {absent[0]} "
                        "is out of sync and may lack them"
                    )
            await slicer.pause()
        manager.safeguards.replace(Reason.TOMBSTONES_KEPT, details)
