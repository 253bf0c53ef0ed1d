"""Formats errors as Kafka's tools do, for scripts that search the output for the Java exception's name or message."""

from __future__ import annotations

from typing import Final

from client.errors import message_of
from protocol.errors import ErrorCode

_KNOWN: Final[dict[int, tuple[str, str]]] = {
    ErrorCode.GROUP_ID_NOT_FOUND: ("GroupIdNotFoundException", "The group id does not exist."),
    ErrorCode.NON_EMPTY_GROUP: ("GroupNotEmptyException", "The group is not empty."),
    ErrorCode.GROUP_SUBSCRIBED_TO_TOPIC: (
        "GroupSubscribedToTopicException",
        "Deleting offsets of a topic is forbidden while the consumer group is actively subscribed to it.",
    ),
    ErrorCode.OFFSET_OUT_OF_RANGE: (
        "OffsetOutOfRangeException",
        "The requested offset is not within the range of offsets maintained by the server.",
    ),
    ErrorCode.KAFKA_STORAGE_ERROR: ("KafkaStorageException", "Disk error when trying to access log file on the disk."),
    ErrorCode.PREFERRED_LEADER_NOT_AVAILABLE: (
        "PreferredLeaderNotAvailableException",
        "The preferred leader was not available.",
    ),
    ErrorCode.ELIGIBLE_LEADERS_NOT_AVAILABLE: (
        "EligibleLeadersNotAvailableException",
        "Eligible topic partition leaders are not available.",
    ),
    ErrorCode.REQUEST_TIMED_OUT: ("TimeoutException", "The request timed out."),
    ErrorCode.POLICY_VIOLATION: (
        "PolicyViolationException",
        "Request parameters do not satisfy the configured policy.",
    ),
    ErrorCode.UNKNOWN_TOPIC_OR_PARTITION: (
        "UnknownTopicOrPartitionException",
        "This server does not host this topic-partition.",
    ),
}


def sentence(code: int) -> str:
    known = _KNOWN.get(code)
    return message_of(code) if known is None else known[1]


def class_name(code: int) -> str:
    return f"org.apache.kafka.common.errors.{_KNOWN.get(code, ('UnknownServerException',))[0]}"


def exception(code: int, message: str | None = None) -> str:
    known = _KNOWN.get(code)
    if known is None:
        return message or message_of(code)
    return f"{class_name(code)}: {message or known[1]}"
