"""The strict limit, the backoff and the delay, over sockets. The tests move the node's clock instead of waiting."""

from __future__ import annotations

import pytest

from broker.coordinator.share_state.values import ReadSummary, StateBatch, Write
from broker.sharing.in_flight import ACCEPT, RELEASE
from protocol.messages.describe_share_group_offsets import DescribeShareGroupOffsetsRequest as DescribeOffsets
from protocol.messages.describe_share_group_offsets import DescribeShareGroupOffsetsResponse
from protocol.metadata.configs import ConfigRecord
from protocol.metadata.topics import PartitionChangeRecord
from tests.support.waiting import until
from tests.unit.broker.mini_node import batch, mini_node, produce
from tests.unit.broker.sharing.members import GROUP, KNOWN, PROPERTIES, initialize, key_of, member_of, setting

TEN = [b"%d" % number for number in range(10)]
AT_ONCE = {"max_wait_ms": 0}


class ShiftedClock:
    def __init__(self, clock) -> None:
        self._clock = clock
        self.shift_s = 0.0

    def monotonic(self) -> float:
        return self._clock.monotonic() + self.shift_s

    def wall_ms(self) -> int:
        return self._clock.wall_ms() + int(self.shift_s * 1000)


@pytest.fixture
async def node(tmp_path):
    async with mini_node(tmp_path, PROPERTIES, known=KNOWN) as running:
        running.services.sharing.context.clock = ShiftedClock(running.clock)
        await running.create_topic("t")
        await initialize(running)
        yield running


def pass_time(node, seconds: float) -> None:
    """Runs the timers of the share partitions that fall due."""
    clock = node.services.sharing.context.clock
    clock.shift_s += seconds
    for partition in node.services.sharing.manager.partitions():
        if partition._timer is not None and partition._timer_due_s <= clock.monotonic():
            partition._timer.cancel()
            partition._on_timer()


@pytest.mark.parametrize(
    ("value", "first", "after_timeout"), [("true", 0, 0), ("false", 9, 9), (None, 9, 0)], ids=["true", "false", "unset"]
)
async def test_the_strict_limit(node, client, caplog, value, first, after_timeout) -> None:
    if value is not None:
        await node.publish(setting("barnabas.share.strict.limit", value))
    await produce(client, "t", batch(*TEN))
    async with member_of(node, "a") as member:
        assert await member.acquire(max_records=1) == [(0, first, 1)]
        pass_time(node, 31)
        assert await member.acquire(max_records=1) == [(0, after_timeout, 2)]
    assert ("a lock expired on 10 records of t-0" in caplog.text) == (value is None)


async def test_a_timeout_within_the_requested_number_changes_nothing(node, client) -> None:
    await produce(client, "t", batch(*TEN))
    async with member_of(node, "a") as member:
        await member.fetch(max_records=3)
        await member.acknowledge((0, 6, ACCEPT))
        pass_time(node, 31)
        assert await member.acquire(max_records=1) == [(7, 9, 2)]
        (view,) = node.services.sharing.views()
        assert view.last_timeout[1:] == (3, 3)


async def test_the_node_gives_the_defaults(node, client) -> None:
    await node.publish(
        ConfigRecord(resource_type=4, resource_name="", name="barnabas.share.strict.limit", value="true")
    )
    await produce(client, "t", batch(*TEN))
    async with member_of(node, "a") as member:
        assert await member.acquire(max_records=2) == [(0, 1, 1)]
        await node.publish(setting("barnabas.share.strict.limit", "false"))
        assert await member.acquire(max_records=2) == [(2, 9, 1)]


async def test_a_backoff_outlasts_the_last_worker_and_ends_once(node, client) -> None:
    await node.publish(setting("barnabas.share.backoff.ms", "100000"))
    await produce(client, "t", batch(*TEN))
    sharing = node.services.sharing
    for name, expected in (("a", [(0, 9, 1)]), ("b", [])):
        async with member_of(node, name) as member:
            assert await member.acquire(**AT_ONCE) == expected
        await until(lambda: not sharing.sessions_count)
        pass_time(node, 45)
    assert sharing.partitions_count == 1
    pass_time(node, 31)
    await until(lambda: not sharing.partitions_count)
    async with member_of(node, "c") as member:
        assert await member.acquire(**AT_ONCE) == [(0, 9, 2)]


async def test_a_waiting_fetch_gets_a_record_when_its_backoff_ends(node, client) -> None:
    await node.publish(setting("barnabas.share.backoff.ms", "20"))
    await produce(client, "t", batch(b"a"))
    async with member_of(node, "a") as member:
        await member.fetch()
        assert await member.acquire((0, 0, RELEASE)) == [(0, 0, 2)]


async def test_a_new_leader_restarts_the_backoff(node, client) -> None:
    await node.publish(setting("barnabas.share.backoff.ms", "100000"))
    await produce(client, "t", batch(b"a", b"b"))
    await node.services.share_persister.call(key_of(node), Write(1, 0, 0, 0, [StateBatch(0, 0, 0, 1)]))
    await node.publish(PartitionChangeRecord(topic_id=key_of(node).topic_id, partition_id=0, leader=1))
    async with member_of(node, "a") as member:
        assert await member.acquire() == [(1, 1, 1)]
        await node.publish(setting("barnabas.share.backoff.ms", "0"))
        assert await member.acquire() == [(0, 0, 2)], "a new setting shortens the wait"


async def test_the_delay_goes_by_timestamps(node, client) -> None:
    await node.publish(setting("barnabas.share.delay.ms", "600000"))
    for _ in range(9):
        await produce(client, "t", batch(b"young"))
    await produce(client, "t", batch(b"old", timestamp=node.clock.wall_ms() - 600_000))
    async with member_of(node, "a") as member:
        assert await member.acquire(max_records=1) == [(9, 9, 1)]
        assert await member.acquire((9, 9, ACCEPT), **AT_ONCE) == []
        pass_time(node, 601)
        assert sum(last - first + 1 for first, last, _ in await member.acquire()) == 9


async def test_the_lag_leaves_out_deleted_records(node, client) -> None:
    async def lag() -> int:
        topic = DescribeOffsets.DescribeShareGroupOffsetsRequestTopic(topic_name="t", partitions=[0])
        request = DescribeOffsets(
            groups=[DescribeOffsets.DescribeShareGroupOffsetsRequestGroup(group_id=GROUP, topics=[topic])]
        )
        return (await client.ask(request, 1, DescribeShareGroupOffsetsResponse)).groups[0].topics[0].partitions[0].lag

    await produce(client, "t", batch(*TEN))
    async with member_of(node, "a") as member:
        await member.fetch()
        await member.acknowledge((0, 1, RELEASE), (2, 6, ACCEPT), (7, 9, RELEASE))
        lags = [await lag()]
        for offset in (1, 4, 8, 10):
            node.replicas.replica("t", 0).delete_records(offset)
            lags.append(await lag())
        assert lags == [5, 4, 3, 2, 0]
        assert await member.acquire(**AT_ONCE) == []
    assert (await node.services.share_persister.call(key_of(node), ReadSummary())).start_offset == 10
