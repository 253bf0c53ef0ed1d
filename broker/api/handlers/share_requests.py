"""The steps that ShareFetch and ShareAcknowledge have in common: validating the request, and applying its
acknowledgements.

Counterpart: KafkaApis.handleAcknowledgements.
"""

from __future__ import annotations

from typing import Any, Final

from broker.api.handlers.context import RequestContext
from broker.api.handlers.leaders import Leaders
from broker.sharing.in_flight import are_well_formed
from broker.sharing.manager import Acknowledgements
from broker.sharing.sessions import FINAL_EPOCH, ShareSession
from broker.sharing.share_fetch import PartitionId
from protocol.acls import Operation, ResourceType
from protocol.errors import ApiError, ErrorCode
from protocol.features import SHARE_VERSION
from protocol.ids import Uuid
from protocol.messages.share_acknowledge import ShareAcknowledgeRequest
from protocol.messages.share_fetch import ShareFetchRequest

type ShareRequest = ShareFetchRequest | ShareAcknowledgeRequest

MEMBER_ID_LENGTH_MAX: Final = 36
_MOVED: Final = frozenset({ErrorCode.NOT_LEADER_OR_FOLLOWER, ErrorCode.FENCED_LEADER_EPOCH})


def member_of(request: ShareRequest, context: RequestContext) -> tuple[str, str]:
    """Returns the group id and member id. Raises ApiError if the whole request is invalid."""
    if context.node.metadata.image.features.level(SHARE_VERSION) < 1:
        raise ApiError(ErrorCode.UNSUPPORTED_VERSION)
    if request.group_id is None:
        raise ApiError(ErrorCode.INVALID_REQUEST)
    context.require(Operation.READ, ResourceType.GROUP, request.group_id)
    if not request.member_id or len(request.member_id) > MEMBER_ID_LENGTH_MAX:
        raise ApiError(ErrorCode.INVALID_REQUEST)
    return request.group_id, request.member_id


def has_acknowledgements(request: ShareRequest) -> bool:
    return any(partition.acknowledgement_batches for topic in request.topics for partition in topic.partitions)


def acknowledge(request: ShareRequest, session: ShareSession, context: RequestContext) -> Acknowledgements:
    """Applies the acknowledgements of a request. If the request is the last one of its share session, the session is
    then closed.
    """
    outcome, topics = Acknowledgements(), context.node.metadata.image.topics.by_id
    has_any = has_acknowledgements(request)
    for requested in request.topics if has_any or isinstance(request, ShareAcknowledgeRequest) else ():
        topic = topics.get(requested.topic_id)
        is_allowed = topic is not None and context.authorize(Operation.READ, ResourceType.TOPIC, topic.name)
        for partition in requested.partitions:
            partition_id, batches = (requested.topic_id, partition.partition_index), partition.acknowledgement_batches
            if topic is None:
                outcome.errors[partition_id] = ApiError(ErrorCode.UNKNOWN_TOPIC_ID)
            elif not are_well_formed(batches, may_renew=request.is_renew_ack):
                outcome.errors[partition_id] = ApiError(ErrorCode.INVALID_REQUEST)
            elif not is_allowed:
                outcome.errors[partition_id] = ApiError(ErrorCode.TOPIC_AUTHORIZATION_FAILED)
            elif partition.partition_index not in topic.partitions:
                outcome.errors[partition_id] = ApiError(ErrorCode.UNKNOWN_TOPIC_OR_PARTITION)
            elif batches:
                outcome.add(session, partition_id, batches)
            elif has_any:
                outcome.errors[partition_id] = None
    if request.share_session_epoch == FINAL_EPOCH:
        session.end_fetch()
        outcome.add_done_callback(lambda _: context.node.sharing.manager.close_session(session))
    outcome.seal()
    return outcome


def fill_in(response: Any, topic_class: Any, responses: dict[PartitionId, Any], context: RequestContext) -> None:
    """Adds the partitions' results to a ShareFetch or ShareAcknowledge response.

    If a partition has moved to another broker, its result also names the new leader.
    """
    topics: dict[Uuid, Any] = {}
    leaders = None
    for (topic_id, partition), data in responses.items():
        if topic_id in topics:
            topics[topic_id].partitions.append(data)
        else:
            topics[topic_id] = topic_class(topic_id=topic_id, partitions=[data])
        if data.error_code in _MOVED:
            leaders = leaders or Leaders(context)
            leader_id, leader_epoch = leaders.of(context.node.metadata.topic_name(topic_id) or "", partition)
            data.current_leader = response.LeaderIdAndEpoch(leader_id=leader_id, leader_epoch=leader_epoch)
    response.responses = list(topics.values())
    if leaders is not None:
        response.node_endpoints = [
            response.NodeEndpoint(node_id=node_id, host=where.host, port=where.port, rack=rack)
            for node_id, where, rack in leaders.endpoints()
        ]
