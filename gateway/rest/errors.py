"""The REST proxy's error codes, which are Confluent's, and the mapping of Kafka and registry errors to these codes."""

from __future__ import annotations

from typing import Final

from client.consumer.consumer import IllegalStateError
from client.errors import ClientError, LoginRefusedError, RefusedError
from client.producer import NoSuchPartitionError
from client.schemas.errors import (
    RegistryRefusedError,
    RegistryUnavailableError,
    SerializationError,
    UnusableSchemaError,
)
from gateway.http.api import ApiError, error_of
from protocol.errors import ErrorCode

BAD_REQUEST: Final = 400
KAFKA_BAD_REQUEST: Final = 40002
NOT_LOGGED_IN: Final = 40101
FORBIDDEN: Final = 40301
NOT_FOUND: Final = 404
TOPIC_NOT_FOUND: Final = 40401
PARTITION_NOT_FOUND: Final = 40402
CONSUMER_NOT_FOUND: Final = 40403
UNKNOWN_TOPIC_OR_PARTITION: Final = 40403
"""The REST error code for a missing topic or partition. Produce requests of API v2 use other codes instead."""
FORMAT_MISMATCH: Final = 40601
DESERIALIZATION_FAILED: Final = 40801
CONSUMER_EXISTS: Final = 40902
ILLEGAL_STATE: Final = 40903
TOO_LARGE: Final = 413
UNSUPPORTED_MEDIA_TYPE: Final = 415
UNPROCESSABLE: Final = 422
KEY_SCHEMA_MISSING: Final = 42201
VALUE_SCHEMA_MISSING: Final = 42202
INVALID_CONSUMER_CONFIG: Final = 42204
INVALID_SCHEMA: Final = 42205
INVALID_PAYLOAD: Final = 42206
SERIALIZATION_FAILED: Final = 42207
TOO_MANY: Final = 429
KAFKA_ERROR: Final = 50002
KAFKA_RETRIABLE_ERROR: Final = 50003


class UnreadableRecordError(ClientError):
    """Raised if a record's value cannot be converted to the REST consumer's format, such as `json` or `avro`."""


_OF_KINDS: Final = {
    LoginRefusedError: NOT_LOGGED_IN,
    NoSuchPartitionError: PARTITION_NOT_FOUND,
    IllegalStateError: ILLEGAL_STATE,
    SerializationError: BAD_REQUEST,
    UnreadableRecordError: DESERIALIZATION_FAILED,
    UnusableSchemaError: INVALID_SCHEMA,
    RegistryUnavailableError: KAFKA_RETRIABLE_ERROR,
}
_OF_REGISTRY: Final = {401: NOT_LOGGED_IN, 403: FORBIDDEN, 404: SERIALIZATION_FAILED, 409: SERIALIZATION_FAILED}
_OF_CLUSTER: Final[dict[int, int]] = {
    ErrorCode.UNKNOWN_TOPIC_OR_PARTITION: TOPIC_NOT_FOUND,
    ErrorCode.GROUP_ID_NOT_FOUND: NOT_FOUND,
    **dict.fromkeys(
        (
            ErrorCode.TOPIC_AUTHORIZATION_FAILED,
            ErrorCode.GROUP_AUTHORIZATION_FAILED,
            ErrorCode.CLUSTER_AUTHORIZATION_FAILED,
        ),
        FORBIDDEN,
    ),
    **dict.fromkeys(
        (
            ErrorCode.INVALID_CONFIG,
            ErrorCode.INVALID_GROUP_ID,
            ErrorCode.INVALID_PARTITIONS,
            ErrorCode.INVALID_RECORD,
            ErrorCode.INVALID_REPLICA_ASSIGNMENT,
            ErrorCode.INVALID_REPLICATION_FACTOR,
            ErrorCode.INVALID_REQUEST,
            ErrorCode.INVALID_TIMESTAMP,
            ErrorCode.INVALID_TOPIC_EXCEPTION,
            ErrorCode.OFFSET_METADATA_TOO_LARGE,
            ErrorCode.POLICY_VIOLATION,
            ErrorCode.SECURITY_DISABLED,
            ErrorCode.TOPIC_ALREADY_EXISTS,
            ErrorCode.TOPIC_DELETION_DISABLED,
        ),
        KAFKA_BAD_REQUEST,
    ),
    **dict.fromkeys((ErrorCode.MESSAGE_TOO_LARGE, ErrorCode.RECORD_LIST_TOO_LARGE), TOO_LARGE),
}


def to_api_error(error: ClientError) -> ApiError:
    """Maps a cluster or registry error to the error response of API v2."""
    if isinstance(error, RegistryRefusedError):
        code = _OF_REGISTRY.get(error.status, INVALID_SCHEMA if error.status < 500 else KAFKA_RETRIABLE_ERROR)
        return ApiError(code, f"The Schema Registry refuses: {error}")
    code = (_OF_CLUSTER.get(error.code) if isinstance(error, RefusedError) else _OF_KINDS.get(type(error))) or 0
    if code == TOPIC_NOT_FOUND:
        return ApiError(code, "Topic not found.")
    return ApiError(code, str(error)) if code else error_of(error)


def to_api_error_v3(error: ClientError) -> ApiError:
    response = to_api_error(error)
    if response.code in (TOPIC_NOT_FOUND, PARTITION_NOT_FOUND):
        return ApiError(UNKNOWN_TOPIC_OR_PARTITION, str(response))
    return response
