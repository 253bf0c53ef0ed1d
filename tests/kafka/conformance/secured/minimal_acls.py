"""The minimal ACLs for each API's request in `test_shapes.py`, which are granted to the right user.

Apache Kafka confirms that they are sufficient. Each API has its own user, so no ACL carries over to another API.
"""

from __future__ import annotations

from typing import Any

OPERATIONS = {
    "READ": 3,
    "WRITE": 4,
    "CREATE": 5,
    "DELETE": 6,
    "ALTER": 7,
    "DESCRIBE": 8,
    "CLUSTER_ACTION": 9,
    "DESCRIBE_CONFIGS": 10,
    "ALTER_CONFIGS": 11,
    "IDEMPOTENT_WRITE": 12,
    "CREATE_TOKENS": 13,
    "DESCRIBE_TOKENS": 14,
}
RESOURCES = {"TOPIC": 2, "GROUP": 3, "CLUSTER": 4, "TRANSACTIONAL_ID": 5, "DELEGATION_TOKEN": 6, "USER": 7}
LITERAL, ALLOW = 3, 3

NEEDS: dict[str, str] = {
    "Produce": "TOPIC WRITE",
    "Fetch": "TOPIC READ",
    "ListOffsets": "TOPIC DESCRIBE",
    "Metadata": "TOPIC DESCRIBE",
    "OffsetCommit": "GROUP READ, TOPIC READ",
    "OffsetFetch": "GROUP DESCRIBE, TOPIC DESCRIBE",
    "FindCoordinator": "GROUP DESCRIBE",
    "JoinGroup": "GROUP READ",
    "Heartbeat": "GROUP READ",
    "LeaveGroup": "GROUP READ",
    "SyncGroup": "GROUP READ",
    "DescribeGroups": "GROUP DESCRIBE",
    "ListGroups": "GROUP DESCRIBE",
    "ConsumerGroupHeartbeat": "GROUP READ, TOPIC DESCRIBE",
    "ConsumerGroupDescribe": "GROUP DESCRIBE, TOPIC DESCRIBE",
    "StreamsGroupHeartbeat": "GROUP READ, TOPIC DESCRIBE",
    "StreamsGroupDescribe": "GROUP DESCRIBE, TOPIC DESCRIBE",
    "StreamsGroupTopologyDescriptionUpdate": "GROUP READ",
    "SaslHandshake": "",
    "ApiVersions": "",
    "CreateTopics": "TOPIC CREATE, TOPIC DESCRIBE_CONFIGS",
    "DeleteTopics": "TOPIC DELETE",
    "DeleteRecords": "TOPIC DELETE",
    "InitProducerId": "CLUSTER IDEMPOTENT_WRITE",
    "OffsetForLeaderEpoch": "TOPIC DESCRIBE",
    "AddPartitionsToTxn": "TRANSACTIONAL_ID WRITE, TOPIC WRITE, CLUSTER CLUSTER_ACTION",
    "AddOffsetsToTxn": "TRANSACTIONAL_ID WRITE, GROUP READ",
    "EndTxn": "TRANSACTIONAL_ID WRITE",
    "WriteTxnMarkers": "CLUSTER CLUSTER_ACTION",
    "TxnOffsetCommit": "TRANSACTIONAL_ID WRITE, GROUP READ, TOPIC READ",
    "DescribeAcls": "CLUSTER DESCRIBE",
    "CreateAcls": "CLUSTER ALTER",
    "DeleteAcls": "CLUSTER ALTER",
    "DescribeConfigs": "TOPIC DESCRIBE_CONFIGS, CLUSTER DESCRIBE_CONFIGS",
    "AlterConfigs": "TOPIC ALTER_CONFIGS",
    "AlterReplicaLogDirs": "CLUSTER ALTER",
    "DescribeLogDirs": "CLUSTER DESCRIBE",
    "SaslAuthenticate": "",
    "CreatePartitions": "TOPIC ALTER",
    "CreateDelegationToken": "USER CREATE_TOKENS",
    "RenewDelegationToken": "",
    "ExpireDelegationToken": "",
    "DescribeDelegationToken": "USER DESCRIBE_TOKENS",
    "DeleteGroups": "GROUP DELETE",
    "ElectLeaders": "CLUSTER ALTER",
    "IncrementalAlterConfigs": "TOPIC ALTER_CONFIGS",
    "AlterPartitionReassignments": "CLUSTER ALTER",
    "ListPartitionReassignments": "CLUSTER DESCRIBE",
    "OffsetDelete": "GROUP DELETE, TOPIC READ",
    "DescribeClientQuotas": "CLUSTER DESCRIBE_CONFIGS",
    "AlterClientQuotas": "CLUSTER ALTER_CONFIGS",
    "DescribeUserScramCredentials": "CLUSTER DESCRIBE",
    "AlterUserScramCredentials": "CLUSTER ALTER",
    "DescribeQuorum": "CLUSTER DESCRIBE",
    "UpdateFeatures": "CLUSTER ALTER",
    "DescribeCluster": "CLUSTER ALTER",
    "DescribeProducers": "TOPIC READ",
    "UnregisterBroker": "CLUSTER ALTER",
    "UnregisterController": "CLUSTER ALTER",
    "DescribeTransactions": "TRANSACTIONAL_ID DESCRIBE, TOPIC DESCRIBE",
    "ListTransactions": "TRANSACTIONAL_ID DESCRIBE",
    "GetTelemetrySubscriptions": "",
    "PushTelemetry": "",
    "ListConfigResources": "CLUSTER DESCRIBE_CONFIGS",
    "DescribeTopicPartitions": "TOPIC DESCRIBE",
    "ShareGroupHeartbeat": "GROUP READ, TOPIC DESCRIBE",
    "ShareGroupDescribe": "GROUP DESCRIBE, TOPIC DESCRIBE",
    "DescribeShareGroupOffsets": "GROUP DESCRIBE, TOPIC DESCRIBE",
    "AlterShareGroupOffsets": "GROUP READ, TOPIC READ",
    "DeleteShareGroupOffsets": "GROUP DELETE, TOPIC READ",
    "InitializeShareGroupState": "CLUSTER CLUSTER_ACTION",
    "ReadShareGroupState": "CLUSTER CLUSTER_ACTION",
    "WriteShareGroupState": "CLUSTER CLUSTER_ACTION",
    "DeleteShareGroupState": "CLUSTER CLUSTER_ACTION",
    "ReadShareGroupStateSummary": "CLUSTER CLUSTER_ACTION",
    "ShareFetch": "GROUP READ, TOPIC READ",
    "ShareAcknowledge": "GROUP READ, TOPIC READ",
    "AddRaftVoter": "CLUSTER ALTER",
    "RemoveRaftVoter": "CLUSTER ALTER",
    "UpdateRaftVoter": "CLUSTER CLUSTER_ACTION",
}


def acls_of(api: str, principal: str) -> list[dict[str, Any]]:
    """Returns the CreateAcls entries that allow the principal to call the API."""
    required = [need.split() for need in NEEDS[api].split(", ") if need]
    return [
        {
            "resource_type": RESOURCES[resource],
            "resource_name": "kafka-cluster" if resource == "CLUSTER" else "*",
            "resource_pattern_type": LITERAL,
            "principal": principal,
            "host": "*",
            "operation": OPERATIONS[operation],
            "permission_type": ALLOW,
        }
        for resource, operation in required
    ]
