"""The interface through which the transaction coordinator checks and syncs the partitions of its transactions.

Markers are sent through a separate interface.
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Collection, Iterable
from typing import Final, Protocol

from broker.coordinator.runtime.results import ResultOrFuture
from broker.metadata.losses import Losses
from protocol.extensions.transaction_calls import CheckResult, OpenTransaction
from protocol.ids import TopicPartition

RETRY_S: Final = 0.1


class Partitions(Protocol):
    losses: Losses

    @property
    def can_recover(self) -> bool:
        """Whether all unfenced brokers support the recovery of transactions after a log has lost records.

        A broker with this support can tell a coordinator which transactions are open in the broker's partitions. The
        broker also ends any transaction that the loss of records would leave open forever.
        """
        ...

    def needs_sync(self, partitions: Iterable[TopicPartition]) -> bool:
        """Whether a transaction over these partitions must be synced to disk.

        That is the case if `__transaction_state` or one of the transaction's topics has flush.messages=1.
        """
        ...

    def is_synced_and_replicated(self, partition: TopicPartition) -> bool:
        """Whether all three hold:

        - This broker leads the partition.
        - The partition has followers.
        - All committed records are on disk.
        """
        ...

    def surviving_end(self, partition: TopicPartition) -> int:
        """Returns the offset at which the partition's log ended after its most recent loss of records.

        Returns 0 if the log has never lost records. This broker must lead the partition.
        """
        ...

    def partition_of(self, found: OpenTransaction) -> TopicPartition | None: ...

    def check(
        self, producer_id: int, partitions: Collection[TopicPartition], *, syncs: bool
    ) -> ResultOrFuture[CheckResult]:
        """Asks the leaders of `partitions` whether the producer has an open transaction there. Returns an
        `OpenTransaction` for each partition where it does.

        If `syncs` is set, the leaders first sync the partitions to disk. This method makes one attempt, and returns
        None if the attempt fails. It never raises.
        """
        ...


def check_until(
    check: Callable[[], ResultOrFuture[CheckResult]],
    accept: Callable[[CheckResult], bool],
) -> None:
    """Runs `check` repeatedly, with pauses, until `accept` returns True for its result.

    This function does not wait. But if the first result is available at once, it calls `accept` before returning.
    """

    def on_result(result: CheckResult) -> None:
        if not accept(result):
            asyncio.get_running_loop().call_later(RETRY_S, check_until, check, accept)

    result = check()
    if isinstance(result, asyncio.Future):
        result.add_done_callback(lambda done: None if done.cancelled() else on_result(done.result()))
    else:
        on_result(result)
