"""DeleteRecords (API key 21), versions 0-2: advances the log start offsets of partitions (KIP-107).

Offset -1 means the high watermark. The response is sent once this broker has written the new start offset to disk, and
every other live replica has adopted that offset. If that takes too long, the partition gets REQUEST_TIMED_OUT. The next
retention run deletes the segments below the new start offset. Internal, protected and compact-only topics are
rejected, and so is the list of remote segments while a topic is tiered.

Counterpart: ReplicaManager.deleteRecords, Partition.deleteRecordsOnLeader, DelayedDeleteRecords. Kafka may respond up
to a minute before it writes the new start offset to its checkpoint file.
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Iterator
from typing import Any, Final

from broker.api.handlers.context import HandlerResult, HandlerSteps, RequestContext
from broker.api.handlers.partition_waits import PartitionWaits
from broker.environment.deferred import then
from broker.environment.time_slicing import finish_in_slices, start_in_slices
from broker.replication.replica import Replica
from broker.security.audit import change, join_offsets
from config.protection import PROTECTED
from protocol.acls import Operation, ResourceType
from protocol.errors import ApiError, ErrorCode, StorageError
from protocol.internal_topics import REMOTE_LOG_METADATA_TOPIC
from protocol.messages.delete_records import DeleteRecordsRequest, DeleteRecordsResponse
from protocol.topic_names import is_internal

PartitionResult = DeleteRecordsResponse.DeleteRecordsPartitionResult

NO_LOW_WATERMARK: Final = -1


class _Deletion:
    """The deletion of records from one partition. `offset` is the new log start offset, once it is known."""

    __slots__ = ("has_advanced", "offset", "replica", "result")

    def __init__(self, replica: Replica, response: PartitionResult) -> None:
        self.replica = replica
        self.result = response
        self.offset: int | None = None
        self.has_advanced = False


def handle(request: DeleteRecordsRequest, context: RequestContext) -> HandlerResult:
    return start_in_slices(_delete_all(request, context), context.node.clock)


def _delete_all(request: DeleteRecordsRequest, context: RequestContext) -> HandlerSteps:
    response, followers = DeleteRecordsResponse(), PartitionWaits()
    deletions: list[_Deletion] = []
    busy: list[asyncio.Future[None]] = []
    requested = _requested_offsets(request)
    refused = context.refused(Operation.DELETE, ResourceType.TOPIC, requested, str)
    for topic, offsets in requested.items():
        result = DeleteRecordsResponse.DeleteRecordsTopicResult(name=topic)
        response.topics.append(result)
        for partition, offset in offsets.items():
            yield
            entry = PartitionResult(partition_index=partition, low_watermark=NO_LOW_WATERMARK)
            result.partitions.append(entry)
            try:
                if topic in refused:
                    raise ApiError(ErrorCode.TOPIC_AUTHORIZATION_FAILED)
                replica = _replica(topic, partition, context)
            except ApiError as error:
                entry.error_code = error.code
                continue
            deletion = _Deletion(replica, entry)
            deletions.append(deletion)
            if (waiting := _delete_when_idle(deletion, offset, followers)) is not None:
                busy.append(waiting)
    finishing = _finish(deletions, followers, request.timeout_ms, response, context)
    return _finish_later(busy, finishing, context) if busy else (yield from finishing)


def _requested_offsets(request: DeleteRecordsRequest) -> dict[str, dict[int, int]]:
    """Returns the requested log start offsets, by topic and partition. For a duplicate partition, the last
    entry wins.
    """
    requested: dict[str, dict[int, int]] = {}
    for topic in request.topics:
        for each in topic.partitions:
            requested.setdefault(topic.name, {})[each.partition_index] = each.offset
    return requested


def _replica(topic: str, partition: int, context: RequestContext) -> Replica:
    image = context.node.metadata.image
    found = image.topics.by_name.get(topic)
    if found is None or partition not in found.partitions:
        raise ApiError(ErrorCode.UNKNOWN_TOPIC_OR_PARTITION)
    if is_internal(topic):
        raise ApiError(ErrorCode.INVALID_TOPIC_EXCEPTION)
    if context.node.config.barnabas_read_only or PROTECTED in image.configs.of_topic(topic):
        raise ApiError(ErrorCode.POLICY_VIOLATION)
    if topic == REMOTE_LOG_METADATA_TOPIC and image.configs.find_tiered_topic() is not None:
        raise ApiError(ErrorCode.POLICY_VIOLATION)
    replica = context.node.replicas.replica(topic, partition)
    if replica.settings.rules.is_unfinished_copy:
        raise ApiError(ErrorCode.POLICY_VIOLATION)
    return replica


def _delete_when_idle(deletion: _Deletion, offset: int, followers: PartitionWaits) -> asyncio.Future[None] | None:
    """Advances the partition's log start offset as soon as no write to the log is in progress.

    Returns None if the offset was advanced at once. Returns a future if a write to a slow disk has to finish first.
    """
    if not deletion.replica.is_writing:
        _delete(deletion, offset, followers)
        return None
    done: asyncio.Future[None] = asyncio.get_running_loop().create_future()

    def delete() -> None:
        _delete(deletion, offset, followers)
        if not done.done():
            done.set_result(None)

    deletion.replica.when_idle(delete)
    return done


def _delete(deletion: _Deletion, offset: int, followers: PartitionWaits) -> None:
    replica, response = deletion.replica, deletion.result
    try:
        if replica.is_stopped:
            raise ApiError(ErrorCode.NOT_LEADER_OR_FOLLOWER)
        before = replica.log.log_start_offset
        deletion.offset = replica.delete_records(offset)
        deletion.has_advanced = deletion.offset > before
        response.low_watermark = replica.low_watermark
        if response.low_watermark < deletion.offset:
            followers.wait_for(replica.low_watermark_waiters, deletion.offset, _set_outcome(deletion))
    except ApiError as error:
        response.error_code = error.code
    except StorageError as error:
        replica.storage_failed(error)
        response.error_code = ErrorCode.KAFKA_STORAGE_ERROR


async def _finish_later(busy: list[asyncio.Future[None]], finishing: HandlerSteps, context: RequestContext) -> Any:
    await asyncio.gather(*busy)
    return await finish_in_slices(finishing, context.node.clock)


def _finish(
    deletions: list[_Deletion],
    followers: PartitionWaits,
    timeout_ms: int,
    response: DeleteRecordsResponse,
    context: RequestContext,
) -> HandlerSteps:
    """Responds once this broker has written the new log start offsets to disk, and all other live replicas have
    them.
    """
    made = [deletion for deletion in deletions if deletion.offset is not None]
    if not made:
        return response
    yield from _audit(made, context)
    replicas = context.node.replicas
    log_dirs: dict[str, None] = {}
    for deletion in made:
        replicas.directories.note(deletion.replica.log)
        log_dirs[deletion.replica.log.log_dir] = None
        yield
    waits = [replicas.checkpoints.write(log_dir) for log_dir in log_dirs]
    if (adopted := followers.start(timeout_ms)) is not None:
        waits.append(adopted)
    return then(asyncio.gather(*waits), lambda _: _check_response(made, response, context))


def _audit(made: list[_Deletion], context: RequestContext) -> Iterator[None]:
    """Writes the deletions to the audit log, without waiting for the followers.

    The leader has already deleted the records. So they must be logged as deleted even if the wait for the followers
    times out.
    """
    by_topic: dict[str, dict[int, int]] = {}
    for each in made:
        if each.has_advanced and each.offset is not None:
            topic, partition = each.replica.topic_partition
            by_topic.setdefault(topic, {})[partition] = each.offset
    for topic, offsets in by_topic.items():
        context.node.record_deletions.add(context.origin, topic, offsets)
        deleted = change("delete-records", topic=topic, before=join_offsets(offsets))
        context.node.audit.record(context.origin, [deleted], with_lines=False)
        yield


def _set_outcome(deletion: _Deletion) -> Callable[[ErrorCode], None]:
    def set_outcome(code: ErrorCode) -> None:
        response = deletion.result
        response.error_code = code
        if code == ErrorCode.NONE:
            response.low_watermark = deletion.replica.low_watermark
        elif code != ErrorCode.REQUEST_TIMED_OUT:
            response.low_watermark = NO_LOW_WATERMARK

    return set_outcome


def _check_response(
    made: list[_Deletion], response: DeleteRecordsResponse, context: RequestContext
) -> DeleteRecordsResponse:
    directories = context.node.replicas.directories
    for deletion in made:
        log = deletion.replica.log
        is_stored = log.failure is None and not directories.of(log).is_checkpoint_due
        if not is_stored and deletion.result.error_code == ErrorCode.NONE:
            # The log of a deleted or moved partition is closed, although its disk is healthy.
            is_gone = deletion.replica.is_stopped and directories.of(log).is_online
            deletion.result.error_code = ErrorCode.NOT_LEADER_OR_FOLLOWER if is_gone else ErrorCode.KAFKA_STORAGE_ERROR
            deletion.result.low_watermark = NO_LOW_WATERMARK
    return response
