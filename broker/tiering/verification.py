"""Verifies that a partition's remote segments exist in the object store.

The command `topic verify` requests this check, for a few segments at a time.
"""

from __future__ import annotations

import asyncio
from itertools import islice
from typing import Final

from broker.replication.replica import Replica
from broker.tiering.context import lineage_of
from broker.tiering.lost_copies import LostCopies
from broker.tiering.metadata_topic import MetadataTopic
from broker.tiering.storage_manager import RemoteStorageManager
from protocol.errors import ApiError, ErrorCode
from protocol.extensions.tiering_status import UnreadableRange, VerifiedPart
from protocol.internal_topics import REMOTE_LOG_METADATA_TOPIC
from storage.remote.errors import DamagedCopyError, StoreError
from storage.remote.segment_metadata import RemoteSegment

SEGMENTS_AT_ONCE: Final = 8
"""How many remote segments `topic verify` checks per request. The number is small enough for a request to finish within
the client's timeout, even if each call to the object store takes a second.
"""


async def verify_part(
    metadata: MetadataTopic, storage: RemoteStorageManager, lost: LostCopies, replica: Replica, offset: int
) -> VerifiedPart:
    """Verifies a few of a log's remote segments, starting at `offset`, and returns the unreadable offset ranges. Raises
    ApiError if this broker is not the leader, or if the object store as a whole fails.
    """
    replica.check_leader()
    log, lineage = replica.log, lineage_of(replica.log)
    offset = max(offset, log.log_start_offset)
    following = (each for each in metadata.segments_of(replica).ending_from(offset) if lineage.includes(each))
    segments = list(islice(following, SEGMENTS_AT_ONCE))
    problems = dict(zip(segments, await asyncio.gather(*(_problem(storage, each) for each in segments)), strict=True))
    # Without further segments, the offsets up to the local start are left to check.
    end_offset = segments[-1].end_offset + 1 if segments else log.local_start_offset
    unreadable = []
    while (offset := max(offset, log.log_start_offset)) < end_offset:
        copies = list(metadata.segments_of(replica).copies(offset, lineage))
        for each in copies:
            if each not in problems:
                problems[each] = await _problem(storage, each)
        if good := [each for each in copies if not problems[each]]:
            offset = max(map(lineage.common_end, good))
            continue
        lost.suspect(replica, [each.id for each in copies])
        starts = [each.start_offset for each in segments if each.start_offset > offset]
        range_end = min((*starts, *map(lineage.common_end, copies), end_offset))
        if copies or offset < log.local_start_offset:
            problem = problems[copies[0]] if copies else f"{REMOTE_LOG_METADATA_TOPIC} names no segment"
            is_local = offset >= log.local_start_offset
            unreadable.append(UnreadableRange(offset, range_end - 1, problem, is_local))
        offset = range_end
    return VerifiedPart(len(segments), unreadable, max(offset, end_offset) if segments else None)


async def _problem(storage: RemoteStorageManager, segment: RemoteSegment) -> str:
    try:
        await storage.verify_segment(segment)
    except DamagedCopyError as error:
        return str(error)
    except StoreError as error:
        raise ApiError(ErrorCode.KAFKA_STORAGE_ERROR, str(error)) from None
    return ""
