"""The data that a partition leader reports about its share partitions. Metrics and `barnabas explain group` use it."""

from __future__ import annotations

from typing import NamedTuple


class ShareCounters:
    """The counters behind the share group metrics. Every counter except `session_evictions` counts records.

    Counterpart: ShareGroupMetrics, SharePartitionMetrics.
    """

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
        """The number of acknowledged records by type: gap, accept, release, reject, renew."""
        self.lock_timeouts = 0
        self.over_delivery_limit = 0
        self.dead_letters = 0
        self.dead_letters_failed = 0
        """The number of records that were archived without a dead letter, because the dead letter topic was unusable or
        rejected the write.
        """
        self.dead_letters_without_value = 0
        """The number of dead letters that were written without the original value, although the group is configured to
        copy it.
        """
        self.session_evictions = 0
        """The number of share sessions that ended because their connection was closed."""


class RunView(NamedTuple):
    first_offset: int
    last_offset: int
    state: str
    """The delivery state of this range of offsets: available, delayed, acquired, acknowledged, archiving or
    archived.
    """
    delivery_count: int
    member_id: str = ""
    acquired_ms: int = 0
    lock_left_ms: int = 0
    """The time until the lock expires. Like `member_id` and `acquired_ms`, it is set only for acquired records."""
    backoff_left_ms: int = 0


class LockTimeout(NamedTuple):
    at_ms: int
    records: int
    """How many records of one fetch were still unacknowledged when their lock expired."""
    max_records: int
    """The `max_records` of the fetch request that acquired these records."""


class PartitionView(NamedTuple):
    group_id: str
    topic: str
    partition: int
    start_offset: int
    end_offset: int
    """The end of the offset range that the share partition tracks. No record at or after this offset has been delivered
    yet.
    """
    is_full: bool
    """Whether the partition has reached its limit on record locks, so that no new records are delivered."""
    runs: list[RunView]
    last_timeout: LockTimeout | None
    is_strict: bool
