"""The error codes that Apache Kafka can return for each served API, and why no case can provoke some of them.

Read from Apache Kafka 4.3.1: `KafkaApis`, `ControllerApis` and what they call (the replica manager, the group
coordinator, the controller's managers). Every code must have been provoked (`inventory.tsv`) or have a reason here, not
both. UNKNOWN_SERVER_ERROR is never a handler's intended result; it is listed where Apache Kafka fails on a request.
"""

from __future__ import annotations

from dataclasses import dataclass

_COORDINATOR = "COORDINATOR_LOAD_IN_PROGRESS COORDINATOR_NOT_AVAILABLE NOT_COORDINATOR"
_GROUP = f"GROUP_AUTHORIZATION_FAILED INVALID_GROUP_ID {_COORDINATOR}"
_MEMBER = f"UNKNOWN_MEMBER_ID FENCED_INSTANCE_ID {_GROUP}"
_TRANSACTION = (
    f"{_COORDINATOR} INVALID_REQUEST INVALID_PRODUCER_ID_MAPPING PRODUCER_FENCED INVALID_PRODUCER_EPOCH "
    "CONCURRENT_TRANSACTIONS TRANSACTIONAL_ID_AUTHORIZATION_FAILED"
)
_SHARE_STATE = f"{_COORDINATOR} CLUSTER_AUTHORIZATION_FAILED INVALID_REQUEST UNKNOWN_TOPIC_OR_PARTITION"
_SHARE_OFFSETS = (
    f"{_GROUP} GROUP_ID_NOT_FOUND NON_EMPTY_GROUP UNKNOWN_TOPIC_OR_PARTITION TOPIC_AUTHORIZATION_FAILED "
    "UNSUPPORTED_VERSION"
)
_SHARE_GROUP_APIS = (
    "ShareGroupHeartbeat ShareGroupDescribe DescribeShareGroupOffsets AlterShareGroupOffsets DeleteShareGroupOffsets"
)
_CONTROLLER = "CLUSTER_AUTHORIZATION_FAILED NOT_CONTROLLER REQUEST_TIMED_OUT"
_LEADER = "UNKNOWN_TOPIC_OR_PARTITION TOPIC_AUTHORIZATION_FAILED NOT_LEADER_OR_FOLLOWER KAFKA_STORAGE_ERROR"
_EPOCHS = "FENCED_LEADER_EPOCH UNKNOWN_LEADER_EPOCH"
_ACLS = "SECURITY_DISABLED CLUSTER_AUTHORIZATION_FAILED"
_TOKENS = "DELEGATION_TOKEN_REQUEST_NOT_ALLOWED DELEGATION_TOKEN_AUTH_DISABLED"
_VOTERS = "INCONSISTENT_CLUSTER_ID NOT_LEADER_OR_FOLLOWER BROKER_NOT_AVAILABLE INVALID_REQUEST REQUEST_TIMED_OUT"
_SHARE_SESSION = (
    "GROUP_AUTHORIZATION_FAILED TOPIC_AUTHORIZATION_FAILED INVALID_REQUEST SHARE_SESSION_NOT_FOUND "
    "INVALID_SHARE_SESSION_EPOCH INVALID_RECORD_STATE UNKNOWN_TOPIC_ID UNKNOWN_TOPIC_OR_PARTITION "
    "NOT_LEADER_OR_FOLLOWER COORDINATOR_NOT_AVAILABLE UNSUPPORTED_VERSION"
)
_ALTERED = "INVALID_CONFIG INVALID_REQUEST UNKNOWN_TOPIC_OR_PARTITION INVALID_TOPIC_EXCEPTION POLICY_VIOLATION"

ANSWERS: dict[str, str] = {
    "Produce": f"{_LEADER} CORRUPT_MESSAGE REQUEST_TIMED_OUT MESSAGE_TOO_LARGE INVALID_TOPIC_EXCEPTION "
    "RECORD_LIST_TOO_LARGE NOT_ENOUGH_REPLICAS NOT_ENOUGH_REPLICAS_AFTER_APPEND INVALID_REQUIRED_ACKS "
    "UNSUPPORTED_FOR_MESSAGE_FORMAT INVALID_TIMESTAMP OUT_OF_ORDER_SEQUENCE_NUMBER INVALID_PRODUCER_EPOCH "
    "INVALID_PRODUCER_ID_MAPPING INVALID_TXN_STATE CONCURRENT_TRANSACTIONS TRANSACTIONAL_ID_AUTHORIZATION_FAILED "
    "TRANSACTION_ABORTABLE INVALID_REQUEST CLUSTER_AUTHORIZATION_FAILED INVALID_RECORD UNKNOWN_TOPIC_ID "
    "UNSUPPORTED_COMPRESSION_TYPE",
    "Fetch": f"{_LEADER} {_EPOCHS} OFFSET_OUT_OF_RANGE CORRUPT_MESSAGE REPLICA_NOT_AVAILABLE "
    "CLUSTER_AUTHORIZATION_FAILED FETCH_SESSION_ID_NOT_FOUND INVALID_FETCH_SESSION_EPOCH "
    "FETCH_SESSION_TOPIC_ID_ERROR UNKNOWN_TOPIC_ID INCONSISTENT_TOPIC_ID OFFSET_MOVED_TO_TIERED_STORAGE",
    "ListOffsets": f"{_LEADER} {_EPOCHS} LEADER_NOT_AVAILABLE OFFSET_NOT_AVAILABLE REPLICA_NOT_AVAILABLE "
    "INVALID_REQUEST UNSUPPORTED_VERSION UNSUPPORTED_FOR_MESSAGE_FORMAT REQUEST_TIMED_OUT",
    "Metadata": "UNKNOWN_TOPIC_OR_PARTITION LEADER_NOT_AVAILABLE REPLICA_NOT_AVAILABLE LISTENER_NOT_FOUND "
    "INVALID_TOPIC_EXCEPTION TOPIC_AUTHORIZATION_FAILED UNKNOWN_TOPIC_ID INVALID_REPLICATION_FACTOR INVALID_REQUEST",
    "OffsetCommit": f"{_MEMBER} UNKNOWN_TOPIC_OR_PARTITION UNKNOWN_TOPIC_ID TOPIC_AUTHORIZATION_FAILED "
    "OFFSET_METADATA_TOO_LARGE ILLEGAL_GENERATION REBALANCE_IN_PROGRESS GROUP_ID_NOT_FOUND STALE_MEMBER_EPOCH "
    "UNSUPPORTED_VERSION",
    "OffsetFetch": f"{_GROUP} UNKNOWN_TOPIC_ID TOPIC_AUTHORIZATION_FAILED "
    "UNKNOWN_MEMBER_ID STALE_MEMBER_EPOCH UNSTABLE_OFFSET_COMMIT GROUP_ID_NOT_FOUND",
    "FindCoordinator": "INVALID_REQUEST COORDINATOR_NOT_AVAILABLE GROUP_AUTHORIZATION_FAILED "
    "TRANSACTIONAL_ID_AUTHORIZATION_FAILED CLUSTER_AUTHORIZATION_FAILED",
    "JoinGroup": f"{_MEMBER} INVALID_SESSION_TIMEOUT INCONSISTENT_GROUP_PROTOCOL MEMBER_ID_REQUIRED "
    "GROUP_MAX_SIZE_REACHED",
    "Heartbeat": f"{_MEMBER} ILLEGAL_GENERATION REBALANCE_IN_PROGRESS",
    "LeaveGroup": _MEMBER,
    "SyncGroup": f"{_MEMBER} ILLEGAL_GENERATION REBALANCE_IN_PROGRESS INCONSISTENT_GROUP_PROTOCOL",
    "DescribeGroups": f"{_GROUP} GROUP_ID_NOT_FOUND",
    "ListGroups": _COORDINATOR,
    "ConsumerGroupHeartbeat": f"{_COORDINATOR} GROUP_AUTHORIZATION_FAILED GROUP_ID_NOT_FOUND INVALID_REQUEST "
    "UNSUPPORTED_VERSION UNKNOWN_MEMBER_ID FENCED_INSTANCE_ID FENCED_MEMBER_EPOCH "
    "UNRELEASED_INSTANCE_ID UNSUPPORTED_ASSIGNOR GROUP_MAX_SIZE_REACHED INVALID_REGULAR_EXPRESSION "
    "TOPIC_AUTHORIZATION_FAILED",
    "ConsumerGroupDescribe": f"{_GROUP} GROUP_ID_NOT_FOUND TOPIC_AUTHORIZATION_FAILED UNSUPPORTED_VERSION",
    "StreamsGroupHeartbeat": f"{_COORDINATOR} GROUP_AUTHORIZATION_FAILED GROUP_ID_NOT_FOUND INVALID_REQUEST "
    "UNSUPPORTED_VERSION UNKNOWN_MEMBER_ID FENCED_INSTANCE_ID FENCED_MEMBER_EPOCH UNRELEASED_INSTANCE_ID "
    "GROUP_MAX_SIZE_REACHED STREAMS_INVALID_TOPOLOGY TOPIC_AUTHORIZATION_FAILED UNKNOWN_SERVER_ERROR",
    "StreamsGroupDescribe": f"{_GROUP} GROUP_ID_NOT_FOUND TOPIC_AUTHORIZATION_FAILED UNSUPPORTED_VERSION",
    "StreamsGroupTopologyDescriptionUpdate": "GROUP_AUTHORIZATION_FAILED UNSUPPORTED_VERSION",
    "SaslHandshake": "ILLEGAL_SASL_STATE UNSUPPORTED_SASL_MECHANISM",
    "ShareGroupHeartbeat": f"{_COORDINATOR} GROUP_AUTHORIZATION_FAILED GROUP_ID_NOT_FOUND INVALID_REQUEST "
    "UNSUPPORTED_VERSION UNKNOWN_MEMBER_ID FENCED_MEMBER_EPOCH GROUP_MAX_SIZE_REACHED TOPIC_AUTHORIZATION_FAILED",
    "ShareGroupDescribe": f"{_GROUP} GROUP_ID_NOT_FOUND TOPIC_AUTHORIZATION_FAILED UNSUPPORTED_VERSION",
    "DescribeShareGroupOffsets": f"{_COORDINATOR} GROUP_AUTHORIZATION_FAILED TOPIC_AUTHORIZATION_FAILED "
    "UNSUPPORTED_VERSION UNKNOWN_SERVER_ERROR",
    "AlterShareGroupOffsets": _SHARE_OFFSETS,
    "DeleteShareGroupOffsets": _SHARE_OFFSETS,
    "InitializeShareGroupState": f"{_SHARE_STATE} FENCED_STATE_EPOCH",
    "ReadShareGroupState": f"{_SHARE_STATE} FENCED_LEADER_EPOCH",
    "WriteShareGroupState": f"{_SHARE_STATE} FENCED_LEADER_EPOCH FENCED_STATE_EPOCH",
    "DeleteShareGroupState": _SHARE_STATE,
    "ReadShareGroupStateSummary": _SHARE_STATE,
    "ApiVersions": "UNSUPPORTED_VERSION INVALID_REQUEST REBOOTSTRAP_REQUIRED",
    "CreateTopics": f"{_CONTROLLER} TOPIC_ALREADY_EXISTS INVALID_TOPIC_EXCEPTION INVALID_PARTITIONS "
    "INVALID_REPLICATION_FACTOR INVALID_REPLICA_ASSIGNMENT INVALID_CONFIG INVALID_REQUEST POLICY_VIOLATION "
    "TOPIC_AUTHORIZATION_FAILED THROTTLING_QUOTA_EXCEEDED",
    "DeleteTopics": f"{_CONTROLLER} UNKNOWN_TOPIC_OR_PARTITION UNKNOWN_TOPIC_ID INVALID_REQUEST "
    "TOPIC_DELETION_DISABLED TOPIC_AUTHORIZATION_FAILED THROTTLING_QUOTA_EXCEEDED",
    "DeleteRecords": f"{_LEADER} OFFSET_OUT_OF_RANGE INVALID_TOPIC_EXCEPTION POLICY_VIOLATION REQUEST_TIMED_OUT",
    "InitProducerId": f"{_COORDINATOR} INVALID_REQUEST CLUSTER_AUTHORIZATION_FAILED PRODUCER_FENCED "
    "TRANSACTIONAL_ID_AUTHORIZATION_FAILED INVALID_PRODUCER_EPOCH INVALID_PRODUCER_ID_MAPPING CONCURRENT_TRANSACTIONS "
    "INVALID_TRANSACTION_TIMEOUT REQUEST_TIMED_OUT",
    "AddPartitionsToTxn": f"{_TRANSACTION} UNKNOWN_TOPIC_OR_PARTITION OPERATION_NOT_ATTEMPTED TRANSACTION_ABORTABLE "
    "TOPIC_AUTHORIZATION_FAILED CLUSTER_AUTHORIZATION_FAILED",
    "AddOffsetsToTxn": f"{_TRANSACTION} GROUP_AUTHORIZATION_FAILED",
    "EndTxn": f"{_TRANSACTION} INVALID_TXN_STATE",
    "WriteTxnMarkers": "UNKNOWN_TOPIC_OR_PARTITION NOT_LEADER_OR_FOLLOWER KAFKA_STORAGE_ERROR INVALID_PRODUCER_EPOCH "
    "TRANSACTION_COORDINATOR_FENCED MESSAGE_TOO_LARGE NOT_ENOUGH_REPLICAS NOT_ENOUGH_REPLICAS_AFTER_APPEND "
    "REQUEST_TIMED_OUT CLUSTER_AUTHORIZATION_FAILED",
    "TxnOffsetCommit": f"{_MEMBER} INVALID_REQUEST INVALID_PRODUCER_ID_MAPPING INVALID_PRODUCER_EPOCH "
    "GROUP_ID_NOT_FOUND CONCURRENT_TRANSACTIONS INVALID_TXN_STATE TRANSACTION_ABORTABLE UNKNOWN_TOPIC_OR_PARTITION "
    "UNKNOWN_TOPIC_ID OFFSET_METADATA_TOO_LARGE ILLEGAL_GENERATION TRANSACTIONAL_ID_AUTHORIZATION_FAILED "
    "TOPIC_AUTHORIZATION_FAILED",
    "OffsetForLeaderEpoch": f"{_LEADER} {_EPOCHS} REPLICA_NOT_AVAILABLE",
    "DescribeTransactions": f"{_COORDINATOR} INVALID_REQUEST TRANSACTIONAL_ID_NOT_FOUND "
    "TRANSACTIONAL_ID_AUTHORIZATION_FAILED",
    "ListTransactions": "COORDINATOR_LOAD_IN_PROGRESS COORDINATOR_NOT_AVAILABLE INVALID_REGULAR_EXPRESSION",
    "DescribeAcls": f"{_ACLS} INVALID_REQUEST",
    "CreateAcls": f"{_ACLS} INVALID_REQUEST",
    "DeleteAcls": f"{_ACLS} INVALID_REQUEST",
    "DescribeConfigs": "INVALID_REQUEST UNKNOWN_TOPIC_OR_PARTITION INVALID_TOPIC_EXCEPTION TOPIC_AUTHORIZATION_FAILED "
    "CLUSTER_AUTHORIZATION_FAILED GROUP_AUTHORIZATION_FAILED",
    "AlterConfigs": f"{_CONTROLLER} {_ALTERED} TOPIC_AUTHORIZATION_FAILED GROUP_AUTHORIZATION_FAILED",
    "AlterReplicaLogDirs": f"{_LEADER} INVALID_TOPIC_EXCEPTION LOG_DIR_NOT_FOUND REPLICA_NOT_AVAILABLE "
    "INVALID_REPLICA_ASSIGNMENT CLUSTER_AUTHORIZATION_FAILED",
    "DescribeLogDirs": "KAFKA_STORAGE_ERROR CLUSTER_AUTHORIZATION_FAILED",
    "SaslAuthenticate": "ILLEGAL_SASL_STATE SASL_AUTHENTICATION_FAILED",
    "CreatePartitions": f"{_CONTROLLER} UNKNOWN_TOPIC_OR_PARTITION INVALID_PARTITIONS INVALID_REPLICA_ASSIGNMENT "
    "INVALID_REQUEST POLICY_VIOLATION TOPIC_AUTHORIZATION_FAILED THROTTLING_QUOTA_EXCEEDED",
    "CreateDelegationToken": f"{_CONTROLLER} {_TOKENS} INVALID_PRINCIPAL_TYPE DELEGATION_TOKEN_AUTHORIZATION_FAILED",
    "RenewDelegationToken": f"{_CONTROLLER} {_TOKENS} DELEGATION_TOKEN_NOT_FOUND DELEGATION_TOKEN_EXPIRED "
    "DELEGATION_TOKEN_OWNER_MISMATCH",
    "ExpireDelegationToken": f"{_CONTROLLER} {_TOKENS} DELEGATION_TOKEN_NOT_FOUND DELEGATION_TOKEN_EXPIRED "
    "DELEGATION_TOKEN_OWNER_MISMATCH",
    "DescribeDelegationToken": f"{_TOKENS} DELEGATION_TOKEN_AUTHORIZATION_FAILED",
    "DeleteGroups": f"{_GROUP} GROUP_ID_NOT_FOUND NON_EMPTY_GROUP",
    "ElectLeaders": f"{_CONTROLLER} UNKNOWN_TOPIC_OR_PARTITION ELECTION_NOT_NEEDED PREFERRED_LEADER_NOT_AVAILABLE "
    "ELIGIBLE_LEADERS_NOT_AVAILABLE INVALID_REQUEST",
    "IncrementalAlterConfigs": f"{_CONTROLLER} {_ALTERED} TOPIC_AUTHORIZATION_FAILED GROUP_AUTHORIZATION_FAILED",
    "AlterPartitionReassignments": f"{_CONTROLLER} UNKNOWN_TOPIC_OR_PARTITION INVALID_REPLICA_ASSIGNMENT "
    "NO_REASSIGNMENT_IN_PROGRESS INVALID_REPLICATION_FACTOR",
    "ListPartitionReassignments": _CONTROLLER,
    "OffsetDelete": f"{_GROUP} GROUP_ID_NOT_FOUND NON_EMPTY_GROUP GROUP_SUBSCRIBED_TO_TOPIC "
    "UNKNOWN_TOPIC_OR_PARTITION TOPIC_AUTHORIZATION_FAILED",
    "DescribeClientQuotas": "INVALID_REQUEST UNSUPPORTED_VERSION CLUSTER_AUTHORIZATION_FAILED",
    "AlterClientQuotas": f"{_CONTROLLER} INVALID_REQUEST",
    "DescribeQuorum": "UNKNOWN_TOPIC_OR_PARTITION NOT_LEADER_OR_FOLLOWER CLUSTER_AUTHORIZATION_FAILED",
    "UpdateFeatures": f"{_CONTROLLER} INVALID_UPDATE_VERSION",
    "DescribeCluster": "UNSUPPORTED_ENDPOINT_TYPE MISMATCHED_ENDPOINT_TYPE INVALID_REQUEST UNSUPPORTED_VERSION "
    "CLUSTER_AUTHORIZATION_FAILED",
    "DescribeUserScramCredentials": "RESOURCE_NOT_FOUND DUPLICATE_RESOURCE CLUSTER_AUTHORIZATION_FAILED",
    "AlterUserScramCredentials": f"{_CONTROLLER} RESOURCE_NOT_FOUND DUPLICATE_RESOURCE UNACCEPTABLE_CREDENTIAL "
    "UNSUPPORTED_SASL_MECHANISM UNSUPPORTED_VERSION",
    "DescribeProducers": f"{_LEADER} INVALID_TOPIC_EXCEPTION",
    "UnregisterBroker": f"{_CONTROLLER} BROKER_ID_NOT_REGISTERED UNSUPPORTED_VERSION",
    "UnregisterController": f"{_CONTROLLER} CONTROLLER_ID_NOT_REGISTERED INVALID_REQUEST UNSUPPORTED_VERSION",
    "GetTelemetrySubscriptions": "THROTTLING_QUOTA_EXCEEDED",
    "PushTelemetry": "INVALID_REQUEST THROTTLING_QUOTA_EXCEEDED UNKNOWN_SUBSCRIPTION_ID UNSUPPORTED_COMPRESSION_TYPE "
    "TELEMETRY_TOO_LARGE INVALID_RECORD",
    "ListConfigResources": "UNSUPPORTED_VERSION CLUSTER_AUTHORIZATION_FAILED",
    "DescribeTopicPartitions": "UNKNOWN_TOPIC_OR_PARTITION INVALID_TOPIC_EXCEPTION TOPIC_AUTHORIZATION_FAILED "
    "INVALID_REQUEST",
    "ShareFetch": f"{_SHARE_SESSION} SHARE_SESSION_LIMIT_REACHED KAFKA_STORAGE_ERROR CORRUPT_MESSAGE",
    "ShareAcknowledge": _SHARE_SESSION,
    "AddRaftVoter": f"{_VOTERS} DUPLICATE_VOTER UNSUPPORTED_VERSION CLUSTER_AUTHORIZATION_FAILED",
    "RemoveRaftVoter": f"{_VOTERS} VOTER_NOT_FOUND UNSUPPORTED_VERSION CLUSTER_AUTHORIZATION_FAILED",
    "UpdateRaftVoter": f"{_VOTERS} VOTER_NOT_FOUND FENCED_LEADER_EPOCH UNKNOWN_LEADER_EPOCH "
    "CLUSTER_AUTHORIZATION_FAILED",
}


@dataclass(frozen=True)
class Unprovoked:
    """Codes that no case can provoke on a single node, for all APIs that can return them or only for some."""

    codes: str
    reason: str
    apis: str = ""


UNPROVOKED: tuple[Unprovoked, ...] = (
    Unprovoked(
        "TOPIC_AUTHORIZATION_FAILED GROUP_AUTHORIZATION_FAILED CLUSTER_AUTHORIZATION_FAILED "
        "DELEGATION_TOKEN_AUTHORIZATION_FAILED",
        "Without an authorizer everything is allowed; tests/kafka/conformance/acls has one.",
    ),
    Unprovoked(
        "TRANSACTIONAL_ID_AUTHORIZATION_FAILED",
        "Without an authorizer everything is allowed; tests/kafka/conformance/acls has one.",
        "FindCoordinator InitProducerId AddPartitionsToTxn AddOffsetsToTxn EndTxn TxnOffsetCommit DescribeTransactions",
    ),
    Unprovoked(
        _COORDINATOR,
        "One node coordinates everything, and loads it within milliseconds of its start; tests/unit has them.",
        "OffsetCommit OffsetFetch JoinGroup Heartbeat LeaveGroup SyncGroup DescribeGroups ListGroups DeleteGroups "
        "OffsetDelete InitProducerId AddPartitionsToTxn AddOffsetsToTxn EndTxn TxnOffsetCommit "
        "DescribeTransactions ListTransactions ConsumerGroupHeartbeat ConsumerGroupDescribe "
        "StreamsGroupHeartbeat StreamsGroupDescribe",
    ),
    Unprovoked(
        "UNSUPPORTED_VERSION",
        "Is said where the protocol is switched off; Apache Kafka's own tests ask there (tests/kafka/upstream_suite).",
        "ConsumerGroupHeartbeat ConsumerGroupDescribe StreamsGroupHeartbeat StreamsGroupDescribe",
    ),
    Unprovoked(
        "NOT_LEADER_OR_FOLLOWER COORDINATOR_NOT_AVAILABLE UNSUPPORTED_VERSION SHARE_SESSION_LIMIT_REACHED "
        "CORRUPT_MESSAGE",
        "Needs a second node, a damaged log or other settings; tests/unit/broker/sharing has all but the damage.",
        "ShareFetch ShareAcknowledge",
    ),
    Unprovoked("NOT_CONTROLLER", "The one node is the active controller."),
    Unprovoked(
        "KAFKA_STORAGE_ERROR",
        "Needs a disk that fails: tests/faults/crash and tests/features/operations have it, without Apache Kafka.",
    ),
    Unprovoked(
        _COORDINATOR,
        "One node coordinates all share groups and their state; tests/unit has them.",
        f"{_SHARE_GROUP_APIS} InitializeShareGroupState ReadShareGroupState WriteShareGroupState "
        "DeleteShareGroupState ReadShareGroupStateSummary",
    ),
    Unprovoked("UNSUPPORTED_VERSION", "Is said at share.version 0; tests/unit has that.", _SHARE_GROUP_APIS),
    Unprovoked("COORDINATOR_NOT_AVAILABLE", "The internal topics exist before the first case.", "FindCoordinator"),
    Unprovoked(
        "UNKNOWN_TOPIC_OR_PARTITION",
        "Needs a topic that was deleted a moment ago, whose state is still there.",
        "ReadShareGroupState WriteShareGroupState",
    ),
    Unprovoked("REPLICA_NOT_AVAILABLE", "The one node leads every partition that it has."),
    Unprovoked(
        "NOT_LEADER_OR_FOLLOWER",
        "The one node leads every partition that it has.",
        "Produce ListOffsets DeleteRecords OffsetForLeaderEpoch DescribeProducers AlterReplicaLogDirs DescribeQuorum "
        "AddRaftVoter RemoveRaftVoter UpdateRaftVoter WriteTxnMarkers",
    ),
    Unprovoked(
        "LEADER_NOT_AVAILABLE OFFSET_NOT_AVAILABLE PREFERRED_LEADER_NOT_AVAILABLE ELIGIBLE_LEADERS_NOT_AVAILABLE",
        "Every partition has its leader, and at one node an election changes nothing.",
    ),
    Unprovoked(
        "NOT_ENOUGH_REPLICAS NOT_ENOUGH_REPLICAS_AFTER_APPEND",
        "With one replica, min.insync.replicas counts as 1, whatever it is set to.",
    ),
    Unprovoked(
        "POLICY_VIOLATION",
        "There is no policy: plug-ins are not supported.",
        "CreateTopics CreatePartitions AlterConfigs IncrementalAlterConfigs",
    ),
    Unprovoked("LISTENER_NOT_FOUND", "Needs a second node whose listeners differ."),
    Unprovoked("TOPIC_DELETION_DISABLED", "Needs delete.topic.enable=false: tests/unit has it."),
    Unprovoked("OFFSET_MOVED_TO_TIERED_STORAGE", "Needs tiered storage: tests/faults/simulation has it."),
    Unprovoked(
        "UNSUPPORTED_FOR_MESSAGE_FORMAT",
        "There are no logs of the old message formats any more.",
    ),
    Unprovoked(
        "UNSUPPORTED_SASL_MECHANISM SASL_AUTHENTICATION_FAILED",
        "Needs a listener with SASL: tests/features/clients/test_login_protocol.py has it.",
        "SaslHandshake SaslAuthenticate",
    ),
    Unprovoked(
        "UNSUPPORTED_VERSION", "Needs a metadata.version before 3.5: tests/unit has it.", "AlterUserScramCredentials"
    ),
    Unprovoked(
        "INVALID_REQUEST",
        "Needs an authorizer; tests/kafka/conformance/acls has one.",
        "DescribeAcls CreateAcls DeleteAcls",
    ),
    Unprovoked(
        "DELEGATION_TOKEN_AUTH_DISABLED INVALID_PRINCIPAL_TYPE DELEGATION_TOKEN_NOT_FOUND DELEGATION_TOKEN_EXPIRED "
        "DELEGATION_TOKEN_OWNER_MISMATCH",
        "On connections without authentication all requests for tokens are refused before.",
    ),
    Unprovoked(
        "CONCURRENT_TRANSACTIONS",
        "Lasts for the moments in which markers are written; tests/unit has it.",
        "AddPartitionsToTxn AddOffsetsToTxn EndTxn Produce TxnOffsetCommit",
    ),
    Unprovoked(
        "INVALID_PRODUCER_ID_MAPPING", "Needs another request for the same id in the same moment.", "InitProducerId"
    ),
    Unprovoked(
        "FENCED_LEADER_EPOCH",
        "A partition of one node is in its first leader epoch, 0, until the node starts anew; tests/unit has it.",
        "Fetch ListOffsets OffsetForLeaderEpoch",
    ),
    Unprovoked("CORRUPT_MESSAGE", "Needs a damaged log: tests/faults/crash/test_damage.py has it.", "Fetch"),
    Unprovoked("INCONSISTENT_TOPIC_ID", "Needs a replica that has not yet learned of a topic's new id."),
    Unprovoked(
        "REQUEST_TIMED_OUT",
        "One replica is all that there is to wait for, and it has answered by then.",
        "Produce DeleteRecords WriteTxnMarkers",
    ),
    Unprovoked("REQUEST_TIMED_OUT", "Only offsets in tiered storage take time: tests/unit has it.", "ListOffsets"),
    Unprovoked(
        "REQUEST_TIMED_OUT",
        "The request has no time of its own, and the controller of one node answers well within the broker's.",
        "AlterConfigs IncrementalAlterConfigs AlterClientQuotas AlterUserScramCredentials InitProducerId "
        "UnregisterBroker UnregisterController",
    ),
    Unprovoked(
        "REQUEST_TIMED_OUT",
        "On connections without authentication all requests for tokens are refused before.",
        "CreateDelegationToken RenewDelegationToken ExpireDelegationToken",
    ),
    Unprovoked(
        "REQUEST_TIMED_OUT",
        "Asked with no time at all, it is answered all the same: the controller would have to be stalled.",
        "ListPartitionReassignments UpdateFeatures",
    ),
    Unprovoked("INVALID_RECORD", "Is said if the plug-in fails that takes the metrics.", "PushTelemetry"),
    Unprovoked("INVALID_REPLICATION_FACTOR", "Needs a default of more replicas than there are nodes.", "Metadata"),
    Unprovoked(
        "INVALID_REPLICATION_FACTOR",
        "One node can hold no other number of replicas than one.",
        "AlterPartitionReassignments",
    ),
    Unprovoked(
        "INVALID_GROUP_ID",
        "Only null is such an id, and no version of the request can say null.",
        "OffsetCommit OffsetFetch DescribeGroups DeleteGroups",
    ),
    Unprovoked(
        "GROUP_ID_NOT_FOUND",
        "Only share groups cause it, and Apache Kafka then answers that there are no offsets.",
        "OffsetFetch",
    ),
    Unprovoked(
        "INVALID_REPLICA_ASSIGNMENT",
        "Needs a cordoned log directory, which would refuse other cases' topics; tests/unit has it.",
        "AlterReplicaLogDirs",
    ),
    Unprovoked(
        "UNSUPPORTED_VERSION",
        "Needs a cluster whose metadata is of an older version than any that is served.",
        "DescribeCluster UnregisterBroker UnregisterController",
    ),
    Unprovoked("UNSUPPORTED_VERSION", "Needs a quorum of kraft.version 0.", "AddRaftVoter RemoveRaftVoter"),
    Unprovoked("BROKER_NOT_AVAILABLE", "Is said by a node that is stopping."),
    Unprovoked(
        "REQUEST_TIMED_OUT",
        "A quorum of one has committed every change of its voters by then.",
        "RemoveRaftVoter UpdateRaftVoter",
    ),
)


def answers(api: str) -> set[str]:
    return set(ANSWERS[api].split())


def reason(api: str, code: str) -> str | None:
    for each in UNPROVOKED:
        if code in each.codes.split() and (not each.apis or api in each.apis.split()):
            return each.reason
    return None


# The versions of an API that cannot express a request that would succeed on a listener.
PARTLY_WITHOUT_SUCCESS: dict[tuple[str, str], tuple[list[int], str]] = {
    ("DescribeCluster", "controller"): ([0], "Version 0 asks for brokers, which a controller does not tell of."),
}

BETWEEN_NODES = "Nodes of a cluster ask each other: tests/kafka/oracle/cluster has clusters of both programs."
ASKED_AT_CONTROLLERS = ("UpdateRaftVoter",)
"""The controller-only APIs that cases call."""
NOT_ASKED_AT: dict[tuple[str, str], str] = {("Fetch", "controller"): BETWEEN_NODES}

FATAL: dict[tuple[str, str], str] = {
    ("AddRaftVoter", "empty listeners.host"): "Apache Kafka's controller ends over it; here no such voter is reached.",
    ("AddRaftVoter", "empty listeners.name"): "Apache Kafka's controller ends over it; here it is INVALID_REQUEST.",
    ("UpdateRaftVoter", "empty listeners.name"): "Apache Kafka's controller ends over it; here it is INVALID_REQUEST.",
}
"""The request variants that cannot be sent, with reasons."""

WITHOUT_SUCCESS: dict[str, str] = {
    "SaslHandshake": "There is no SASL: it is refused on every connection.",
    "SaslAuthenticate": "There is no SASL: it is refused on every connection.",
    "DescribeAcls": "Without an authorizer it is refused; tests/kafka/conformance/acls has one.",
    "CreateAcls": "Without an authorizer it is refused; tests/kafka/conformance/acls has one.",
    "DeleteAcls": "Without an authorizer it is refused; tests/kafka/conformance/acls has one.",
    "CreateDelegationToken": "There are no delegation tokens: it is refused.",
    "RenewDelegationToken": "There are no delegation tokens: it is refused.",
    "ExpireDelegationToken": "There are no delegation tokens: it is refused.",
    "DescribeDelegationToken": "There are no delegation tokens: it is refused.",
    "StreamsGroupTopologyDescriptionUpdate": "Without a plug-in it is refused.",
    "AddRaftVoter": "A voter is added once it has caught up; tests/features/cluster/test_quorum.py has it.",
    "UpdateRaftVoter": "The only voter leads, and Apache Kafka's controller ends when a leader tells itself; "
    "tests/kafka/oracle/cluster has voters of both programs tell each other.",
    "RemoveRaftVoter": "The only voter stays; tests/features/cluster/test_quorum.py has another removed.",
    "UnregisterBroker": "It would end the nodes under test; tests/features/operations/test_unregister.py has it.",
    "UnregisterController": "The only controller is active, and stays registered; tests/unit has it.",
}
"""APIs that cannot succeed on the nodes under test, and why."""
