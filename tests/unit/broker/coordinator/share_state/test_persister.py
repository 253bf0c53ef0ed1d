"""The client of share coordinators: ordering, merging, retries, limits, and requests to another broker."""

from __future__ import annotations

import asyncio
from typing import Any

import pytest

from broker.coordinator.share_state import persister
from broker.coordinator.share_state.messages import calls_in, response_of
from broker.coordinator.share_state.persister import PATIENCE_S, StatePersister
from broker.coordinator.share_state.values import Initialize, Read, ReadSummary, StateBatch, StateResult
from broker.metadata.registrations import Endpoint
from protocol.coordinator.partitioning import SHARE_STATE_TOPIC
from protocol.errors import ErrorCode
from protocol.ids import Uuid
from protocol.schema import Message, UnsupportedVersionError
from tests.unit.broker.coordinator.share_state.bench import (
    KEY,
    OTHER,
    PARTITION,
    TOPIC_ID,
    StateBench,
    image_with,
    run_tasks,
    topic,
)

HERE, THERE = 0, 1


class Brokers:
    """Two brokers that lead the same log in turn. It is the link to the other one, too."""

    def __init__(self, bench: StateBench, leader: int | None) -> None:
        self.bench = bench
        self.requests: list[Any] = []
        self.failure: Exception | None = None
        self.creations = 0
        self.elect(leader)
        endpoint = Endpoint("PLAINTEXT", "127.0.0.1", 1, 0)
        self.persister = StatePersister(
            HERE,
            bench.coordinator,
            lambda: self.image,
            {THERE: endpoint}.get,
            lambda _: self,
            self._create,
            bench.time,
            bench.time,
        )

    def elect(self, leader: int | None) -> None:
        state_topic = () if leader is None else (topic(SHARE_STATE_TOPIC, Uuid(b"s" * 16), 1, leader),)
        self.image = image_with(topic("t", TOPIC_ID, 2), *state_topic)

    def _create(self) -> None:
        self.creations += 1

    async def send(self, request: Any, *, timeout_s: float | None = None) -> Message:
        self.requests.append(request)
        if self.failure is not None:
            raise self.failure
        futures = {key: self.bench.later(key, call) for key, call in calls_in(request)}
        return response_of(request.SPEC.key, [(key, await future) for key, future in futures.items()])

    def close(self) -> None:
        self.failure = ConnectionError()

    async def pass_s(self, duration_s: float) -> None:
        for _ in range(round(2 * duration_s)):
            await run_tasks()
            self.bench.time.pass_ms(500)
        await run_tasks()

    def acknowledge(self, offset: int, leader_epoch: int = 0) -> asyncio.Future[StateResult]:
        return self.persister.write(KEY, 1, leader_epoch, 0, offset, [StateBatch(offset, offset, 2, 1)])


async def started(leader: int | None) -> Brokers:
    bench = await StateBench().load()
    bench.call(Initialize(1, 0))
    return Brokers(bench, leader)


async def test_the_coordinator_of_this_node_answers_at_once() -> None:
    brokers = await started(HERE)
    assert brokers.acknowledge(1).result() == brokers.acknowledge(2).result() == StateResult()
    assert brokers.requests == []


@pytest.mark.parametrize("leader", [HERE, THERE])
async def test_calls_keep_their_order_and_waiting_writes_become_one(leader: int) -> None:
    brokers = await started(leader)
    brokers.bench.log.is_held = True
    writes = [brokers.acknowledge(offset) for offset in (1, 2, 3)]
    read, fenced, last = brokers.persister.call(KEY, Read(1)), brokers.acknowledge(4), brokers.acknowledge(5, 1)
    await run_tasks()
    assert not any(each.done() for each in writes)
    brokers.bench.log.is_held = False
    brokers.bench.log.advance(PARTITION)
    assert await last == StateResult()
    assert [each.result() for each in writes] == [StateResult()] * 3
    assert read.result().batches == [(1, 3, 2, 1)]
    assert fenced.result().error == ErrorCode.FENCED_LEADER_EPOCH
    assert brokers.bench.kinds() == "Suuuu"
    assert (await brokers.persister.call(KEY, ReadSummary())).delivery_complete_count == 5


async def test_one_request_has_the_calls_of_one_kind_and_group() -> None:
    brokers = await started(THERE)
    keys = KEY, OTHER, KEY._replace(group_id="h")
    results = await asyncio.gather(*(brokers.persister.call(key, ReadSummary()) for key in keys))
    assert [each.start_offset for each in results] == [0, -1, -1]
    assert [len(calls_in(request)) for request in brokers.requests] == [2, 1]


@pytest.mark.parametrize("leader", [None, -1, THERE])
async def test_a_call_waits_for_a_coordinator_but_not_forever(leader: int | None) -> None:
    brokers = await started(leader)
    brokers.failure = ConnectionRefusedError()
    early = brokers.acknowledge(1)
    await brokers.pass_s(PATIENCE_S - 2)
    late = brokers.persister.call(KEY, Read(0))
    await brokers.pass_s(3)
    assert early.result().error == ErrorCode.COORDINATOR_NOT_AVAILABLE and not late.done()
    assert (brokers.creations > 0) == (leader is None)
    brokers.elect(HERE)
    await brokers.pass_s(1)
    assert late.result() == StateResult(state_epoch=1, start_offset=0, batches=[])


async def test_permanent_errors_are_returned_at_once() -> None:
    brokers = await started(THERE)
    unknown = await brokers.persister.call(KEY._replace(partition=2), ReadSummary())
    assert unknown.error == ErrorCode.UNKNOWN_TOPIC_OR_PARTITION
    brokers.failure = UnsupportedVersionError("no such API")
    assert (await brokers.acknowledge(1)).message == "The broker at 127.0.0.1:1 has no share coordinator."


async def test_too_many_calls_are_refused_and_closing_fails_the_rest(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(persister, "WAITING_MAX", 3)
    brokers = await started(THERE)
    brokers.bench.log.is_held = True
    writes = [brokers.acknowledge(offset) for offset in range(4)]
    await run_tasks()
    assert [each.done() for each in writes] == [False, False, False, True]
    brokers.persister.close()
    assert {each.result().error for each in (*writes, brokers.acknowledge(9))} == {ErrorCode.COORDINATOR_NOT_AVAILABLE}
    await run_tasks()
