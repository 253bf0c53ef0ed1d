"""The coordinators' interface to their log. The log is a partition of an internal topic, and this node is the
partition's leader.

Methods that read or change the log take the leader epoch that the caller expects. They fail with NOT_LEADER_OR_FOLLOWER
once the partition has a different epoch.

Listeners get each high watermark together with the leader epoch in which it was reached. Suppose that a coordinator
appends a record at offset 50, and this broker loses leadership before the record is committed. As a follower, the
broker truncates the record and copies the new leader's records, and the high watermark passes 50. Without the epoch,
the coordinator would conclude that its own record was committed (KAFKA-20634).

Kafka's counterparts: PartitionWriter, CoordinatorPartitionWriter, CoordinatorLoaderImpl.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from typing import Protocol

from broker.coordinator.runtime.results import ResultOrFuture
from protocol.ids import TopicPartition
from protocol.schema import Buffer
from storage.producer_entry import TRANSACTION_VERSION_UNKNOWN, VerificationGuard
from storage.transaction_index import AbortedTransaction

type HighWatermarkListener = Callable[[TopicPartition, int, int], None]
"""Called with (partition, leader epoch, high watermark) on the event loop, perhaps from within `append`."""


class PartitionWriter(Protocol):
    """A coordinator's access to its log. Methods raise ApiError (such as NOT_LEADER_OR_FOLLOWER) or StorageError."""

    def is_busy(self, topic_partition: TopicPartition) -> bool:
        """Whether other work on the log, such as finishing a directory move, blocks appends."""
        ...

    def when_idle(self, topic_partition: TopicPartition, go_on: Callable[[], None]) -> None:
        """Calls `go_on` when the work that blocks appends has finished. The log must be busy."""
        ...

    def append(
        self,
        topic_partition: TopicPartition,
        batch: bytes,
        leader_epoch: int,
        *,
        guard: VerificationGuard | None = None,
        transaction_version: int = TRANSACTION_VERSION_UNKNOWN,
    ) -> int:
        """Appends one batch, built with base offset 0, and returns the offset of its last record.

        Pass `guard` with the first records of a transaction: it shows that the transaction was verified. Pass
        `transaction_version` with a transaction marker.
        """
        ...

    def delete_records(
        self, topic_partition: TopicPartition, leader_epoch: int, offset: int, synced_offset: int
    ) -> bool:
        """Deletes the records below `offset`, provided that all records below `synced_offset` are on disk.

        The records between `offset` and `synced_offset` supersede the deleted ones, so these newer records must be on
        disk first. If they are not, this method starts a sync and returns False without deleting anything.
        """
        ...

    def batch_size_max(self, topic_partition: TopicPartition) -> int:
        """Returns max.message.bytes of the topic."""
        ...

    def high_watermark(self, topic_partition: TopicPartition, leader_epoch: int) -> int: ...

    def log_range(self, topic_partition: TopicPartition, leader_epoch: int) -> tuple[int, int]:
        """Returns the log start offset and the log end offset."""
        ...

    def is_certainly_leader(self, topic_partition: TopicPartition) -> bool:
        """Whether this broker can be sure, without asking the controller, that it still leads the partition.

        The broker's metadata is not enough to be sure: a leader that is cut off from the network does not learn that it
        was replaced.
        """
        ...

    def undecided(self, topic_partition: TopicPartition, leader_epoch: int) -> dict[int, int]:
        """Finds the transactions that have no commit or abort marker in the log yet. Returns their first offsets by
        producer id.
        """
        ...

    async def is_leader_per_controller(self, topic_partition: TopicPartition) -> bool:
        """Asks the active controller whether this broker is still the partition's leader.

        Use this when `is_certainly_leader` is False, for example while a follower is not fetching.
        """
        ...

    def confirm_leadership(self, topic_partition: TopicPartition) -> ResultOrFuture[bool]:
        """Checks that this broker was still the partition's leader at the moment of this call."""
        ...

    async def read(
        self, topic_partition: TopicPartition, leader_epoch: int, offset: int, max_bytes: int
    ) -> tuple[Buffer, Sequence[AbortedTransaction]]:
        """Reads batches, beginning with the one that contains `offset`. Returns their bytes, and the aborted
        transactions that overlap them.

        The first batch is always complete, even if it exceeds `max_bytes`. The last batch may be cut off.
        """
        ...

    def add_listener(self, topic_partition: TopicPartition, listener: HighWatermarkListener) -> None: ...

    def remove_listener(self, topic_partition: TopicPartition, listener: HighWatermarkListener) -> None:
        """Removes a listener. This never fails, even if the partition does not exist any more."""
        ...
