"""The interfaces through which a `Replica` uses the rest of the broker, such as the `ReplicaManager`, the replica
fetchers and the fetch sessions.
"""

from __future__ import annotations

from typing import Protocol

from broker.environment.counters import TopicsStats
from broker.environment.environment import Clock
from broker.replication.directories.slow_directories import DirectoryThread, SlowDirectories
from broker.replication.leader.delayed import FetchPurgatory
from broker.replication.leader.rejected_batches import RejectedBatches
from broker.replication.partition import FollowerState
from common.log_throttle import LogThrottle
from protocol.errors import StorageError

# `R` stands for `Replica`. Importing that class here would create an import cycle.


class ReplicaHost[R](Protocol):
    clock: Clock
    lag_max_s: float
    selects_by_rack: bool
    topics_stats: TopicsStats
    slow_directories: SlowDirectories
    purgatory: FetchPurgatory
    refused_batches: RejectedBatches
    invalid_throttle: LogThrottle
    paused: dict[R, None] | None

    @property
    def fetchers(self) -> FetcherManager[R]: ...
    @property
    def follower_starts(self) -> DurableStartOffsets[R]: ...

    # The metadata.

    def is_alive(self, broker_id: int) -> bool: ...
    def is_eligible(self, follower: FollowerState) -> bool: ...
    def has_eligible_leaders(self, replica: R) -> bool: ...

    # Followers outside the ISR.

    def join_wait_max_s(self, replica: R) -> float: ...
    def advance_high_watermark_at(self, replica: R, due_s: float) -> None: ...

    # Events of the replica.

    def configured(self, replica: R) -> None: ...
    def replica_failed(self, replica: R, error: Exception) -> None: ...
    def storage_failed(self, failure: StorageError) -> None: ...

    # Disks.

    def request_sync(self, replica: R) -> None: ...
    def maybe_flush(self, replica: R) -> None: ...
    def directory_thread(self, log_dir: str) -> DirectoryThread: ...


class IdleReader(Protocol):
    """A fetch session's entry for a partition that has nothing new for the consumer or follower to read.

    The session's fetches skip this broker's replica of the partition until `wake` is called.
    """

    def wake(self, has_records: bool = False) -> None:
        """Makes the session's fetches read the replica again, instead of skipping it.

        A fetch of the session may be waiting for data right now. That fetch starts to watch the replica as well.
        `has_records` means that the replica already has new records, so the waiting fetch may be able to complete at
        once.
        """

    def wake_if_outdated(self) -> None: ...

    def on_high_watermark(self) -> None: ...

    def note_fetches(self) -> None:
        """Counts the fetches that have skipped the replica since the previous call, and adds them to the replica's
        fetch counter.

        Such fetches do not update the counter themselves. If they came from a follower, this method also updates that
        follower's last fetch times.
        """


class FetcherManager[R](Protocol):
    """This broker's replica fetchers."""

    @property
    def wait_max_s(self) -> float: ...
    def is_awaited(self, replica: R) -> bool: ...
    def on_sync(self, replica: R) -> None: ...


class DurableStartOffsets[R](Protocol):
    """The log start offsets that followers report to their leaders."""

    def reported_offset(self, replica: R) -> int: ...
    def moved(self, replica: R, before: int) -> None: ...
