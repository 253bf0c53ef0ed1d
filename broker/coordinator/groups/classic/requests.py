"""Passes each request of the classic group protocol from its API handler to the group's coordinator shard."""

from __future__ import annotations

from typing import Final

from broker.coordinator.groups.errors import operation_error, sync_error
from broker.coordinator.groups.group import ClientInfo
from broker.coordinator.groups.group_shards import GroupShards
from broker.coordinator.runtime.results import ResultOrFuture, result_or_future
from broker.environment.deferred import Deferred
from protocol.errors import ErrorCode
from protocol.messages.heartbeat import HeartbeatRequest, HeartbeatResponse
from protocol.messages.join_group import JoinGroupRequest, JoinGroupResponse
from protocol.messages.leave_group import LeaveGroupRequest, LeaveGroupResponse
from protocol.messages.sync_group import SyncGroupRequest, SyncGroupResponse

NULLABLE_PROTOCOL_NAME_VERSION: Final = 7


class ClassicRequests:
    def __init__(self, shards: GroupShards) -> None:
        self._shards = shards
        self._refusals = shards.member_refusals

    def join(self, client: ClientInfo, request: JoinGroupRequest) -> ResultOrFuture[JoinGroupResponse]:
        settings = self._shards.settings
        refusal = self._shards.refusal(request.group_id)
        if not refusal and not (
            settings.min_session_timeout_ms <= request.session_timeout_ms <= settings.max_session_timeout_ms
        ):
            refusal = ErrorCode.INVALID_SESSION_TIMEOUT
        deferred = Deferred[JoinGroupResponse]()

        def reply(response: JoinGroupResponse) -> None:
            if client.api_version < NULLABLE_PROTOCOL_NAME_VERSION:
                response.protocol_name = response.protocol_name or ""
            else:
                response.protocol_name = response.protocol_name or None
            self._refusals.on_classic_join(client, request, response.error_code)
            deferred.give(response)

        if refusal:
            reply(JoinGroupResponse(error_code=refusal, member_id=request.member_id))
        else:
            self._shards.runtime.perform(
                self._shards.partition_for(request.group_id),
                "join-group",
                lambda shard, now_ms: shard.classic_requests(request.group_id).join(client, request, reply, now_ms),
                lambda error, _: reply(JoinGroupResponse(error_code=operation_error(error))) if error else None,
            )
        return result_or_future(deferred)

    def sync(self, request: SyncGroupRequest) -> ResultOrFuture[SyncGroupResponse]:
        refusal = self._shards.refusal(request.group_id)
        if refusal:
            return SyncGroupResponse(error_code=refusal)
        deferred = Deferred[SyncGroupResponse]()

        def fail(error: ErrorCode, _: None) -> None:
            if self._refusals.note_fencing(request, error):
                deferred.give(SyncGroupResponse(error_code=sync_error(error)))

        self._shards.runtime.perform(
            self._shards.partition_for(request.group_id),
            "sync-group",
            lambda shard, now_ms: shard.classic_requests(request.group_id).sync(request, deferred.give, now_ms),
            fail,
        )
        return result_or_future(deferred)

    def heartbeat(self, request: HeartbeatRequest) -> ResultOrFuture[HeartbeatResponse]:
        def failed(error: ErrorCode) -> HeartbeatResponse:
            self._refusals.note_fencing(request, error)
            # While the group is being loaded, its members count as alive.
            is_loading = error == ErrorCode.COORDINATOR_LOAD_IN_PROGRESS
            return HeartbeatResponse(error_code=ErrorCode.NONE if is_loading else error)

        refusal = self._shards.refusal(request.group_id)
        if refusal:
            return HeartbeatResponse(error_code=refusal)
        return self._shards.perform(
            request.group_id,
            "heartbeat",
            lambda shard, now_ms: shard.classic_requests(request.group_id).heartbeat(request, now_ms),
            failed,
        )

    def leave(self, request: LeaveGroupRequest) -> ResultOrFuture[LeaveGroupResponse]:
        """Handles a LeaveGroup. Request and response are in the form of version 3 and later, with a list of members."""
        refusal = self._shards.refusal(request.group_id)
        if refusal:
            return LeaveGroupResponse(error_code=refusal)
        return self._shards.perform(
            request.group_id,
            "leave-group",
            lambda shard, now_ms: shard.classic_requests(request.group_id).leave(request, now_ms),
            lambda error: LeaveGroupResponse(error_code=error),
        )
