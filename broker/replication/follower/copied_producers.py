"""Lets a follower that has copied old records forget the producers that its leader has forgotten.

A log does not say when a batch arrived, so a copy revives every producer that the log ever had, for a whole
producer.id.expiration.ms. The records' timestamps cannot tell which have expired, because those of a backfill are old
too. So the follower sends DescribeProducers, which Apache Kafka answers too, before the fetch that can bring it into
the ISR. Without an answer it keeps them all, and `ProducerState.gap_end` lets them continue.
"""

from __future__ import annotations

import logging
from collections.abc import Collection, Sequence
from functools import partial
from typing import Final

from broker.environment.environment import Clock
from broker.environment.time_slicing import group_by, slices
from broker.replication.follower.leader_connection import LeaderConnection
from broker.replication.replica import Replica
from protocol.errors import ErrorCode, StorageError
from protocol.ids import TopicPartition
from protocol.messages.describe_producers import DescribeProducersRequest, DescribeProducersResponse
from protocol.schema import UnsupportedVersionError

logger = logging.getLogger(__name__)

PRODUCERS_PER_CHECK: Final = 50_000
"""A long copy also asks each time that the log has gained this many producers, which limits their memory."""
PARTITIONS_PER_REQUEST: Final = 100


class CopiedProducers:
    """Asks one leader, on the connection of its fetcher."""

    def __init__(self, clock: Clock) -> None:
        self._clock = clock
        self._is_refused = False
        self.due: dict[Replica, int] = {}
        """The replicas to ask about, each with the leader epoch of its last append."""

    def on_append(self, replica: Replica, first_offset: int, high_watermark: int, leader_epoch: int) -> None:
        """`first_offset` is where the log ended before, and `high_watermark` is the leader's."""
        log, state = replica.log, replica.log.producer_state
        # A follower that returns copies only recent producers, unless compaction has overtaken it.
        if first_offset < high_watermark and (first_offset <= log.log_start_offset or first_offset < state.gap_end):
            state.copy_end = high_watermark
        if state.copy_end is None:
            return
        if log.log_end_offset >= state.copy_end:
            state.copy_end = None
        elif len(state.producers) < state.checked_count + PRODUCERS_PER_CHECK:
            return
        state.checked_count = len(state.producers)
        if state.producers and not self._is_refused:
            self.due[replica] = leader_epoch

    async def forget_expired(self, connection: LeaderConnection) -> None:
        """Nothing may be appended meanwhile, because the answer would lack its producers. Raises OSError."""
        due, self.due = self.due, {}
        for replicas in slices(list(due), PARTITIONS_PER_REQUEST):
            active = await self._describe(connection, [each.topic_partition for each in replicas])
            for replica in replicas:
                if (producer_ids := active.get(replica.topic_partition)) is None:
                    continue
                try:
                    if await replica.change_log(partial(self._forget, replica, due[replica], producer_ids)):
                        replica.request_flush()
                except StorageError as error:
                    replica.storage_failed(error)

    def _forget(self, replica: Replica, leader_epoch: int, active_ids: Collection[int]) -> bool:
        log = replica.log
        if replica.is_stopped or replica.state.leader_epoch != leader_epoch:
            return False
        # A deposed leader answers too, and may have truncated its uncommitted batches.
        count = log.producer_state.remove_others(active_ids, log.high_watermark)
        if count:
            logger.info("%s: forgot %d copied producers that have expired on the leader", log.topic_partition, count)
            # A recovery or a truncation replays the last segment, and would revive them.
            log.roll(self._clock.wall_ms())
        return count > 0

    async def _describe(
        self, connection: LeaderConnection, names: Sequence[TopicPartition]
    ) -> dict[TopicPartition, set[int]]:
        """Returns the producer ids of the partitions for which the leader has reported no error."""
        topics = [
            DescribeProducersRequest.TopicRequest(name=topic, partition_indexes=[each.partition for each in of_topic])
            for topic, of_topic in group_by(names, lambda name: name.topic).items()
        ]
        try:
            response = await connection.send(DescribeProducersRequest(topics=topics))
        except UnsupportedVersionError:
            self._is_refused = True
            return {}
        assert isinstance(response, DescribeProducersResponse)
        results = {
            TopicPartition(topic.name, each.partition_index): each
            for topic in response.topics
            for each in topic.partitions
        }
        # Brokers need no ACL to read topics, and repeated denials would be reported as a problem.
        self._is_refused |= any(each.error_code == ErrorCode.TOPIC_AUTHORIZATION_FAILED for each in results.values())
        return {
            name: {each.producer_id for each in result.active_producers}
            for name, result in results.items()
            if not result.error_code
        }
