"""Routes share group requests from the handlers to the group's shard and the share coordinator.

Changing the share state of partitions takes three steps:

1. The group's shard writes the intended change to its log.
2. The share coordinator is called.
3. The shard writes the result to its log.

Each group runs one such change at a time, so a deletion never overtakes an initialization. Heartbeats do not wait for
these changes. Counterpart: the share half of GroupCoordinatorService.
"""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Callable, Collection, Mapping, Sequence
from typing import Final
from weakref import WeakValueDictionary

from broker.coordinator.groups.group import ClientInfo
from broker.coordinator.groups.group_shard import GroupShard
from broker.coordinator.groups.group_shards import GroupShards
from broker.coordinator.groups.member_refusals import Applicant
from broker.coordinator.groups.modern.members import JOINING_EPOCH, LEAVING_EPOCH
from broker.coordinator.groups.share import state_changes
from broker.coordinator.groups.share.heartbeats import HeartbeatResult, heartbeat
from broker.coordinator.groups.share.share_groups import DescribedGroup
from broker.coordinator.groups.share.state_changes import Calls
from broker.coordinator.runtime.results import ResultOrFuture, map_result, resolve
from broker.coordinator.runtime.shard import CoordinatorResult, reply_with_offsets
from broker.coordinator.share_state.values import Read, ReadSummary, SharePartitionKey, StateResult
from broker.environment.time_slicing import portions
from protocol.errors import ApiError, ErrorCode
from protocol.ids import Uuid
from protocol.messages.delete_groups import DeleteGroupsResponse
from protocol.messages.share_group_heartbeat import ShareGroupHeartbeatRequest, ShareGroupHeartbeatResponse

logger = logging.getLogger(__name__)


type Results = dict[SharePartitionKey, StateResult]

MEMBER_ID_LENGTH_MAX: Final = 36
CALLS_AT_ONCE: Final = 100


class ShareRequests:
    """Handles the requests of share groups. Its coroutines raise ApiError if the whole request fails."""

    def __init__(self, shards: GroupShards) -> None:
        self._shards = shards
        self._locks: WeakValueDictionary[str, asyncio.Lock] = WeakValueDictionary()
        self._initializing: dict[str, asyncio.Task[None]] = {}

    # ---- members

    def heartbeat(
        self, client: ClientInfo, request: ShareGroupHeartbeatRequest
    ) -> ResultOrFuture[ShareGroupHeartbeatResponse]:
        group_id = request.group_id
        if not self._shards.is_active:
            return ShareGroupHeartbeatResponse(error_code=ErrorCode.COORDINATOR_NOT_AVAILABLE)
        applicant, problem = _describe_applicant(client, request), _validation_error(request)
        if problem is not None:
            error = ApiError(ErrorCode.INVALID_REQUEST, problem)
            self._shards.member_refusals.on_error(applicant, error)
            return _error_response(error).response

        def operation(shard: GroupShard, now_ms: int) -> CoordinatorResult[HeartbeatResult]:
            return heartbeat(shard.share, client, request, now_ms)

        def respond(result: HeartbeatResult) -> ShareGroupHeartbeatResponse:
            if result.needs_state:
                self.start_initializing(group_id)
            return result.response

        result = self._shards.perform_heartbeat(applicant, "share-group-heartbeat", operation, _error_response)
        return map_result(result, respond)

    def describe(self, group_ids: Sequence[str]) -> ResultOrFuture[list[DescribedGroup]]:
        return self._shards.perform_by_partition(
            group_ids,
            "share-group-describe",
            lambda shard, ids: shard.share.describe(ids),
            lambda ids, error: [DescribedGroup(group_id=each, error_code=error) for each in ids],
        )

    # ---- the state of partitions

    def start_initializing(self, group_id: str) -> None:
        if group_id not in self._initializing:
            task = self._initializing[group_id] = asyncio.get_running_loop().create_task(self._initialize(group_id))
            task.add_done_callback(lambda _: self._initializing.pop(group_id))

    async def _initialize(self, group_id: str) -> None:
        """Initializes the share state of partitions that have none. After a failure, the next heartbeat retries.

        The group coordinator's log has a list of the partitions that have share state. The state itself is in the share
        coordinator's log. A power failure may truncate either log, with these results:

        - A partition has share state, but is missing from the list. This method keeps that state.
        - A partition is on the list, but its share state is lost. To find such partitions, this method also checks the
          listed partitions after the group has been loaded. It initializes those without state.
        """
        try:
            async with self._lock(group_id):
                calls = await self._step(
                    group_id, lambda shard: state_changes.begin_initializing(shard.share, group_id)
                )
                results = await self.summaries(calls)
                results |= await self._call({key: calls[key] for key in calls if results[key] == StateResult()})
                failures = _failures(results)
                done = [key for key in calls if key.topic_id not in failures]
                await self._step(
                    group_id,
                    lambda shard: state_changes.end_initializing(shard.share, group_id, done, is_verified=not failures),
                )
        except ApiError as error:  # The group was deleted, or has moved to another coordinator.
            logger.debug("group %s: its partitions were not initialized: %s", group_id, error)
            return
        for topic_id, failure in failures.items():
            name = self._shards.topics.name_of(topic_id)
            if name is not None and self._shards.is_active:
                logger.warning("group %s cannot read topic %s yet: %s", group_id, name, failure.message)

    async def initialized(self, group_id: str) -> list[SharePartitionKey]:
        """Returns the group's partitions whose share state is initialized. An unknown group has none."""

        def keys(shard: GroupShard) -> CoordinatorResult[list[SharePartitionKey]]:
            group = shard.share.groups.get(group_id)
            found = {} if group is None else group.tracked.only(self._shards.topics.image.by_id).initialized
            return reply_with_offsets(state_changes.keys_of(group_id, found))

        return await self._step(group_id, keys)

    async def summaries(self, keys: Collection[SharePartitionKey]) -> Results:
        return await self._call(dict.fromkeys(keys, ReadSummary()))

    async def read_batches(self, summaries: Results) -> Results:
        """Reads the full share state of partitions, including the delivery state of each batch of records.

        The argument `summaries` comes from the method of the same name, and contains each partition's stored leader
        epoch. A read request must name a leader epoch, and this method sends the stored epoch. Sending a newer epoch
        would do harm: the share coordinator would store that epoch, and then reject the partition's leader as outdated.
        """
        return await self._call({key: Read(summary.leader_epoch) for key, summary in summaries.items()})

    async def alter_offsets(self, group_id: str, offsets: Mapping[SharePartitionKey, int]) -> Results:
        """Sets the start offsets of a share group that has no members, and discards its delivery state in those
        partitions.

        Creates the group if needed.
        """
        self._check(group_id)
        async with self._lock(group_id):
            calls = await self._step(
                group_id, lambda shard: state_changes.begin_altering(shard.share, group_id, offsets)
            )
            results = await self._call(calls)
            if done := [key for key, result in results.items() if not result.error]:
                await self._step(group_id, lambda shard: state_changes.end_initializing(shard.share, group_id, done))
            return results

    async def delete_offsets(self, group_id: str, topic_ids: Collection[Uuid]) -> dict[Uuid, StateResult]:
        """Deletes a group's share state in the given topics.

        Returns the results by topic id. Topics in which the group has no state are left out.
        """
        self._check(group_id)
        async with self._lock(group_id):
            return await self._delete_state(group_id, topic_ids)

    async def delete_group(self, group_id: str) -> list[DeleteGroupsResponse.DeletableGroupResult]:
        try:
            async with self._lock(group_id):
                for result in (await self._delete_state(group_id, None)).values():
                    if result.error:
                        raise ApiError(result.error)
                return await self._step(group_id, lambda shard: shard.delete_groups([group_id]))
        except ApiError as error:
            return [DeleteGroupsResponse.DeletableGroupResult(group_id=group_id, error_code=error.code)]

    async def _delete_state(self, group_id: str, topic_ids: Collection[Uuid] | None) -> dict[Uuid, StateResult]:
        calls = await self._step(group_id, lambda shard: state_changes.begin_deleting(shard.share, group_id, topic_ids))
        results = {key.topic_id: StateResult() for key in calls} | _failures(await self._call(calls))
        done = [topic_id for topic_id, result in results.items() if not result.error]
        await self._step(group_id, lambda shard: state_changes.end_deleting(shard.share, group_id, done))
        return results

    # ---- calls to both coordinators

    def _check(self, group_id: str) -> None:
        if refusal := self._shards.refusal(group_id):
            raise ApiError(refusal)

    def _lock(self, group_id: str) -> asyncio.Lock:
        return self._locks.setdefault(group_id, asyncio.Lock())

    async def _step[T](self, group_id: str, step: Callable[[GroupShard], CoordinatorResult[T]]) -> T:
        if not self._shards.is_active:
            raise ApiError(ErrorCode.COORDINATOR_NOT_AVAILABLE)

        def operation(shard: GroupShard, now_ms: int) -> CoordinatorResult[T | ApiError]:
            try:
                outcome = step(shard)
            except ApiError as error:
                return CoordinatorResult(error, waits_for_commit_of=(group_id,))
            if outcome.waits_for_loaded_state:
                return reply_with_offsets(outcome.reply)
            return CoordinatorResult(outcome.reply, outcome.records, waits_for_commit_of=(group_id,))

        performed: ResultOrFuture[T | ApiError] = self._shards.perform(
            group_id, "share-group-state", operation, ApiError
        )
        reply: T | ApiError = await resolve(performed)
        if isinstance(reply, ApiError):
            raise reply
        return reply

    async def _call(self, calls: Calls) -> Results:
        """Sends calls to the share coordinators concurrently, so that an unavailable coordinator costs one timeout
        instead of one per call.
        """
        futures: dict[SharePartitionKey, asyncio.Future[StateResult]] = {}
        for some in portions(calls, CALLS_AT_ONCE):
            futures |= {key: self._shards.call_share_coordinator(key, calls[key]) for key in some}
            await asyncio.sleep(0)
        return {key: await future for key, future in futures.items()}


def _failures(results: Results) -> dict[Uuid, StateResult]:
    return {key.topic_id: result for key, result in results.items() if result.error}


def _describe_applicant(client: ClientInfo, request: ShareGroupHeartbeatRequest) -> Applicant:
    return Applicant(client, request.group_id, "share", is_new=request.member_epoch == JOINING_EPOCH)


def _validation_error(request: ShareGroupHeartbeatRequest) -> str | None:
    if not 0 < len(request.member_id) <= MEMBER_ID_LENGTH_MAX:
        return f"MemberId must have 1 to {MEMBER_ID_LENGTH_MAX} characters."
    for name, text in (("MemberId", request.member_id), ("GroupId", request.group_id), ("RackId", request.rack_id)):
        if text is not None and not text.strip():
            return f"{name} can't be empty."
    if request.member_epoch < LEAVING_EPOCH:
        return "MemberEpoch is invalid."
    if request.member_epoch == JOINING_EPOCH and not request.subscribed_topic_names:
        return "SubscribedTopicNames must be set in first request."
    return None


def _error_response(error: ApiError) -> HeartbeatResult:
    return HeartbeatResult(
        ShareGroupHeartbeatResponse(error_code=error.code, error_message=error.message or error.code.message)
    )
