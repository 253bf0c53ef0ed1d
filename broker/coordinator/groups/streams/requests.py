"""Routes the requests of the streams protocol from the handlers to the shard."""

from __future__ import annotations

from collections.abc import Sequence

from broker.coordinator.groups.group import ClientInfo
from broker.coordinator.groups.group_shard import GroupShard
from broker.coordinator.groups.group_shards import GroupShards
from broker.coordinator.groups.member_refusals import Applicant
from broker.coordinator.groups.modern.members import JOINING_EPOCH
from broker.coordinator.groups.streams.description import DescribedGroup
from broker.coordinator.groups.streams.heartbeats import HeartbeatResult
from broker.coordinator.groups.streams.reports import check_request
from broker.coordinator.runtime.results import ResultOrFuture
from broker.coordinator.runtime.shard import CoordinatorResult
from protocol.errors import ApiError, ErrorCode
from protocol.messages.streams_group_heartbeat import StreamsGroupHeartbeatRequest, StreamsGroupHeartbeatResponse


class StreamsRequests:
    def __init__(self, shards: GroupShards) -> None:
        self._shards = shards

    def heartbeat(self, client: ClientInfo, request: StreamsGroupHeartbeatRequest) -> ResultOrFuture[HeartbeatResult]:
        if not self._shards.is_active:
            return _error_response(ApiError(ErrorCode.COORDINATOR_NOT_AVAILABLE))
        applicant = _describe_applicant(client, request)
        try:
            check_request(request)
        except ApiError as error:
            self._shards.member_refusals.on_error(applicant, error)
            return _error_response(error)

        def heartbeat(shard: GroupShard, now_ms: int) -> CoordinatorResult[HeartbeatResult]:
            return shard.streams.kind.heartbeats.heartbeat(client, request, now_ms)

        return self._shards.perform_heartbeat(applicant, "streams-group-heartbeat", heartbeat, _error_response)

    def describe(self, group_ids: Sequence[str]) -> ResultOrFuture[list[DescribedGroup]]:
        return self._shards.perform_by_partition(
            group_ids,
            "streams-group-describe",
            lambda shard, ids: shard.streams.kind.describe(ids),
            lambda ids, error: [DescribedGroup(group_id=each, error_code=error) for each in ids],
        )


def _describe_applicant(client: ClientInfo, request: StreamsGroupHeartbeatRequest) -> Applicant:
    is_new = request.member_epoch == JOINING_EPOCH
    return Applicant(client, request.group_id, "streams", request.instance_id, is_new=is_new)


def _error_response(error: ApiError) -> HeartbeatResult:
    return HeartbeatResult(StreamsGroupHeartbeatResponse(error_code=error.code, error_message=error.message or None))
