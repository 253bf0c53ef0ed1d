"""Asks the leaders for the start and end offsets of partitions, for example to compute a share group's lag.

Counterpart: NetworkPartitionMetadataClient.
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Iterable
from typing import TYPE_CHECKING, Final

from broker.environment.time_slicing import group_by
from broker.metadata.image import MetadataImage
from broker.metadata.registrations import Endpoint
from broker.network.broker_links import BrokerConnections
from broker.replication.replica_manager import ReplicaManager
from protocol.constants import CONSUMER_ID, EARLIEST, LATEST
from protocol.errors import ApiError, ErrorCode
from protocol.ids import TopicPartition, by_topic
from protocol.schema import UnsupportedVersionError

if TYPE_CHECKING:
    from broker.network.peer import Peer
    from storage.log import Log

TIMEOUT_S: Final = 5.0


class EndOffsets:
    def __init__(
        self,
        node_id: int,
        replicas: ReplicaManager,
        image: Callable[[], MetadataImage],
        endpoint_of: Callable[[int], Endpoint | None],
        connect: Callable[[Endpoint], Peer],
    ) -> None:
        """Creates a client for offset lookups. `endpoint_of` returns a broker's endpoint, or None if the broker is
        down.
        """
        self._node_id = node_id
        self._replicas = replicas
        self._image = image
        self.connections = BrokerConnections(endpoint_of, connect)
        self._tasks: set[asyncio.Task[dict[TopicPartition, int]]] = set()

    async def of(
        self, partitions: Iterable[TopicPartition], timestamp: int = LATEST, *, is_read_committed: bool = False
    ) -> dict[TopicPartition, int]:
        """Returns each partition's end offset, or its start offset if `timestamp` is EARLIEST.
        Partitions whose leader does not respond are left out.
        """
        by_leader = group_by(partitions, self._leader_of)
        found = self._here(by_leader.pop(self._node_id, ()), timestamp, is_read_committed)
        requests = (self._ask(leader, each, timestamp, is_read_committed) for leader, each in by_leader.items())
        for some in await asyncio.gather(*requests):
            found |= some
        return found

    def find_local_logs(self, name: str, numbers: Iterable[int]) -> dict[int, Log]:
        """Returns the logs of a topic's partitions, by partition number.

        A partition is included only if it is in `numbers` and this broker leads it.
        """
        topic, replicas = self._image().topics.by_name.get(name), self._replicas.by_name
        partitions = {} if topic is None else topic.partitions
        return {
            each: replica.log
            for each in numbers
            if each in partitions
            and partitions[each].leader == self._node_id
            and (replica := replicas.get((name, each)))
        }

    def find_empty(self, partitions: Iterable[TopicPartition]) -> asyncio.Future[dict[TopicPartition, int]]:
        """Finds out which of the partitions are empty.

        The future's result maps each partition that is known to be empty to its start offset.
        """
        task = asyncio.create_task(self._find_empty(partitions))
        self._tasks.add(task)
        task.add_done_callback(self._tasks.discard)
        return task

    async def _find_empty(self, partitions: Iterable[TopicPartition]) -> dict[TopicPartition, int]:
        starts = await self.of(partitions, EARLIEST)
        ends = await self.of(starts)
        for partition in ends:
            # A new leader's high watermark may be behind. Other leaders refuse ListOffsets meanwhile.
            if (replica := self._replicas.find(*partition)) is not None and replica.state.is_leader:
                ends[partition] = replica.log.log_end_offset
        return {partition: end for partition, end in ends.items() if end == starts[partition]}

    def _leader_of(self, partition: TopicPartition) -> int:
        topic = self._image().topics.by_name.get(partition.topic)
        return (
            -1
            if topic is None or partition.partition not in topic.partitions
            else topic.partitions[partition.partition].leader
        )

    def _here(
        self, partitions: Iterable[TopicPartition], timestamp: int, is_read_committed: bool
    ) -> dict[TopicPartition, int]:
        found = {}
        for partition in partitions:
            try:
                log = self._replicas.replica(*partition).log
            except ApiError:
                continue
            end = log.last_stable_offset if is_read_committed else log.high_watermark
            found[partition] = end if timestamp == LATEST else log.log_start_offset
        return found

    async def _ask(
        self, leader: int, partitions: list[TopicPartition], timestamp: int, is_read_committed: bool
    ) -> dict[TopicPartition, int]:
        # a single node never needs it
        from protocol.messages.list_offsets import ListOffsetsRequest, ListOffsetsResponse

        topics = [
            ListOffsetsRequest.ListOffsetsTopic(
                name=name,
                partitions=[
                    ListOffsetsRequest.ListOffsetsPartition(partition_index=each, timestamp=timestamp)
                    for each in indexes
                ],
            )
            for name, indexes in by_topic(partitions).items()
        ]
        try:
            request = ListOffsetsRequest(replica_id=CONSUMER_ID, isolation_level=int(is_read_committed), topics=topics)
            response = await self.connections.to(leader).send(request, timeout_s=TIMEOUT_S)
        except ApiError, OSError, UnsupportedVersionError:
            return {}
        assert isinstance(response, ListOffsetsResponse)
        return {
            TopicPartition(topic.name, each.partition_index): each.offset
            for topic in response.topics
            for each in topic.partitions
            if each.error_code == ErrorCode.NONE
        }

    def close(self) -> None:
        for task in self._tasks:
            task.cancel()
        self.connections.close()
