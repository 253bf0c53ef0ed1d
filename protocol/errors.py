"""The protocol's error codes, and the exceptions for other kinds of failure.

There are four kinds of failure:

- An expected failure is an `ErrorCode` in a response. A deeply nested function may raise it as an `ApiError`.
- A protocol violation is a `DecodeError`, and closes the connection.
- A disk failure is a `StorageError`, and takes the log directory offline.
- A bug fails an assert.

Codes, names and `retriable` are Kafka's (`org.apache.kafka.common.protocol.Errors`). The default messages are our own.
A response carries the default message in its `error_message` field if there is no more specific message.
"""

from __future__ import annotations

from enum import IntEnum
from typing import Final


class ErrorCode(IntEnum):
    UNKNOWN_SERVER_ERROR = -1
    NONE = 0
    OFFSET_OUT_OF_RANGE = 1
    CORRUPT_MESSAGE = 2
    UNKNOWN_TOPIC_OR_PARTITION = 3
    INVALID_FETCH_SIZE = 4
    LEADER_NOT_AVAILABLE = 5
    NOT_LEADER_OR_FOLLOWER = 6
    REQUEST_TIMED_OUT = 7
    BROKER_NOT_AVAILABLE = 8
    REPLICA_NOT_AVAILABLE = 9
    MESSAGE_TOO_LARGE = 10
    STALE_CONTROLLER_EPOCH = 11
    OFFSET_METADATA_TOO_LARGE = 12
    NETWORK_EXCEPTION = 13
    COORDINATOR_LOAD_IN_PROGRESS = 14
    COORDINATOR_NOT_AVAILABLE = 15
    NOT_COORDINATOR = 16
    INVALID_TOPIC_EXCEPTION = 17
    RECORD_LIST_TOO_LARGE = 18
    NOT_ENOUGH_REPLICAS = 19
    NOT_ENOUGH_REPLICAS_AFTER_APPEND = 20
    INVALID_REQUIRED_ACKS = 21
    ILLEGAL_GENERATION = 22
    INCONSISTENT_GROUP_PROTOCOL = 23
    INVALID_GROUP_ID = 24
    UNKNOWN_MEMBER_ID = 25
    INVALID_SESSION_TIMEOUT = 26
    REBALANCE_IN_PROGRESS = 27
    INVALID_COMMIT_OFFSET_SIZE = 28
    TOPIC_AUTHORIZATION_FAILED = 29
    GROUP_AUTHORIZATION_FAILED = 30
    CLUSTER_AUTHORIZATION_FAILED = 31
    INVALID_TIMESTAMP = 32
    UNSUPPORTED_SASL_MECHANISM = 33
    ILLEGAL_SASL_STATE = 34
    UNSUPPORTED_VERSION = 35
    TOPIC_ALREADY_EXISTS = 36
    INVALID_PARTITIONS = 37
    INVALID_REPLICATION_FACTOR = 38
    INVALID_REPLICA_ASSIGNMENT = 39
    INVALID_CONFIG = 40
    NOT_CONTROLLER = 41
    INVALID_REQUEST = 42
    UNSUPPORTED_FOR_MESSAGE_FORMAT = 43
    POLICY_VIOLATION = 44
    OUT_OF_ORDER_SEQUENCE_NUMBER = 45
    DUPLICATE_SEQUENCE_NUMBER = 46
    INVALID_PRODUCER_EPOCH = 47
    INVALID_TXN_STATE = 48
    INVALID_PRODUCER_ID_MAPPING = 49
    INVALID_TRANSACTION_TIMEOUT = 50
    CONCURRENT_TRANSACTIONS = 51
    TRANSACTION_COORDINATOR_FENCED = 52
    TRANSACTIONAL_ID_AUTHORIZATION_FAILED = 53
    SECURITY_DISABLED = 54
    OPERATION_NOT_ATTEMPTED = 55
    KAFKA_STORAGE_ERROR = 56
    LOG_DIR_NOT_FOUND = 57
    SASL_AUTHENTICATION_FAILED = 58
    UNKNOWN_PRODUCER_ID = 59
    REASSIGNMENT_IN_PROGRESS = 60
    DELEGATION_TOKEN_AUTH_DISABLED = 61
    DELEGATION_TOKEN_NOT_FOUND = 62
    DELEGATION_TOKEN_OWNER_MISMATCH = 63
    DELEGATION_TOKEN_REQUEST_NOT_ALLOWED = 64
    DELEGATION_TOKEN_AUTHORIZATION_FAILED = 65
    DELEGATION_TOKEN_EXPIRED = 66
    INVALID_PRINCIPAL_TYPE = 67
    NON_EMPTY_GROUP = 68
    GROUP_ID_NOT_FOUND = 69
    FETCH_SESSION_ID_NOT_FOUND = 70
    INVALID_FETCH_SESSION_EPOCH = 71
    LISTENER_NOT_FOUND = 72
    TOPIC_DELETION_DISABLED = 73
    FENCED_LEADER_EPOCH = 74
    UNKNOWN_LEADER_EPOCH = 75
    UNSUPPORTED_COMPRESSION_TYPE = 76
    STALE_BROKER_EPOCH = 77
    OFFSET_NOT_AVAILABLE = 78
    MEMBER_ID_REQUIRED = 79
    PREFERRED_LEADER_NOT_AVAILABLE = 80
    GROUP_MAX_SIZE_REACHED = 81
    FENCED_INSTANCE_ID = 82
    ELIGIBLE_LEADERS_NOT_AVAILABLE = 83
    ELECTION_NOT_NEEDED = 84
    NO_REASSIGNMENT_IN_PROGRESS = 85
    GROUP_SUBSCRIBED_TO_TOPIC = 86
    INVALID_RECORD = 87
    UNSTABLE_OFFSET_COMMIT = 88
    THROTTLING_QUOTA_EXCEEDED = 89
    PRODUCER_FENCED = 90
    RESOURCE_NOT_FOUND = 91
    DUPLICATE_RESOURCE = 92
    UNACCEPTABLE_CREDENTIAL = 93
    INCONSISTENT_VOTER_SET = 94
    INVALID_UPDATE_VERSION = 95
    FEATURE_UPDATE_FAILED = 96
    PRINCIPAL_DESERIALIZATION_FAILURE = 97
    SNAPSHOT_NOT_FOUND = 98
    POSITION_OUT_OF_RANGE = 99
    UNKNOWN_TOPIC_ID = 100
    DUPLICATE_BROKER_REGISTRATION = 101
    BROKER_ID_NOT_REGISTERED = 102
    INCONSISTENT_TOPIC_ID = 103
    INCONSISTENT_CLUSTER_ID = 104
    TRANSACTIONAL_ID_NOT_FOUND = 105
    FETCH_SESSION_TOPIC_ID_ERROR = 106
    INELIGIBLE_REPLICA = 107
    NEW_LEADER_ELECTED = 108
    OFFSET_MOVED_TO_TIERED_STORAGE = 109
    FENCED_MEMBER_EPOCH = 110
    UNRELEASED_INSTANCE_ID = 111
    UNSUPPORTED_ASSIGNOR = 112
    STALE_MEMBER_EPOCH = 113
    MISMATCHED_ENDPOINT_TYPE = 114
    UNSUPPORTED_ENDPOINT_TYPE = 115
    UNKNOWN_CONTROLLER_ID = 116
    UNKNOWN_SUBSCRIPTION_ID = 117
    TELEMETRY_TOO_LARGE = 118
    INVALID_REGISTRATION = 119
    TRANSACTION_ABORTABLE = 120
    INVALID_RECORD_STATE = 121
    SHARE_SESSION_NOT_FOUND = 122
    INVALID_SHARE_SESSION_EPOCH = 123
    FENCED_STATE_EPOCH = 124
    INVALID_VOTER_KEY = 125
    DUPLICATE_VOTER = 126
    VOTER_NOT_FOUND = 127
    INVALID_REGULAR_EXPRESSION = 128
    REBOOTSTRAP_REQUIRED = 129
    STREAMS_INVALID_TOPOLOGY = 130
    STREAMS_INVALID_TOPOLOGY_EPOCH = 131
    STREAMS_TOPOLOGY_FENCED = 132
    SHARE_SESSION_LIMIT_REACHED = 133
    GROUP_DELETION_FAILED = 134
    STREAMS_TOPOLOGY_DESCRIPTION_UPDATE_FAILED = 135
    CONTROLLER_ID_NOT_REGISTERED = 136

    @property
    def retriable(self) -> bool:
        """Whether a client may send the same request again and expect another outcome."""
        return self in _RETRIABLE

    @property
    def message(self) -> str:
        return _MESSAGES[self]


def error_code(code: int) -> ErrorCode:
    """Converts a number to an ErrorCode. Unknown numbers become UNKNOWN_SERVER_ERROR, since a peer may be newer."""
    try:
        return ErrorCode(code)
    except ValueError:
        return ErrorCode.UNKNOWN_SERVER_ERROR


MESSAGE_LENGTH_MAX = 8000
"""A message may quote a client's text, but must fit into the 32,767 bytes of a string in a response."""


class ApiError(Exception):
    """An expected error in a request. The response carries `code`. It also carries `message`, if the response has an
    error message field.
    """

    def __init__(self, code: ErrorCode, message: str | None = None) -> None:
        if message is not None and len(message) > MESSAGE_LENGTH_MAX:
            # The start names the value, and the end says what is wrong with it.
            message = f"{message[: MESSAGE_LENGTH_MAX // 2]}...{message[-MESSAGE_LENGTH_MAX // 2 :]}"
        super().__init__(code, message)
        self.code = code
        self.message = message

    def __str__(self) -> str:
        return f"{self.code.name}: {self.message or self.code.message}"


class DecodeError(Exception):
    """Bytes from a peer or a file are malformed."""


class StorageError(Exception):
    """A log directory failed and must not be used any more."""

    def __init__(self, directory: str, message: str) -> None:
        super().__init__(directory, message)
        self.directory = directory
        self.message = message

    def __str__(self) -> str:
        return f"log directory {self.directory}: {self.message}"


_RETRIABLE: Final = frozenset(
    {
        ErrorCode.CORRUPT_MESSAGE,
        ErrorCode.UNKNOWN_TOPIC_OR_PARTITION,
        ErrorCode.LEADER_NOT_AVAILABLE,
        ErrorCode.NOT_LEADER_OR_FOLLOWER,
        ErrorCode.REQUEST_TIMED_OUT,
        ErrorCode.REPLICA_NOT_AVAILABLE,
        ErrorCode.NETWORK_EXCEPTION,
        ErrorCode.COORDINATOR_LOAD_IN_PROGRESS,
        ErrorCode.COORDINATOR_NOT_AVAILABLE,
        ErrorCode.NOT_COORDINATOR,
        ErrorCode.NOT_ENOUGH_REPLICAS,
        ErrorCode.NOT_ENOUGH_REPLICAS_AFTER_APPEND,
        ErrorCode.NOT_CONTROLLER,
        ErrorCode.CONCURRENT_TRANSACTIONS,
        ErrorCode.KAFKA_STORAGE_ERROR,
        ErrorCode.FETCH_SESSION_ID_NOT_FOUND,
        ErrorCode.INVALID_FETCH_SESSION_EPOCH,
        ErrorCode.LISTENER_NOT_FOUND,
        ErrorCode.FENCED_LEADER_EPOCH,
        ErrorCode.UNKNOWN_LEADER_EPOCH,
        ErrorCode.OFFSET_NOT_AVAILABLE,
        ErrorCode.PREFERRED_LEADER_NOT_AVAILABLE,
        ErrorCode.ELIGIBLE_LEADERS_NOT_AVAILABLE,
        ErrorCode.ELECTION_NOT_NEEDED,
        ErrorCode.UNSTABLE_OFFSET_COMMIT,
        ErrorCode.THROTTLING_QUOTA_EXCEEDED,
        ErrorCode.UNKNOWN_TOPIC_ID,
        ErrorCode.INCONSISTENT_TOPIC_ID,
        ErrorCode.FETCH_SESSION_TOPIC_ID_ERROR,
        ErrorCode.SHARE_SESSION_NOT_FOUND,
        ErrorCode.INVALID_SHARE_SESSION_EPOCH,
        ErrorCode.SHARE_SESSION_LIMIT_REACHED,
    }
)

_MESSAGES: Final[dict[ErrorCode, str]] = {
    ErrorCode.UNKNOWN_SERVER_ERROR: "the server had an unexpected error while processing this request",
    ErrorCode.NONE: "no error",
    ErrorCode.OFFSET_OUT_OF_RANGE: "the offset is outside the range this replica holds",
    ErrorCode.CORRUPT_MESSAGE: "the record batch is damaged: its checksum, size or layout is wrong",
    ErrorCode.UNKNOWN_TOPIC_OR_PARTITION: "this broker hosts no such topic or partition",
    ErrorCode.INVALID_FETCH_SIZE: "invalid fetch size",
    ErrorCode.LEADER_NOT_AVAILABLE: "the partition currently has no leader",
    ErrorCode.NOT_LEADER_OR_FOLLOWER: "this broker is not the leader, or not a replica, of the partition",
    ErrorCode.REQUEST_TIMED_OUT: "the request timed out",
    ErrorCode.BROKER_NOT_AVAILABLE: "the broker is not available",
    ErrorCode.REPLICA_NOT_AVAILABLE: "the replica is not available on this broker",
    ErrorCode.MESSAGE_TOO_LARGE: "the record batch is larger than the limit of the topic",
    ErrorCode.STALE_CONTROLLER_EPOCH: "the controller epoch is stale",
    ErrorCode.OFFSET_METADATA_TOO_LARGE: "the metadata given with the offset is longer than allowed",
    ErrorCode.NETWORK_EXCEPTION: "the connection was lost before a response arrived",
    ErrorCode.COORDINATOR_LOAD_IN_PROGRESS: "the coordinator is still loading its state",
    ErrorCode.COORDINATOR_NOT_AVAILABLE: "the coordinator is not available",
    ErrorCode.NOT_COORDINATOR: "this broker is not the coordinator",
    ErrorCode.INVALID_TOPIC_EXCEPTION: "the topic's name is not valid, or the topic may not be used this way",
    ErrorCode.RECORD_LIST_TOO_LARGE: "the record batch is larger than a log segment may be",
    ErrorCode.NOT_ENOUGH_REPLICAS: "there are fewer in-sync replicas than required",
    ErrorCode.NOT_ENOUGH_REPLICAS_AFTER_APPEND: "the records were appended, but too few replicas are in sync",
    ErrorCode.INVALID_REQUIRED_ACKS: "the value of acks is not one of -1, 0 and 1",
    ErrorCode.ILLEGAL_GENERATION: "the generation is not the group's current one",
    ErrorCode.INCONSISTENT_GROUP_PROTOCOL: "the member's protocol type or assignors do not fit those of the group",
    ErrorCode.INVALID_GROUP_ID: "the group id is not valid",
    ErrorCode.UNKNOWN_MEMBER_ID: "the member id is not known to the group",
    ErrorCode.INVALID_SESSION_TIMEOUT: "the session timeout is outside the range this broker allows",
    ErrorCode.REBALANCE_IN_PROGRESS: "the group is rebalancing, the member has to join again",
    ErrorCode.INVALID_COMMIT_OFFSET_SIZE: "the offset commit is too large to be stored",
    ErrorCode.TOPIC_AUTHORIZATION_FAILED: "access to the topic is denied",
    ErrorCode.GROUP_AUTHORIZATION_FAILED: "access to the group is denied",
    ErrorCode.CLUSTER_AUTHORIZATION_FAILED: "the operation on the cluster is denied",
    ErrorCode.INVALID_TIMESTAMP: "a record's timestamp is outside the range the topic accepts",
    ErrorCode.UNSUPPORTED_SASL_MECHANISM: "the SASL mechanism is not enabled on this listener",
    ErrorCode.ILLEGAL_SASL_STATE: "the request does not fit the state of the SASL authentication",
    ErrorCode.UNSUPPORTED_VERSION: "the version of this API is not supported",
    ErrorCode.TOPIC_ALREADY_EXISTS: "a topic with this name already exists",
    ErrorCode.INVALID_PARTITIONS: "the number of partitions is not valid",
    ErrorCode.INVALID_REPLICATION_FACTOR: "the replication factor is not valid, or there are fewer brokers",
    ErrorCode.INVALID_REPLICA_ASSIGNMENT: "the assignment of replicas is not valid",
    ErrorCode.INVALID_CONFIG: "a configuration key or value is not valid",
    ErrorCode.NOT_CONTROLLER: "this node is not the active controller",
    ErrorCode.INVALID_REQUEST: "the request is inconsistent or incomplete; see the server's log",
    ErrorCode.UNSUPPORTED_FOR_MESSAGE_FORMAT: "the format of the stored records does not support the request",
    ErrorCode.POLICY_VIOLATION: "a policy of this cluster forbids the request",
    ErrorCode.OUT_OF_ORDER_SEQUENCE_NUMBER: "the batch's sequence number does not follow the one before it",
    ErrorCode.DUPLICATE_SEQUENCE_NUMBER: "the batch has already been appended",
    ErrorCode.INVALID_PRODUCER_EPOCH: "the producer's epoch is older than the one known for its id",
    ErrorCode.INVALID_TXN_STATE: "the request is not allowed in the transaction's current state",
    ErrorCode.INVALID_PRODUCER_ID_MAPPING: "the producer id does not belong to this transactional id",
    ErrorCode.INVALID_TRANSACTION_TIMEOUT: "the transaction timeout is larger than this broker allows",
    ErrorCode.CONCURRENT_TRANSACTIONS: "another operation on the same transaction is in progress",
    ErrorCode.TRANSACTION_COORDINATOR_FENCED: "a newer transaction coordinator has replaced the one that sent this",
    ErrorCode.TRANSACTIONAL_ID_AUTHORIZATION_FAILED: "access to the transactional id is denied",
    ErrorCode.SECURITY_DISABLED: "security features are not enabled",
    ErrorCode.OPERATION_NOT_ATTEMPTED: "the operation was not attempted, because another in the same request failed",
    ErrorCode.KAFKA_STORAGE_ERROR: "the broker cannot use its disk, or the store of tiered storage",
    ErrorCode.LOG_DIR_NOT_FOUND: "the broker has no such log directory",
    ErrorCode.SASL_AUTHENTICATION_FAILED: "the authentication failed",
    ErrorCode.UNKNOWN_PRODUCER_ID: "the producer id is unknown or has expired",
    ErrorCode.REASSIGNMENT_IN_PROGRESS: "a reassignment of the partition is in progress",
    ErrorCode.DELEGATION_TOKEN_AUTH_DISABLED: "delegation tokens are not enabled",
    ErrorCode.DELEGATION_TOKEN_NOT_FOUND: "there is no such delegation token",
    ErrorCode.DELEGATION_TOKEN_OWNER_MISMATCH: "the principal neither owns this delegation token nor may renew it",
    ErrorCode.DELEGATION_TOKEN_REQUEST_NOT_ALLOWED: "delegation tokens cannot be requested over this connection",
    ErrorCode.DELEGATION_TOKEN_AUTHORIZATION_FAILED: "the operation on the delegation token is denied",
    ErrorCode.DELEGATION_TOKEN_EXPIRED: "the delegation token has expired",
    ErrorCode.INVALID_PRINCIPAL_TYPE: "the type of the principal is not supported",
    ErrorCode.NON_EMPTY_GROUP: "the group has members",
    ErrorCode.GROUP_ID_NOT_FOUND: "there is no such group",
    ErrorCode.FETCH_SESSION_ID_NOT_FOUND: "fetch session not found",
    ErrorCode.INVALID_FETCH_SESSION_EPOCH: "invalid fetch session epoch",
    ErrorCode.LISTENER_NOT_FOUND: "the partition's leader does not have the listener that this request used",
    ErrorCode.TOPIC_DELETION_DISABLED: "this cluster does not allow topics to be deleted",
    ErrorCode.FENCED_LEADER_EPOCH: "the leader epoch in the request is older than the broker's",
    ErrorCode.UNKNOWN_LEADER_EPOCH: "the leader epoch in the request is newer than the broker's",
    ErrorCode.UNSUPPORTED_COMPRESSION_TYPE: "the compression codec is not allowed for this version of the request",
    ErrorCode.STALE_BROKER_EPOCH: "the broker's epoch is not the one it registered with last",
    ErrorCode.OFFSET_NOT_AVAILABLE: "the new leader cannot report offsets until its high watermark has caught up",
    ErrorCode.MEMBER_ID_REQUIRED: "the member must rejoin with the member id that it was given",
    ErrorCode.PREFERRED_LEADER_NOT_AVAILABLE: "the preferred leader is not available",
    ErrorCode.GROUP_MAX_SIZE_REACHED: "the group has reached its maximum size",
    ErrorCode.FENCED_INSTANCE_ID: "another member uses the same group instance id",
    ErrorCode.ELIGIBLE_LEADERS_NOT_AVAILABLE: "none of the partition's eligible leaders is available",
    ErrorCode.ELECTION_NOT_NEEDED: "the partition needs no election",
    ErrorCode.NO_REASSIGNMENT_IN_PROGRESS: "no reassignment of the partition is in progress",
    ErrorCode.GROUP_SUBSCRIBED_TO_TOPIC: "a member of the group is subscribed to the topic",
    ErrorCode.INVALID_RECORD: "the batch was rejected because a record is invalid",
    ErrorCode.UNSTABLE_OFFSET_COMMIT: "an open transaction has pending commits for these offsets",
    ErrorCode.THROTTLING_QUOTA_EXCEEDED: "the request was rejected because a quota is exceeded",
    ErrorCode.PRODUCER_FENCED: "a newer producer with the same transactional id has taken over",
    ErrorCode.RESOURCE_NOT_FOUND: "there is no such resource",
    ErrorCode.DUPLICATE_RESOURCE: "the request names the same resource twice",
    ErrorCode.UNACCEPTABLE_CREDENTIAL: "the credential is not acceptable",
    ErrorCode.INCONSISTENT_VOTER_SET: "the sender and the receiver have different voter sets",
    ErrorCode.INVALID_UPDATE_VERSION: "the update version is not valid",
    ErrorCode.FEATURE_UPDATE_FAILED: "the feature levels could not be changed",
    ErrorCode.PRINCIPAL_DESERIALIZATION_FAILURE: "the principal in the forwarded request cannot be read",
    ErrorCode.SNAPSHOT_NOT_FOUND: "there is no such snapshot",
    ErrorCode.POSITION_OUT_OF_RANGE: "the position is past the end of the snapshot",
    ErrorCode.UNKNOWN_TOPIC_ID: "the topic id is not known to this broker",
    ErrorCode.DUPLICATE_BROKER_REGISTRATION: "a broker with this id is already registered and running",
    ErrorCode.BROKER_ID_NOT_REGISTERED: "no broker with this id is registered",
    ErrorCode.INCONSISTENT_TOPIC_ID: "the topic id is not the one this broker has for the topic",
    ErrorCode.INCONSISTENT_CLUSTER_ID: "the request belongs to another cluster",
    ErrorCode.TRANSACTIONAL_ID_NOT_FOUND: "there is no such transactional id",
    ErrorCode.FETCH_SESSION_TOPIC_ID_ERROR: "the fetch session mixes topic ids and topic names",
    ErrorCode.INELIGIBLE_REPLICA: "the new ISR contains an ineligible replica",
    ErrorCode.NEW_LEADER_ELECTED: "the change went through and a new leader was elected",
    ErrorCode.OFFSET_MOVED_TO_TIERED_STORAGE: "the records at this offset are in remote storage only",
    ErrorCode.FENCED_MEMBER_EPOCH: "the coordinator has fenced the member's epoch, the member has to join again",
    ErrorCode.UNRELEASED_INSTANCE_ID: "another member of the group still holds the instance id",
    ErrorCode.UNSUPPORTED_ASSIGNOR: "none of the member's assignors is supported",
    ErrorCode.STALE_MEMBER_EPOCH: "the member's epoch is not its current one, so it has to heartbeat first",
    ErrorCode.MISMATCHED_ENDPOINT_TYPE: "this kind of node does not answer the request",
    ErrorCode.UNSUPPORTED_ENDPOINT_TYPE: "this kind of endpoint is not supported yet",
    ErrorCode.UNKNOWN_CONTROLLER_ID: "the controller id is not known",
    ErrorCode.UNKNOWN_SUBSCRIPTION_ID: "the telemetry subscription is not the client's current one",
    ErrorCode.TELEMETRY_TOO_LARGE: "the telemetry is larger than this broker accepts",
    ErrorCode.INVALID_REGISTRATION: "the controller rejected the registration as invalid",
    ErrorCode.TRANSACTION_ABORTABLE: "the transaction has to be aborted before the producer can continue",
    ErrorCode.INVALID_RECORD_STATE: "the record cannot be acknowledged in its current state",
    ErrorCode.SHARE_SESSION_NOT_FOUND: "there is no such share session",
    ErrorCode.INVALID_SHARE_SESSION_EPOCH: "invalid share session epoch",
    ErrorCode.FENCED_STATE_EPOCH: "the state epoch given to the share coordinator is older than its own",
    ErrorCode.INVALID_VOTER_KEY: "the voter's id and directory do not match those in the voter set",
    ErrorCode.DUPLICATE_VOTER: "the node is already a voter",
    ErrorCode.VOTER_NOT_FOUND: "the node is not a voter",
    ErrorCode.INVALID_REGULAR_EXPRESSION: "the regular expression is not valid",
    ErrorCode.REBOOTSTRAP_REQUIRED: "the client has to bootstrap its metadata again",
    ErrorCode.STREAMS_INVALID_TOPOLOGY: "the group's topology is not valid",
    ErrorCode.STREAMS_INVALID_TOPOLOGY_EPOCH: "the topology epoch is not valid",
    ErrorCode.STREAMS_TOPOLOGY_FENCED: "the topology epoch is older than the group's",
    ErrorCode.SHARE_SESSION_LIMIT_REACHED: "the broker has reached its limit of share sessions",
    ErrorCode.GROUP_DELETION_FAILED: "the group could not be deleted",
    ErrorCode.STREAMS_TOPOLOGY_DESCRIPTION_UPDATE_FAILED: "the description of the topology could not be stored",
    ErrorCode.CONTROLLER_ID_NOT_REGISTERED: "no controller with this id is registered",
}
