"""Runs the comparison of replicas.

The service answers other brokers' queries, and rechecks known differences. When a follower has rejoined its leader, the
service compares their logs.
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Sequence
from contextlib import closing
from typing import Final

import msgspec

from broker.environment.time_slicing import TimeSlicer, group_by, slices
from broker.repair.comparison.differences import Differences
from broker.repair.comparison.exchange import Exchange, Pace
from broker.repair.comparison.messages import QUERIES_MAX, TEMPORARY_OMISSIONS, CompareReplicas, Omission, QueryKind
from broker.repair.comparison.responder import Responder
from broker.repair.comparison.scrub_pass import PassComparison
from broker.repair.comparison.search import Search
from broker.repair.history import HistoryFile
from broker.repair.service import RepairService
from broker.replication.replica import Replica
from broker.replication.replica_manager import ReplicaManager
from common.backoff import exponential_delay
from config.node_config import NodeConfig
from protocol.errors import ApiError, ErrorCode
from protocol.extensions.serialization import to_msgpack
from protocol.ids import TopicPartition, Uuid

RETURN_INTERVAL_S: Final = 1.0
SEARCH_INTERVAL_S: Final = 1.0
RETRY_MAX_S: Final = 60.0
BACKGROUND_BYTES_PER_S: Final = 32 << 20


async def _pace_background(size: int) -> None:
    await asyncio.sleep(size / BACKGROUND_BYTES_PER_S)


class ComparisonService:
    def __init__(
        self, manager: ReplicaManager, repairs: RepairService, history: HistoryFile, config: Callable[[], NodeConfig]
    ) -> None:
        self._manager = manager
        self._repairs = repairs
        self._config = config
        self.responder = Responder(manager)
        self.differences = Differences(manager, self.responder, history, repairs.report, _pace_background)
        self._failures = 0
        self._retry_s = 0.0

    async def handle(self, request: bytes) -> bytes:
        """Decodes another broker's comparison call, and returns the encoded results. Raises ApiError if the call is
        malformed.
        """
        try:
            call = msgspec.msgpack.decode(request, type=CompareReplicas)
        except msgspec.DecodeError as error:
            raise ApiError(ErrorCode.INVALID_REQUEST, str(error)) from None
        for query in call.queries:
            replica = self._manager.find_by_id(query.topic_id, query.partition)
            if query.kind is QueryKind.DIFFERENT_RECORD and replica is not None:
                self.differences.suspect(replica, query.start_offset)
        return to_msgpack(self.differences.mark_removed_records(call.queries, await self.responder.respond(call)))

    def find_difference(self, name: TopicPartition, topic_id: Uuid) -> int | None:
        """Returns the lowest offset at which this broker's log is known or suspected to differ from another replica, or
        None.
        """
        replica = self._manager.find_by_id(topic_id, name.partition)
        offsets = self.differences.list_known_or_suspected(name, topic_id)
        if replica in self._repairs.differences:
            offsets.append(self._repairs.differences[replica])
        return min(offsets, default=None)

    def begin_pass(self, pace: Pace, requested_rate: int | None) -> PassComparison:
        self.responder.forget_deleted_logs()
        interval_s = self._config().barnabas_scrub_interval_ms / 1000
        return PassComparison(self._manager, self.responder, self.differences, pace, requested_rate, interval_s)

    async def check_differences(self) -> None:
        """Rechecks some of the known differences between replicas. Differences that were noticed during a repair count
        too. Call this periodically.
        """
        for replica, offset in self._repairs.differences.items():
            self.differences.suspect(replica, offset)
        await self.differences.check_some()

    async def compare_returned(self) -> None:
        """Checks that followers which have rejoined their leader have the same records as the leader. Call this
        periodically.

        Only one batch is compared: the last one that the follower had before it rejoined. The comparison waits until
        that batch is committed. If the two logs have diverged, that batch is the most likely to differ.
        """
        returned, clock = self._manager.fetchers.returned_followers, self._manager.clock
        if not returned or clock.monotonic() < self._retry_s:
            return
        due = []
        slicer = TimeSlicer(clock)
        for replica in list(returned):
            await slicer.pause()
            log, end_offset = replica.log, returned[replica]
            if replica.is_stopped or not log.local_start_offset < end_offset <= log.log_end_offset:
                del returned[replica]
            elif end_offset <= log.high_watermark and self.responder.is_comparable(replica):
                due.append(replica)
        is_complete = True
        for broker_id, replicas in group_by(due, self._choose_peer).items():
            if broker_id is not None:
                is_complete &= await self._compare_last_batches(broker_id, replicas)
        self._failures = 0 if is_complete else self._failures + 1
        delay_s = 0 if is_complete else exponential_delay(RETURN_INTERVAL_S, RETRY_MAX_S, self._failures - 1)
        self._retry_s = clock.monotonic() + delay_s

    def _choose_peer(self, replica: Replica) -> int | None:
        """Chooses the broker with which to compare a replica that has rejoined its leader. Returns None if there is no
        suitable broker.

        Normally the leader is chosen. If this replica has become the leader, an in-sync follower is chosen.
        """
        state, own_id = replica.state, self._manager.fetchers.settings.broker_id
        if state.is_leader:
            if len(state.replicas) == 1:
                del self._manager.fetchers.returned_followers[replica]
            return next((each for each in state.isr if each != own_id), None)
        return state.leader_id if state.leader_id >= 0 else None

    async def _compare_last_batches(self, broker_id: int, replicas: Sequence[Replica]) -> bool:
        """Checks that each of the local `replicas` agrees with its partition's replica on broker `broker_id`.

        These replicas have recently rejoined their leader. Only one batch per replica is compared: the last batch that
        the replica had before rejoining. Returns False if some comparisons must be retried.
        """
        returned = self._manager.fetchers.returned_followers
        is_complete = True
        with closing(Exchange(self._manager, self.responder, broker_id)) as exchange:
            for some in slices(replicas, QUERIES_MAX):
                ends = {each: returned[each] for each in some}
                searches = {each: Search([range(end - 1, end)], goes_back=True) for each, end in ends.items()}
                await exchange.run(searches, _pace_background)
                await self.differences.add(
                    {key: {broker_id: each.proof} for key, each in searches.items() if each.proof}
                )
                for replica, search in searches.items():
                    if search.proof is None and search.omissions & TEMPORARY_OMISSIONS:
                        is_complete = False
                    elif returned[replica] == ends[replica]:
                        del returned[replica]
                if any(Omission.UNREACHABLE in each.omissions for each in searches.values()):
                    return False
        return is_complete
