"""Checks and resolves the topics in OffsetCommit and TxnOffsetCommit requests. A topic is given by name or by id.

Only offsets of existing partitions reach the coordinator.
"""

from __future__ import annotations

from collections.abc import Container, Sequence
from itertools import chain
from typing import TypeVar

from msgspec.structs import replace

from broker.api.handlers.context import RequestContext
from broker.metadata.image import TopicsImage
from protocol.acls import Operation, ResourceType
from protocol.errors import ErrorCode
from protocol.ids import Uuid
from protocol.messages.offset_commit import OffsetCommitRequest, OffsetCommitResponse
from protocol.messages.txn_offset_commit import TxnOffsetCommitRequest, TxnOffsetCommitResponse

Topic = TypeVar(
    "Topic", OffsetCommitRequest.OffsetCommitRequestTopic, TxnOffsetCommitRequest.TxnOffsetCommitRequestTopic
)
TopicResult = TypeVar(
    "TopicResult", OffsetCommitResponse.OffsetCommitResponseTopic, TxnOffsetCommitResponse.TxnOffsetCommitResponseTopic
)


def split_committable(
    topics: Sequence[Topic], context: RequestContext, *, by_id: bool
) -> tuple[list[Topic], list[tuple[Topic, ErrorCode]]]:
    """Splits the topics of an offset commit into accepted and rejected ones.

    Returns the accepted topics, with both name and id filled in, and the rejected topics, each with its error code. The
    name and id are filled in on the objects in `topics`, because copying those objects would be slow.
    """
    image = context.node.metadata.image.topics
    hidden: Container[str] = ()
    if context.node.authorizer is not None:
        hidden = context.refused(Operation.READ, ResourceType.TOPIC, _names(topics, image, by_id=by_id), str)
    accepted: list[Topic] = []
    refused: list[tuple[Topic, ErrorCode]] = []
    for topic in topics:
        known = image.by_id.get(topic.topic_id) if by_id else image.by_name.get(topic.name)
        if hidden and (topic.name if known is None else known.name) in hidden:
            refused.append((topic, ErrorCode.TOPIC_AUTHORIZATION_FAILED))
            continue
        if known is None:
            refused.append((topic, ErrorCode.UNKNOWN_TOPIC_ID if by_id else ErrorCode.UNKNOWN_TOPIC_OR_PARTITION))
            continue
        topic.name, topic.topic_id, existing = known.name, known.id, known.partitions
        for each in topic.partitions:
            if each.partition_index not in existing:
                there, missing = _split_partitions(topic, existing)
                refused.append((missing, ErrorCode.UNKNOWN_TOPIC_OR_PARTITION))
                break
        else:
            there = topic
        if there.partitions:
            accepted.append(there)
    return accepted, refused


def _split_partitions(topic: Topic, existing: Container[int]) -> tuple[Topic, Topic]:
    """Returns two copies of the topic: the first with its existing partitions, the second with the unknown ones."""
    there = [each for each in topic.partitions if each.partition_index in existing]
    missing = [each for each in topic.partitions if each.partition_index not in existing]
    return replace(topic, partitions=there), replace(topic, partitions=missing)


def _names(topics: Sequence[Topic], image: TopicsImage, *, by_id: bool) -> list[str]:
    if not by_id:
        return [topic.name for topic in topics]
    # An unknown topic id has no name to authorize.
    return [image.by_id[topic.topic_id].name for topic in topics if topic.topic_id in image.by_id]


def merge_results(refused: Sequence[TopicResult], committed: Sequence[TopicResult]) -> list[TopicResult]:
    """Merges the handler's errors (`refused`) and the coordinator's results (`committed`) into one entry per topic."""
    topics: dict[tuple[Uuid, str], TopicResult] = {}
    for topic in chain(refused, committed):
        present = topics.setdefault((topic.topic_id, topic.name), topic)
        if present is not topic:
            present.partitions += topic.partitions
    return list(topics.values())
