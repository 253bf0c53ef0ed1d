"""The counters of the group coordinator since the start of the node, for the metrics page."""

from __future__ import annotations

from dataclasses import dataclass


@dataclass(slots=True, eq=False, repr=False)
class GroupCounters:
    """Counts for all shards that this node has ever had."""

    completed_rebalances: int = 0
    """Of classic groups."""
    consumer_rebalances: int = 0
    """Epochs that heartbeats of consumer groups have begun."""
    share_rebalances: int = 0
    streams_rebalances: int = 0
    offset_commits: int = 0
    offset_deletions: int = 0
    expired_offsets: int = 0
