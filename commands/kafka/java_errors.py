"""Formats errors as Kafka's tools do, for scripts that match the exception or its message."""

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
    ErrorCode.UNKNOWN_TOPIC_OR_PARTITION: (
        "UnknownTopicOrPartitionException",
        "This server does not host this topic-partition.",
    ),
}


def sentence(code: int) -> str:
    known = _KNOWN.get(code)
    return message_of(code) if known is None else known[1]


def exception(code: int, message: str | None = None) -> str:
    known = _KNOWN.get(code)
    if known is None:
        return message or message_of(code)
    return f"org.apache.kafka.common.errors.{known[0]}: {message or known[1]}"
