"""Passes requests of the consumer group protocol (KIP-848) to the coordinator shard that owns the group."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

from broker.coordinator.groups.consumer.pattern_search import Hidden
from broker.coordinator.groups.group import ClientInfo
from broker.coordinator.groups.group_shard import GroupShard
from broker.coordinator.groups.group_shards import GroupShards
from broker.coordinator.groups.member_refusals import Applicant
from broker.coordinator.groups.modern.members import JOINING_EPOCH, STATIC_LEAVING_EPOCH
from broker.coordinator.runtime.results import ResultOrFuture
from broker.coordinator.runtime.shard import CoordinatorResult
from protocol.errors import ApiError, ErrorCode
from protocol.messages.consumer_group_describe import ConsumerGroupDescribeResponse
from protocol.messages.consumer_group_heartbeat import ConsumerGroupHeartbeatRequest, ConsumerGroupHeartbeatResponse

MEMBER_ID_VERSION: Final = 1
"""The first version of ConsumerGroupHeartbeat in which clients generate their own member ids."""

DescribedGroup = ConsumerGroupDescribeResponse.DescribedGroup


class ConsumerRequests:
    def __init__(self, shards: GroupShards) -> None:
        self._shards = shards

    def heartbeat(
        self, client: ClientInfo, request: ConsumerGroupHeartbeatRequest, hidden: Hidden
    ) -> ResultOrFuture[ConsumerGroupHeartbeatResponse]:
        """Handles a ConsumerGroupHeartbeat.

        `hidden` is a function that takes topic names, and returns the ones that the sender is not authorized to
        describe.
        """
        if not self._shards.is_active:
            return ConsumerGroupHeartbeatResponse(error_code=ErrorCode.COORDINATOR_NOT_AVAILABLE)
        try:
            self._check(client, request)
        except ApiError as error:
            self._shards.member_refusals.on_error(_describe_applicant(client, request), error)
            return _error_response(error)

        def heartbeat(shard: GroupShard, now_ms: int) -> CoordinatorResult[ConsumerGroupHeartbeatResponse]:
            return shard.consumer.heartbeats.heartbeat(client, request, hidden, now_ms)

        applicant = _describe_applicant(client, request)
        return self._shards.perform_heartbeat(applicant, "consumer-group-heartbeat", heartbeat, _error_response)

    def _check(self, client: ClientInfo, request: ConsumerGroupHeartbeatRequest) -> None:
        """Raises ApiError if a heartbeat request is invalid regardless of the group's state."""
        problem = _validation_error(request, client.api_version)
        if problem is not None:
            raise ApiError(ErrorCode.INVALID_REQUEST, problem)
        served = self._shards.settings.consumer_assignors
        if request.server_assignor is not None and request.server_assignor not in served:
            raise ApiError(
                ErrorCode.UNSUPPORTED_ASSIGNOR,
                f"ServerAssignor {request.server_assignor} is not supported. Supported assignors: {', '.join(served)}.",
            )

    def describe(self, group_ids: Sequence[str]) -> ResultOrFuture[list[DescribedGroup]]:
        return self._shards.perform_by_partition(
            group_ids,
            "consumer-group-describe",
            lambda shard, ids: shard.consumer.describe(ids),
            lambda ids, error: [DescribedGroup(group_id=each, error_code=error) for each in ids],
        )


def _describe_applicant(client: ClientInfo, request: ConsumerGroupHeartbeatRequest) -> Applicant:
    is_new = request.member_epoch == JOINING_EPOCH
    return Applicant(client, request.group_id, "consumer", request.instance_id, request.server_assignor or "", is_new)


def _validation_error(request: ConsumerGroupHeartbeatRequest, api_version: int) -> str | None:
    epoch = request.member_epoch
    if (
        epoch > JOINING_EPOCH
        and request.instance_id is request.rack_id is None
        and request.member_id.strip()
        and request.group_id.strip()
    ):
        return None
    needs_id = api_version >= MEMBER_ID_VERSION or epoch not in (JOINING_EPOCH, STATIC_LEAVING_EPOCH)
    for name, text in (
        ("MemberId", request.member_id if needs_id else None),
        ("GroupId", request.group_id),
        ("InstanceId", request.instance_id),
        ("RackId", request.rack_id),
    ):
        if text is not None and not text.strip():
            return f"{name} can't be empty."
    if epoch < STATIC_LEAVING_EPOCH:
        return f"MemberEpoch can't be {epoch}."
    if epoch == STATIC_LEAVING_EPOCH and request.instance_id is None:
        return "InstanceId can't be null."
    if epoch != JOINING_EPOCH:
        return None
    if request.rebalance_timeout_ms == -1:
        return "RebalanceTimeoutMs is needed to join."
    if request.topic_partitions != []:
        return "TopicPartitions must be empty to join."
    if request.subscribed_topic_names is None and request.subscribed_topic_regex is None:
        return "SubscribedTopicNames or SubscribedTopicRegex is needed to join."
    return None


def _error_response(error: ApiError) -> ConsumerGroupHeartbeatResponse:
    return ConsumerGroupHeartbeatResponse(error_code=error.code, error_message=error.message or error.code.message)
