"""The fast path equals the general path: two nodes get the same random requests, and one has no fast path.

Responses, files, state and counters must be equal. `--random-rounds 834` sends a million requests."""

from __future__ import annotations

import shutil
from collections import Counter
from collections.abc import Callable
from pathlib import Path
from typing import Any

import pytest

from broker.api.dispatch import ServedApi
from broker.api.handlers.context import NoResponse
from protocol.errors import ErrorCode
from protocol.messages.fetch import FetchRequest
from protocol.messages.produce import ProduceRequest
from protocol.records.builder import build_batch
from protocol.records.record import Record
from protocol.records.walk import NATIVE
from tests.support.needs import needs
from tests.support.wire import frame
from tests.unit.broker.api.fast_path.random_requests import FETCH_VERSIONS, PRODUCE_VERSIONS, WAIT_MS, Requests, told
from tests.unit.broker.api.fast_path.twins import NOW_MS, TRANSACTIONAL_ID, Time, Twin, twins

pytestmark = pytest.mark.virtual_time

REQUESTS = 600
"""The number for each pair of nodes."""
WAITING_EVERY = 6
"""Once in this many requests, a fetch waits while a produce request arrives."""
STATE_EVERY = 60
PAUSES_S = (0, 0, 0, 0.1, 3)
"""Pauses between requests, so that clients use up their quotas and regain them."""


def count_short(twin: Twin, counts: Counter[str]) -> None:
    """Counts the requests that the fast path handles."""

    def counted(served: ServedApi) -> None:
        answer = served.handle_fast_path
        assert answer is not None

        def handle_fast_path(data: Any, context: Any) -> Any:
            result = answer(data, context)
            counts[served.api.name] += result is not None
            counts["transactional"] += result is not None and TRANSACTIONAL_ID.encode() in bytes(data[:40])
            counts["without a response"] += isinstance(result, NoResponse)
            return result

        served.handle_fast_path = handle_fast_path

    for key in (0, 1):
        counted(twin.node.dispatcher.served[key])


async def ask_both(short: Twin, general: Twin, generator: Requests, number: int) -> None:
    request: Any
    if generator.random.random() < 0.5:
        request, version = generator.produce(), generator.random.choice(PRODUCE_VERSIONS)
    else:
        request, version = generator.fetch(), generator.random.choice(FETCH_VERSIONS)
    data, refuses = frame(request, version, number), generator.random.random() < 0.02
    answer, expected = await short.ask(data, refuses=refuses), await general.ask(data, refuses=refuses)
    if answer != expected:  # Differences are easier to see in messages than in bytes.
        assert told(answer, request, version) == told(expected, request, version), (number, version, request)
    assert answer == expected, (number, version, request)
    generator.learn(general, request, expected, version)


async def pass_through_both(short: Twin, general: Twin, generator: Requests, number: int) -> None:
    waiting, produced = generator.waiting_fetch(), generator.produce()
    both = frame(waiting, 17, number), frame(produced, 13, number)
    passed, expected = await short.pass_through(*both), await general.pass_through(*both)
    if passed != expected:
        assert told(passed[0], waiting, 17) == told(expected[0], waiting, 17), (number, waiting, produced)
    assert passed == expected, (number, waiting, produced)
    generator.learn(general, waiting, expected[0], 17)
    generator.learn(general, produced, expected[1], 13)


@pytest.mark.extended
@pytest.mark.parametrize("is_secured", [False, True])
async def test_the_fast_path_equals_the_general_path_on_random_requests(
    tmp_path: Path,
    monkeypatch: pytest.MonkeyPatch,
    record_property: Callable[[str, object], None],
    seed: int,
    is_secured: bool,
) -> None:
    needs(NATIVE, "the C extension (ops/build_native.py)")
    time, sent = Time(), 0
    counts: Counter[str] = Counter()
    async with twins(tmp_path, monkeypatch, time, is_secured=is_secured) as (short, general):
        count_short(short, counts)
        generator = Requests(seed, {name: each.id for name, each in short.node.metadata.image.topics.by_name.items()})
        while sent < REQUESTS:
            time.now_s += generator.random.choice(PAUSES_S)
            if sent % WAITING_EVERY:
                await ask_both(short, general, generator, sent)
                sent += 1
            else:
                await pass_through_both(short, general, generator, sent)
                sent += 2
            if sent % STATE_EVERY == 0:
                assert list(short.state()) == list(general.state()), sent
        for ours, expected in zip(short.files(), general.files(), strict=True):
            assert ours == expected
    shutil.rmtree(tmp_path)  # A million requests would fill a disk.
    least = REQUESTS // (15 if generator.is_tame else 40)  # Otherwise the comparison would say little. Most have more.
    assert min(counts["produce"], counts["fetch"]) > least and counts["transactional"], counts
    assert counts["without a response"], counts
    record_property("counts", {"requests": sent, **counts})


async def test_a_session_of_many_idle_partitions_takes_the_fast_path(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    needs(NATIVE, "the C extension (ops/build_native.py)")
    monkeypatch.setattr("broker.api.handlers.fetch_fast_path.READ_AT_ONCE", 1)
    counts: Counter[str] = Counter()
    async with twins(tmp_path, monkeypatch, Time(), is_secured=False) as (short, general):
        count_short(short, counts)

        async def fetch_both(request: FetchRequest, produced: ProduceRequest | None = None) -> list[tuple[int, ...]]:
            responses = []
            for twin in short, general:
                if produced is None:
                    responses.append(await twin.ask(frame(request, 12)))
                else:
                    response, _, has_expired = await twin.pass_through(frame(request, 12), frame(produced, 12))
                    assert not has_expired
                    responses.append(response)
            assert responses[0] == responses[1] and list(short.state()) == list(general.state())
            decoded = told(responses[0], request, 12)
            request.session_id, request.session_epoch = decoded.session_id, request.session_epoch + 1
            request.topics = []
            return [
                (each.partition_index, each.error_code, each.high_watermark, each.log_start_offset)
                for topic in decoded.responses
                for each in topic.partitions
            ]

        def at_offset(offset: int, *partitions: int) -> list[FetchRequest.FetchTopic]:
            wanted = [
                FetchRequest.FetchPartition(partition=each, fetch_offset=offset, partition_max_bytes=1000)
                for each in partitions
            ]
            return [FetchRequest.FetchTopic(topic="usual", partitions=wanted)]

        request = FetchRequest(max_wait_ms=WAIT_MS, min_bytes=1, session_epoch=0, topics=at_offset(0, 0, 1, 2))
        assert len(await fetch_both(request)) == 3
        assert await fetch_both(request) == []

        data = ProduceRequest.PartitionProduceData(index=1, records=build_batch([Record(0, NOW_MS, None, b"v")]))
        produced = ProduceRequest(
            acks=1, topic_data=[ProduceRequest.TopicProduceData(name="usual", partition_data=[data])]
        )
        assert await fetch_both(request, produced) == [(1, 0, 1, 0)]
        request.topics = at_offset(1, 1)
        assert await fetch_both(request) == []

        for twin in short, general:
            twin.node.replicas.replica("usual", 1).delete_records(1)
        assert await fetch_both(request) == [(1, 0, 1, 1)]
        assert counts["fetch"] == 4

        request.topics = at_offset(0, 2)
        request.topics[0].partitions[0].current_leader_epoch = 7
        assert await fetch_both(request) == [(2, ErrorCode.UNKNOWN_LEADER_EPOCH, -1, -1)]
