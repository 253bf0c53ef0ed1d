"""The requests that the collector sends to a cluster, and how it interprets the responses."""

from __future__ import annotations

import pytest

from admin.diagnosis.collector import SnapshotCollector
from client.addresses import Address
from client.settings import Settings
from protocol.messages.describe_topic_partitions import DescribeTopicPartitionsRequest, DescribeTopicPartitionsResponse
from protocol.messages.metadata import MetadataRequest, MetadataResponse
from protocol.schema import Message
from tests.unit.client.scripted_broker import ScriptedBroker

METADATA, DESCRIBE_TOPIC_PARTITIONS = 3, 75
Described = DescribeTopicPartitionsResponse.DescribeTopicPartitionsResponsePartition


@pytest.mark.parametrize(
    ("elr", "last_known", "heirs"), [([3], [2], [3]), ([], [2], [2]), ([], [], [2, 3])], ids=["elr", "last", "neither"]
)
def test_eligible_leaders_are_requested_when_the_isr_is_empty(
    elr: list[int], last_known: list[int], heirs: list[int]
) -> None:
    def answer(request: Message) -> Message | None:
        if isinstance(request, MetadataRequest):
            part = MetadataResponse.MetadataResponsePartition(
                partition_index=0, leader_id=-1, replica_nodes=[2, 3], isr_nodes=[]
            )
            return MetadataResponse(
                brokers=[MetadataResponse.MetadataResponseBroker(node_id=1, host="127.0.0.1", port=broker.port)],
                topics=[MetadataResponse.MetadataResponseTopic(name="two", partitions=[part])],
            )
        assert isinstance(request, DescribeTopicPartitionsRequest)
        described = Described(
            leader_id=-1, replica_nodes=[2, 3], isr_nodes=[], eligible_leader_replicas=elr, last_known_elr=last_known
        )
        topic = DescribeTopicPartitionsResponse.DescribeTopicPartitionsResponseTopic(name="two", partitions=[described])
        return DescribeTopicPartitionsResponse(topics=[topic])

    broker = ScriptedBroker({METADATA: 9, DESCRIBE_TOPIC_PARTITIONS: 0}, answer)
    with broker.running():
        snapshot = SnapshotCollector([Address("127.0.0.1", broker.port)], Settings()).run()
    assert snapshot.topics[0].partitions[0].heirs == heirs
