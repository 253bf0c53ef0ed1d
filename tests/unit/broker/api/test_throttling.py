"""Throttled clients: their responses, their connections, and the effect on other clients."""

from __future__ import annotations

import asyncio
import time
from typing import Any

import pytest

from broker.api.api import TABLE
from broker.api.handlers import fetch
from broker.api.throttling import _begins_with_throttle_time, _Timed
from protocol.apis import response_class
from protocol.messages.api_versions import ApiVersionsResponse
from protocol.messages.create_topics import CreateTopicsRequest, CreateTopicsResponse
from protocol.messages.fetch import FetchResponse
from protocol.messages.heartbeat import HeartbeatRequest, HeartbeatResponse
from protocol.messages.metadata import MetadataRequest, MetadataResponse
from protocol.messages.produce import ProduceResponse
from protocol.records.batch import iter_batches
from protocol.schema import decode, encode
from tests.support.quotas import quota_record
from tests.support.waiting import until
from tests.support.wire import WireClient
from tests.unit.broker.api.test_dispatch import software
from tests.unit.broker.mini_node import MiniNode, batch, connected, fetch_request, node_fixture, produce_request

SECOND = {"quota.window.num": "2"}
"""Clients may use one second's quota at once, and are throttled beyond that."""
node = node_fixture(SECOND, topics={"t": 1})


async def limit(node: MiniNode, key: str, value: float, client_id: str | None = None) -> None:
    await node.publish(quota_record(key, value, client_id=client_id))


async def produce(client: WireClient, size: int, acks: int = 1) -> ProduceResponse:
    return await client.ask(produce_request({("t", 0): batch(bytes(size))}, acks=acks), 9, ProduceResponse)


def batches_of(response: FetchResponse) -> list[object]:
    """The last one may be cut off."""
    return list(iter_batches(response.responses[0].partitions[0].records or b"", partial_tail=True))  # type: ignore[arg-type]


async def test_only_the_producer_over_its_quota_is_throttled(node: MiniNode, client: WireClient) -> None:
    await limit(node, "producer_byte_rate", 2000)
    response = await produce(client, 120_000)
    assert response.responses[0].partition_responses[0].error_code == 0
    assert 59_000 <= response.throttle_time_ms <= 60_000
    asked = asyncio.ensure_future(client.ask(software(), 3, ApiVersionsResponse))
    async with connected(node) as other:
        assert (await other.ask(software(), 3, ApiVersionsResponse)).throttle_time_ms == 0
    assert not asked.done()
    asked.cancel()


async def test_throttling_ends(node: MiniNode, client: WireClient) -> None:
    await limit(node, "producer_byte_rate", 100_000)
    begun_s = time.monotonic()
    assert (await produce(client, 120_000)).throttle_time_ms > 190
    await client.ask(software(), 3, ApiVersionsResponse)
    assert time.monotonic() - begun_s >= 0.19


async def test_throttling_delays_requests_that_were_already_sent(node: MiniNode, client: WireClient) -> None:
    await limit(node, "producer_byte_rate", 100_000)
    begun_s = time.monotonic()
    for _ in range(3):
        client.send(produce_request({("t", 0): batch(bytes(60_000))}, acks=1), 9)
    pauses = [(await client.receive(ProduceResponse, 9)).throttle_time_ms for _ in range(3)]
    assert pauses[0] == 0 < pauses[1] < pauses[2]
    assert time.monotonic() - begun_s >= pauses[1] / 1000 - 0.01


@pytest.mark.parametrize("acks", [1, -1])
async def test_a_write_that_waits_for_its_sync_is_charged_once_and_before_the_next_starts(
    node: MiniNode, client: WireClient, acks: int
) -> None:
    await node.create_topic("synced", configs={"flush.messages": "1"})
    request = produce_request({("synced", 0): batch(bytes(2000))}, acks=acks)
    await client.ask(request, 9, ProduceResponse)
    await limit(node, "producer_byte_rate", 1)
    for _ in range(5):
        client.send(request, 9)
    assert 1_000_000 < (await client.receive(ProduceResponse, 9)).throttle_time_ms < 3_000_000
    assert node.replicas.replica("synced", 0).log.log_end_offset == 2


async def test_a_producer_with_acks_0_is_throttled_too(node: MiniNode, client: WireClient) -> None:
    await limit(node, "producer_byte_rate", 100_000)
    client.send(produce_request({("t", 0): batch(bytes(130_000))}, acks=0), 9)
    begun_s = time.monotonic()
    await client.ask(software(), 3, ApiVersionsResponse)
    assert time.monotonic() - begun_s >= 0.2


async def test_a_throttled_consumer_gets_no_records_and_later_the_same_ones(node: MiniNode, client: WireClient) -> None:
    await produce(client, 80_000)
    await produce(client, 80_000)
    await limit(node, "consumer_byte_rate", 100_000)
    pauses = []
    for offset in range(2):
        while not (answer := await client.ask(fetch_request("t", offset), 12, FetchResponse)).responses:
            assert answer.throttle_time_ms > 0
            pauses.append(answer.throttle_time_ms)
        assert answer.throttle_time_ms == 0
        assert len(batches_of(answer)) == 1, "no more than what can be got at once"
    assert sum(pauses) > 500


async def test_answers_are_measured_only_for_a_quota_of_fetched_bytes(
    node: MiniNode, client: WireClient, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Measuring them takes as long as encoding them."""
    measured: list[object] = []

    def size(answers: object, version: int) -> int:
        measured.append(answers)
        return 0

    monkeypatch.setattr(fetch, "_size", size)
    await produce(client, 100)
    for key, count in (("producer_byte_rate", 0), ("consumer_byte_rate", 1)):
        await limit(node, key, 1e9)
        # Answers that are written as they are sent, as from version 11 on, have a size already.
        assert len(batches_of(await client.ask(fetch_request("t", 0), 10, FetchResponse))) == 1
        assert len(measured) == count


async def test_time_exempt_from_quotas_is_counted_in_percent(node: MiniNode, client: WireClient) -> None:
    await limit(node, "request_percentage", 1000)
    begun_s = time.monotonic()
    client.send(produce_request({("t", 0): batch(bytes(100))}, acks=0), 9)
    await client.ask(software(), 3, ApiVersionsResponse)
    assert 0 < node.services.quotas.exempt.total <= 100 * (time.monotonic() - begun_s)


async def test_a_fetch_session_does_not_count_withheld_records_as_sent(node: MiniNode, client: WireClient) -> None:
    asked = fetch_request("t", 0)
    asked.session_epoch = 0
    session = await client.ask(asked, 12, FetchResponse)
    assert session.session_id
    await produce(client, 90_000)
    await produce(client, 90_000)
    await limit(node, "consumer_byte_rate", 100_000)
    asked = fetch_request("t", 0)
    asked.topics, asked.session_id = [], session.session_id
    answers = []
    for epoch in range(1, 20):
        asked.session_epoch = epoch
        answers.append(await client.ask(asked, 12, FetchResponse))
        assert answers[-1].error_code == 0
        if answers[-1].responses and epoch > 1:
            break
    assert len(batches_of(answers[-1])) == 1
    assert any(each.throttle_time_ms and not each.responses for each in answers)


async def test_slow_requests_of_any_api_are_throttled(node: MiniNode, client: WireClient) -> None:
    await limit(node, "request_percentage", 0.001)
    assert (await client.ask(software(), 3, ApiVersionsResponse)).throttle_time_ms > 0
    heartbeat = await client.ask(HeartbeatRequest(group_id="g", member_id="m"), 4, HeartbeatResponse)
    assert 0 < heartbeat.throttle_time_ms <= 1000


@pytest.mark.parametrize("version", [1, 2, 3, 9, 12])
async def test_pre_encoded_responses_include_the_throttle_time(
    node: MiniNode, client: WireClient, version: int
) -> None:
    await limit(node, "request_percentage", 0.001)
    response = await client.ask(MetadataRequest(topics=None), version, MetadataResponse)
    assert (response.throttle_time_ms > 0) is (version >= 3)
    assert [topic.name for topic in response.topics] == ["t"]


def test_the_throttle_time_comes_first_in_pre_encoded_responses() -> None:
    for key in (3, 9, 19, 20, 32, 37):
        (api,) = (each for each in TABLE if each.key == key)
        cls: Any = response_class(key)
        for version in range(api.lowest_version, api.highest_version + 1):
            told = decode(cls, version, encode(cls(throttle_time_ms=7), version)).throttle_time_ms
            assert _begins_with_throttle_time(key, version) is (told == 7), (api.name, version)


async def test_the_throttle_time_of_the_controller_is_passed_on(
    node: MiniNode, client: WireClient, monkeypatch: pytest.MonkeyPatch
) -> None:
    await limit(node, "controller_mutation_rate", 1)

    async def answer(request: object) -> CreateTopicsResponse:
        return CreateTopicsResponse(throttle_time_ms=300)

    monkeypatch.setattr(node, "_answer", answer)
    begun_s = time.monotonic()
    response = await client.ask(CreateTopicsRequest(), 7, CreateTopicsResponse)
    assert response.throttle_time_ms == 300
    await client.ask(software(), 3, ApiVersionsResponse)
    assert time.monotonic() - begun_s >= 0.298  # uvloop's timers count whole milliseconds, and can be early.


async def test_a_client_that_disconnects_while_throttled_leaves_no_state(node: MiniNode) -> None:
    await limit(node, "producer_byte_rate", 1)
    async with connected(node) as leaving:
        assert (await produce(leaving, 1000)).throttle_time_ms > 100_000
        (connection,) = node.server.connections
        assert not connection.is_waiting_for_peer
    connection.close_for("the test is over")
    await until(lambda: not list(node.server.connections))


async def test_only_the_work_on_a_coroutine_counts() -> None:
    class Watch:
        working = False
        turns = 0

        def resume(self) -> None:
            self.working = True
            self.turns += 1

        def pause(self) -> None:
            self.working = False

    watch: Any = Watch()

    async def work(fails: bool) -> int:
        assert watch.working
        await asyncio.sleep(0.001)
        assert watch.working
        if fails:
            raise ValueError("as planned")
        return 5

    timed = asyncio.ensure_future(_awaited(_Timed(work(False), watch)))
    await asyncio.sleep(0)
    assert not watch.working
    assert await timed == 5
    assert watch.turns == 2
    with pytest.raises(ValueError, match="as planned"):
        await _Timed(work(True), watch)


async def _awaited(timed: _Timed) -> Any:
    return await timed
