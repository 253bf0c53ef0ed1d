"""A member of a share group that sends hand-built requests to a node whose group coordinator the test simulates."""

from __future__ import annotations

from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from typing import Any, Final

from broker.coordinator.share_state.values import Initialize, SharePartitionKey
from protocol.errors import ErrorCode
from protocol.features import SHARE_VERSION
from protocol.ids import Uuid
from protocol.messages.share_acknowledge import ShareAcknowledgeRequest, ShareAcknowledgeResponse
from protocol.messages.share_fetch import ShareFetchRequest, ShareFetchResponse
from protocol.metadata.configs import ConfigRecord, FeatureLevelRecord
from tests.support.wire import WireClient
from tests.unit.broker.mini_node import MiniNode, connected

GROUP: Final = "workers"
PROPERTIES: Final = {"share.coordinator.state.topic.num.partitions": "1"}


def setting(name: str, value: str) -> ConfigRecord:
    return ConfigRecord(resource_type=32, resource_name=GROUP, name=name, value=value)


KNOWN: Final = (FeatureLevelRecord(name=SHARE_VERSION, feature_level=2), setting("share.auto.offset.reset", "earliest"))


def key_of(node: MiniNode, topic: str = "t", partition: int = 0) -> SharePartitionKey:
    return SharePartitionKey(GROUP, node.metadata.image.topics.by_name[topic].id, partition)


async def initialize(node: MiniNode, topic: str = "t", *, epoch: int = 1, start_offset: int = -1) -> None:
    for partition in node.metadata.image.topics.by_name[topic].partitions:
        key = key_of(node, topic, partition)
        assert (await node.services.share_persister.call(key, Initialize(epoch, start_offset))).error == ErrorCode.NONE


class Member:
    """Acknowledgements are (first offset, last offset, type), of partition 0."""

    def __init__(self, client: WireClient, name: str, topic_id: Uuid, partitions: int) -> None:
        self.client = client
        self.name = name
        self.topic_id = topic_id
        self.partitions = partitions
        self.epoch = 0

    def _head(self, fields: dict[str, Any]) -> dict[str, Any]:
        self.epoch += 1
        return {"group_id": GROUP, "member_id": self.name, "share_session_epoch": self.epoch - 1, **fields}

    def send_fetch(self, *acks: tuple[int, int, int], **fields: Any) -> None:
        partitions = [ShareFetchRequest.FetchPartition(partition_index=each) for each in range(self.partitions)]
        partitions[0].acknowledgement_batches = _batches(ShareFetchRequest, acks)
        topics = [ShareFetchRequest.FetchTopic(topic_id=self.topic_id, partitions=partitions)]
        usual = {"max_wait_ms": 60_000, "min_bytes": 1, "max_records": 500, "batch_size": 500, "topics": topics}
        self.client.send(ShareFetchRequest(**self._head(usual | fields)), 2)

    async def answer(self) -> ShareFetchResponse:
        return await self.client.receive(ShareFetchResponse, 2)

    async def fetch(self, *acks: tuple[int, int, int], **fields: Any) -> ShareFetchResponse:
        self.send_fetch(*acks, **fields)
        return await self.answer()

    async def acquire(self, *acks: tuple[int, int, int], **fields: Any) -> list[tuple[int, int, int]]:
        return acquired(await self.fetch(*acks, **fields))

    async def acknowledge(self, *acks: tuple[int, int, int], **fields: Any) -> int:
        """Returns the error code of the request or of the partition."""
        partition = ShareAcknowledgeRequest.AcknowledgePartition(
            acknowledgement_batches=_batches(ShareAcknowledgeRequest, acks)
        )
        topics = [ShareAcknowledgeRequest.AcknowledgeTopic(topic_id=self.topic_id, partitions=[partition])]
        request = ShareAcknowledgeRequest(**self._head({"topics": topics, **fields}))
        response = await self.client.ask(request, 2, ShareAcknowledgeResponse)
        return response.error_code or sum(each.error_code for topic in response.responses for each in topic.partitions)


def _batches(request: Any, acks: tuple[tuple[int, int, int], ...]) -> list[Any]:
    return [
        request.AcknowledgementBatch(first_offset=a, last_offset=b, acknowledge_types=[kind]) for a, b, kind in acks
    ]


def acquired(response: ShareFetchResponse) -> list[tuple[int, int, int]]:
    partitions = [each for topic in response.responses for each in topic.partitions]
    assert not response.error_code and not any(each.error_code or each.acknowledge_error_code for each in partitions)
    return [(r.first_offset, r.last_offset, r.delivery_count) for each in partitions for r in each.acquired_records]


@asynccontextmanager
async def member_of(node: MiniNode, name: str, topic: str = "t") -> AsyncIterator[Member]:
    found = node.metadata.image.topics.by_name[topic]
    async with connected(node) as client:
        yield Member(client, name, found.id, len(found.partitions))
