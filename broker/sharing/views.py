"""The values that a leader shows of its share partitions: for metrics, and for `barnabas explain group`."""

from __future__ import annotations

from typing import NamedTuple


class ShareCounters:
    """All but `session_evictions` count records. Counterpart: ShareGroupMetrics, SharePartitionMetrics."""

    __slots__ = (
        "acknowledged",
        "acquired",
        "dead_letters",
        "dead_letters_failed",
        "lock_timeouts",
        "over_delivery_limit",
        "session_evictions",
    )

    def __init__(self) -> None:
        self.acquired = 0
        self.acknowledged = [0] * 5
        """By type: gap, accept, release, reject, renew."""
        self.lock_timeouts = 0
        self.over_delivery_limit = 0
        self.dead_letters = 0
        self.dead_letters_failed = 0
        """Records that were archived although their dead letter topic did not take them."""
        self.session_evictions = 0
        """Sessions that ended with their connection."""


class RunView(NamedTuple):
    first_offset: int
    last_offset: int
    state: str
    """available, acquired, acknowledged, archiving or archived"""
    delivery_count: int
    member_id: str = ""
    acquired_ms: int = 0
    lock_left_ms: int = 0
    """These three are set only for acquired records."""


class PartitionView(NamedTuple):
    group_id: str
    topic: str
    partition: int
    start_offset: int
    end_offset: int
    """The first offset that was never in flight."""
    max_record_locks: int
    runs: list[RunView]
