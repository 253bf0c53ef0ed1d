"""The lag of a group, including partitions without commits."""

from __future__ import annotations

import json
from collections.abc import Iterator

import pytest

from client.addresses import Address
from client.client import Client
from client.errors import RefusedError
from client.groups import committed, delete_group, describe_group
from client.lag import describe_full_lag, describe_lag
from client.transactions import describe_transaction
from commands.client.main import main
from protocol.errors import ErrorCode
from protocol.ids import TopicPartition
from protocol.messages.consumer_protocol import ConsumerProtocolAssignment, ConsumerProtocolSubscription
from protocol.messages.describe_groups import DescribeGroupsRequest, DescribeGroupsResponse
from protocol.messages.find_coordinator import FindCoordinatorRequest, FindCoordinatorResponse
from protocol.messages.list_groups import ListGroupsRequest, ListGroupsResponse
from protocol.messages.list_offsets import ListOffsetsRequest, ListOffsetsResponse
from protocol.messages.metadata import MetadataRequest, MetadataResponse
from protocol.messages.offset_fetch import OffsetFetchRequest, OffsetFetchResponse
from protocol.schema import Message
from protocol.versioned import encode_versioned
from tests.unit.client.scripted_broker import ScriptedBroker

LIST_OFFSETS, METADATA, OFFSET_FETCH, FIND_COORDINATOR, DESCRIBE_GROUPS, LIST_GROUPS = 2, 3, 9, 10, 15, 16
APIS = {LIST_OFFSETS: 5, METADATA: 9, OFFSET_FETCH: 7, FIND_COORDINATOR: 3, DESCRIBE_GROUPS: 5, LIST_GROUPS: 4}
LATEST = -1


class Cluster:
    """A broker with topics, whose partitions are (start, end), and a group."""

    def __init__(
        self,
        topics: dict[str, list[tuple[int, int]]],
        positions: dict[TopicPartition, int],
        subscribed: list[str] | None = None,
        assigned: dict[str, list[int]] | None = None,
    ) -> None:
        self.topics = {"__consumer_offsets": [(0, 9)], **topics}
        self.positions = positions
        self.subscribed = subscribed
        self.assigned = assigned or {}
        self.broker = ScriptedBroker(APIS, self.answer)

    def answer(self, request: Message) -> Message:
        match request:
            case MetadataRequest():
                return self._metadata(request)
            case FindCoordinatorRequest():
                return FindCoordinatorResponse(node_id=1, host="127.0.0.1", port=self.broker.port)
            case ListGroupsRequest():
                listed = ListGroupsResponse.ListedGroup(group_id="g", protocol_type="consumer", group_state="Stable")
                return ListGroupsResponse(groups=[listed])
            case DescribeGroupsRequest():
                return DescribeGroupsResponse(groups=[self._group()])
            case OffsetFetchRequest():
                return self._positions()
            case ListOffsetsRequest():
                return self._offsets(request)
        raise AssertionError(request)

    def _metadata(self, request: MetadataRequest) -> MetadataResponse:
        make = MetadataResponse.MetadataResponseTopic
        return MetadataResponse(
            brokers=[MetadataResponse.MetadataResponseBroker(node_id=1, host="127.0.0.1", port=self.broker.port)],
            controller_id=1,
            topics=[
                make(
                    name=each.name,
                    error_code=0 if each.name in self.topics else 3,
                    partitions=[
                        MetadataResponse.MetadataResponsePartition(partition_index=number, leader_id=1)
                        for number in range(len(self.topics.get(each.name or "", ())))
                    ],
                )
                for each in request.topics or []
            ],
        )

    def _group(self) -> DescribeGroupsResponse.DescribedGroup:
        if self.subscribed is None:
            return DescribeGroupsResponse.DescribedGroup(group_id="g", group_state="Empty", protocol_type="consumer")
        make = ConsumerProtocolAssignment.TopicPartition
        given = [make(topic=topic, partitions=numbers) for topic, numbers in self.assigned.items()]
        member = DescribeGroupsResponse.DescribedGroupMember(
            member_id="m",
            member_metadata=encode_versioned(ConsumerProtocolSubscription(topics=self.subscribed), 0),
            member_assignment=encode_versioned(ConsumerProtocolAssignment(assigned_partitions=given), 0),
        )
        return DescribeGroupsResponse.DescribedGroup(
            group_id="g", group_state="Stable", protocol_type="consumer", members=[member]
        )

    def _positions(self) -> OffsetFetchResponse:
        make = OffsetFetchResponse.OffsetFetchResponseTopic
        return OffsetFetchResponse(
            topics=[
                make(
                    name=partition.topic,
                    partitions=[
                        OffsetFetchResponse.OffsetFetchResponsePartition(
                            partition_index=partition.partition, committed_offset=offset
                        )
                    ],
                )
                for partition, offset in self.positions.items()
            ]
        )

    def _offsets(self, request: ListOffsetsRequest) -> ListOffsetsResponse:
        make = ListOffsetsResponse.ListOffsetsPartitionResponse
        return ListOffsetsResponse(
            topics=[
                ListOffsetsResponse.ListOffsetsTopicResponse(
                    name=topic.name,
                    partitions=[
                        make(
                            partition_index=each.partition_index,
                            offset=self.topics[topic.name][each.partition_index][each.timestamp == LATEST],
                        )
                        for each in topic.partitions
                    ],
                )
                for topic in request.topics
            ]
        )


@pytest.fixture
def left() -> Iterator[Cluster]:
    """The group has ended. Of four partitions it has committed two, and one has no records."""
    partitions = [(0, 10), (0, 10), (4, 10), (5, 5)]
    cluster = Cluster({"t": partitions}, {TopicPartition("t", 0): 7, TopicPartition("t", 1): 10})
    with cluster.broker.running():
        yield cluster


def test_partitions_without_an_offset_are_listed_with_unknown_lag(left: Cluster) -> None:
    with Client([Address("127.0.0.1", left.broker.port)]) as client:
        group = describe_group(client, "g")
        reach = describe_full_lag(client, group)
        assert [(each.partition.partition, each.lag) for each in reach] == [(0, 3), (1, 0), (2, None), (3, 0)]
        # Kafka's command shows no more than these.
        assert [each.partition.partition for each in describe_lag(client, group)] == [0, 1]


def test_topics_that_were_asked_for_count_before_anybody_has_been_given_them() -> None:
    topics = {"given": [(0, 1), (0, 0)], "new": [(0, 8)]}
    cluster = Cluster(topics, {}, subscribed=["given", "new", "no such"], assigned={"given": [0, 1]})
    with cluster.broker.running(), Client([Address("127.0.0.1", cluster.broker.port)]) as client:
        reach = describe_full_lag(client, describe_group(client, "g"))
    found = {str(each.partition): (each.lag, each.member is not None) for each in reach}
    assert found == {"given-0": (None, True), "given-1": (0, True), "new-0": (None, False)}


def test_a_sum_that_lacks_something_says_so(left: Cluster, capsys: pytest.CaptureFixture[str]) -> None:
    describe = ["group", "describe", "g", "-b", f"127.0.0.1:{left.broker.port}"]
    assert main([*describe, "--table"]) == 0
    assert "at least 3; not known in 1 partition\n" in capsys.readouterr().out
    assert main([*describe, "--json"]) == 0
    told = json.loads(capsys.readouterr().out)
    assert (told["lag"], told["lag_is_whole"], len(told["partitions"])) == (3, False, 4)
    left.positions[TopicPartition("t", 2)] = 10
    assert main([*describe, "--table"]) == 0
    assert "lag          3\n" in capsys.readouterr().out


def test_looking_up_a_group_does_not_create_the_offsets_topic() -> None:
    cluster = Cluster({"t": [(0, 1)]}, {})
    del cluster.topics["__consumer_offsets"]
    with cluster.broker.running(), Client([Address("127.0.0.1", cluster.broker.port)]) as client:
        for ask in (describe_group, delete_group):
            with pytest.raises(RefusedError) as refusal:
                ask(client, "g")
            assert refusal.value.code == ErrorCode.GROUP_ID_NOT_FOUND
        assert committed(client, "g") == {}
        with pytest.raises(RefusedError) as refusal:
            describe_transaction(client, "x")
        assert refusal.value.code == ErrorCode.TRANSACTIONAL_ID_NOT_FOUND
        assert not any(isinstance(each, FindCoordinatorRequest) for each in cluster.broker.seen)
        assert client.coordinator("g", is_new=True).id == 1
