"""Reads partitions for the fast path of Fetch (`fetch_fast_path.py`), with or without a session."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from typing import TYPE_CHECKING, Any, Final

from broker.api.handlers.context import HandlerResult, RequestContext
from broker.environment.file_range import FileRange
from broker.network.server.outcome import Parts
from broker.replication.leader.fetch_reader import COPIED_BYTES_MAX, FetchParams
from broker.replication.replica import Replica
from protocol.constants import NO_EPOCH
from protocol.errors import ApiError, StorageError
from protocol.native import native as _native
from protocol.records.batch import HEADER_BYTES
from protocol.wire import Buffer
from storage.files import File
from storage.log import Log

if TYPE_CHECKING:
    from broker.api.throttling import Charges
    from protocol.native._native import Asked, Fetched


FLEXIBLE_VERSION: Final = 12
TOPIC_ID_VERSION: Final = 13
READ_AT_ONCE: Final = 200
"""The maximum number of partitions that a fetch reads in one event loop iteration."""

type Result = HandlerResult | Parts


def read_partitions(
    asked: Iterable[Asked], params: FetchParams, context: RequestContext
) -> tuple[dict[Replica, Fetched], int] | None:
    """Reads the partitions for the fast path, without side effects. Returns their data and its total size, or None if a
    partition needs the general path.
    """
    manager = context.node.replicas
    hosted: Mapping[Any, Replica] = manager.by_id if context.api_version >= TOPIC_ID_VERSION else manager.by_name
    follower_id, is_committed, remaining_bytes = params.replica_id, params.is_read_committed, params.max_bytes
    found: dict[Replica, Fetched] = {}
    for key, leader_epoch, offset, _, partition_max, last_epoch in asked:
        replica = hosted.get(key)
        if replica is None or partition_max < 0:
            return None
        state, log = replica.state, replica.log
        if not state.is_leader or (leader_epoch != state.leader_epoch and leader_epoch != NO_EPOCH):
            return None
        high_watermark, stable_offset, start_offset = log.high_watermark, log.last_stable_offset, log.log_start_offset
        if follower_id < 0 and last_epoch < 0:
            end_offset = stable_offset if is_committed else high_watermark
        elif follower_id in state.isr:
            end_offset = log.log_end_offset  # `take_positions` has compared the epochs.
        else:
            return None
        records: Any = b""
        size = 0
        if offset != end_offset:
            if remaining_bytes > 0:
                limit = partition_max if partition_max < remaining_bytes else remaining_bytes
                recent = log.read_recent(offset, limit, end_offset, COPIED_BYTES_MAX)
                # `write_fetched` cannot list aborted transactions. After a read in the active segment, their markers
                # would be there too.
                if recent is None or (
                    is_committed and (aborted := log.active.aborted) and aborted[-1].last_offset >= offset
                ):
                    recent = _read_older(log, offset, limit, end_offset, is_committed)
                    if recent is None:
                        return None
                file, position, size, records = recent
                if params.withheld_bytes and size == limit < partition_max:
                    return None  # The link's limit may have cut off the first batch with records.
                if records is None:
                    # A file range keeps its file open until it is sent, and the general path limits those.
                    if log.are_files_scarce:
                        return None
                    records = FileRange(file, position, size, log.log_dir)
                remaining_bytes -= size
            elif remaining_bytes == params.max_bytes or not start_offset <= offset < end_offset:
                # The first batch is returned whatever the limit (KIP-74), and an offset may be out of range.
                return None
            elif context.connection.response_limit is not None:
                return None  # The general path gives this partition its turn (`fetch_sizing.py`).
        topic, partition = key
        found[replica] = topic, partition, high_watermark, stable_offset, start_offset, size, records
    return found, params.max_bytes - remaining_bytes


def _read_older(
    log: Log, offset: int, max_bytes: int, end_offset: int, is_committed: bool
) -> tuple[File, int, int, Buffer | None] | None:
    """Reads batches from an older part of the log, so that a lagging consumer can stay on the fast path.

    Returns (file, position, size, bytes) of the batches, like `Log.read_recent`. The bytes are None if the size exceeds
    `COPIED_BYTES_MAX`. The whole result is None if the read needs the general path, for example because it would wait
    for the disk.
    """
    try:
        found = log.read(offset, max_bytes, max_offset=end_offset, min_one_batch=False, wait=False)
        if found.file is None or found.first_batch_size == HEADER_BYTES or found.first_offset < offset:
            return None  # The general path skips a batch that has no record from the offset on.
        if is_committed and log.aborted_in(found, offset, wait=False):
            return None
        return found.file, found.position, found.size, found.read_nowait() if found.size <= COPIED_BYTES_MAX else None
    except ApiError, StorageError, BlockingIOError:
        return None


def charge_fetch(charges: Charges, fetched: Iterable[Fetched], params: FetchParams, context: RequestContext) -> int:
    """Charges the fetched bytes to the consumer's quotas, and returns the throttle time in ms."""

    def response_size() -> int:
        version = context.api_version
        header_bytes = 5 if version >= FLEXIBLE_VERSION else 4  # Quotas do not count the header.
        return sum(map(len, _native.write_fetched(version, 0, 0, params.is_read_committed, [*fetched]))) - header_bytes

    return 0 if charges.is_exempt else charges.fetched(response_size)
