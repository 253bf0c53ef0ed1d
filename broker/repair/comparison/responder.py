"""Reads this broker's replicas, so that they can be compared with the replicas on other brokers.

This module also keeps the *digests* that the scrubber computed when it last read each log. A digest is a checksum of
the records in an offset range. The digests are kept only in memory, and take about 8 bytes each. A stale digest can
make a broker read the records needlessly, but never makes it report a difference that does not exist.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from typing import Final, NamedTuple
from weakref import ref

from broker.environment.time_slicing import group_by
from broker.repair.comparison.messages import (
    Bounds,
    CompareReplicas,
    KeptDigests,
    NotInSync,
    Query,
    QueryKind,
    Result,
    TryLater,
)
from broker.repair.comparison.rules import ReplicaFacts, find_comparable_end
from broker.replication.replica import Replica
from broker.replication.replica_manager import ReplicaManager
from protocol.ids import TopicPartition
from storage.damage.digests import LogDigests
from storage.damage.range_reader import RangeDigest, RangeRecords, read_digest, read_records
from storage.log import Log

RANGE_BYTES: Final = 4 << 20
"""Limits how many bytes of the local log are read to answer one comparison query from another broker.

The asking broker reads the same offsets from its own log. Its limit is four times as high, because the same records may
take more space in that log.
"""
CALL_BYTES: Final = 16 << 20
"""Limits how many bytes a broker reads to answer one comparison call. A call can hold many queries. Once the limit is
reached, the remaining queries are answered with `TryLater`.
"""
QUERY_COST_BYTES: Final = 16 << 10
RECORD_COST_BYTES: Final = 1 << 10


def estimate_read_bytes(result: Result) -> int:
    if isinstance(result, RangeDigest):
        return QUERY_COST_BYTES + result.size
    return QUERY_COST_BYTES + RECORD_COST_BYTES * len(result.records) if isinstance(result, RangeRecords) else 0


class _Kept(NamedTuple):
    digests: LogDigests
    log: ref[Log]
    truncations: int
    read_s: float


class _DiskRead(NamedTuple):
    number: int
    query: Query
    log: Log
    truncations: int
    end_offset: int


class RunningPass(NamedTuple):
    """A scrub that a user has requested and that is still running.

    `rate` is the scrub's maximum read rate, in bytes per second. `will_read(partition)` tells whether the scrub still
    has to read that partition.
    """

    rate: int
    will_read: Callable[[TopicPartition], bool]


class Responder:
    def __init__(self, manager: ReplicaManager) -> None:
        self._manager = manager
        self._kept: dict[TopicPartition, _Kept] = {}
        self.running_pass: RunningPass | None = None

    def keep(self, log: Log, truncations: int, digests: LogDigests) -> None:
        self._kept[log.topic_partition] = _Kept(digests, ref(log), truncations, self._manager.clock.monotonic())

    def forget_deleted_logs(self) -> None:
        self._kept = {name: each for name, each in self._kept.items() if name in self._manager.by_name}

    async def respond(self, call: CompareReplicas) -> list[Result]:
        """Answers another broker's comparison queries from the local replicas."""
        results = await self._read_all(call.queries, is_own=False)
        for number, query in enumerate(call.queries):
            if query.kind is QueryKind.KEPT_DIGESTS:
                results[number] = self._find_kept(query, call)
        return results

    async def read(self, queries: Sequence[Query]) -> list[Result]:
        """Reads the local replicas for a comparison that this broker has started. Returns one result per query. Only
        committed records are read.
        """
        return await self._read_all(queries, is_own=True)

    def is_comparable(self, replica: Replica) -> bool:
        return not replica.is_stopped and self._find_end(replica, replica.state.leader_epoch, 0) is not None

    def _find_end(self, replica: Replica, leader_epoch: int, committed_end: int) -> int | None:
        state, log = replica.state, replica.log
        has_matched = state.is_leader or self._manager.fetchers.has_matched_leader(replica)
        facts = ReplicaFacts(
            state.leader_epoch, has_matched, state.is_follower_in_isr, log.high_watermark, log.log_end_offset
        )
        return find_comparable_end(facts, leader_epoch, committed_end)

    def _find(self, query: Query, *, is_own: bool) -> tuple[Log, Bounds] | None:
        replica = self._manager.find_by_id(query.topic_id, query.partition)
        if replica is None or replica.is_stopped or replica.log.failure is not None:
            return None
        log = replica.log
        end_offset = self._find_end(replica, query.leader_epoch, 0 if is_own else query.end_offset)
        return None if end_offset is None else (log, Bounds(log.local_start_offset, end_offset, log.log_end_offset))

    def _find_kept(self, query: Query, call: CompareReplicas) -> Result:
        found = self._find(query, is_own=False)
        if found is None:
            return NotInSync()
        log, bounds = found
        running = self.running_pass
        if running is not None and running.rate == call.scrub_rate and running.will_read(log.topic_partition):
            return TryLater()
        kept = self._kept.get(log.topic_partition)
        oldest_s = self._manager.clock.monotonic() - call.max_age_s
        if kept is not None and (
            kept.log() is not log or kept.truncations != log.truncations or kept.read_s < oldest_s
        ):
            kept = None
        return KeptDigests(bounds.start_offset, log.first_dirty_offset or 0, None if kept is None else kept.digests)

    async def _read_all(self, queries: Sequence[Query], *, is_own: bool) -> list[Result]:
        results: list[Result] = [NotInSync()] * len(queries)
        reads = []
        for number, query in enumerate(queries):
            if query.kind is not QueryKind.KEPT_DIGESTS and (found := self._find(query, is_own=is_own)) is not None:
                log, bounds = found
                end_offset = min(query.end_offset, bounds.end_offset)
                results[number] = bounds
                if bounds.start_offset <= query.start_offset < end_offset:
                    reads.append(_DiskRead(number, query, log, log.truncations, end_offset))
        for log_dir, of_directory in group_by(reads, lambda each: each.log.log_dir).items():
            lane = self._manager.executor.lane(f"{log_dir}:scrub")
            done = await lane.run(_read_logs, of_directory, RANGE_BYTES * (4 if is_own else 1))
            for read, result in zip(of_directory, done, strict=True):
                results[read.number] = result
        for read in reads:
            results[read.number] = self._check_unchanged(read, results[read.number], is_own=is_own)
        return results

    def _check_unchanged(self, read: _DiskRead, result: Result, *, is_own: bool) -> Result:
        """Returns the `result` of a finished disk read, unless the result has become invalid.

        An election, a truncation or a deletion during the read invalidates the result. This method then returns
        `NotInSync`, or the log's new `Bounds`.
        """
        found = self._find(read.query, is_own=is_own)
        if found is None or found[0] is not read.log or read.log.truncations != read.truncations:
            return NotInSync()
        return found[1] if read.query.start_offset < found[1].start_offset else result


def _read_logs(reads: Sequence[_DiskRead], range_bytes: int) -> list[Result]:
    results: list[Result] = []
    read_bytes = 0
    for read in reads:
        if read_bytes >= CALL_BYTES:
            results.append(TryLater())
        elif read.query.kind is QueryKind.DIGEST:
            results.append(read_digest(read.log, read.query.start_offset, read.end_offset, range_bytes))
        else:
            results.append(read_records(read.log, read.query.start_offset, read.end_offset))
        read_bytes += estimate_read_bytes(results[-1])
    return results
