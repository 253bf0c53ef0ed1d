"""Reads the partitions of a fetch request, within the request's size limits.

Partitions are read in order until the response is full. The first one with data returns at least one batch regardless
of the limits (KIP-74), so a client always makes progress. How far a partition is read depends on the client:

- A consumer reads up to the high watermark.
- A read_committed consumer reads up to the last stable offset, and also gets the aborted transactions.
- A follower reads up to the log end offset. Its fetch offset acknowledges all earlier records.

A consumer's response never begins with a batch without records (`storage/empty_batches.py`).

A follower can be in sync for some partitions and far behind in others. The backlog must not displace the in-sync
partitions' records, because producers are waiting for those to be replicated. So the follower's out-of-sync partitions
together get at most half of a response.

There is one exception, which applies only if `partition_max_bytes` is less than the request's `max_bytes`. The first
partition with data then gets up to `partition_max_bytes`, even if that is more than half of the response.

The response also tells a client where its log has diverged from this replica's log (KIP-595), and whether its leader
epoch is too old or too new (KIP-320).

This module reads only indexes: responses refer to the records as file ranges. If an index is not in memory, a
`DiskLookup` says what an executor must load first. Counterpart: ReplicaManager.readFromLog, Partition.fetchRecords.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable
from typing import TYPE_CHECKING, Any, Final, NamedTuple, Protocol

import msgspec

from broker.environment.file_range import FileRange
from broker.replication.leader.session_state import FetchPartition, PartitionResponses
from broker.replication.partition import FollowerState
from broker.replication.removed_tombstones import RemovedTombstones
from broker.replication.replica import Replica
from protocol.compiler import shared_default
from protocol.constants import CONSUMER_ID, NO_EPOCH
from protocol.errors import ApiError, ErrorCode, StorageError
from protocol.extensions.tags import Tag, encode_tag
from protocol.ids import ZERO_UUID, Uuid
from protocol.messages.fetch import FetchResponse
from protocol.records.batch import HEADER_BYTES
from protocol.records.builder import build_batch, build_marker_without_producer
from protocol.records.record import NO_TIMESTAMP
from storage.empty_batches import LongSearchError, read_records
from storage.failures import storage_error
from storage.files import File
from storage.log import Log
from storage.log_slice import LogSlice
from storage.readable_log import RemoteOffsetError
from storage.transaction_index import AbortedTransaction

if TYPE_CHECKING:
    from broker.replication.remote_tier import RemoteTier

PartitionData = FetchResponse.PartitionData

UNKNOWN: Final = -1
NOT_URGENT: Final = frozenset({ErrorCode.UNKNOWN_TOPIC_ID, ErrorCode.UNKNOWN_TOPIC_OR_PARTITION})
"""The errors that do not end a fetch's wait. If they ended it, a client that keeps fetching a deleted topic would
spin."""
COPIED_BYTES_MAX: Final = 16 * 1024
"""A file range of up to this size is copied into the fetch response, which is cheaper than sending it separately."""
LOOKUPS_MAX: Final = 256
"""The maximum number of partitions for which one fetch looks up an index on disk.

Each lookup opens a segment file. When the node reaches its limit of open files, it closes the least recently used file.
So too many lookups could close the files of earlier lookups before the fetch has read them.

A higher limit would also gain little, because this many partitions probably fill the response.
"""

# Shared by all responses that do not set them; nothing ever changes these.
_NO_DIVERGENCE: Final = shared_default(PartitionData, "diverging_epoch")
_NO_LEADER: Final = shared_default(PartitionData, "current_leader")
_NO_SNAPSHOT: Final = shared_default(PartitionData, "snapshot_id")


class FetchParams(msgspec.Struct, frozen=True, gc=False):
    replica_id: int
    """The follower's broker id, -1 for a consumer, or -2 for a debugging tool that may read any replica."""
    replica_epoch: int
    max_bytes: int
    min_bytes: int
    max_wait_ms: int
    is_read_committed: bool
    has_client_metadata: bool
    """Whether the request is of version 11 or later. These versions let a consumer read from a follower."""
    rack: str = ""
    """The consumer's rack (client.rack)."""
    listener_name: str = ""
    withheld_bytes: int = 0
    """The number of bytes by which the broker has lowered the client's `max_bytes`. The broker does this for a consumer
    on a slow or distant network link.
    """

    @property
    def is_from_follower(self) -> bool:
        return self.replica_id >= 0

    @property
    def read_log(self) -> Callable[..., LogSlice]:
        """The function that reads a log for this client. Followers and repairs get the log unchanged."""
        return read_records if self.replica_id == CONSUMER_ID else Log.read

    @property
    def leader_only(self) -> bool:
        return self.replica_id >= 0 or (self.replica_id == CONSUMER_ID and not self.has_client_metadata)


class FetchHost(Protocol):
    """The part of the replica manager that a fetch uses."""

    by_name: dict[tuple[str, int], Replica]
    by_id: dict[tuple[Uuid, int], Replica]
    remote_tier: RemoteTier | None
    removed_tombstones: RemovedTombstones
    selects_by_rack: bool
    may_be_replaced: bool

    def find(self, topic: str, partition: int) -> Replica | None: ...
    def replica_to_read(self, requested: FetchPartition) -> Replica: ...
    def preferred_read_replica(self, replica: Replica, params: FetchParams, fetch_offset: int) -> int | None: ...
    def is_stale(self, params: FetchParams) -> bool: ...
    def is_held_back(self, replica: Replica, follower_id: int, fetch_offset: int) -> bool: ...
    def follower_fetched(
        self, replica: Replica, follower: FollowerState, params: FetchParams, requested: FetchPartition, end_offset: int
    ) -> None: ...


class DiskLookup(NamedTuple):
    """The arguments of a log read whose index lookup would block. An executor must run the lookup first."""

    read: Callable[..., LogSlice]
    log: Log
    offset: int
    max_offset: int
    max_bytes: int
    is_long: bool
    """Whether it would be too slow for the event loop even with everything cached."""


class FetchResult:
    __slots__ = (
        "available",
        "backlog_bytes",
        "cold",
        "failures",
        "has_records",
        "is_urgent",
        "remaining_bytes",
        "remote_wait_ms",
        "requested",
        "responses",
        "size",
    )

    def __init__(self, remaining_bytes: int) -> None:
        self.remaining_bytes = remaining_bytes
        """The number of bytes that may still be added to the fetch response."""
        self.backlog_bytes = remaining_bytes // 2
        """The space that is left in the response for out-of-sync partitions, in bytes. It applies only to a follower's
        fetch.

        A follower may be in sync for some partitions and out of sync for others. The out-of-sync partitions share half
        of the response's size limit. The other half is reserved for the in-sync partitions, because producers are
        waiting for those partitions to be replicated.
        """
        self.responses: PartitionResponses = []
        self.size = 0
        self.has_records = False
        """Whether `_fit_to_records` has found a whole, non-empty batch for this response.

        `_fit_to_records` runs only for a consumer on a slow network link. In other fetches the flag stays False, even
        if the response has records.
        """
        self.is_urgent = False
        """Whether the fetch must be answered without waiting. That is so if a partition has an error, a diverging
        epoch, a preferred read replica, or records from remote storage.
        """
        self.remote_wait_ms = 0
        """How long the fetch may wait for reads from remote storage to finish, even if the fetch's own timeout is
        shorter.
        """
        self.cold: list[DiskLookup] = []
        self.failures: list[tuple[Replica, StorageError]] = []
        """The storage errors that occurred while reading on an executor. The event loop reports them afterwards."""
        self.requested: dict[Replica, FetchPartition] = {}
        """Maps each replica that was read without an error to its entry in the fetch request. If the fetch has to wait,
        it watches these replicas for new data.
        """
        self.available: dict[Replica, int] = {}
        """The number of bytes that the fetch has read from each replica. The keys are the same as in `requested`."""


def read_all(
    manager: FetchHost,
    params: FetchParams,
    partitions: Iterable[FetchPartition],
    *,
    is_first_read: bool,
    wait: bool = False,
    result: FetchResult | None = None,
) -> FetchResult:
    """Reads the partitions of a fetch in order, within its size limits.

    - `is_first_read` is False if the fetch has waited for data and is now read again. A follower's position is recorded
      only in the first read.
    - `wait` may be set only on an executor. The call then blocks on the disk instead of returning a `DiskLookup`. The
      caller must report the storage errors in the result's `failures`.
    - `result` has the data already read from other partitions of this fetch, if any. The new data is added to it.
    """
    if result is None:
        result = FetchResult(params.max_bytes)
    find = manager.find
    remaining_bytes, min_one_batch = result.remaining_bytes, not (result.size or result.cold)
    for requested in partitions:
        try:
            found = None if requested.topic is None else find(requested.topic, requested.partition)
            if found is None or found.topic_id != requested.topic_id:
                found = manager.replica_to_read(requested)  # raises the reason if there is none
            replica, budget = found, min(requested.max_bytes, remaining_bytes)
            is_backlog = params.replica_id >= 0 and params.replica_id not in replica.state.maximal_isr
            if is_backlog and (result.size or requested.max_bytes >= params.max_bytes):
                budget = min(budget, max(0, result.backlog_bytes))
            data, size = _read(manager, replica, params, requested, budget, min_one_batch, is_first_read, result, wait)
            if is_backlog:
                result.backlog_bytes -= size
        except RemoteOffsetError:
            budget = min(requested.max_bytes, remaining_bytes)
            data, size = _read_remote(manager, replica, params, requested, budget, min_one_batch, result, wait)
            if is_first_read and not size and not result.size and manager.remote_tier is not None:
                result.remote_wait_ms = manager.remote_tier.fetches.max_wait_ms
        except ApiError as error:
            data, size = error_partition_data(requested, error.code), 0
            result.is_urgent = result.is_urgent or error.code not in NOT_URGENT
            if error.code == ErrorCode.CORRUPT_MESSAGE:
                replica.stats.failed_fetch_requests += 1  # Kafka counts only unexpected errors.
        except StorageError as error:
            if wait:
                result.failures.append((replica, error))
            else:
                replica.storage_failed(error)
            data, size = error_partition_data(requested, ErrorCode.KAFKA_STORAGE_ERROR), 0
            result.is_urgent = True
        except BlockingIOError as error:
            budget, is_long = min(requested.max_bytes, remaining_bytes), isinstance(error, LongSearchError)
            offset, end_offset = requested.fetch_offset, _end_offset(replica.log, params)
            result.cold.append(DiskLookup(params.read_log, replica.log, offset, end_offset, budget, is_long))
            min_one_batch = False
            if len(result.cold) >= LOOKUPS_MAX:
                remaining_bytes = 0
            continue
        else:
            if (
                data.diverging_epoch is not _NO_DIVERGENCE
                or data.preferred_read_replica >= 0
                or (params.replica_id >= 0 and replica.should_propagate_high_watermark(requested.high_watermark))
            ):
                result.is_urgent = True
            result.requested[replica] = requested
            result.available[replica] = size
        if size:
            min_one_batch = False
            # A range keeps its file open until the client has taken it.
            is_last = isinstance(data.records, list) and replica.log.are_files_scarce
            remaining_bytes = 0 if is_last else max(0, remaining_bytes - size)
            result.size += size
        result.responses.append((requested, data))
    result.remaining_bytes = remaining_bytes
    return result


def is_at_leaders_end(replica: Replica, requested: FetchPartition) -> bool:
    """Whether both hold: the fetch offset is the leader's log end offset, and there is no new high watermark to send.

    This is a cheap way to tell that reading the partition again would return nothing new.
    """
    state = replica.state
    return (
        state.is_leader
        and requested.current_leader_epoch in (state.leader_epoch, NO_EPOCH)
        and requested.fetch_offset == replica.log.log_end_offset
        and not replica.should_propagate_high_watermark(requested.high_watermark)
    )


def available_bytes(manager: FetchHost, params: FetchParams, replica: Replica, requested: FetchPartition) -> int:
    """Returns how many bytes a waiting fetch would now get from this partition.

    Sometimes the fetch should stop waiting even without data, for example because of an error. This then returns the
    fetch's `min_bytes`, which is enough to end the wait.
    """
    try:
        replica.check_epoch(requested.current_leader_epoch, leader_only=params.leader_only)
        partition_log = replica.log
        if params.is_from_follower and replica.should_propagate_high_watermark(requested.high_watermark):
            return params.min_bytes
        if params.is_from_follower and manager.is_held_back(replica, params.replica_id, requested.fetch_offset):
            return 0
        end_offset = _end_offset(partition_log, params)
        return readable_bytes(partition_log, requested.fetch_offset, requested.max_bytes, end_offset, params)
    except RemoteOffsetError:
        tier = manager.remote_tier
        if tier is None or params.is_from_follower:
            return params.min_bytes
        return params.min_bytes * tier.fetches.is_ready(replica, requested.fetch_offset, params.is_read_committed)
    except ApiError, StorageError, BlockingIOError:
        return params.min_bytes


def readable_bytes(log: Log, offset: int, max_bytes: int, end_offset: int, params: FetchParams) -> int:
    """Returns how many bytes the fetch would get between `offset` and `end_offset`, up to about `max_bytes`.

    The result is `min_bytes`, so that the fetch stops waiting, if waiting could not give the reader more:

    - `offset` is in an older segment than `end_offset`. A read never continues into the next segment.
    - Compaction has removed all records in the range.

    Raises the same errors as `Log.read` with `wait=False`.
    """
    recent = log.locate_recent(offset, max_bytes, end_offset)
    if recent is not None:
        return recent[2]
    found = params.read_log(log, offset, max_bytes, max_offset=end_offset, wait=False)
    is_complete = log.is_in_older_segment(offset, end_offset) if found.size else found.first_offset > offset
    return params.min_bytes if is_complete else found.size


def warm_up(cold: list[DiskLookup]) -> None:
    """Runs index lookups in advance, so that the following read on the event loop finds everything cached. The lookups
    block on the disk, so run this on an executor.

    Errors are ignored, because that read will meet them again and report them.
    """
    for each in cold:
        try:
            if found := each.read(each.log, each.offset, each.max_bytes, max_offset=each.max_offset):
                each.log.aborted_in(found, each.offset)
        except ApiError, StorageError:
            continue


_REFUSED_UNREAD: Final = frozenset(
    {
        ErrorCode.UNKNOWN_TOPIC_OR_PARTITION,
        ErrorCode.UNKNOWN_TOPIC_ID,
        ErrorCode.INCONSISTENT_TOPIC_ID,
        ErrorCode.TOPIC_AUTHORIZATION_FAILED,
    }
)
"""The errors that reject a partition of a fetch before its log is read.

For these errors, Kafka sets `aborted_transactions` in the response to an empty list. For other errors, it sends null.
"""


def error_partition_data(requested: FetchPartition, code: ErrorCode) -> PartitionData:
    return PartitionData(
        partition_index=requested.partition,
        error_code=code,
        high_watermark=UNKNOWN,
        diverging_epoch=_NO_DIVERGENCE,
        current_leader=_NO_LEADER,
        snapshot_id=_NO_SNAPSHOT,
        aborted_transactions=[] if code in _REFUSED_UNREAD else None,
        records=b"",
    )


def _end_offset(log: Log, params: FetchParams) -> int:
    if params.replica_id >= 0:
        return log.log_end_offset
    return log.last_stable_offset if params.is_read_committed else log.high_watermark


def _read(
    manager: FetchHost,
    replica: Replica,
    params: FetchParams,
    requested: FetchPartition,
    max_bytes: int,
    min_one_batch: bool,
    is_first_read: bool,
    result: FetchResult,
    wait: bool,
) -> tuple[PartitionData, int]:
    replica.stats.total_fetch_requests += 1
    state = replica.state
    if not state.is_leader or requested.current_leader_epoch not in (state.leader_epoch, NO_EPOCH):
        replica.check_epoch(requested.current_leader_epoch, leader_only=params.leader_only)
        if params.replica_id == CONSUMER_ID and not state.is_follower_in_isr and replica.log.space.is_full:
            # This follower gets no more records. Clients that send no leader epoch, such as aiokafka and KafkaJS,
            # stay with a former leader until it returns an error.
            raise ApiError(ErrorCode.NOT_LEADER_OR_FOLLOWER)
    log = replica.log
    if manager.may_be_replaced and params.replica_id < 0:
        replica.check_not_behind(requested.last_fetched_epoch, requested.fetch_offset)
    if params.rack and params.replica_id < 0 and params.has_client_metadata:
        preferred = manager.preferred_read_replica(replica, params, requested.fetch_offset)
        if preferred is not None:
            return _redirect_to_replica(log, requested, preferred), 0
    # Taken before the read, so that concurrent appends do not make a follower appear to lag.
    high_watermark, log_end_offset = log.high_watermark, log.log_end_offset
    follower = state.follower(params.replica_id, requested.current_leader_epoch) if params.replica_id >= 0 else None
    divergence = None if requested.last_fetched_epoch < 0 else _divergence(replica, requested)
    is_plain = params.replica_id < 0 and not params.is_read_committed
    end_offset = high_watermark if is_plain else _end_offset(log, params)
    aborted: list[FetchResponse.AbortedTransaction] | None = None
    records: Any = b""
    size = 0
    if params.withheld_bytes and divergence is None and requested.fetch_offset != end_offset:
        max_bytes = _fit_to_records(log, params, requested, max_bytes, end_offset, result, wait)
    if divergence is not None or (
        params.replica_id >= 0 and manager.is_held_back(replica, params.replica_id, requested.fetch_offset)
    ):
        pass
    elif requested.fetch_offset == end_offset:
        aborted = [] if params.is_read_committed else None
    elif max_bytes <= 0 and not min_one_batch and log.log_start_offset <= requested.fetch_offset < end_offset:
        aborted = [] if params.is_read_committed else None  # There is data, but the response is full.
    elif not params.is_read_committed and (recent := log.locate_recent(requested.fetch_offset, max_bytes, end_offset)):
        file, position, size = recent
        records = records_at(log, file, position, size)
    elif params.replica_id >= 0 and log.is_remote(requested.fetch_offset):
        raise ApiError(ErrorCode.OFFSET_MOVED_TO_TIERED_STORAGE)
    else:
        offset = requested.fetch_offset
        found = log.read(offset, max_bytes, max_offset=end_offset, min_one_batch=min_one_batch, wait=wait)
        if (found.first_batch_size == HEADER_BYTES or found.first_offset < offset) and params.replica_id == CONSUMER_ID:
            found = read_records(log, offset, max_bytes, max_offset=end_offset, min_one_batch=min_one_batch, wait=wait)
        size = found.size
        if found.first_offset > offset and not size:
            records = _missing_end(log, end_offset, params)
            size = len(records)
            aborted = [] if params.is_read_committed else None
        elif size:
            records = _records_of(found, log)
            if params.is_read_committed:
                # A client would drop a producer's later records if it got a transaction without its marker.
                aborted = _as_response(log.aborted_in(found, max(offset, found.first_offset), wait=wait))
        elif params.is_read_committed:
            aborted = []
    if follower is not None and divergence is None and is_first_read:
        if manager.is_stale(params):
            raise ApiError(ErrorCode.NOT_LEADER_OR_FOLLOWER, f"broker {params.replica_id} has restarted since")
        manager.follower_fetched(replica, follower, params, requested, log_end_offset)
    data = PartitionData(
        partition_index=requested.partition,
        high_watermark=high_watermark,
        last_stable_offset=log.last_stable_offset,
        log_start_offset=log.log_start_offset,
        diverging_epoch=_NO_DIVERGENCE if divergence is None else divergence,
        current_leader=_NO_LEADER,
        snapshot_id=_NO_SNAPSHOT,
        aborted_transactions=aborted,
        records=records,
    )
    # The versions with topic ids have tagged fields.
    if params.replica_id != CONSUMER_ID and requested.topic_id != ZERO_UUID and not log.config.is_tiered:
        removed_end = manager.removed_tombstones.end_offset(replica)
        if requested.fetch_offset < removed_end:
            encode_tag(data, Tag.REMOVED_TOMBSTONES, removed_end)
    return data, size


def _fit_to_records(
    log: Log,
    params: FetchParams,
    requested: FetchPartition,
    max_bytes: int,
    end_offset: int,
    result: FetchResult,
    wait: bool,
) -> int:
    """Adjusts a partition's byte limit so that the consumer gets either a whole, non-empty batch or no data at all.
    Returns the new limit.

    On a slow link, the broker lowers the limit that the client asked for. `max_bytes` is the lowered limit. In a
    compacted log, that limit may cover only earlier records and part of the next batch. Some clients, such as KafkaJS,
    advance only when they get records, so they would fetch the same bytes forever.

    For the first partition with records, the limit is therefore raised as far as needed, within the client's own
    limits. A later partition whose batch does not fit gets the limit 0, and is read first in the next fetch.
    """
    allowed_bytes = min(requested.max_bytes, params.max_bytes + params.withheld_bytes - result.size)
    if (result.has_records or result.cold) and not 0 < max_bytes < allowed_bytes:
        return max_bytes
    offset = requested.fetch_offset
    found = read_records(log, offset, allowed_bytes, max_offset=end_offset, min_one_batch=False, wait=wait)
    needed_bytes = found.size_with_first_record(offset, wait=wait)
    if needed_bytes is None:
        return max_bytes
    had_records, result.has_records = result.has_records, True
    if needed_bytes <= max_bytes:
        return max_bytes
    return 0 if had_records else needed_bytes


def _read_remote(
    manager: FetchHost,
    replica: Replica,
    params: FetchParams,
    requested: FetchPartition,
    max_bytes: int,
    min_one_batch: bool,
    result: FetchResult,
    is_on_executor: bool,
) -> tuple[PartitionData, int]:
    """Returns the partition response and its size in bytes, for a partition whose records are in remote storage. While
    the remote read is in progress, the response has no records.
    """
    log, tier, offset = replica.log, manager.remote_tier, requested.fetch_offset
    found = None
    try:
        if tier is None or params.is_from_follower:
            raise ApiError(ErrorCode.KAFKA_STORAGE_ERROR)
        if not is_on_executor and offset < _end_offset(log, params):
            limit = min(requested.max_bytes, params.max_bytes)
            found = tier.fetches.poll(replica, offset, limit, params.is_read_committed)
    except ApiError as error:
        result.is_urgent = True
        return error_partition_data(requested, error.code), 0
    data = _without_records(log, requested)
    if params.is_read_committed:
        data.aborted_transactions = []
    size = 0
    if found is not None and (min_one_batch or found.first_batch_size <= max_bytes):
        size = min(found.size, max(max_bytes, found.first_batch_size))
        records: Any = found.part(0, size) or b""
        if found.empty_end_offset > offset:
            records = _missing_end(log, found.empty_end_offset, params)
            size = len(records)
        data.records = records
        if params.is_read_committed:
            data.aborted_transactions = _as_response(found.aborted)
        tier.fetches.release(replica, offset, params.is_read_committed)
        result.is_urgent = True  # As in Kafka, fetch.min.bytes does not hold back remote records.
    result.requested[replica] = requested
    result.available[replica] = size
    return data, size


def _redirect_to_replica(log: Log, requested: FetchPartition, broker_id: int) -> PartitionData:
    """Returns a response that redirects the consumer to a preferred read replica."""
    data = _without_records(log, requested)
    data.preferred_read_replica = broker_id
    return data


def _without_records(log: Log, requested: FetchPartition) -> PartitionData:
    return PartitionData(
        partition_index=requested.partition,
        high_watermark=log.high_watermark,
        last_stable_offset=log.last_stable_offset,
        log_start_offset=log.log_start_offset,
        diverging_epoch=_NO_DIVERGENCE,
        current_leader=_NO_LEADER,
        snapshot_id=_NO_SNAPSHOT,
        aborted_transactions=None,
        records=b"",
    )


def _records_of(found: LogSlice, log: Log) -> Any:
    assert found.file is not None
    return records_at(log, found.file, found.position, found.size)


def records_at(log: Log, file: File, position: int, size: int) -> Any:
    """Returns a byte range of a segment in the form that a response needs: a copy of the bytes if the range is small,
    and otherwise a reference to the file range.
    """
    if size <= COPIED_BYTES_MAX:
        try:
            data = file.pread_nowait(size, position)
        except OSError as e:
            raise storage_error(log.log_dir, e, "reading a segment") from e
        if data is not None and len(data) == size:
            return data
    return [FileRange(file, position, size, log.log_dir)]


def _missing_end(log: Log, end_offset: int, params: FetchParams) -> bytes:
    """Returns a batch at the last offset before `end_offset`, for a reader that has no record left to get.

    A reader advances only past offsets for which it gets a batch, so without one it would not reach the end of the log
    until another record is appended. A follower stores what it gets, and so gets an empty batch, as Kafka's cleaner
    leaves there. A consumer gets a commit marker, because an empty batch makes KafkaJS fetch without pause, and
    kafka-go repeat records.
    """
    last_offset = end_offset - 1
    epoch = log.leader_epochs.epoch_for_offset(last_offset)
    if epoch is None:
        epoch = NO_EPOCH
    if params.replica_id == CONSUMER_ID:
        return build_marker_without_producer(last_offset, partition_leader_epoch=epoch)
    return build_batch(
        (), base_offset=last_offset, last_offset=last_offset, max_timestamp=NO_TIMESTAMP, partition_leader_epoch=epoch
    )


def _divergence(replica: Replica, requested: FetchPartition) -> FetchResponse.EpochEndOffset | None:
    """Returns the epoch and offset at which the log of the fetching follower or consumer diverges from this replica's
    log. Returns None if the logs agree up to the fetch offset.
    """
    end = replica.end_offset_for_epoch(requested.last_fetched_epoch)
    if end.offset < 0 or end.epoch < 0:
        raise ApiError(ErrorCode.OFFSET_OUT_OF_RANGE, f"nothing is known of epoch {requested.last_fetched_epoch}")
    if requested.fetch_offset < replica.log.log_start_offset:
        raise ApiError(ErrorCode.OFFSET_OUT_OF_RANGE)
    if end.epoch < requested.last_fetched_epoch or end.offset < requested.fetch_offset:
        return FetchResponse.EpochEndOffset(epoch=end.epoch, end_offset=end.offset)
    return None


def may_diverge(replica: Replica, requested: FetchPartition) -> bool:
    try:
        return _divergence(replica, requested) is not None
    except ApiError:
        return True


def _as_response(aborted: Iterable[AbortedTransaction]) -> list[FetchResponse.AbortedTransaction]:
    return [
        FetchResponse.AbortedTransaction(producer_id=entry.producer_id, first_offset=entry.first_offset)
        for entry in aborted
    ]


def has_consistent_topic_id(replica: Replica, requested: FetchPartition) -> bool:
    return requested.topic_id == ZERO_UUID or requested.topic_id == replica.topic_id
