"""Compares many of this broker's replicas with the replicas on one other broker, over a single connection."""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable, Mapping, Sequence
from typing import Final

import msgspec
from msgspec.structs import replace

from broker.repair.comparison.messages import QUERIES_MAX, CompareReplicas, Omission, Query, QueryKind, Result
from broker.repair.comparison.responder import Responder, estimate_read_bytes
from broker.repair.comparison.search import Search
from broker.replication.follower.leader_connection import LeaderConnection
from broker.replication.replica import Replica
from broker.replication.replica_manager import ReplicaManager
from protocol.apis import PRIVATE_CLIENT_ID
from protocol.errors import ApiError
from protocol.extensions.private_api import PrivateCallRequest, PrivateCallResponse
from protocol.extensions.serialization import to_msgpack
from protocol.schema import UnsupportedVersionError
from storage.damage.range_reader import RangeDigest, RangeRecords

TIMEOUT_S: Final = 20.0

Pace = Callable[[int], Awaitable[None]]
"""A rate limiter: it is called with a number of bytes read, and pauses accordingly."""


class NoComparisonError(Exception):
    def __init__(self, reason: Omission) -> None:
        super().__init__(reason)
        self.reason = reason


def build_query(replica: Replica, kind: QueryKind, start_offset: int, end_offset: int) -> Query:
    partition, leader_epoch = replica.topic_partition.partition, replica.state.leader_epoch
    return Query(replica.topic_id, partition, leader_epoch, kind, start_offset, end_offset)


class Exchange:
    def __init__(self, manager: ReplicaManager, responder: Responder, broker_id: int) -> None:
        self._manager = manager
        self._responder = responder
        self._broker_id = broker_id
        self._connection: LeaderConnection | None = None

    def close(self) -> None:
        if self._connection is not None:
            self._connection.close()

    async def ask(self, call: CompareReplicas) -> list[Result]:
        """Sends queries to the other broker, and returns one result for each. Raises NoComparisonError if that
        fails.
        """
        fetchers = self._manager.fetchers
        endpoint = fetchers.endpoint_of(self._broker_id)
        if endpoint is None or not self._manager.is_alive(self._broker_id):
            raise NoComparisonError(Omission.UNREACHABLE)
        self._connection = self._connection or fetchers.connect(endpoint, PRIVATE_CLIENT_ID)
        try:
            async with asyncio.timeout(TIMEOUT_S):
                response = await self._connection.send(PrivateCallRequest(call=to_msgpack(call)))
        except UnsupportedVersionError:
            raise NoComparisonError(Omission.UNSUPPORTED) from None
        except OSError, ApiError:
            raise NoComparisonError(Omission.UNREACHABLE) from None
        assert isinstance(response, PrivateCallResponse)
        try:
            results = msgspec.msgpack.decode(response.reply, type=list[Result])
        except msgspec.DecodeError:
            results = []
        if response.error_code or len(results) != len(call.queries):
            raise NoComparisonError(Omission.REFUSED)
        return results

    async def run(self, searches: Mapping[Replica, Search], pace: Pace) -> None:
        """Runs all `searches` to completion. Each looks for a differing record in one replica. `pace` limits the read
        rate."""
        while True:
            reads = [(replica, each, read) for replica, each in searches.items() if (read := each.next_read)]
            if not reads:
                return
            queries = [build_query(replica, *read) for replica, _, read in reads[:QUERIES_MAX]]
            try:
                others = await self.ask(CompareReplicas(queries))
            except NoComparisonError as error:
                for _, search, _ in reads:
                    search.give_up(error.reason)
                return
            owns = await self._read_same_ranges(queries, others)
            for (_, search, _), own, other in zip(reads, owns, others, strict=False):
                search.take(own, other)
            await pace(sum(map(estimate_read_bytes, owns)))

    async def _read_same_ranges(self, queries: Sequence[Query], others: Sequence[Result]) -> list[Result]:
        """Answers the queries from the local replicas, and returns one result per query.

        `others` has the other broker's results for the same queries. Each local read stops at the offset where the
        other broker's read stopped, so that the two results are comparable. If the other broker returned no data for a
        query, nothing is read locally, and the other broker's result is returned instead.
        """
        wanted = {
            number: replace(query, end_offset=other.end_offset)
            for number, (query, other) in enumerate(zip(queries, others, strict=True))
            if isinstance(other, RangeDigest | RangeRecords)
        }
        owns = dict(zip(wanted, await self._responder.read(list(wanted.values())), strict=True))
        return [owns.get(number, other) for number, other in enumerate(others)]
