"""The interface through which replicas and request handlers use `broker.tiering`, without importing it. Most nodes
never import that package.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import TYPE_CHECKING, NamedTuple, Protocol

from broker.environment.file_range import FileRange
from storage.log import Log, RemotePrefix, TimestampAndOffset
from storage.transaction_index import AbortedTransaction

if TYPE_CHECKING:
    from broker.replication.replica import Replica
    from protocol.extensions.tiering_status import TieredPartition, VerifiedPart


class RemoteRecords(NamedTuple):
    """Record batches that were read from remote storage. The first batch is complete, but the last may be cut off."""

    ranges: Sequence[FileRange] = ()
    size: int = 0
    first_batch_size: int = 0
    aborted: Sequence[AbortedTransaction] = ()
    empty_end_offset: int = 0
    """The offset at which the read had to end, if the log has no record from the requested offset up to it."""

    def part(self, position: int, size: int) -> list[FileRange]:
        ranges, end = [], position + size
        for each in self.ranges:
            if position < each.size and end > 0:
                start = max(position, 0)
                ranges.append(FileRange(each.file, each.position + start, min(end, each.size) - start, each.disk))
            position, end = position - each.size, end - each.size
        return ranges

    def pread(self, size: int, position: int) -> bytes:
        """Reads bytes from the records, treating their separate file ranges as one contiguous file. This may block on
        the disk.
        """
        return b"".join(each.read(0, each.size) for each in self.part(position, size))


class ComparedCopies(NamedTuple):
    """The result of comparing remote segments with the local log: the offset ranges that differ, and the ranges that
    could not be checked.
    """

    wrong: list[range]
    unchecked: list[range]


class RemoteReader(Protocol):
    """Reads records and looks up offsets in remote storage. The coroutines raise ApiError. A failure of the object
    store is KAFKA_STORAGE_ERROR, which clients retry.
    """

    async def read(self, replica: Replica, offset: int, max_bytes: int, *, is_read_committed: bool) -> RemoteRecords:
        """Reads batches from `offset` on, skipping leading ones without records. The read goes no further than the high
        watermark or, with `is_read_committed`, the last stable offset.
        """
        ...

    async def offset_for_timestamp(self, replica: Replica, timestamp: int) -> TimestampAndOffset | None:
        """Finds the first record at or after the timestamp, in both the remote and the local part of the log."""
        ...

    async def offset_of_max_timestamp(self, replica: Replica) -> TimestampAndOffset | None: ...

    def tiered_end_offset(self, replica: Replica) -> int | None:
        """Returns the first offset that is not in remote storage yet, or None if nothing has been uploaded. Raises
        ApiError until the metadata of the remote segments has been loaded.
        """
        ...


class RemoteFetches(Protocol):
    """Runs the reads from remote storage for Fetch requests. If a request is answered before its read has finished, the
    read continues, and a later request picks up the result.
    """

    @property
    def max_wait_ms(self) -> int: ...

    def poll(self, replica: Replica, offset: int, max_bytes: int, is_read_committed: bool) -> RemoteRecords | None:
        """Returns the records at `offset` if their read from remote storage has finished. Raises ApiError if the read
        has failed.

        Otherwise returns None, and starts the read if the limit on pending reads allows. When the read ends, the
        fetches that wait on the replica are woken.
        """
        ...

    def is_ready(self, replica: Replica, offset: int, is_read_committed: bool) -> bool: ...

    def release(self, replica: Replica, offset: int, is_read_committed: bool) -> None:
        """Records that the result of a remote read has been put into a response.

        The read then no longer counts against the limit for pending reads.
        """
        ...


class RemoteStatus(Protocol):
    @property
    def store_error(self) -> str:
        """The reason why the object store cannot be used, or an empty string."""
        ...

    def describe(self, replica: Replica) -> TieredPartition | None:
        """Returns the tiering status of the partition, or None unless the replica is the leader of a tiered
        partition.
        """
        ...

    async def verify(self, replica: Replica, offset: int) -> VerifiedPart:
        """Verifies some of the partition's segments in remote storage, starting at `offset`. One call covers only a
        limited number of segments. Raises ApiError.
        """
        ...


class RemoteTier(Protocol):
    @property
    def status(self) -> RemoteStatus: ...
    @property
    def reader(self) -> RemoteReader: ...
    @property
    def fetches(self) -> RemoteFetches: ...

    def apply_local_retention(self, replica: Replica) -> None:
        """Deletes the local segments that are past local retention. Each segment's copy in remote storage is checked
        first.
        """
        ...

    async def compare_copies(self, replica: Replica, offset: int) -> ComparedCopies:
        """Compares the local records with their copies in remote storage, after a difference between replicas was found
        at `offset`. Raises ApiError, DecodeError, OSError or StorageError.
        """
        ...

    async def remote_prefix(self, replica: Replica, leader_id: int, leader_epoch: int, log: Log) -> RemotePrefix | None:
        """Returns the first part of the leader's log: the part in remote storage. A follower skips this part, and
        fetches only the later records.

        Returns None if the leader's local log has all records that the follower still needs.

        `log` is the replica's log, or a new copy that will replace it. Raises ApiError or OSError.
        """
        ...
