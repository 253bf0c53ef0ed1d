"""The APIs: keys, names, versions, listeners, header versions, and the classes of their messages.

Keys 4 to 7 (LeaderAndIsr, StopReplica, UpdateMetadata, ControlledShutdown) were removed along with ZooKeeper mode and
have no messages here; keys are never reused. The version of a header depends on whether the request's version is
flexible (KIP-482). Kafka's counterparts are `ApiKeys` and `ApiMessageType`.
"""

from __future__ import annotations

from typing import Final, NamedTuple

from protocol.lazy import LazyClasses
from protocol.schema import Message

_BROKER: Final = frozenset({"broker"})
_CONTROLLER: Final = frozenset({"controller"})
_BOTH: Final = _BROKER | _CONTROLLER

# API keys.
PRODUCE: Final = 0
FETCH: Final = 1
LIST_OFFSETS: Final = 2
METADATA: Final = 3
OFFSET_COMMIT: Final = 8
OFFSET_FETCH: Final = 9
FIND_COORDINATOR: Final = 10
JOIN_GROUP: Final = 11
HEARTBEAT: Final = 12
LEAVE_GROUP: Final = 13
SYNC_GROUP: Final = 14
DESCRIBE_GROUPS: Final = 15
LIST_GROUPS: Final = 16
SASL_HANDSHAKE: Final = 17
API_VERSIONS: Final = 18
CREATE_TOPICS: Final = 19
DELETE_TOPICS: Final = 20
DELETE_RECORDS: Final = 21
INIT_PRODUCER_ID: Final = 22
OFFSET_FOR_LEADER_EPOCH: Final = 23
ADD_PARTITIONS_TO_TXN: Final = 24
ADD_OFFSETS_TO_TXN: Final = 25
END_TXN: Final = 26
WRITE_TXN_MARKERS: Final = 27
TXN_OFFSET_COMMIT: Final = 28
DESCRIBE_ACLS: Final = 29
CREATE_ACLS: Final = 30
DELETE_ACLS: Final = 31
DESCRIBE_CONFIGS: Final = 32
ALTER_CONFIGS: Final = 33
ALTER_REPLICA_LOG_DIRS: Final = 34
DESCRIBE_LOG_DIRS: Final = 35
SASL_AUTHENTICATE: Final = 36
CREATE_PARTITIONS: Final = 37
CREATE_DELEGATION_TOKEN: Final = 38
RENEW_DELEGATION_TOKEN: Final = 39
EXPIRE_DELEGATION_TOKEN: Final = 40
DESCRIBE_DELEGATION_TOKEN: Final = 41
DELETE_GROUPS: Final = 42
ELECT_LEADERS: Final = 43
INCREMENTAL_ALTER_CONFIGS: Final = 44
ALTER_PARTITION_REASSIGNMENTS: Final = 45
LIST_PARTITION_REASSIGNMENTS: Final = 46
OFFSET_DELETE: Final = 47
DESCRIBE_CLIENT_QUOTAS: Final = 48
ALTER_CLIENT_QUOTAS: Final = 49
DESCRIBE_USER_SCRAM_CREDENTIALS: Final = 50
ALTER_USER_SCRAM_CREDENTIALS: Final = 51
VOTE: Final = 52
BEGIN_QUORUM_EPOCH: Final = 53
END_QUORUM_EPOCH: Final = 54
DESCRIBE_QUORUM: Final = 55
ALTER_PARTITION: Final = 56
UPDATE_FEATURES: Final = 57
ENVELOPE: Final = 58
FETCH_SNAPSHOT: Final = 59
DESCRIBE_CLUSTER: Final = 60
DESCRIBE_PRODUCERS: Final = 61
BROKER_REGISTRATION: Final = 62
BROKER_HEARTBEAT: Final = 63
UNREGISTER_BROKER: Final = 64
DESCRIBE_TRANSACTIONS: Final = 65
LIST_TRANSACTIONS: Final = 66
ALLOCATE_PRODUCER_IDS: Final = 67
CONSUMER_GROUP_HEARTBEAT: Final = 68
CONSUMER_GROUP_DESCRIBE: Final = 69
CONTROLLER_REGISTRATION: Final = 70
GET_TELEMETRY_SUBSCRIPTIONS: Final = 71
PUSH_TELEMETRY: Final = 72
ASSIGN_REPLICAS_TO_DIRS: Final = 73
LIST_CONFIG_RESOURCES: Final = 74
DESCRIBE_TOPIC_PARTITIONS: Final = 75
SHARE_GROUP_HEARTBEAT: Final = 76
SHARE_GROUP_DESCRIBE: Final = 77
SHARE_FETCH: Final = 78
SHARE_ACKNOWLEDGE: Final = 79
ADD_RAFT_VOTER: Final = 80
REMOVE_RAFT_VOTER: Final = 81
UPDATE_RAFT_VOTER: Final = 82
INITIALIZE_SHARE_GROUP_STATE: Final = 83
READ_SHARE_GROUP_STATE: Final = 84
WRITE_SHARE_GROUP_STATE: Final = 85
DELETE_SHARE_GROUP_STATE: Final = 86
READ_SHARE_GROUP_STATE_SUMMARY: Final = 87
STREAMS_GROUP_HEARTBEAT: Final = 88
STREAMS_GROUP_DESCRIBE: Final = 89
DESCRIBE_SHARE_GROUP_OFFSETS: Final = 90
ALTER_SHARE_GROUP_OFFSETS: Final = 91
DELETE_SHARE_GROUP_OFFSETS: Final = 92
STREAMS_GROUP_TOPOLOGY_DESCRIPTION_UPDATE: Final = 93
UNREGISTER_CONTROLLER: Final = 94

PRIVATE_CALL: Final = 32000
"""The API key of Barnabas's only private API (extensions/private_api.py).

It is far above Kafka's API keys, to avoid collisions.
"""
PRIVATE_CLIENT_ID: Final = "__barnabas_private"
"""The client id that a client uses to call Barnabas's private API.

A broker lists that API in its ApiVersions response to every client with this id. Apache Kafka does not
recognize this id.
"""
SERIES_CLIENT_ID: Final = "barnabas-series"
"""The client id that a client uses to read a broker's time series.

Time series are read through Barnabas's private API. The client first sends an ApiVersions request with this client id.
The response lists the private API only if the broker records time series.
"""
NODE_SOFTWARE: Final = "barnabas-node"
"""The client software name with which Barnabas nodes identify themselves in ApiVersions.

Controllers advertise Barnabas's private API only to clients with this software name.
"""
BACKUP_CLIENT_ID: Final = "__barnabas_backup"
"""The client id that a client uses for backup calls, which are part of Barnabas's private API.

The ApiVersions response to a client with this id lists that API only if the broker is configured to make backups.
"""

PRODUCE_LOWEST_ADVERTISED_VERSION: Final = 0
"""The minimum Produce version that ApiVersions advertises, although the real minimum is 3.

Kafka does the same. If version 0 is not advertised, librdkafka concludes that the broker lacks some compression codecs
(KAFKA-18659).
"""


class ApiSpec(NamedTuple):
    """The description of one API: its key, name, versions and listeners.

    `lowest` and `highest` bound the range of supported versions, and `flexible` is the first flexible version. If
    `latest_unstable` is True, the highest version is served only if `unstable.api.versions.enable` is set.
    """

    key: int
    name: str
    lowest: int
    highest: int
    flexible: int | None
    listeners: frozenset[str]
    latest_unstable: bool = False

    @property
    def module(self) -> str:
        """The API's name in snake_case, which is also the name of the API's Python modules."""
        return "".join(f"_{letter.lower()}" if letter.isupper() else letter for letter in self.name).lstrip("_")

    @property
    def highest_stable(self) -> int:
        return self.highest - 1 if self.latest_unstable else self.highest

    def is_flexible(self, version: int) -> bool:
        return self.flexible is not None and version >= self.flexible


class _ApiTable(dict[int, ApiSpec]):
    """Kafka's APIs by key. Iteration omits Barnabas's private API, but a lookup by key finds it."""

    def __missing__(self, key: int) -> ApiSpec:
        if key != PRIVATE_CALL:
            raise KeyError(key)
        # Users' dashboards and log filters select the API by this name.
        return ApiSpec(PRIVATE_CALL, "BarnabasBackup", 0, 0, 0, _BOTH)


APIS: Final[dict[int, ApiSpec]] = _ApiTable(
    (api.key, api)
    for api in (
        ApiSpec(PRODUCE, "Produce", 3, 13, 9, _BROKER),
        ApiSpec(FETCH, "Fetch", 4, 18, 12, _BOTH),
        ApiSpec(LIST_OFFSETS, "ListOffsets", 1, 11, 6, _BROKER),
        ApiSpec(METADATA, "Metadata", 0, 13, 9, _BROKER),
        ApiSpec(OFFSET_COMMIT, "OffsetCommit", 2, 10, 8, _BROKER),
        ApiSpec(OFFSET_FETCH, "OffsetFetch", 1, 10, 6, _BROKER),
        ApiSpec(FIND_COORDINATOR, "FindCoordinator", 0, 6, 3, _BROKER),
        ApiSpec(JOIN_GROUP, "JoinGroup", 0, 9, 6, _BROKER),
        ApiSpec(HEARTBEAT, "Heartbeat", 0, 4, 4, _BROKER),
        ApiSpec(LEAVE_GROUP, "LeaveGroup", 0, 5, 4, _BROKER),
        ApiSpec(SYNC_GROUP, "SyncGroup", 0, 5, 4, _BROKER),
        ApiSpec(DESCRIBE_GROUPS, "DescribeGroups", 0, 6, 5, _BROKER),
        ApiSpec(LIST_GROUPS, "ListGroups", 0, 5, 3, _BROKER),
        ApiSpec(SASL_HANDSHAKE, "SaslHandshake", 0, 1, None, _BOTH),
        ApiSpec(API_VERSIONS, "ApiVersions", 0, 5, 3, _BOTH),
        ApiSpec(CREATE_TOPICS, "CreateTopics", 2, 7, 5, _BOTH),
        ApiSpec(DELETE_TOPICS, "DeleteTopics", 1, 6, 4, _BOTH),
        ApiSpec(DELETE_RECORDS, "DeleteRecords", 0, 2, 2, _BROKER),
        ApiSpec(INIT_PRODUCER_ID, "InitProducerId", 0, 6, 2, _BROKER, latest_unstable=True),
        ApiSpec(OFFSET_FOR_LEADER_EPOCH, "OffsetForLeaderEpoch", 2, 4, 4, _BROKER),
        ApiSpec(ADD_PARTITIONS_TO_TXN, "AddPartitionsToTxn", 0, 5, 3, _BROKER),
        ApiSpec(ADD_OFFSETS_TO_TXN, "AddOffsetsToTxn", 0, 4, 3, _BROKER),
        ApiSpec(END_TXN, "EndTxn", 0, 5, 3, _BROKER),
        ApiSpec(WRITE_TXN_MARKERS, "WriteTxnMarkers", 1, 2, 1, _BROKER),
        ApiSpec(TXN_OFFSET_COMMIT, "TxnOffsetCommit", 0, 6, 3, _BROKER),
        ApiSpec(DESCRIBE_ACLS, "DescribeAcls", 1, 3, 2, _BOTH),
        ApiSpec(CREATE_ACLS, "CreateAcls", 1, 3, 2, _BOTH),
        ApiSpec(DELETE_ACLS, "DeleteAcls", 1, 3, 2, _BOTH),
        ApiSpec(DESCRIBE_CONFIGS, "DescribeConfigs", 1, 4, 4, _BOTH),
        ApiSpec(ALTER_CONFIGS, "AlterConfigs", 0, 2, 2, _BOTH),
        ApiSpec(ALTER_REPLICA_LOG_DIRS, "AlterReplicaLogDirs", 1, 2, 2, _BROKER),
        ApiSpec(DESCRIBE_LOG_DIRS, "DescribeLogDirs", 1, 5, 2, _BROKER),
        ApiSpec(SASL_AUTHENTICATE, "SaslAuthenticate", 0, 2, 2, _BOTH),
        ApiSpec(CREATE_PARTITIONS, "CreatePartitions", 0, 3, 2, _BOTH),
        ApiSpec(CREATE_DELEGATION_TOKEN, "CreateDelegationToken", 1, 3, 2, _BOTH),
        ApiSpec(RENEW_DELEGATION_TOKEN, "RenewDelegationToken", 1, 2, 2, _BOTH),
        ApiSpec(EXPIRE_DELEGATION_TOKEN, "ExpireDelegationToken", 1, 2, 2, _BOTH),
        ApiSpec(DESCRIBE_DELEGATION_TOKEN, "DescribeDelegationToken", 1, 3, 2, _BOTH),
        ApiSpec(DELETE_GROUPS, "DeleteGroups", 0, 3, 2, _BROKER),
        ApiSpec(ELECT_LEADERS, "ElectLeaders", 0, 2, 2, _BOTH),
        ApiSpec(INCREMENTAL_ALTER_CONFIGS, "IncrementalAlterConfigs", 0, 1, 1, _BOTH),
        ApiSpec(ALTER_PARTITION_REASSIGNMENTS, "AlterPartitionReassignments", 0, 1, 0, _BOTH),
        ApiSpec(LIST_PARTITION_REASSIGNMENTS, "ListPartitionReassignments", 0, 0, 0, _BOTH),
        ApiSpec(OFFSET_DELETE, "OffsetDelete", 0, 0, None, _BROKER),
        ApiSpec(DESCRIBE_CLIENT_QUOTAS, "DescribeClientQuotas", 0, 1, 1, _BROKER),
        ApiSpec(ALTER_CLIENT_QUOTAS, "AlterClientQuotas", 0, 1, 1, _BOTH),
        ApiSpec(DESCRIBE_USER_SCRAM_CREDENTIALS, "DescribeUserScramCredentials", 0, 0, 0, _BOTH),
        ApiSpec(ALTER_USER_SCRAM_CREDENTIALS, "AlterUserScramCredentials", 0, 0, 0, _BOTH),
        ApiSpec(VOTE, "Vote", 0, 2, 0, _CONTROLLER),
        ApiSpec(BEGIN_QUORUM_EPOCH, "BeginQuorumEpoch", 0, 1, 1, _CONTROLLER),
        ApiSpec(END_QUORUM_EPOCH, "EndQuorumEpoch", 0, 1, 1, _CONTROLLER),
        ApiSpec(DESCRIBE_QUORUM, "DescribeQuorum", 0, 2, 0, _BOTH),
        ApiSpec(ALTER_PARTITION, "AlterPartition", 2, 3, 0, _CONTROLLER),
        ApiSpec(UPDATE_FEATURES, "UpdateFeatures", 0, 2, 0, _BOTH),
        ApiSpec(ENVELOPE, "Envelope", 0, 0, 0, _CONTROLLER),
        ApiSpec(FETCH_SNAPSHOT, "FetchSnapshot", 0, 1, 0, _CONTROLLER),
        ApiSpec(DESCRIBE_CLUSTER, "DescribeCluster", 0, 2, 0, _BOTH),
        ApiSpec(DESCRIBE_PRODUCERS, "DescribeProducers", 0, 0, 0, _BROKER),
        ApiSpec(BROKER_REGISTRATION, "BrokerRegistration", 0, 4, 0, _CONTROLLER),
        ApiSpec(BROKER_HEARTBEAT, "BrokerHeartbeat", 0, 2, 0, _CONTROLLER),
        ApiSpec(UNREGISTER_BROKER, "UnregisterBroker", 0, 0, 0, _BOTH),
        ApiSpec(DESCRIBE_TRANSACTIONS, "DescribeTransactions", 0, 0, 0, _BROKER),
        ApiSpec(LIST_TRANSACTIONS, "ListTransactions", 0, 2, 0, _BROKER),
        ApiSpec(ALLOCATE_PRODUCER_IDS, "AllocateProducerIds", 0, 0, 0, _CONTROLLER),
        ApiSpec(CONSUMER_GROUP_HEARTBEAT, "ConsumerGroupHeartbeat", 0, 1, 0, _BROKER),
        ApiSpec(CONSUMER_GROUP_DESCRIBE, "ConsumerGroupDescribe", 0, 1, 0, _BROKER),
        ApiSpec(CONTROLLER_REGISTRATION, "ControllerRegistration", 0, 0, 0, _CONTROLLER),
        ApiSpec(GET_TELEMETRY_SUBSCRIPTIONS, "GetTelemetrySubscriptions", 0, 0, 0, _BROKER),
        ApiSpec(PUSH_TELEMETRY, "PushTelemetry", 0, 0, 0, _BROKER),
        ApiSpec(ASSIGN_REPLICAS_TO_DIRS, "AssignReplicasToDirs", 0, 0, 0, _CONTROLLER),
        ApiSpec(LIST_CONFIG_RESOURCES, "ListConfigResources", 0, 1, 0, _BROKER),
        ApiSpec(DESCRIBE_TOPIC_PARTITIONS, "DescribeTopicPartitions", 0, 0, 0, _BROKER),
        ApiSpec(SHARE_GROUP_HEARTBEAT, "ShareGroupHeartbeat", 1, 1, 0, _BROKER),
        ApiSpec(SHARE_GROUP_DESCRIBE, "ShareGroupDescribe", 1, 1, 0, _BROKER),
        ApiSpec(SHARE_FETCH, "ShareFetch", 1, 2, 0, _BROKER),
        ApiSpec(SHARE_ACKNOWLEDGE, "ShareAcknowledge", 1, 2, 0, _BROKER),
        ApiSpec(ADD_RAFT_VOTER, "AddRaftVoter", 0, 1, 0, _BOTH),
        ApiSpec(REMOVE_RAFT_VOTER, "RemoveRaftVoter", 0, 0, 0, _BOTH),
        ApiSpec(UPDATE_RAFT_VOTER, "UpdateRaftVoter", 0, 0, 0, _CONTROLLER),
        ApiSpec(INITIALIZE_SHARE_GROUP_STATE, "InitializeShareGroupState", 0, 0, 0, _BROKER),
        ApiSpec(READ_SHARE_GROUP_STATE, "ReadShareGroupState", 0, 0, 0, _BROKER),
        ApiSpec(WRITE_SHARE_GROUP_STATE, "WriteShareGroupState", 0, 1, 0, _BROKER),
        ApiSpec(DELETE_SHARE_GROUP_STATE, "DeleteShareGroupState", 0, 0, 0, _BROKER),
        ApiSpec(READ_SHARE_GROUP_STATE_SUMMARY, "ReadShareGroupStateSummary", 0, 1, 0, _BROKER),
        ApiSpec(STREAMS_GROUP_HEARTBEAT, "StreamsGroupHeartbeat", 0, 1, 0, _BROKER),
        ApiSpec(STREAMS_GROUP_DESCRIBE, "StreamsGroupDescribe", 0, 1, 0, _BROKER),
        ApiSpec(DESCRIBE_SHARE_GROUP_OFFSETS, "DescribeShareGroupOffsets", 0, 1, 0, _BROKER),
        ApiSpec(ALTER_SHARE_GROUP_OFFSETS, "AlterShareGroupOffsets", 0, 0, 0, _BROKER),
        ApiSpec(DELETE_SHARE_GROUP_OFFSETS, "DeleteShareGroupOffsets", 0, 0, 0, _BROKER),
        ApiSpec(STREAMS_GROUP_TOPOLOGY_DESCRIPTION_UPDATE, "StreamsGroupTopologyDescriptionUpdate", 0, 0, 0, _BROKER),
        ApiSpec(UNREGISTER_CONTROLLER, "UnregisterController", 0, 0, 0, _BOTH),
    )
)


def _classes(kind: str) -> LazyClasses:
    places = {key: f"protocol.messages.{api.module}:{api.name}{kind}" for key, api in APIS.items()}
    return LazyClasses({**places, PRIVATE_CALL: f"protocol.extensions.private_api:PrivateCall{kind}"})


_REQUESTS: Final = _classes("Request")
_RESPONSES: Final = _classes("Response")


def request_class(key: int) -> type[Message]:
    return _REQUESTS[key]


def response_class(key: int) -> type[Message]:
    return _RESPONSES[key]


def request_header_version(key: int, version: int) -> int:
    """Returns the version of a request's header, given the request's API key and version.

    This also works for unsupported request versions, since a server must read the header before it can reject them.
    """
    return 2 if APIS[key].is_flexible(version) else 1


def response_header_version(key: int, version: int) -> int:
    """Returns the version of a response's header. ApiVersions always uses version 0, because the client may not support
    flexible versions (KIP-511)."""
    return 1 if APIS[key].is_flexible(version) and key != API_VERSIONS else 0
