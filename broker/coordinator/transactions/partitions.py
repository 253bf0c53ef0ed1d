"""The interface through which the coordinator reaches the partitions of its transactions, apart from markers."""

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
        """Whether all brokers report their open transactions, and end those that a loss has left behind."""
        ...

    def needs_sync(self, partitions: Iterable[TopicPartition]) -> bool:
        """Whether a transaction over these partitions has to be synced."""
        ...

    def is_synced_and_replicated(self, partition: TopicPartition) -> bool:
        """Whether this broker leads the partition, has followers, and has all its committed records on disk."""
        ...

    def surviving_end(self, partition: TopicPartition) -> int:
        """Returns the offset at which a log that this broker leads continued after it last lost records, or 0."""
        ...

    def partition_of(self, found: OpenTransaction) -> TopicPartition | None: ...

    def check(
        self, producer_id: int, partitions: Collection[TopicPartition], *, syncs: bool
    ) -> ResultOrFuture[CheckResult]:
        """Returns the producer's open transactions in these partitions, syncing them first if `syncs` is set.

        It makes one attempt, and never raises.
        """
        ...


def check_until(
    check: Callable[[], ResultOrFuture[CheckResult]],
    accept: Callable[[CheckResult], bool],
) -> None:
    """Repeats a check until `accept` returns True, which may be before this returns."""

    def on_result(result: CheckResult) -> None:
        if not accept(result):
            asyncio.get_running_loop().call_later(RETRY_S, check_until, check, accept)

    result = check()
    if isinstance(result, asyncio.Future):
        result.add_done_callback(lambda done: None if done.cancelled() else on_result(done.result()))
    else:
        on_result(result)
