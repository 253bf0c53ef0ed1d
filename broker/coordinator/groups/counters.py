"""The counters of the group coordinator since the start of the node, for the metrics page."""

from __future__ import annotations

from dataclasses import dataclass


@dataclass(slots=True, eq=False, repr=False)
class GroupCounters:
    """The group coordinator's counters, summed over all `__consumer_offsets` partitions that this node has ever led."""

    completed_rebalances: int = 0
    """The number of completed rebalances of classic groups."""
    consumer_rebalances: int = 0
    """The number of consumer group epoch bumps that heartbeats have caused."""
    share_rebalances: int = 0
    streams_rebalances: int = 0
    offset_commits: int = 0
    offset_deletions: int = 0
    expired_offsets: int = 0
