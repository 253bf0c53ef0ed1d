"""Compares a leader's local records with their copies in remote storage. The copies can differ if a diverged replica
uploaded them.
"""

from __future__ import annotations

import asyncio
import logging
from typing import Final

from broker.replication.remote_tier import ComparedCopies, RemoteRecords
from broker.replication.replica import Replica
from broker.tiering.context import TieringContext, lineage_of
from broker.tiering.metadata_topic import MetadataTopic, key_of
from broker.tiering.storage_manager import RemoteStorageManager
from protocol.errors import ApiError, DecodeError
from protocol.records.batch import RecordBatch, iter_batches
from storage.damage.kept_records import READ_BYTES, find_other_records, merge_ranges
from storage.remote.errors import DamagedCopyError, StoreError
from storage.remote.partition_state import Lineage
from storage.remote.segment_metadata import RemoteSegment

logger = logging.getLogger(__name__)

LOAD_WAIT_S: Final = 30.0
LOAD_POLL_S: Final = 0.2


def find_readable_end(segment: RemoteSegment, lineage: Lineage) -> int:
    """Returns the offset up to which a remote segment must be compared with the local log.

    Only records that a consumer or a restore might read from the segment need to be compared:

    - A consumer reads the segment only as far as the segment's leader epochs match those of the local log (`lineage`).
    - A restore from the backup prefers the segment with the highest epoch. So if the segment's last epoch is higher
      than the local log's epoch at the same offset, a restore could read the whole segment.

    The result is never beyond the end of the local log.
    """
    last_offset = min(segment.end_offset, lineage.end_offset - 1)
    epoch = lineage.epoch_at(last_offset)
    return last_offset + 1 if epoch is None or segment.last_epoch > epoch else lineage.common_end(segment)


class CopyComparison:
    def __init__(
        self, context: TieringContext, metadata: MetadataTopic, storage: RemoteStorageManager, replica: Replica
    ) -> None:
        self._context = context
        self._metadata = metadata
        self._storage = storage
        self._replica = replica
        self._log = replica.log
        self._lane = context.read_lane(replica.log)
        self._wrong: list[range] = []
        self._is_store_failing = False

    async def run(self, differing_offset: int) -> ComparedCopies:
        """Compares the local log with its remote segments, and returns the offset ranges that differ or could not be
        checked.

        `differing_offset` is an offset at which the partition's replicas have different records. They may differ at
        earlier offsets too, so the whole local log is compared.
        """
        log, clock = self._log, self._context.clock
        until_s = clock.monotonic() + LOAD_WAIT_S
        while not self._metadata.is_loaded(key_of(self._replica)) and clock.monotonic() < until_s:
            await asyncio.sleep(LOAD_POLL_S)
        lineage = lineage_of(log)
        unchecked = [range(max(differing_offset, log.log_start_offset), log.local_start_offset)]
        for segment in list(self._metadata.segments_of(self._replica).ending_from(log.local_start_offset)):
            end_offset = find_readable_end(segment, lineage)
            unchecked.append(range(await self._compare(segment, end_offset), end_offset))
        return ComparedCopies(self._wrong, merge_ranges(unchecked))

    async def _compare(self, segment: RemoteSegment, end_offset: int) -> int:
        """Compares one remote segment with the local log, and returns the offset that the comparison reached.

        The result is below `end_offset` if the remote segment could not be read that far.
        """
        offset = max(segment.start_offset, self._log.local_start_offset)
        while offset < end_offset and (batches := await self._read(segment, offset, end_offset)) is not None:
            offsets = range(offset, batches[-1].next_offset if batches else end_offset)
            found = await self._lane.run(find_other_records, self._log, offsets, batches)
            self._wrong, offset = merge_ranges([*self._wrong, *found]), offsets.stop
        return offset

    async def _read(self, segment: RemoteSegment, offset: int, end_offset: int) -> list[RecordBatch] | None:
        """Reads batches from a remote segment. Returns None instead of raising if that fails.

        A failed read must not abort the comparison, because the operator must be able to choose among diverged replicas
        even while the object store is down.
        """
        if self._is_store_failing:
            return None
        try:
            found = await self._storage.read(segment, offset, READ_BYTES, end_offset)
            return [] if found is None else await self._lane.run(_decode, RemoteRecords(found.ranges, found.size))
        except (StoreError, ApiError, DecodeError, OSError) as error:
            logger.warning(
                "%s: the remote copy of offset %d is unreadable: %s", self._log.topic_partition, offset, error
            )
            self._is_store_failing = isinstance(error, StoreError) and not isinstance(error, DamagedCopyError)
            return None


def _decode(records: RemoteRecords) -> list[RecordBatch]:
    batches = list(iter_batches(records.pread(records.size, 0), partial_tail=True))
    if not all(each.is_valid_crc() for each in batches):
        raise DecodeError("a batch has a wrong checksum")
    return batches
