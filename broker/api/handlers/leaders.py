"""Leader hints for clients that sent a request to the wrong broker (KIP-951).

`Leaders` collects the partition leaders that one response names, so that each endpoint is listed once.
"""

from __future__ import annotations

from collections.abc import Iterator
from typing import Final

from broker.api.handlers import cluster_view
from broker.api.handlers.context import RequestContext
from broker.metadata.registrations import Endpoint
from protocol.errors import ErrorCode
from protocol.messages.produce import ProduceResponse

PRODUCE_LEADERS_VERSION: Final = 10
DISK_FULL_MESSAGE: Final = "The disk of the partition's leader is full."
_NOT_LEADER: Final = int(ErrorCode.NOT_LEADER_OR_FOLLOWER)


class Leaders:
    __slots__ = ("_context", "_named")

    def __init__(self, context: RequestContext) -> None:
        self._context = context
        self._named: dict[int, None] | None = None

    def of(self, topic: str, partition: int) -> tuple[int, int]:
        """Returns the leader's id and epoch as the metadata has them, or (-1, -1) if the partition is unknown."""
        found = self._context.node.metadata.image.topics.by_name.get(topic)
        registration = None if found is None else found.partitions.get(partition)
        if registration is None:
            return -1, -1
        if self._named is None:
            self._named = {}
        self._named[registration.leader] = None
        return registration.leader, registration.leader_epoch

    def endpoints(self) -> Iterator[tuple[int, Endpoint, str | None]]:
        """Yields (broker id, endpoint, rack) for each partition leader that earlier calls of `Leaders.of` have
        returned.

        The endpoint is the one for the client's listener.
        """
        if self._named is None:
            return
        image = self._context.node.metadata.image
        for broker_id in self._named:
            where = cluster_view.endpoint(image, broker_id, self._context.listener_name)
            if where is not None:
                yield broker_id, where, image.cluster.brokers[broker_id].rack


def name_leaders(response: ProduceResponse, context: RequestContext) -> ProduceResponse:
    """Adds details to the errors in a Produce response, and returns the response.

    A partition with NOT_LEADER_OR_FOLLOWER gets its current leader. A partition with KAFKA_STORAGE_ERROR gets an error
    message if its disk is full.
    """
    leaders = None
    for topic in response.responses:
        for each in topic.partition_responses:
            if not each.error_code:
                continue
            name = topic.name or context.node.metadata.topic_name(topic.topic_id) or ""
            if each.error_code == ErrorCode.KAFKA_STORAGE_ERROR:
                replica = context.node.replicas.find(name, each.index)
                if replica is not None and replica.log.space.is_full:
                    each.error_message = DISK_FULL_MESSAGE
            elif each.error_code == _NOT_LEADER and context.api_version >= PRODUCE_LEADERS_VERSION:
                leaders = leaders or Leaders(context)
                leader_id, leader_epoch = leaders.of(name, each.index)
                each.current_leader = ProduceResponse.LeaderIdAndEpoch(leader_id=leader_id, leader_epoch=leader_epoch)
    if leaders is not None:
        response.node_endpoints = [
            ProduceResponse.NodeEndpoint(node_id=node_id, host=where.host, port=where.port, rack=rack)
            for node_id, where, rack in leaders.endpoints()
        ]
    return response
