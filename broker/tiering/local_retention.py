"""Deletes the local segments of a tiered log, after this broker has verified that their copies are in the object store.

The remote log metadata proves only that some broker once uploaded a copy, to whichever store that broker was using. The
objects may be gone by now. Or this broker may be configured with a different store, or lack the permission to read. So
every replica checks each copy itself, just before it deletes the local segment.

If a copy is missing or wrong, the leader uploads the segment again. The earlier copy stays in the metadata, because it
may still exist in a different store.

Local retention also rolls the active segment if it is past the local retention limit.

A segment's age normally comes from its records' timestamps. But a segment may have a timestamp in the future. Once
such a segment has been copied to the store, its age comes from the file's modification time instead.

Apache Kafka does not check the copies, and relies on the metadata alone.
"""

from __future__ import annotations

from typing import Final, NamedTuple

from broker.replication.directories.maintenance import delete_log_segments
from broker.replication.replica import Replica
from broker.tiering.context import TieringContext, lineage_of
from broker.tiering.metadata_topic import MetadataTopic
from broker.tiering.storage_manager import RemoteStorageManager
from broker.tiering.work_queue import WorkQueue
from protocol.errors import ApiError, StorageError
from protocol.extensions.safeguards import Reason
from protocol.ids import Uuid
from storage.remote.errors import DamagedCopyError, StoreError

CHECKED_AT_ONCE: Final = 32
"""The maximum number of remote copies that are verified in one step, before their local segments are deleted. The
number is small, so that little time passes between a copy's check and the deletion.

A step exceeds this limit if the first local segment alone spans more remote copies.
"""
CONCURRENCY: Final = 2
RETRY_S: Final = 5.0
COPIES_MAX: Final = 3
"""The maximum number of times that one segment is copied to remote storage, including copies that were lost. Without a
limit, a store that loses every object would cause endless uploads.
"""


class _Failure(NamedTuple):
    detail: str
    retry_s: float
    damaged: frozenset[Uuid]
    """The ids of the damaged remote segments that a new copy should replace."""


class LocalRetention:
    def __init__(self, context: TieringContext, metadata: MetadataTopic, storage: RemoteStorageManager) -> None:
        self._context = context
        self._metadata = metadata
        self._storage = storage
        self.queue = WorkQueue("a check of remote segments", self._step, lambda: CONCURRENCY)
        self._failures: dict[Replica, _Failure] = {}

    def schedule(self, replica: Replica) -> None:
        failure = self._failures.get(replica)
        if failure is None or self._context.clock.monotonic() >= failure.retry_s:
            self.queue.add(replica)

    def retry_failures(self) -> None:
        for replica in list(self._failures):
            self.schedule(replica)

    def damaged_copies(self, replica: Replica) -> frozenset[Uuid]:
        """Returns the ids of the remote segments that were found damaged, and that this leader should copy again."""
        failure = self._failures.get(replica)
        is_copying = replica.state.is_leader and not replica.log.config.is_copy_disabled
        return failure.damaged if failure is not None and is_copying else frozenset()

    async def _step(self, replica: Replica) -> bool:
        """Verifies the remote copies of some expired local segments, and deletes those segments. Returns whether
        another step may find more segments to delete.
        """
        log, truncations = replica.log, replica.log.truncations
        if replica.is_stopped or not log.config.is_tiered:
            self._set_failure(replica, None)
            return False
        try:
            due_end = await self._due_end(replica)
            checked_end, failure = await self._check_copies(replica, due_end)
        except ApiError, OSError, StorageError:
            return False  # The log was closed or its segments are not loaded, and the next retention check asks again.
        self._set_failure(replica, failure)
        if checked_end <= log.local_start_offset:
            return False

        def find_verified_end() -> int:
            """Returns the offset up to which local segments may be deleted now. The result is 0 if the log was moved or
            truncated after its remote copies were checked.
            """
            is_same = replica.log is log and log.truncations == truncations
            return self._context.limit_to_difference(replica, checked_end) if is_same else 0

        deleted = await delete_log_segments(self._context.replicas, replica, find_verified_end)
        return deleted > 0 and failure is None and checked_end < due_end

    async def _due_end(self, replica: Replica) -> int:
        """Returns the offset up to which local segments are due for deletion by local retention. This method trusts
        what the remote log metadata says about the segments' remote copies, so the caller must still verify those
        copies.
        """
        log = replica.log
        copied_end = self._metadata.segments_of(replica).copied_end(
            max(log.local_start_offset, log.log_start_offset), lineage_of(log), log.log_end_offset
        )
        now_ms = self._context.replicas.retention_clock.wall_ms()
        copied_end = self._context.limit_to_difference(replica, copied_end)
        return await self._context.read_lane(log).run(log.local_retention_end, copied_end, now_ms)

    async def _check_copies(self, replica: Replica, due_end: int) -> tuple[int, _Failure | None]:
        """Verifies the remote copies up to the offset `due_end`. One call verifies only a limited number of copies.

        Returns (offset, failure). All copies below the offset are intact. The failure is what stopped the check, or
        None.
        """
        log = replica.log
        offset, checked = max(log.local_start_offset, log.log_start_offset), 0
        # One local segment may span any number of remote ones, and only whole segments are deleted.
        first_end = next((each.base_offset for each in log.segments if each.base_offset > offset), due_end)
        while offset < due_end and (checked < CHECKED_AT_ONCE or offset < first_end):
            found = await self._check_copy(replica, offset)
            if isinstance(found, _Failure):
                return offset, found
            offset, checked = found, checked + 1
        return offset, None

    async def _check_copy(self, replica: Replica, offset: int) -> int | _Failure:
        """Returns the end offset of an intact remote segment that contains `offset`, or a `_Failure` if there is
        none.
        """
        lineage = lineage_of(replica.log)
        copies = [
            each for each in self._metadata.segments_of(replica).copies(offset, lineage) if lineage.includes(each)
        ]
        problem, damaged = f"no remote segment has offset {offset}", set()
        for segment in copies:
            try:
                await self._storage.verify_segment(segment)
            except StoreError as error:
                problem = str(error)
                if isinstance(error, DamagedCopyError):
                    damaged.add(segment.id)
            else:
                return segment.end_offset + 1
        detail = f"the local segments from offset {offset} on stay, because their copy cannot be read: {problem}"
        # A new copy helps only if all are damaged. Any other error may pass.
        is_replaced = len(damaged) == len(copies) < COPIES_MAX
        return _Failure(detail, self._context.clock.monotonic() + RETRY_S, frozenset(damaged if is_replaced else ()))

    def _set_failure(self, replica: Replica, failure: _Failure | None) -> None:
        if failure is not None:
            self._failures[replica] = failure
        elif self._failures.pop(replica, None) is None:
            return
        detail = None if failure is None else failure.detail
        self._context.replicas.safeguards.update(Reason.REMOTE_COPY_UNREADABLE, str(replica.topic_partition), detail)
