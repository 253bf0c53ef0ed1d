"""After a follower has copied old records, corrects the follower's producer state by comparing it with the leader's.

A follower builds its producer state from the batches that it copies. With old records, two things go wrong:

- Producers that expired long ago look active again. A log does not record when a batch arrived, so the follower starts
  their expiration time (producer.id.expiration.ms) anew. Record timestamps do not help, because an active producer may
  write old timestamps.
- In a compacted log, a producer's last batch may have been removed. The follower therefore cannot be sure of the
  producer's last sequence number.

So the follower sends DescribeProducers to the leader, before the fetch that can bring it into the ISR. Apache Kafka
supports this request too. The follower drops the producers that the leader no longer has. A Barnabas leader also
confirms last sequence numbers (protocol/extensions/certain_sequences.py), which the follower can then enforce if it
becomes the leader.

If the leader does not respond, the follower keeps all producers, and their last sequence numbers stay unconfirmed.
Compaction may have removed such a producer's last batch. In that case, the producer's next batch is accepted even if it
skips sequence numbers (`ProducerState.gap_end`).
"""

from __future__ import annotations

import logging
from collections.abc import MutableMapping, Sequence
from typing import Final

from broker.environment.time_slicing import group_by, slices
from broker.replication.follower.copy_progress import CopyProgress
from broker.replication.follower.host import FollowerHost
from broker.replication.follower.leader_connection import LeaderConnection
from broker.replication.replica import Replica
from protocol.errors import ErrorCode, StorageError
from protocol.extensions.certain_sequences import read_certain_sequences
from protocol.extensions.tags import Tag, set_tag
from protocol.ids import TopicPartition
from protocol.messages.describe_producers import DescribeProducersRequest, DescribeProducersResponse
from protocol.schema import UnsupportedVersionError
from storage.producer_state import ProducerState

logger = logging.getLogger(__name__)

PRODUCERS_PER_CHECK: Final = 50_000
"""The number of new producers after which a follower asks the leader again which producers are still active.

This applies while the follower copies old records. The producers of these records may have expired long ago. Asking
regularly limits the memory that expired producers use.
"""
PARTITIONS_PER_REQUEST: Final = 100

_Result = DescribeProducersResponse.PartitionResponse


class CopiedProducers:
    """Asks one leader broker for each partition's producers, and corrects this broker's producer state accordingly. The
    requests use a replica fetcher's connection.
    """

    def __init__(self, host: FollowerHost, progress: MutableMapping[ProducerState, CopyProgress]) -> None:
        """Creates the helper for one fetcher. All fetchers share `progress`, because a replica can move to another
        fetcher while it catches up.
        """
        self._host = host
        self._progress = progress
        self._is_refused = False
        self.due: dict[Replica, int] = {}
        """The replicas whose producers must be compared with the leader's. Each replica maps to the leader epoch in
        which it last appended records.
        """

    def on_append(self, replica: Replica, first_offset: int, high_watermark: int, leader_epoch: int) -> None:
        """Called after a follower's append. Adds the replica to `due` if its producers should be compared with the
        leader's.

        `first_offset` is the log end offset before the append. `high_watermark` is the leader's high watermark.
        """
        log, state = replica.log, replica.log.producer_state
        # A follower that returns copies only recent producers, unless compaction has overtaken it.
        is_old = first_offset < high_watermark and (
            first_offset <= log.log_start_offset or first_offset < state.gap_end
        )
        progress = self._progress.get(state)
        if progress is None:
            if not (is_old or state.gap_end):
                return
            progress = self._progress[state] = CopyProgress()
        # After a restart or an election, the leader may confirm what is still unconfirmed.
        if is_old or (leader_epoch != progress.leader_epoch and state.has_unconfirmed_producers()):
            progress.end_offset = high_watermark
        progress.leader_epoch = leader_epoch
        if progress.end_offset is None:
            return
        if log.log_end_offset >= progress.end_offset:
            progress.end_offset = None
        elif len(state.producers) < progress.producer_count + PRODUCERS_PER_CHECK:
            return
        progress.producer_count = len(state.producers)
        if state.producers and not self._is_refused:
            self.due[replica] = leader_epoch

    async def compare_with_leader(self, connection: LeaderConnection) -> None:
        """Sends DescribeProducers for the replicas that are due, and updates their producer state. Raises OSError.

        The caller must not append to these logs meanwhile. An appended batch could come from a producer that is too new
        to be in the leader's response. That producer would then be dropped as expired.
        """
        due, self.due = self.due, {}
        for replicas in slices(list(due), PARTITIONS_PER_REQUEST):
            results = await self._describe(connection, [each.topic_partition for each in replicas])
            for replica in replicas:
                if (result := results.get(replica.topic_partition)) is None:
                    continue
                try:
                    await self._apply(replica, due[replica], result)
                except StorageError as error:
                    replica.storage_failed(error)

    async def _apply(self, replica: Replica, leader_epoch: int, result: _Result) -> None:
        log, state = replica.log, replica.log.producer_state
        active_ids = {each.producer_id for each in result.active_producers}
        certain = read_certain_sequences(result, leader_epoch)

        def is_current() -> bool:
            return replica.log is log and not replica.is_stopped and replica.state.leader_epoch == leader_epoch

        def update_producers() -> tuple[int, bool]:
            if not is_current():
                return 0, False
            # A deposed leader answers too, and may have truncated its uncommitted batches.
            count = state.remove_others(active_ids, log.high_watermark)
            if count:
                logger.info(
                    "%s: forgot %d copied producers that have expired on the leader", log.topic_partition, count
                )
                # A recovery or a truncation replays the last segment, and would revive them.
                log.roll(self._host.clock.wall_ms())
            return count, state.confirm_sequences(certain)

        forgotten_count, has_confirmed = await replica.change_log(update_producers)
        if (progress := self._progress.get(state)) is not None:
            progress.producer_count = len(state.producers)
        if forgotten_count:
            self._host.request_flush(replica)
        if has_confirmed and is_current():
            self._host.checkpoints.write(log.log_dir, [log])

    async def _describe(
        self, connection: LeaderConnection, names: Sequence[TopicPartition]
    ) -> dict[TopicPartition, _Result]:
        """Sends DescribeProducers for the partitions, and returns the results that have no error."""
        topics = [
            DescribeProducersRequest.TopicRequest(name=topic, partition_indexes=[each.partition for each in of_topic])
            for topic, of_topic in group_by(names, lambda name: name.topic).items()
        ]
        request = DescribeProducersRequest(topics=topics)
        set_tag(request, Tag.CERTAIN_SEQUENCES)
        try:
            response = await connection.send(request)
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
        return {name: result for name, result in results.items() if not result.error_code}
