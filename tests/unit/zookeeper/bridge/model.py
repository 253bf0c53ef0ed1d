"""A cluster as the bridge sees it, which carries out requests at once, and a tool that knows only ZooKeeper.

The tool writes the same znodes as Kafka's own tools."""

from __future__ import annotations

import json
from collections.abc import Callable, Mapping, Sequence
from typing import Any

from client.addresses import Address
from client.client import Client, ClusterMetadata, Node
from client.errors import UnreachableError
from protocol.errors import ErrorCode
from protocol.ids import METADATA_TOPIC_NAME, TopicPartition, Uuid
from protocol.messages.alter_client_quotas import AlterClientQuotasRequest, AlterClientQuotasResponse
from protocol.messages.alter_partition_reassignments import (
    AlterPartitionReassignmentsRequest,
    AlterPartitionReassignmentsResponse,
)
from protocol.messages.create_partitions import CreatePartitionsRequest, CreatePartitionsResponse
from protocol.messages.create_topics import CreateTopicsRequest, CreateTopicsResponse
from protocol.messages.delete_topics import DeleteTopicsRequest, DeleteTopicsResponse
from protocol.messages.describe_client_quotas import DescribeClientQuotasRequest, DescribeClientQuotasResponse
from protocol.messages.describe_configs import DescribeConfigsRequest, DescribeConfigsResponse
from protocol.messages.describe_quorum import DescribeQuorumRequest, DescribeQuorumResponse
from protocol.messages.elect_leaders import ElectLeadersRequest, ElectLeadersResponse
from protocol.messages.incremental_alter_configs import IncrementalAlterConfigsRequest, IncrementalAlterConfigsResponse
from protocol.messages.list_partition_reassignments import (
    ListPartitionReassignmentsRequest,
    ListPartitionReassignmentsResponse,
)
from protocol.messages.metadata import MetadataRequest, MetadataResponse
from protocol.schema import Message
from tests.support.zookeeper_in_memory import MemoryZooKeeper

TOPIC, DELETE = 2, 1
DYNAMIC_SOURCES = {"2": 1, "4": 2, "4/": 3}
CLUSTER_ID = "cluster-of-the-model"


class ModelTopic:
    def __init__(self, topic_id: Uuid, replicas: Sequence[Sequence[int]]) -> None:
        self.id = topic_id
        self.replicas = [list(each) for each in replicas]
        self.leaders = [each[0] for each in replicas]
        self.epochs = [0 for _ in replicas]


class ModelCluster(Client):
    """Stands for a client, and for the cluster that it asks."""

    def __init__(self, brokers: int = 3) -> None:
        super().__init__([])
        self.brokers = {number: Node(number, Address("host", 9000 + number)) for number in range(1, brokers + 1)}
        self.topics: dict[str, ModelTopic] = {}
        self.configs: dict[tuple[int, str], dict[str, str]] = {}
        self.quotas: dict[frozenset[tuple[str, str | None]], dict[str, float]] = {}
        self.moves: dict[TopicPartition, list[int]] = {}
        self.asked: list[Message] = []
        """Requests that change something."""
        self.is_away = False
        self._ids = 0

    # ---- users' actions

    def create(self, name: str, replicas: Sequence[Sequence[int]]) -> ModelTopic:
        self._ids += 1
        topic = self.topics[name] = ModelTopic(Uuid(self._ids.to_bytes(16, "big")), replicas)
        return topic

    def delete(self, name: str) -> None:
        del self.topics[name]
        self.configs.pop((TOPIC, name), None)
        self.moves = {each: replicas for each, replicas in self.moves.items() if each.topic != name}

    def finish_moves(self) -> None:
        """Completes all replica moves in progress."""
        for (name, number), replicas in self.moves.items():
            self.topics[name].replicas[number] = replicas
            self.elect(name, number)
        self.moves.clear()

    def elect(self, name: str, number: int, leader: int | None = None) -> None:
        topic = self.topics[name]
        wanted = topic.replicas[number][0] if leader is None else leader
        if topic.leaders[number] != wanted:
            topic.leaders[number] = wanted
            topic.epochs[number] += 1

    # ---- as a client

    def retry[T](self, attempt: Callable[[], T]) -> T:
        return attempt()

    def view(self) -> ClusterMetadata:
        if self.is_away:
            raise UnreachableError("nobody is there")
        return ClusterMetadata(CLUSTER_ID, 1, self.brokers)

    def ask(self, request: Message, response_type: type[Any], to: int = 0, **_: object) -> Any:
        self.view()
        response = getattr(self, f"_{type(request).__name__.removesuffix('Request')}")(request)
        assert isinstance(response, response_type)
        return response

    def _DescribeQuorum(self, request: DescribeQuorumRequest) -> DescribeQuorumResponse:
        partition = DescribeQuorumResponse.PartitionData(leader_id=100)
        topic = DescribeQuorumResponse.TopicData(topic_name=METADATA_TOPIC_NAME, partitions=[partition])
        return DescribeQuorumResponse(topics=[topic])

    def _Metadata(self, request: MetadataRequest) -> MetadataResponse:
        make = MetadataResponse.MetadataResponsePartition
        return MetadataResponse(
            cluster_id=CLUSTER_ID,
            brokers=[
                MetadataResponse.MetadataResponseBroker(node_id=each.id, host=each.address.host, port=each.address.port)
                for each in self.brokers.values()
            ],
            topics=[
                MetadataResponse.MetadataResponseTopic(
                    name=name,
                    topic_id=topic.id,
                    partitions=[
                        make(
                            partition_index=number,
                            leader_id=topic.leaders[number],
                            leader_epoch=topic.epochs[number],
                            replica_nodes=[*replicas],
                            isr_nodes=[*replicas],
                        )
                        for number, replicas in enumerate(topic.replicas)
                    ],
                )
                for name, topic in self.topics.items()
            ],
        )

    def _ListPartitionReassignments(
        self, request: ListPartitionReassignmentsRequest
    ) -> ListPartitionReassignmentsResponse:
        make = ListPartitionReassignmentsResponse.OngoingPartitionReassignment
        return ListPartitionReassignmentsResponse(
            topics=[
                ListPartitionReassignmentsResponse.OngoingTopicReassignment(
                    name=name, partitions=[make(partition_index=number, adding_replicas=replicas)]
                )
                for (name, number), replicas in self.moves.items()
            ]
        )

    def _DescribeConfigs(self, request: DescribeConfigsRequest) -> DescribeConfigsResponse:
        results = []
        for each in request.resources:
            config = self.configs.get((each.resource_type, each.resource_name), {})
            source = 1 if each.resource_type == TOPIC else 2 if each.resource_name else 3
            entries = [
                DescribeConfigsResponse.DescribeConfigsResourceResult(name=name, value=value, config_source=source)
                for name, value in [*config.items(), ("password", None)]
            ]
            results.append(
                DescribeConfigsResponse.DescribeConfigsResult(
                    resource_type=each.resource_type, resource_name=each.resource_name, configs=entries
                )
            )
        return DescribeConfigsResponse(results=results)

    def _DescribeClientQuotas(self, request: DescribeClientQuotasRequest) -> DescribeClientQuotasResponse:
        response = DescribeClientQuotasResponse
        return response(
            entries=[
                response.EntryData(
                    entity=[response.EntityData(entity_type=kind, entity_name=name) for kind, name in entity],
                    values=[response.ValueData(key=key, value=value) for key, value in quotas.items()],
                )
                for entity, quotas in self.quotas.items()
                if quotas
            ]
        )

    def _CreateTopics(self, request: CreateTopicsRequest) -> CreateTopicsResponse:
        self.asked.append(request)
        (topic,) = request.topics
        replicas = [each.broker_ids for each in topic.assignments]
        result = CreateTopicsResponse.CreatableTopicResult(name=topic.name)
        if topic.name in self.topics:
            result.error_code = ErrorCode.TOPIC_ALREADY_EXISTS
        elif not {broker for each in replicas for broker in each} <= self.brokers.keys():
            result.error_code = ErrorCode.INVALID_REPLICA_ASSIGNMENT
        else:
            self.create(topic.name, replicas)
            self.configs[TOPIC, topic.name] = {each.name: each.value or "" for each in topic.configs}
        return CreateTopicsResponse(topics=[result])

    def _CreatePartitions(self, request: CreatePartitionsRequest) -> CreatePartitionsResponse:
        self.asked.append(request)
        (wanted,) = request.topics
        result = CreatePartitionsResponse.CreatePartitionsTopicResult(name=wanted.name)
        topic = self.topics.get(wanted.name)
        new = [each.broker_ids for each in wanted.assignments or []]
        if topic is None:
            result.error_code = ErrorCode.UNKNOWN_TOPIC_OR_PARTITION
        elif len(topic.replicas) + len(new) != wanted.count:
            result.error_code = ErrorCode.INVALID_PARTITIONS
        else:
            topic.replicas += new
            topic.leaders += [each[0] for each in new]
            topic.epochs += [0 for _ in new]
        return CreatePartitionsResponse(results=[result])

    def _DeleteTopics(self, request: DeleteTopicsRequest) -> DeleteTopicsResponse:
        self.asked.append(request)
        (wanted,) = request.topics
        result = DeleteTopicsResponse.DeletableTopicResult(topic_id=wanted.topic_id)
        name = next((name for name, topic in self.topics.items() if topic.id == wanted.topic_id), None)
        if name is None:
            result.error_code = ErrorCode.UNKNOWN_TOPIC_ID
        else:
            self.delete(name)
        return DeleteTopicsResponse(responses=[result])

    def _AlterPartitionReassignments(
        self, request: AlterPartitionReassignmentsRequest
    ) -> AlterPartitionReassignmentsResponse:
        self.asked.append(request)
        response = AlterPartitionReassignmentsResponse
        results = []
        for topic in request.topics:
            for each in topic.partitions:
                assert each.replicas is not None
                is_sound = topic.name in self.topics and {*each.replicas} <= self.brokers.keys()
                if is_sound:
                    self.moves[TopicPartition(topic.name, each.partition_index)] = each.replicas
                code = ErrorCode.NONE if is_sound else ErrorCode.INVALID_REPLICA_ASSIGNMENT
                part = response.ReassignablePartitionResponse(partition_index=each.partition_index, error_code=code)
                results.append(response.ReassignableTopicResponse(name=topic.name, partitions=[part]))
        return response(responses=results)

    def _ElectLeaders(self, request: ElectLeadersRequest) -> ElectLeadersResponse:
        self.asked.append(request)
        for topic in request.topic_partitions or ():
            for number in topic.partitions if topic.topic in self.topics else ():
                self.elect(topic.topic, number)
        return ElectLeadersResponse()

    def _IncrementalAlterConfigs(self, request: IncrementalAlterConfigsRequest) -> IncrementalAlterConfigsResponse:
        self.asked.append(request)
        (resource,) = request.resources
        result = IncrementalAlterConfigsResponse.AlterConfigsResourceResponse()
        if any(each.value == "invalid" for each in resource.configs):
            result.error_code = ErrorCode.INVALID_CONFIG
        else:
            config = self.configs.setdefault((resource.resource_type, resource.resource_name), {})
            for each in resource.configs:
                if each.config_operation == DELETE:
                    config.pop(each.name, None)
                else:
                    config[each.name] = each.value or ""
        return IncrementalAlterConfigsResponse(responses=[result])

    def _AlterClientQuotas(self, request: AlterClientQuotasRequest) -> AlterClientQuotasResponse:
        self.asked.append(request)
        (entry,) = request.entries
        quotas = self.quotas.setdefault(frozenset((each.entity_type, each.entity_name) for each in entry.entity), {})
        for each in entry.ops:
            if each.remove:
                quotas.pop(each.key, None)
            else:
                quotas[each.key] = each.value
        return AlterClientQuotasResponse()


class Tool:
    """Kafka's tools with --zookeeper: each call is one command."""

    def __init__(self, server: MemoryZooKeeper) -> None:
        self._client = server.client()
        self._notes = 0

    def read(self, path: str) -> Any:
        data = self._client.get(path)[0]
        return json.loads(data) if data else None

    def exists(self, path: str) -> bool:
        return self._client.exists(path) is not None

    def names(self, path: str) -> list[str]:
        return sorted(self._client.get_children(path))

    def write(self, path: str, value: object) -> None:
        data = json.dumps(value).encode()
        if self.exists(path):
            self._client.set(path, data)
        else:
            self._client.create(path, data)

    def create_topic(
        self, name: str, replicas: Sequence[Sequence[int]], config: Mapping[str, str] | None = None
    ) -> None:
        self.write(f"/config/topics/{name}", {"version": 1, "config": dict(config or {})})
        self.write(f"/brokers/topics/{name}", {"version": 1, "partitions": dict(enumerate(replicas))})

    def add_partitions(self, name: str, replicas: Sequence[Sequence[int]]) -> None:
        there = self.read(f"/brokers/topics/{name}")
        for each in replicas:
            there["partitions"][str(len(there["partitions"]))] = list(each)
        self.write(f"/brokers/topics/{name}", there)

    def delete_topic(self, name: str) -> None:
        self._client.create(f"/admin/delete_topics/{name}")

    def alter(self, entity: str, changes: Mapping[str, str], deletions: Sequence[str] = ()) -> None:
        path = f"/config/{entity}"
        config = dict(self.read(path)["config"]) if self.exists(path) else {}
        for key in deletions:
            config.pop(key, None)
        self.write(path, {"version": 1, "config": {**config, **changes}})
        self._notes += 1
        self.write(f"/config/changes/config_change_{self._notes}", {"version": 2, "entity_path": entity})

    def reassign(self, replicas: Mapping[tuple[str, int], Sequence[int]]) -> None:
        partitions = [
            {"topic": name, "partition": number, "replicas": list(each)} for (name, number), each in replicas.items()
        ]
        self._client.create("/admin/reassign_partitions", json.dumps({"version": 1, "partitions": partitions}).encode())

    def elect(self, *partitions: tuple[str, int]) -> None:
        wanted = [{"topic": name, "partition": number} for name, number in partitions]
        self._client.create(
            "/admin/preferred_replica_election", json.dumps({"version": 1, "partitions": wanted}).encode()
        )
