"""Chooses the replicas from which a compacted log is repaired. The replicas are ranked by how many of the damaged
records they can supply.
"""

from __future__ import annotations

from typing import NamedTuple

from broker.repair.peers import NoSourceError, Peers
from storage.damage.holes import Defect
from storage.log import Log


class Content(NamedTuple):
    """How many records a replica has in an offset range, and how much of the range it can read.

    Instances compare as tuples, and the greater one is the better source for a repair. An intact replica ranks above a
    damaged one. If both are intact or both are damaged, the replica with more records ranks higher, because the other
    may have lost records.
    """

    is_intact: bool
    records: int
    readable_offsets: int


class Source(NamedTuple):
    """A replica from which damaged records can be fetched for a repair. Sources are ranked by comparing their fields in
    order, so the first field matters most.
    """

    records_in_holes: int
    of_log: Content
    broker_id: int
    compacted_holes: list[Defect]
    """The offset ranges that are damaged in the local log, and in which the source has fewer records than offsets.

    The source has probably compacted these ranges.
    """


async def rank_sources(peers: Peers, log: Log, end_offset: int) -> list[Source]:
    """Returns the in-sync replicas that can supply at least some of the log's damaged or missing records, best first.
    Raises NoSourceError if there is none.
    """
    sources = []
    problems = []
    for broker_id in peers.in_sync:
        try:
            sources.append(await _examine(peers, log, broker_id, end_offset))
        except NoSourceError as error:
            problems.append(str(error))
    if not sources:
        raise NoSourceError("; ".join(problems))
    return sorted(sources, reverse=True)


async def _examine(peers: Peers, log: Log, broker_id: int, end_offset: int) -> Source:
    async def count(start: int, end: int) -> Content:
        offsets = range(max(start, log.log_start_offset), end)
        damaged = records = 0
        async for found in peers.read(offsets.start, offsets.stop, [broker_id], allows_gaps=True):
            if isinstance(found, range):
                damaged += len(found)
            else:
                records += sum(each.records_count for each in found)
        return Content(not damaged, records, len(offsets) - damaged)

    holes = {each: await count(each.start_offset, each.end_offset) for each in log.holes}
    if not any(each.is_intact or each.records for each in holes.values()):
        raise NoSourceError(peers.problem)
    compacted = [hole for hole, content in holes.items() if content.records < content.readable_offsets]
    return Source(sum(each.records for each in holes.values()), await count(0, end_offset), broker_id, compacted)
