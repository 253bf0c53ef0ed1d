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
        "dead_letters_without_value",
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
        self.dead_letters_without_value = 0
        """Dead letters that lack the value although the group copies records."""
        self.session_evictions = 0
        """Sessions that ended with their connection."""


class RunView(NamedTuple):
    first_offset: int
    last_offset: int
    state: str
    """available, delayed, acquired, acknowledged, archiving or archived"""
    delivery_count: int
    member_id: str = ""
    acquired_ms: int = 0
    lock_left_ms: int = 0
    """These three are set only for acquired records."""
    backoff_left_ms: int = 0


class LockTimeout(NamedTuple):
    at_ms: int
    records: int
    """How many records of one fetch were unfinished when their lock expired."""
    max_records: int
    """How many the member had asked for."""


class PartitionView(NamedTuple):
    group_id: str
    topic: str
    partition: int
    start_offset: int
    end_offset: int
    """The first offset that was never in flight."""
    is_full: bool
    """Whether the limit on locks allows no new records."""
    runs: list[RunView]
    last_timeout: LockTimeout | None
    is_strict: bool
