"""The counters of the group coordinator since the start of the node, for the metrics page."""

from __future__ import annotations


class GroupCounters:
    """Counts for all shards that this node has ever had."""

    __slots__ = (
        "completed_rebalances",
        "consumer_rebalances",
        "expired_offsets",
        "offset_commits",
        "offset_deletions",
        "share_rebalances",
        "streams_rebalances",
    )

    def __init__(self) -> None:
        self.completed_rebalances = 0
        """Of classic groups."""
        self.consumer_rebalances = 0
        """Epochs that heartbeats of consumer groups have begun."""
        self.share_rebalances = 0
        self.streams_rebalances = 0
        self.offset_commits = 0
        self.offset_deletions = 0
        self.expired_offsets = 0
