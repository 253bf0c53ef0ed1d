"""Every request of every version, on every listener: whole, and with each part of it null, empty or unknown in turn.

A new API needs a row in REQUESTS; the rest follows from its schema.
"""

from __future__ import annotations

import copy
from collections.abc import Callable, Iterator
from functools import cached_property
from typing import Any

import pytest

from tests.kafka.conformance.brokers import Pair
from tests.kafka.conformance.cases import ALL, Case, Cases
from tests.kafka.conformance.client import Client
from tests.kafka.conformance.error_codes import FATAL
from tests.kafka.conformance.groups import MEMBER_ID_REQUIRED, alone, values_of_join
from tests.kafka.conformance.inventory import EMPTY, NULL, UNKNOWN_ID, UNKNOWN_INDEX, UNKNOWN_NAME, possible
from tests.kafka.conformance.records import batch, fill
from tests.kafka.conformance.share_members import ACCEPT, Member, Queue
from tests.kafka.conformance.table import APIS_SERVED, listeners_of
from tests.kafka.conformance.test_raft_voters import NOBODY, SOME_ID, UNREACHABLE, quorum_of
from tests.kafka.conformance.transactions import partitions_to_add, producer, transaction
from tests.support.waiting import wait_until

pytestmark = pytest.mark.extended

cases = Cases()

Values = dict[str, Any]
TOPIC, BROKER, METADATA_VERSION, LEVEL = 2, 4, "metadata.version", 33


class CaseResources:
    """The resources for one case's requests: a topic, a group member, and unused names."""

    def __init__(self, client: Client, version: int, *, at_controller: bool = False) -> None:
        self.client = client
        self.version = version
        self.at_controller = at_controller
        self._count = 0

    def new_name(self) -> str:
        self._count += 1
        return f"new{self._count}"

    def new_topic(self) -> str:
        return self.client.create(self.new_name())[0]

    def new_offsets(self) -> Values:
        """Commits offsets of a new group for the topic, and returns them in the format of OffsetDelete."""
        group = self.client.name(self.new_name())
        offset = {"partition_index": 0, "committed_offset": 5}
        topics = [{**self.topic("name", "topic_id"), "partitions": [offset]}]
        self.client.quietly("OffsetCommit", group_id=group, topics=topics)
        return {"group_id": group, "topics": [{**self.topic("name"), "partitions": [{"partition_index": 0}]}]}

    def new_member(self) -> Values:
        """Returns a new member, keyed by the field names of requests."""
        group = self.client.name(self.new_name())
        joined = alone(self.client, group, group_instance_id="me")
        generation = joined["generation_id"]
        return {
            "group_id": group,
            "member_id": joined["member_id"],
            "group_instance_id": "me",
            "generation_id": generation,
            "generation_id_or_member_epoch": generation,
        }

    @cached_property
    def _topic(self) -> Values:
        name, topic_id = self.client.create()
        return {"name": name, "topic": name, "resource_name": name, "topic_name": name, "topic_id": topic_id}

    @cached_property
    def _member(self) -> Values:
        return self.new_member()

    @cached_property
    def producer(self) -> Values:
        return producer(self.client, self.client.name("x"))

    @cached_property
    def queue(self) -> Queue:
        """Its one record is done, so any member may acknowledge it again."""
        queue = Queue(self.client)
        member = Member(queue, "first")
        fill(self.client, queue.topic, batch(b"a"))
        self.client.quietly("ShareFetch", **member.fetch_values())
        self.client.quietly("ShareAcknowledge", **member.values((0, 0, ACCEPT)))
        return queue

    def topic(self, *fields: str) -> Values:
        return _chosen(self._topic, fields)

    @cached_property
    def _known_topic(self) -> Values:
        topic = self._topic
        self.client.settle()
        return topic

    def known_topic(self, *fields: str) -> Values:
        """Apache Kafka's coordinators learn of a topic after the leader of its partitions does."""
        return _chosen(self._known_topic, fields)

    def member(self, *fields: str) -> Values:
        return _chosen(self._member, fields)


def _chosen(values: Values, names: tuple[str, ...]) -> Values:
    return {name: values[name] for name in names}


Request = Callable[[CaseResources], Values]
REQUESTS: dict[str, Request] = {}
"""A valid request for each API, with all of its fields."""


def request(api: str) -> Callable[[Request], Request]:
    def add(made: Request) -> Request:
        REQUESTS[api] = made
        return made

    return add


@request("Produce")
def produce(s: CaseResources) -> Values:
    data = [{"index": 0, "records": batch(b"a")}]
    return {"acks": -1, "timeout_ms": 10000, "topic_data": [{**s.topic("name", "topic_id"), "partition_data": data}]}


@request("Fetch")
def fetch(s: CaseResources) -> Values:
    topic = s.topic("topic", "topic_id")
    partition = {"partition": 0, "fetch_offset": 0, "partition_max_bytes": 1000}
    return {
        "cluster_id": "a-cluster",
        "max_bytes": 1000,
        "session_epoch": -1,
        "topics": [{**topic, "partitions": [partition]}],
        "forgotten_topics_data": [{**topic, "partitions": [0]}],
        "rack_id": "a-rack",
    }


@request("ListOffsets")
def list_offsets(s: CaseResources) -> Values:
    partition = {"partition_index": 0, "timestamp": -1}
    return {"replica_id": -1, "topics": [{**s.topic("name"), "partitions": [partition]}]}


@request("Metadata")
def metadata(s: CaseResources) -> Values:
    return {"topics": [s.topic("name")], "allow_auto_topic_creation": False}


@request("OffsetCommit")
def offset_commit(s: CaseResources) -> Values:
    offset = {"partition_index": 0, "committed_offset": 5, "committed_metadata": "m"}
    return {
        **s.member("group_id", "generation_id_or_member_epoch", "member_id", "group_instance_id"),
        "topics": [{**s.topic("name", "topic_id"), "partitions": [offset]}],
    }


@request("OffsetFetch")
def offset_fetch(s: CaseResources) -> Values:
    group = s.new_offsets()["group_id"]
    topic = {**s.topic("name"), "partition_indexes": [0]}
    topics = [{**topic, **s.topic("topic_id")}]
    return {
        "group_id": group,
        "topics": [topic],
        "groups": [{"group_id": group, "member_id": "me", "topics": topics}],
    }


@request("FindCoordinator")
def find_coordinator(s: CaseResources) -> Values:
    return {"key": "a-group", "key_type": 0, "coordinator_keys": ["a-group"]}


@request("JoinGroup")
def join_group(s: CaseResources) -> Values:
    values = values_of_join(s.client.name(s.new_name()), group_instance_id="me", reason="because")
    if s.version == 4:  # the only version that makes every new member rejoin, because it has no static members
        refused = s.client.quietly("JoinGroup", 4, **values)
        assert refused["error_code"] == MEMBER_ID_REQUIRED
        values["member_id"] = refused["member_id"]
    return values


@request("Heartbeat")
def heartbeat(s: CaseResources) -> Values:
    return s.member("group_id", "generation_id", "member_id", "group_instance_id")


@request("ConsumerGroupHeartbeat")
def consumer_group_heartbeat(s: CaseResources) -> Values:
    topic = s.known_topic("name", "topic_id")
    member = {
        "group_id": s.client.name(s.new_name()),
        "member_id": "me",
        "instance_id": "mine",
        "rack_id": "a-rack",
        "rebalance_timeout_ms": 30000,
        "subscribed_topic_names": [topic["name"]],
        "subscribed_topic_regex": "a-pattern",
        "server_assignor": "range",
    }
    joined = s.client.quietly("ConsumerGroupHeartbeat", **member, topic_partitions=[])
    owned = [{"topic_id": topic["topic_id"], "partitions": [0]}]
    return {**member, "member_epoch": joined["member_epoch"], "topic_partitions": owned}


@request("ConsumerGroupDescribe")
def consumer_group_describe(s: CaseResources) -> Values:
    group = consumer_group_heartbeat(s)["group_id"]
    return {"group_ids": [group], "include_authorized_operations": True}


@request("StreamsGroupHeartbeat")
def streams_group_heartbeat(s: CaseResources) -> Values:
    """A source topic is missing, so that no change of the request has a topic created under an unknown name."""
    internal = {"replication_factor": 1, "topic_configs": [{"key": "retention.ms", "value": "-1"}]}
    reader = {
        "subtopology_id": "0",
        "source_topics": [s.client.name("missing")],
        "repartition_sink_topics": [s.client.name("again")],
        "repartition_source_topics": [{"name": s.client.name("again"), "partitions": 0, **internal}],
        "state_changelog_topics": [{"name": s.client.name("changelog"), "partitions": 0, **internal}],
        "copartition_groups": [{"source_topics": [0], "repartition_source_topics": [0]}],
    }
    offsets = [{"subtopology_id": "0", "partition": 0, "offset": 5}]
    return {
        "group_id": s.client.name(s.new_name()),
        "member_id": "me",
        "instance_id": "mine",
        "rack_id": "a-rack",
        "rebalance_timeout_ms": 30000,
        "topology": {"subtopologies": [reader]},
        "active_tasks": [],
        "standby_tasks": [],
        "warmup_tasks": [],
        "process_id": "a-process",
        "client_tags": [{"key": "zone", "value": "a"}],
        "task_offsets": offsets,
        "task_end_offsets": offsets,
    }


def heartbeat_with_tasks(s: CaseResources) -> Values:
    """A member that joins cannot report tasks."""
    joining = streams_group_heartbeat(s)
    source = s.known_topic("name")["name"]
    joining["topology"] = {"subtopologies": [{"subtopology_id": "0", "source_topics": [source]}]}
    epoch = s.client.quietly("StreamsGroupHeartbeat", **joining)["member_epoch"]
    roles = "active_tasks", "standby_tasks", "warmup_tasks"
    tasks = {role: [{"subtopology_id": "0", "partitions": [0]}] for role in roles}
    return {
        **joining,
        **tasks,
        "member_epoch": epoch,
        "topology": None,
        "user_endpoint": {"host": "a-host", "port": 80},
    }


@request("StreamsGroupDescribe")
def streams_group_describe(s: CaseResources) -> Values:
    joining = streams_group_heartbeat(s)
    s.client.quietly("StreamsGroupHeartbeat", **joining)
    # Apache Kafka forgets the offsets of a group's first request.
    s.client.quietly("StreamsGroupHeartbeat", **{**joining, "member_epoch": 2, "topology": None})
    return {
        "group_ids": [joining["group_id"]],
        "include_authorized_operations": True,
        "include_topology_description": True,
    }


@request("StreamsGroupTopologyDescriptionUpdate")
def streams_group_topology_description_update(s: CaseResources) -> Values:
    node = {"name": "n", "source_topics": ["t"], "sink_topic": "u", "stores": ["s"], "successors": ["o"]}
    description = {
        "subtopologies": [{"subtopology_id": "0", "nodes": [node]}],
        "global_stores": [{"source": node, "processor": node}],
    }
    return {"group_id": s.client.name(s.new_name()), "member_id": "me", "topology_description": description}


@request("LeaveGroup")
def leave_group(s: CaseResources) -> Values:
    member = s.new_member()
    leaving = {**_chosen(member, ("member_id", "group_instance_id")), "reason": "because"}
    return {**_chosen(member, ("group_id", "member_id")), "members": [leaving]}


def _share_group(s: CaseResources) -> str:
    """Returns a new share group without members, whose offset in the topic is recorded."""
    altered = alter_share_group_offsets(s)
    s.client.quietly("AlterShareGroupOffsets", **altered)
    asked = [{"group_id": altered["group_id"], "topics": None}]
    wait_until(lambda: s.client.quietly("DescribeShareGroupOffsets", groups=asked)["groups"][0]["topics"])
    return str(altered["group_id"])


@request("ShareGroupHeartbeat")
def share_group_heartbeat(s: CaseResources) -> Values:
    topics = [s.topic("name")["name"]]
    member = {"group_id": _share_group(s), "member_id": "me", "rack_id": "a-rack", "subscribed_topic_names": topics}
    return {**member, "member_epoch": s.client.quietly("ShareGroupHeartbeat", **member)["member_epoch"]}


@request("ShareGroupDescribe")
def share_group_describe(s: CaseResources) -> Values:
    return {"group_ids": [share_group_heartbeat(s)["group_id"]], "include_authorized_operations": True}


@request("DescribeShareGroupOffsets")
def describe_share_group_offsets(s: CaseResources) -> Values:
    return {"groups": [{"group_id": _share_group(s), "topics": [{**s.topic("topic_name"), "partitions": [0]}]}]}


@request("AlterShareGroupOffsets")
def alter_share_group_offsets(s: CaseResources) -> Values:
    topics = [{**s.known_topic("topic_name"), "partitions": [{"partition_index": 0, "start_offset": 0}]}]
    return {"group_id": s.client.name(s.new_name()), "topics": topics}


@request("DeleteShareGroupOffsets")
def delete_share_group_offsets(s: CaseResources) -> Values:
    return {"group_id": _share_group(s), "topics": [s.topic("topic_name")]}


def _share_state(s: CaseResources, **values: Any) -> Values:
    topics = [{**s.topic("topic_id"), "partitions": [{"partition": 0, **values}]}]
    return {"group_id": _share_group(s), "topics": topics}


REQUESTS["InitializeShareGroupState"] = lambda s: _share_state(s, state_epoch=9, start_offset=5)
REQUESTS["WriteShareGroupState"] = lambda s: _share_state(s, state_epoch=9, state_batches=[{"last_offset": 4}])
for name in ("ReadShareGroupState", "DeleteShareGroupState", "ReadShareGroupStateSummary"):
    REQUESTS[name] = _share_state


@request("SyncGroup")
def sync_group(s: CaseResources) -> Values:
    return {
        **s.member("group_id", "generation_id", "member_id", "group_instance_id"),
        "protocol_type": "consumer",
        "protocol_name": "range",
        "assignments": [{**s.member("member_id"), "assignment": b"a"}],
    }


@request("DescribeGroups")
def describe_groups(s: CaseResources) -> Values:
    return {"groups": [s.member("group_id")["group_id"]]}


@request("ListGroups")
def list_groups(s: CaseResources) -> Values:
    s.member()
    return {"states_filter": ["Stable"], "types_filter": ["classic"]}


@request("SaslHandshake")
def sasl_handshake(s: CaseResources) -> Values:
    return {"mechanism": "PLAIN"}


@request("ApiVersions")
def api_versions(s: CaseResources) -> Values:
    return {"client_software_name": "conformance", "client_software_version": "1.0"}


@request("CreateTopics")
def create_topics(s: CaseResources) -> Values:
    topic = {
        "name": s.client.name(s.new_name()),
        "num_partitions": -1,
        "replication_factor": -1,
        "assignments": [{"partition_index": 0, "broker_ids": [1]}],
        "configs": [{"name": "retention.ms", "value": "1000"}],
    }
    return {"topics": [topic]}


@request("DeleteTopics")
def delete_topics(s: CaseResources) -> Values:
    name = s.new_topic()
    return {"topics": [{"name": name}], "topic_names": [name], "timeout_ms": 10000}


@request("DeleteRecords")
def delete_records(s: CaseResources) -> Values:
    partitions = [{"partition_index": 0, "offset": 0}]
    return {"topics": [{**s.topic("name"), "partitions": partitions}], "timeout_ms": 10000}


@request("InitProducerId")
def init_producer_id(s: CaseResources) -> Values:
    return {"transactional_id": None, "transaction_timeout_ms": 1000}


@request("AddPartitionsToTxn")
def add_partitions_to_txn(s: CaseResources) -> Values:
    return partitions_to_add(s.producer, (s.topic("name")["name"], 0))


@request("AddOffsetsToTxn")
def add_offsets_to_txn(s: CaseResources) -> Values:
    return {**s.producer, "group_id": s.client.name("group")}


@request("EndTxn")
def end_txn(s: CaseResources) -> Values:
    return {
        **transaction(s.client, s.version, s.client.name(s.new_name()), (s.topic("name")["name"], 0)),
        "committed": True,
    }


@request("DescribeTransactions")
def describe_transactions(s: CaseResources) -> Values:
    return {"transactional_ids": [s.producer["transactional_id"]]}


@request("ListTransactions")
def list_transactions(s: CaseResources) -> Values:
    return {
        "state_filters": ["Empty"],
        "producer_id_filters": [s.producer["producer_id"]],
        "duration_filter": 0,
        "transactional_id_pattern": ".*x",
    }


@request("WriteTxnMarkers")
def write_txn_markers(s: CaseResources) -> Values:
    """Each request gets a new producer."""
    who = producer(s.client, s.client.name(s.new_name()))
    topics = [{**s.topic("name"), "partition_indexes": [0]}]
    marker = {**_chosen(who, ("producer_id", "producer_epoch")), "transaction_result": True, "topics": topics}
    return {"markers": [marker]}


@request("TxnOffsetCommit")
def txn_offset_commit(s: CaseResources) -> Values:
    who = producer(s.client, s.client.name(s.new_name()))
    member = s.member("group_id", "generation_id_or_member_epoch", "member_id", "group_instance_id")
    if s.version < 3:  # these versions cannot identify a member, so the group must have none
        member["group_id"] = s.client.name(s.new_name())
    s.client.quietly("AddOffsetsToTxn", **who, group_id=member["group_id"])
    offset = {"partition_index": 0, "committed_offset": 5, "committed_metadata": "m"}
    return {**who, **member, "topics": [{**s.topic("name", "topic_id"), "partitions": [offset]}]}


@request("OffsetForLeaderEpoch")
def offset_for_leader_epoch(s: CaseResources) -> Values:
    partition = {"partition": 0, "leader_epoch": 0}
    return {"replica_id": -1, "topics": [{**s.topic("topic"), "partitions": [partition]}]}


def an_acl_filter() -> Values:
    return {
        "resource_type_filter": 1,
        "resource_name_filter": "t",
        "pattern_type_filter": 1,
        "principal_filter": "User:alice",
        "host_filter": "*",
        "operation": 1,
        "permission_type": 1,
    }


@request("DescribeAcls")
def describe_acls(s: CaseResources) -> Values:
    return an_acl_filter()


@request("CreateAcls")
def create_acls(s: CaseResources) -> Values:
    who = {"principal": "User:alice", "host": "*"}
    acl = {"resource_type": TOPIC, "resource_name": "t", **who, "operation": 3, "permission_type": 3}
    return {"creations": [acl]}


@request("DeleteAcls")
def delete_acls(s: CaseResources) -> Values:
    return {"filters": [an_acl_filter()]}


@request("DescribeConfigs")
def describe_configs(s: CaseResources) -> Values:
    """A controller describes only its own configuration."""
    if s.at_controller:
        return {"resources": [{"resource_type": BROKER, "resource_name": "1", "configuration_keys": ["node.id"]}]}
    asked = {"resource_type": TOPIC, **s.topic("resource_name"), "configuration_keys": ["retention.ms"]}
    return {"resources": [asked]}


@request("AlterConfigs")
@request("IncrementalAlterConfigs")
def alter_configs(s: CaseResources) -> Values:
    configs = [{"name": "retention.ms", "value": "1000"}]
    return {"resources": [{"resource_type": TOPIC, **s.topic("resource_name"), "configs": configs}]}


@request("DescribeLogDirs")
def describe_log_dirs(s: CaseResources) -> Values:
    return {"topics": [{**s.topic("topic"), "partitions": [0]}]}


@request("AlterReplicaLogDirs")
def alter_replica_log_dirs(s: CaseResources) -> Values:
    """Moves the replica to its current location, the node's only directory."""
    (result,) = s.client.quietly("DescribeLogDirs", topics=[])["results"]
    return {"dirs": [{"path": result["log_dir"], "topics": [{**s.topic("name"), "partitions": [0]}]}]}


@request("SaslAuthenticate")
def sasl_authenticate(s: CaseResources) -> Values:
    return {"auth_bytes": b"\0user\0secret"}


@request("CreatePartitions")
def create_partitions(s: CaseResources) -> Values:
    topic = {"name": s.new_topic(), "count": 2, "assignments": [{"broker_ids": [1]}]}
    return {"topics": [topic], "timeout_ms": 10000}


@request("CreateDelegationToken")
def create_delegation_token(s: CaseResources) -> Values:
    renewer = {"principal_type": "User", "principal_name": "bob"}
    return {"owner_principal_type": "User", "owner_principal_name": "alice", "renewers": [renewer]}


@request("RenewDelegationToken")
@request("ExpireDelegationToken")
def a_delegation_token(s: CaseResources) -> Values:
    return {"hmac": b"a"}


@request("DescribeDelegationToken")
def describe_delegation_token(s: CaseResources) -> Values:
    return {"owners": [{"principal_type": "User", "principal_name": "alice"}]}


def a_scram_user(name: str) -> Values:
    return {"name": name, "mechanism": 1, "iterations": 4096, "salt": b"salt", "salted_password": bytes(32)}


@request("DescribeUserScramCredentials")
def describe_user_scram_credentials(s: CaseResources) -> Values:
    name = s.new_name()
    s.client.quietly("AlterUserScramCredentials", deletions=[], upsertions=[a_scram_user(name)])
    s.client.settle()  # The broker answers from its own metadata, which may be behind the controller's.
    return {"users": [{"name": name}]}


@request("AlterUserScramCredentials")
def alter_user_scram_credentials(s: CaseResources) -> Values:
    name = s.new_name()
    s.client.quietly("AlterUserScramCredentials", deletions=[], upsertions=[a_scram_user(name)])
    # An earlier request may have created the user that should be unknown.
    s.client.quietly("AlterUserScramCredentials", deletions=[{"name": UNKNOWN_NAME, "mechanism": 1}], upsertions=[])
    return {"deletions": [{"name": name, "mechanism": 1}], "upsertions": [a_scram_user(s.new_name())]}


@request("DeleteGroups")
def delete_groups(s: CaseResources) -> Values:
    return {"groups_names": [s.new_offsets()["group_id"]]}


@request("ElectLeaders")
def elect_leaders(s: CaseResources) -> Values:
    return {"topic_partitions": [{**s.topic("topic"), "partitions": [0]}], "timeout_ms": 10000}


@request("AlterPartitionReassignments")
def alter_partition_reassignments(s: CaseResources) -> Values:
    partitions = [{"partition_index": 0, "replicas": [1]}]
    return {"timeout_ms": 10000, "topics": [{**s.topic("name"), "partitions": partitions}]}


@request("ListPartitionReassignments")
def list_partition_reassignments(s: CaseResources) -> Values:
    return {"timeout_ms": 10000, "topics": [{**s.topic("name"), "partition_indexes": [0]}]}


@request("OffsetDelete")
def offset_delete(s: CaseResources) -> Values:
    return s.new_offsets()


@request("DescribeClientQuotas")
def describe_client_quotas(s: CaseResources) -> Values:
    return {"components": [{"entity_type": "user", "match_type": 0, "match": s.client.name("nobody")}], "strict": True}


@request("AlterClientQuotas")
def alter_client_quotas(s: CaseResources) -> Values:
    entity = [{"entity_type": "user", "entity_name": s.client.name("nobody")}]
    return {"entries": [{"entity": entity, "ops": [{"key": "producer_byte_rate", "value": 1e12}]}]}


@request("GetTelemetrySubscriptions")
def get_telemetry_subscriptions(s: CaseResources) -> Values:
    return {"client_instance_id": bytes(16)}


@request("PushTelemetry")
def push_telemetry(s: CaseResources) -> Values:
    asked = s.client.quietly("GetTelemetrySubscriptions", client_instance_id=bytes(16))
    return _chosen(asked, ("client_instance_id", "subscription_id"))


@request("DescribeQuorum")
def describe_quorum(s: CaseResources) -> Values:
    return {"topics": [{"topic_name": "__cluster_metadata", "partitions": [{"partition_index": 0}]}]}


@request("UpdateFeatures")
def update_features(s: CaseResources) -> Values:
    return {"timeout_ms": 10000, "feature_updates": [{"feature": METADATA_VERSION, "max_version_level": LEVEL}]}


@request("DescribeCluster")
def describe_cluster(s: CaseResources) -> Values:
    return {}


@request("UnregisterBroker")
def unregister_broker(s: CaseResources) -> Values:
    return {"broker_id": 999}


@request("UnregisterController")
def unregister_controller(s: CaseResources) -> Values:
    return {"controller_id": 999}


@request("DescribeProducers")
def describe_producers(s: CaseResources) -> Values:
    return {"topics": [{**s.topic("name"), "partition_indexes": [0]}]}


@request("ListConfigResources")
def list_config_resources(s: CaseResources) -> Values:
    s.topic()
    return {"resource_types": [TOPIC]}


@request("DescribeTopicPartitions")
def describe_topic_partitions(s: CaseResources) -> Values:
    return {"topics": [s.topic("name")], "cursor": {**s.topic("topic_name"), "partition_index": 0}}


@request("ShareFetch")
def share_fetch(s: CaseResources) -> Values:
    forgotten = [{"topic_id": s.queue.topic[1], "partitions": [1]}]
    return Member(s.queue, s.new_name()).fetch_values((0, 0, ACCEPT), forgotten_topics_data=forgotten)


@request("ShareAcknowledge")
def share_acknowledge(s: CaseResources) -> Values:
    return Member(s.queue, s.new_name()).values((0, 0, ACCEPT))


@request("AddRaftVoter")
def add_raft_voter(s: CaseResources) -> Values:
    voter = {"voter_id": NOBODY, "voter_directory_id": SOME_ID, "listeners": UNREACHABLE}
    return {"cluster_id": quorum_of(s.client).cluster_id, "timeout_ms": 1000, **voter}


@request("RemoveRaftVoter")
def remove_raft_voter(s: CaseResources) -> Values:
    return {"cluster_id": quorum_of(s.client).cluster_id, "voter_id": NOBODY, "voter_directory_id": SOME_ID}


@request("UpdateRaftVoter")
def update_raft_voter(s: CaseResources) -> Values:
    own = quorum_of(s.client)
    return {
        "cluster_id": own.cluster_id,
        "current_leader_epoch": own.epoch,
        "voter_id": NOBODY,
        "voter_directory_id": SOME_ID,
        "listeners": UNREACHABLE,
        "kraft_version_feature": {"min_supported_version": 0, "max_supported_version": 1},
    }


# The parts to compare of responses that also cover other cases' resources.

TELLS_OF_ALL = {
    "DescribeLogDirs": (f"{NULL}topics[]",),
    "DescribeTopicPartitions": (f"{EMPTY}topics[]",),
    "ElectLeaders": (f"{NULL}topic_partitions[]",),
    "ListConfigResources": ("whole", f"{EMPTY}resource_types[]"),
    "ListTransactions": (
        f"{EMPTY}state_filters[]",
        f"{EMPTY}producer_id_filters[]",
        f"{EMPTY}transactional_id_pattern",
        f"{NULL}transactional_id_pattern",
    ),
    "ListGroups": ("whole", f"{EMPTY}states_filter[]", f"{EMPTY}types_filter[]"),
    "Metadata": (f"{NULL}topics[]", f"{EMPTY}topics[]"),
}
NAMES = ("name", "topic", "group_id", "resource_name", "transactional_id")


def asks(b: Client, v: int, api: str, change: str, values: Values) -> None:
    label = f"{api} v{v} {{{change}}}"
    if api == "ApiVersions":
        b.note(label, {"error_code": b.quietly(api, v, **values)["error_code"]})
    elif api == "DescribeConfigs" and change.endswith("configuration_keys[]"):
        # All keys, or none: test_configs.py looks at them.
        b.note(label, [each["error_code"] for each in b.quietly(api, v, **values)["results"]])
    elif api == "DescribeQuorum":
        answer = b.quietly(api, v, **values)
        partitions = [each for topic in answer["topics"] for each in topic["partitions"]]
        b.note(label, [each["error_code"] for each in (answer, *partitions)])
    elif change in TELLS_OF_ALL.get(api, ()):
        b.note(label, _of_the_case(b, b.quietly(api, v, **values)))
    else:
        b.ask_as(label, api, v, **values)


def _of_the_case(b: Client, answer: Any) -> Any:
    """Removes the topics and groups of other cases, and sorts by name."""
    if isinstance(answer, dict):
        return {key: _of_the_case(b, value) for key, value in answer.items()}
    if isinstance(answer, list) and answer and isinstance(answer[0], dict):
        mine = [each for each in answer if (name := _name(each)) is None or name.startswith(f"{b.case}.")]
        return sorted((_of_the_case(b, each) for each in mine), key=lambda each: _name(each) or "")
    return answer


def _name(value: Values) -> str | None:
    return next((str(value[name]) for name in NAMES if name in value), None)


def changed(values: Values, change: str) -> Values | None:
    """The request with a change in one place, in each element of its arrays; None where it has no such place."""
    kind, _, place = change.partition(" ")
    *way, last = place.split(".")
    result = copy.deepcopy(values)
    inside: list[Values] = [result]
    for step in way:
        inside = [each for one in inside for each in _elements(one.get(step))]
    is_array, last = last.endswith("[]"), last.removesuffix("[]")
    for each in inside:
        each[last] = UNKNOWN_ID if last == "topic_id" else _changed(kind, each.get(last), is_array)
    return result if inside else None


def _changed(kind: str, value: Any, is_array: bool) -> Any:
    if kind == NULL.strip():
        return None
    if kind == EMPTY.strip():
        return [] if is_array else ""
    if is_array:
        return [_changed(kind, each, False) for each in value]
    return UNKNOWN_INDEX if isinstance(value, int) else UNKNOWN_NAME


def _elements(value: Any) -> Iterator[Values]:
    if isinstance(value, dict):
        yield value
    elif value is not None:
        yield from value


# Apache Kafka never answers these, and waiting takes time, so separate cases cover them.
UNANSWERED = (
    ("DescribeShareGroupOffsets", "unknown groups.topics.partitions[]"),
    ("AddPartitionsToTxn", f"{EMPTY}transactions[]"),
    ("Produce", f"{NULL}topic_data.partition_data.records"),
    ("JoinGroup", f"{EMPTY}protocols.name"),
)


def shapes(api: str, *, at_controller: bool) -> Callable[[Client, int], None]:
    def steps(b: Client, v: int) -> None:
        scene = CaseResources(b, v, at_controller=at_controller)
        client = b.at_controller() if at_controller else b
        asks(client, v, api, "whole", REQUESTS[api](scene))
        for change in sorted(possible(api, v)):
            values = changed(REQUESTS[api](scene), change)
            # A join would create the unknown group.
            if api == "StreamsGroupHeartbeat" and (values is None or values["group_id"] == UNKNOWN_NAME):
                values = changed(heartbeat_with_tasks(scene), change)
            assert values is not None, f"no place for {change}"
            if (api, change) not in (*UNANSWERED, *FATAL):
                asks(client, v, api, change, values)

    return steps


for name in APIS_SERVED:
    for listener in listeners_of(name):
        at_controller = listener == "controller"
        cases.add(
            name,
            "shapes_at_the_controller" if at_controller else "shapes",
            ALL,
            shapes(name, at_controller=at_controller),
        )


@cases("Produce", ALL)
def without_records(b: Client, v: int) -> None:
    scene = CaseResources(b, v)
    values = changed(produce(scene), f"{NULL}topic_data.partition_data.records")
    assert values is not None
    b.start("Produce", v, **values).never()


@cases("JoinGroup", ALL)
def a_protocol_without_name(b: Client, v: int) -> None:
    values = changed(join_group(CaseResources(b, v)), f"{EMPTY}protocols.name")
    assert values is not None
    b.start("JoinGroup", v, **values).never()


@cases.parametrize()
def test_shapes(case: Case, pair: Pair) -> None:
    pair.compare(case)
