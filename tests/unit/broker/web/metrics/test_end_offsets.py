"""End offsets of partitions led elsewhere: which brokers a scrape asks, how often, and how long it waits."""

from __future__ import annotations

import asyncio
from collections import Counter
from types import SimpleNamespace
from typing import Any

import pytest

from broker.environment.environment import thread_cpu_s
from broker.metadata.delta import MetadataDelta
from broker.metadata.image import EMPTY_IMAGE, MetadataImage, MetadataProvenance
from broker.metadata.registrations import Endpoint
from broker.web.metrics import end_offsets
from broker.web.metrics.end_offsets import AGAIN_S, FRESH_S, OffsetCache
from broker.web.metrics.page import Slices
from protocol.errors import ErrorCode
from protocol.ids import Uuid
from protocol.messages.list_offsets import ListOffsetsRequest, ListOffsetsResponse
from protocol.metadata.topics import PartitionRecord, TopicRecord
from protocol.schema import Message
from tests.support.clock import ManualClock
from tests.support.virtual_time import current_clock

OWN_ID = 1
NOBODY = -1


class Leaders:
    """The other brokers, the links to them, and the replicas that are here."""

    def __init__(self) -> None:
        self.asked: list[tuple[int, int]] = []
        """The broker and the number of partitions of each request."""
        self.silent: set[int] = set()
        self.refusing: set[int] = set()
        self.unsure: set[tuple[str, int]] = set()
        self.links: Counter[int] = Counter()
        """The open links."""
        self.here: dict[tuple[str, int], int] = {}
        """High watermarks."""
        self.ends = 100
        self.fetchers = SimpleNamespace(
            settings=SimpleNamespace(broker_id=OWN_ID),
            endpoint_of=lambda broker_id: Endpoint("PLAINTEXT", f"host{broker_id}", 9000 + broker_id, 0),
            connect=self._connect,
        )

    def find(self, topic: str, partition: int) -> Any:
        end = self.here.get((topic, partition))
        return None if end is None else SimpleNamespace(log=SimpleNamespace(high_watermark=end))

    def _connect(self, endpoint: Endpoint, client_id: str) -> _Link:
        assert client_id == f"broker-{OWN_ID}-metrics"
        self.links[endpoint.port - 9000] += 1
        return _Link(self, endpoint.port - 9000)


class _Link:
    def __init__(self, leaders: Leaders, broker_id: int) -> None:
        self._leaders = leaders
        self._id = broker_id

    async def send(self, request: Message) -> Message:
        assert isinstance(request, ListOffsetsRequest) and request.replica_id == -1 and request.isolation_level == 0
        leaders = self._leaders
        leaders.asked.append((self._id, sum(len(topic.partitions) for topic in request.topics)))
        if self._id in leaders.silent:
            await asyncio.get_running_loop().create_future()
        if self._id in leaders.refusing:
            raise ConnectionRefusedError
        return ListOffsetsResponse(topics=[self._answer(topic) for topic in request.topics])

    def _answer(self, topic: ListOffsetsRequest.ListOffsetsTopic) -> ListOffsetsResponse.ListOffsetsTopicResponse:
        return ListOffsetsResponse.ListOffsetsTopicResponse(
            name=topic.name,
            partitions=[
                ListOffsetsResponse.ListOffsetsPartitionResponse(
                    partition_index=each.partition_index, error_code=ErrorCode.OFFSET_NOT_AVAILABLE, offset=-1
                )
                if (topic.name, each.partition_index) in self._leaders.unsure
                else ListOffsetsResponse.ListOffsetsPartitionResponse(
                    partition_index=each.partition_index, offset=self._leaders.ends + each.partition_index
                )
                for each in topic.partitions
            ],
        )

    def close(self) -> None:
        self._leaders.links[self._id] -= 1


def image_of(**topics: list[tuple[int, list[int], list[int]]]) -> MetadataImage:
    """The leader, the replicas and the ISR of each partition."""
    delta = MetadataDelta(EMPTY_IMAGE)
    for number, (name, partitions) in enumerate(topics.items(), 1):
        topic_id = Uuid(bytes(15) + bytes([number]))
        delta.replay(TopicRecord(name=name, topic_id=topic_id))
        for index, (leader, replicas, isr) in enumerate(partitions):
            record = PartitionRecord(
                topic_id=topic_id,
                partition_id=index,
                leader=leader,
                replicas=replicas,
                isr=isr,
                directories=[Uuid(bytes(16))] * len(replicas),
            )
            delta.replay(record)
    return delta.apply(MetadataProvenance(1, 1, 0, True))


class Page:
    """Requests all partitions, as each scrape does."""

    def __init__(self, leaders: Leaders, image: MetadataImage) -> None:
        self.clock = ManualClock()
        self.image = image
        self.ends = OffsetCache(leaders, self.clock)  # type: ignore[arg-type]

    async def ask(self) -> dict[str, dict[int, int]]:
        read = {name: set(topic.partitions) for name, topic in self.image.topics.by_name.items()}
        found = await self.ends.of(read, self.image, Slices(current_clock(), thread_cpu_s))
        return {name: of_topic for name, of_topic in found.items() if of_topic}


async def test_leaders_are_asked_only_for_partitions_that_are_unknown_here() -> None:
    leaders = Leaders()
    leaders.here = {("t", 0): 7, ("t", 1): 50, ("t", 2): 3}
    page = Page(
        leaders,
        image_of(
            t=[
                (OWN_ID, [1, 2], [1, 2]),
                (2, [2, 1], [2, 1]),
                (2, [2, 1], [2]),  # the replica here may be far behind
                (3, [3], [3]),
                (NOBODY, [3], [3]),
            ],
            u=[(3, [3, 2], [3, 2])],
        ),
    )
    assert await page.ask() == {"t": {1: 50, 2: 102, 3: 103}, "u": {0: 100}}
    assert sorted(leaders.asked) == [(2, 1), (3, 2)]


async def test_a_leader_is_asked_once_in_a_while_and_for_so_many_at_once(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(end_offsets, "PARTITIONS_AT_ONCE", 4)
    leaders = Leaders()
    page = Page(leaders, image_of(t=[(2, [2], [2])] * 10))
    first = await page.ask()
    assert first == {"t": {index: 100 + index for index in range(10)}}
    assert leaders.asked == [(2, 4), (2, 4), (2, 2)]
    leaders.ends = 200
    page.clock.now_s += FRESH_S - 0.1
    assert await page.ask() == first
    assert len(leaders.asked) == 3
    page.clock.now_s += 0.1
    assert await page.ask() == {"t": {index: 200 + index for index in range(10)}}
    assert len(leaders.asked) == 6
    page.image = image_of(t=[(2, [2], [2])] * 10, new=[(2, [2], [2])])
    assert (await page.ask())["new"] == {0: 200}
    assert leaders.asked[6:] == [(2, 1)], "for what is not known yet"


@pytest.mark.virtual_time
async def test_a_silent_leader_delays_one_scrape_and_its_partitions_are_omitted(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    monkeypatch.setattr(end_offsets, "WAIT_S", 0.01)
    leaders = Leaders()
    page = Page(leaders, image_of(t=[(2, [2], [2]), (3, [3], [3])]))
    assert await page.ask() == {"t": {0: 100, 1: 101}}
    leaders.silent = {2}
    page.clock.now_s += FRESH_S
    assert await page.ask() == {"t": {1: 101}}
    page.clock.now_s += AGAIN_S - 0.1
    monkeypatch.setattr(end_offsets, "WAIT_S", 1e9)
    assert await page.ask() == {"t": {1: 101}}, "without waiting"
    leaders.silent.clear()
    page.clock.now_s += 0.1
    assert await page.ask() == {"t": {0: 100, 1: 101}}


async def test_an_unknown_or_refused_offset_is_requested_again_at_the_next_scrape() -> None:
    leaders = Leaders()
    leaders.refusing, leaders.unsure = {2}, {("t", 2)}
    page = Page(leaders, image_of(t=[(2, [2], [2]), (3, [3], [3]), (3, [3], [3])]))
    assert await page.ask() == {"t": {1: 101}}
    leaders.refusing, leaders.unsure = set(), set()
    assert await page.ask() == {"t": {0: 100, 1: 101, 2: 102}}


async def test_links_are_closed_once_there_is_nothing_to_ask() -> None:
    leaders = Leaders()
    page = Page(leaders, image_of(t=[(2, [2], [2]), (3, [3], [3])]))
    await page.ask()
    page.image = image_of(t=[(3, [3], [3]), (3, [3], [3])])
    assert await page.ask() == {"t": {0: 100, 1: 101}}
    assert leaders.links == {2: 0, 3: 1}
    page.image = image_of(t=[(OWN_ID, [1], [1])])
    assert await page.ask() == {}
    assert leaders.links == {2: 0, 3: 0}
    page.image = image_of(t=[(2, [2], [2])])
    await page.ask()
    page.ends.close()
    assert leaders.links == {2: 0, 3: 0}
