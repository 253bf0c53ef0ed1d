"""Compares this broker's logs with the other in-sync replicas during a scrub.

A scrub reads a broker's logs, and computes digests (checksums of offset ranges). This broker then compares its digests
with those from another broker's scrub. Where the digests match, the comparison needs no further disk reads.

The other broker may lack digests for some ranges. What happens then depends on how the local scrub was started:

- By a user's command: the command has also started a scrub on the other broker, and this broker waits for that scrub.
  If digests are still missing afterwards, both brokers read those ranges and compare them.
- By the schedule: if only a small part of a log lacks digests, both brokers read that part and compare it. A larger
  part is compared later, during the other broker's scrub.
"""

from __future__ import annotations

import asyncio
from collections import defaultdict
from collections.abc import Sequence
from contextlib import closing
from dataclasses import dataclass, field
from typing import Final

from broker.environment.time_slicing import TimeSlicer
from broker.repair.comparison.differences import Differences
from broker.repair.comparison.exchange import Exchange, NoComparisonError, Pace, build_query
from broker.repair.comparison.messages import (
    QUERIES_MAX,
    CompareReplicas,
    KeptDigests,
    Omission,
    QueryKind,
    Result,
    TryLater,
)
from broker.repair.comparison.responder import Responder
from broker.repair.comparison.rules import DigestComparison, Proof, compare_digests
from broker.repair.comparison.search import Search
from broker.replication.replica import Replica
from broker.replication.replica_manager import ReplicaManager
from common.backoff import exponential_delay
from storage.damage.digests import RANGE_BYTES_MIN, DigestBuilder, choose_shift
from storage.log import Log
from storage.readable_log import floor_of

BATCH_BYTES: Final = 256 << 20
"""How many bytes a scrub reads between comparisons with other brokers. This limits the work lost in a restart."""
SMALL_END_BYTES: Final = 4 * RANGE_BYTES_MIN
SMALL_END_SHARE: Final = 1 / 12
START_SPREAD_S: Final = 2.0
"""The tolerated difference between the start times of scrubs that one command has requested on several brokers.

A requested scrub compares its digests (checksums) only with fresh digests from other brokers. But another broker's
scrub may have started a little earlier. So a digest counts as fresh unless it predates the local scrub by more than
this many seconds.
"""
WAIT_MAX_S: Final = 600.0
POLL_S: Final = 0.02
POLL_MAX_S: Final = 0.5
REASONS_MAX: Final = 20
NO_OTHER_REPLICA: Final = "a partition has no other replica"


@dataclass(slots=True)
class Coverage:
    compared_bytes: int = 0
    """The number of bytes that were found to be equal on all replicas."""
    uncompared_bytes: int = 0
    reasons: set[str] = field(default_factory=set)


@dataclass(slots=True, eq=False)
class ScrubbedLog:
    replica: Replica
    log: Log
    truncations: int
    digests: DigestBuilder
    compacted_bytes: int
    """The size of the log's compacted segments, which are not compared."""
    unread_bytes: int = 0
    searches: dict[int, Search] = field(default_factory=dict)
    """The comparison of this log with each other replica, by broker id."""

    @property
    def size(self) -> int:
        return sum(self.digests.sizes) + self.compacted_bytes + self.unread_bytes

    def add_segment(self, part: DigestBuilder, size: int, *, is_intact: bool) -> None:
        if is_intact:
            self.digests.add_part(part)
        elif part.start_offset < part.end_offset:
            self.digests.mark_unknown(part.start_offset, part.end_offset)
            self.unread_bytes += size


class PassComparison:
    def __init__(
        self,
        manager: ReplicaManager,
        responder: Responder,
        differences: Differences,
        pace: Pace,
        requested_rate: int | None,
        interval_s: float,
    ) -> None:
        """Starts the comparison for one scrub. `requested_rate` is the rate that a user asked for; None for a scheduled
        scrub.
        """
        self._manager = manager
        self._responder = responder
        self._differences = differences
        self._pace = pace
        self._requested_rate = requested_rate
        self._oldest_s = manager.clock.monotonic() - (2 * interval_s if requested_rate is None else START_SPREAD_S)
        self._waiting: list[ScrubbedLog] = []
        self._waiting_bytes = 0
        self.coverage = Coverage()

    @property
    def is_batch_full(self) -> bool:
        return len(self._waiting) >= QUERIES_MAX or self._waiting_bytes >= BATCH_BYTES

    def begin_log(self, replica: Replica, offset: int) -> ScrubbedLog | None:
        """Starts collecting the digests (checksums of offset ranges) of one log. The scrubber will begin reading that
        log at `offset`.

        Returns None if the partition has no other replica, or if the log has no committed records at or after `offset`.
        """
        log = replica.log
        start_offset = max(offset, log.local_start_offset)
        if start_offset >= log.high_watermark:
            return None
        if not self._list_peers(replica):
            self._count(0, log.size_bytes, [NO_OTHER_REPLICA])
            return None
        segments, dirty_offset = log.segments, max(start_offset, log.first_dirty_offset or 0)
        first, first_dirty = floor_of(segments, start_offset), floor_of(segments, dirty_offset)
        size = sum(each.size for each in segments[first_dirty:])
        shift = choose_shift(max(log.log_end_offset - dirty_offset, 0), size)
        digests = DigestBuilder(dirty_offset, log.high_watermark, shift)
        return ScrubbedLog(
            replica, log, log.truncations, digests, sum(each.size for each in segments[first:first_dirty])
        )

    def end_log(self, scrubbed: ScrubbedLog) -> None:
        self._responder.keep(scrubbed.log, scrubbed.truncations, scrubbed.digests.build())
        self._waiting.append(scrubbed)
        self._waiting_bytes += scrubbed.size

    @property
    def has_damage(self) -> bool:
        return any(each.unread_bytes for each in self._waiting)

    async def compare_batch(self) -> None:
        """Compares each log that the scrubber has read since the last call. Each log is compared with the partition's
        replicas on other brokers.
        """
        batch, self._waiting, self._waiting_bytes = self._waiting, [], 0
        by_broker = defaultdict(list)
        for scrubbed in batch:
            replica, log = scrubbed.replica, scrubbed.log
            is_unchanged = replica.log is log and log.truncations == scrubbed.truncations
            for broker_id, is_in_sync in self._list_peers(replica).items():
                if is_in_sync and is_unchanged and self._responder.is_comparable(replica):
                    by_broker[broker_id].append(scrubbed)
                else:
                    scrubbed.searches[broker_id] = _omit(Omission.NOT_IN_SYNC)
        for broker_id, logs in by_broker.items():
            await self._compare_with(broker_id, logs)
        proofs: dict[Replica, dict[int, Proof]] = defaultdict(dict)
        for scrubbed in batch:
            searches = scrubbed.searches
            equal_bytes = min((each.equal_bytes for each in searches.values()), default=0)
            reasons = [f"broker {broker_id}: {why}" for broker_id, each in searches.items() for why in each.omissions]
            self._count(equal_bytes, max(scrubbed.size - equal_bytes, 0) if reasons else 0, reasons)
            for broker_id, search in searches.items():
                if search.proof is not None:
                    proofs[scrubbed.replica][broker_id] = search.proof
        await self._differences.add(proofs)

    def _list_peers(self, replica: Replica) -> dict[int, bool]:
        """Returns the ids of the brokers with the partition's other replicas. Each id maps to whether that broker is in
        the ISR.
        """
        known = self._manager.registration(replica)
        own_id = self._manager.fetchers.settings.broker_id
        return {} if known is None else {each: each in known.isr for each in known.replicas if each != own_id}

    def _count(self, compared_bytes: int, uncompared_bytes: int, reasons: Sequence[str]) -> None:
        self.coverage.compared_bytes += compared_bytes
        self.coverage.uncompared_bytes += uncompared_bytes
        if uncompared_bytes:
            self.coverage.reasons = set(sorted({*self.coverage.reasons, *reasons})[:REASONS_MAX])

    async def _compare_with(self, broker_id: int, logs: Sequence[ScrubbedLog]) -> None:
        with closing(Exchange(self._manager, self._responder, broker_id)) as exchange:
            try:
                kept = await self._ask_for_digests(exchange, logs)
                slicer = TimeSlicer(self._manager.clock)
                searches = {}
                for each in logs:
                    searches[each.replica] = self._plan(each, kept[each])
                    await slicer.pause()
            except NoComparisonError as error:
                searches = {each.replica: _omit(error.reason) for each in logs}
            await exchange.run(searches, self._pace)
        for each in logs:
            each.searches[broker_id] = searches[each.replica]

    async def _ask_for_digests(self, exchange: Exchange, logs: Sequence[ScrubbedLog]) -> dict[ScrubbedLog, Result]:
        clock = self._manager.clock
        end_s = clock.monotonic() + WAIT_MAX_S
        results: dict[ScrubbedLog, Result] = {}
        attempts = 0
        while True:
            queries = [build_query(each.replica, QueryKind.KEPT_DIGESTS, 0, 0) for each in logs]
            now_s = clock.monotonic()
            call = CompareReplicas(queries, now_s - self._oldest_s, self._requested_rate if now_s < end_s else None)
            results.update(zip(logs, await exchange.ask(call), strict=True))
            logs = [each for each in logs if isinstance(results[each], TryLater)]
            if not logs or now_s >= end_s:
                return results
            await asyncio.sleep(exponential_delay(POLL_S, POLL_MAX_S, attempts))
            attempts += 1

    def _plan(self, scrubbed: ScrubbedLog, other: Result) -> Search:
        """Compares a local log with another broker's replica by their digests, which are checksums of offset ranges.

        Digests cannot show which record differs. So this returns a `Search`, which reads the doubtful ranges again on
        both brokers.
        """
        if not isinstance(other, KeptDigests):
            return _omit(Omission.NOT_IN_SYNC)
        own, log = scrubbed.digests.build(), scrubbed.log
        local_start = max(log.local_start_offset, other.start_offset)
        clean_offset = max(log.first_dirty_offset or 0, other.clean_offset)
        start_offset = min(max(own.start_offset, local_start, clean_offset), own.end_offset)
        sizes = scrubbed.digests.sizes
        if own == other.digests and start_offset == own.start_offset and not own.unknown:
            found = DigestComparison(sum(sizes), [], [], 0)  # The fast path for a log without new records.
        else:
            found = compare_digests(own, sizes, other.digests, range(start_offset, own.end_offset))
        is_small = found.unknown_bytes <= max(SMALL_END_BYTES, scrubbed.size * SMALL_END_SHARE)
        reads_unknown = self._requested_rate is not None or (other.digests is not None and is_small)
        search = Search([*found.different, *(found.unknown if reads_unknown else ())])
        search.equal_bytes = found.equal_bytes
        if found.unknown and not reads_unknown:
            search.omissions.add(Omission.NO_DIGESTS)
        if scrubbed.compacted_bytes or own.start_offset < start_offset:
            search.omissions.add(Omission.COMPACTED if clean_offset > local_start else Omission.DELETED)
        return search


def _omit(reason: Omission) -> Search:
    search = Search(())
    search.give_up(reason)
    return search
