"""FindCoordinator (API key 10), versions 0-6: the leader of the partition that a key hashes to.

From version 4, a request may have several keys (KIP-699). If the coordinators' internal topic is missing, the handler
creates the topic and waits for it. While the partition has no reachable leader, the result is
COORDINATOR_NOT_AVAILABLE, and clients retry.

A key is a group id, a transactional id, or a share partition as GROUP:TOPIC_ID:PARTITION (KIP-932). Only brokers look
up share partitions, from version 6.

Counterpart: KafkaApis.handleFindCoordinatorRequest.
"""

from __future__ import annotations

import asyncio
from collections.abc import Generator
from typing import Final, NamedTuple, Protocol

from broker.api.handlers.cluster_view import endpoint
from broker.api.handlers.context import HandlerResult, RequestContext
from broker.api.handlers.denied_lookups import assess_denied_lookup
from broker.coordinator.share_state.values import SharePartitionKey
from broker.environment.time_slicing import compute_in_slices, run_to_completion
from broker.network.server.outcome import CloseConnectionError
from broker.security.required_acls import REFUSALS
from protocol.acls import Operation, ResourceType
from protocol.coordinator.partitioning import GROUP_METADATA_TOPIC, SHARE_STATE_TOPIC, TRANSACTION_STATE_TOPIC
from protocol.errors import ApiError, ErrorCode
from protocol.messages.find_coordinator import FindCoordinatorRequest, FindCoordinatorResponse

GROUP: Final = 0
TRANSACTION: Final = 1
SHARE: Final = 2

BATCH_VERSION: Final = 4
SHARE_VERSION: Final = 6
KEYS_AT_ONCE: Final = 100
"""The maximum number of coordinator keys that are looked up in one go. A larger request is handled in time slices."""

_RESOURCES: Final = {GROUP: ResourceType.GROUP, TRANSACTION: ResourceType.TRANSACTIONAL_ID}
_TOPICS: Final = {GROUP: GROUP_METADATA_TOPIC, TRANSACTION: TRANSACTION_STATE_TOPIC, SHARE: SHARE_STATE_TOPIC}


class CoordinatorLocation(NamedTuple):
    error: ErrorCode
    node_id: int = -1
    host: str = ""
    port: int = -1
    message: str | None = None


class Coordinator(Protocol):
    @property
    def is_active(self) -> bool: ...

    def partition_for(self, key: str, /) -> int: ...


NOT_AVAILABLE: Final = CoordinatorLocation(ErrorCode.COORDINATOR_NOT_AVAILABLE)


def handle(request: FindCoordinatorRequest, context: RequestContext) -> HandlerResult:
    if request.key_type not in (GROUP, TRANSACTION, SHARE):
        raise ApiError(ErrorCode.INVALID_REQUEST, f"there are no coordinators of type {request.key_type}")
    if context.node.should_ask_elsewhere(context.connection):
        # It would name itself. After an error, librdkafka would ask again on the same connection.
        raise CloseConnectionError("this broker is impaired, and does not know the new coordinators")
    keys = [request.key] if context.api_version < BATCH_VERSION else request.coordinator_keys
    refused = _denied_keys(request.key_type, keys, context)
    if refused.issuperset(keys) or context.node.auto_topics.serves(_TOPICS[request.key_type]):
        response = _respond(request, refused, context)
        return (
            run_to_completion(response)
            if len(keys) <= KEYS_AT_ONCE
            else compute_in_slices(response, context.node.clock)
        )
    return asyncio.ensure_future(_respond_after_topic_creation(request, refused, context))


async def _respond_after_topic_creation(
    request: FindCoordinatorRequest, refused: frozenset[str], context: RequestContext
) -> FindCoordinatorResponse:
    """Creates the coordinators' internal topic, waits until that topic is available or a timeout expires, and then
    responds.
    """
    topic = _TOPICS[request.key_type]
    context.node.auto_topics.create([topic])
    await context.node.auto_topics.until_served([topic])
    return await compute_in_slices(_respond(request, refused, context), context.node.clock)


def _denied_keys(key_type: int, keys: list[str], context: RequestContext) -> frozenset[str]:
    """Returns the requested coordinator keys that must be rejected.

    A group id or transactional id is rejected if the sender lacks Describe permission on it. A share partition key is
    rejected if it is malformed, or if the request's version does not support such keys.
    """
    if key_type != SHARE:
        return context.refused(Operation.DESCRIBE, _RESOURCES[key_type], keys, str)
    if context.api_version < SHARE_VERSION or not keys:
        return frozenset(keys)
    context.require(Operation.CLUSTER_ACTION, ResourceType.CLUSTER)
    return frozenset(key for key in keys if _share_key(key) is None)


def _share_key(text: str) -> str | None:
    """Returns the canonical form of a share partition key. That form is hashed to find the key's coordinator.

    Returns None if the key is malformed.
    """
    try:
        return str(SharePartitionKey.parse(text))
    except ValueError:
        return None


def _coordinator(key_type: int, context: RequestContext) -> Coordinator:
    if key_type == SHARE:
        return context.node.share_coordinator
    return context.node.groups if key_type == GROUP else context.node.transactions


def _respond(
    request: FindCoordinatorRequest, refused: frozenset[str], context: RequestContext
) -> Generator[None, None, FindCoordinatorResponse]:
    if context.api_version < BATCH_VERSION:
        found = _find(request.key_type, request.key, refused, context)
        return FindCoordinatorResponse(
            error_code=found.error,
            error_message=(found.message or found.error.message) if found.error else "NONE",
            node_id=found.node_id,
            host=found.host,
            port=found.port,
        )
    coordinators = []
    for key in request.coordinator_keys:
        yield
        found = _find(request.key_type, key, refused, context)
        coordinators.append(
            FindCoordinatorResponse.Coordinator(
                key=key,
                error_code=found.error,
                error_message=found.message or "",
                node_id=found.node_id,
                host=found.host,
                port=found.port,
            )
        )
    return FindCoordinatorResponse(coordinators=coordinators)


def _find(key_type: int, key: str, refused: frozenset[str], context: RequestContext) -> CoordinatorLocation:
    if key in refused:
        if key_type == GROUP:
            assess_denied_lookup(context, ResourceType.GROUP, [key])
        return CoordinatorLocation(ErrorCode.INVALID_REQUEST if key_type == SHARE else REFUSALS[_RESOURCES[key_type]])
    if key_type == SHARE:
        key = _share_key(key) or key
    node = context.node
    coordinator = _coordinator(key_type, context)
    topic = node.metadata.image.topics.by_name.get(_TOPICS[key_type])
    if topic is None:
        return NOT_AVAILABLE._replace(message=node.auto_topics.why_missing(_TOPICS[key_type]))
    if not coordinator.is_active:
        return NOT_AVAILABLE
    partition = topic.partitions.get(coordinator.partition_for(key))
    if partition is None or not node.metadata.is_alive(partition.leader):
        return NOT_AVAILABLE
    leader = endpoint(node.metadata.image, partition.leader, context.listener_name)
    if leader is None:
        return NOT_AVAILABLE
    return CoordinatorLocation(ErrorCode.NONE, partition.leader, leader.host, leader.port)
