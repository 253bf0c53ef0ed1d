"""Fetch from follower: selects a preferred read replica in the consumer's rack, if there is one (KIP-392).

The leader makes the choice. It does so only if replica.selector.class enables this feature. Counterpart:
ReplicaManager.findPreferredReadReplica, RackAwareReplicaSelector.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import Final

from broker.replication.partition import FollowerState, Partition

RACK_AWARE_SELECTOR: Final = "org.apache.kafka.common.replica.RackAwareReplicaSelector"

RackOf = Callable[[int], str | None]
"""A function that returns a broker's rack. It returns None for a fenced or impaired broker, and for a broker that lacks
the consumer's listener."""


def preferred_replica(partition: Partition, rack: str, fetch_offset: int, rack_of: RackOf) -> int | None:
    """Returns the follower in `rack` that the consumer should read from, or None if the consumer should stay with the
    leader.

    Only in-sync followers that have `fetch_offset` qualify, since a lagging follower would delay the consumer. The
    follower with the highest log end offset wins.
    """
    if rack_of(partition.local_id) == rack:
        return None
    offered = [
        follower
        for follower in partition.followers.values()
        if follower.broker_id in partition.isr
        and follower.log_start_offset <= fetch_offset <= follower.log_end_offset
        and rack_of(follower.broker_id) == rack
    ]
    return max(offered, key=_most_caught_up).broker_id if offered else None


def _most_caught_up(follower: FollowerState) -> tuple[int, float, int]:
    return follower.log_end_offset, follower.last_caught_up_s, follower.broker_id
