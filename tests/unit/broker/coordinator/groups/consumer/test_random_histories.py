"""In any history of a consumer group, no partition has two owners, and the log matches the live state.

Histories are random. Members join, fall silent, are slow to revoke partitions, lose responses, restart, leave, or
change their protocol; topics are created, grow and are deleted; appends fail, or are not committed for a while; the
shard is unloaded and loaded. Eventually all partitions are assigned."""

from __future__ import annotations

import asyncio
from typing import Any
from unittest.mock import patch

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from broker.coordinator.groups.consumer.heartbeats import ConsumerHeartbeats
from broker.coordinator.groups.consumer.rebalances import ConsumerRebalancer, MemberUpdate
from broker.coordinator.groups.settings import Timings
from protocol.errors import ErrorCode
from protocol.ids import TopicIdPartition, TopicPartition
from tests.unit.broker.coordinator.groups.bench import GROUP, PARTITION, Bench, is_parked, now
from tests.unit.broker.coordinator.groups.consumer.classic_consumer import ClassicConsumer
from tests.unit.broker.coordinator.groups.consumer.member import Member

pytestmark = pytest.mark.extended

MEMBERS = 4
SUBSCRIPTIONS = (("t",), ("t", "u"), ("u",), ("t", "v"))

numbers = st.integers(0, MEMBERS - 1)
steps = st.one_of(
    st.tuples(st.just("heartbeat"), numbers),
    st.tuples(st.just("heartbeat"), numbers),
    st.tuples(st.just("round"), st.integers(1, 3)),
    st.tuples(st.just("slow round")),
    st.tuples(st.just("lose answer"), numbers),
    st.tuples(st.just("subscribe"), numbers, st.sampled_from(SUBSCRIPTIONS)),
    st.tuples(st.just("pattern"), numbers, st.sampled_from(("t.*", "u|v", ""))),
    st.tuples(st.just("restart"), numbers),
    st.tuples(st.just("leave"), numbers),
    st.tuples(st.just("classic"), numbers),
    st.tuples(st.just("time"), st.sampled_from((10, 1_000, 6_000, 30_000, 61_000))),
    st.tuples(st.just("partitions"), st.sampled_from(("t", "u", "w")), st.integers(1, 6)),
    st.tuples(st.just("delete"), st.sampled_from(("t", "u"))),
    st.tuples(st.just("hold"), st.booleans()),
    st.tuples(st.just("refuse"), st.booleans()),
    st.tuples(st.just("fail over")),
)


class World:
    def __init__(self) -> None:
        self.bench = Bench(timings=lambda _: Timings(assignment_interval_ms=500))
        self.restarts = 0
        self.members: list[Member | ClassicConsumer] = [self.new_member(number) for number in range(MEMBERS)]

    def new_member(self, number: int, *, is_classic: bool = False) -> Member | ClassicConsumer:
        """Members with odd numbers are static."""
        self.restarts += 1
        instance_id = f"i{number}" if number % 2 else None
        if is_classic:
            return ClassicConsumer(self.bench, "t", "u", instance_id=instance_id)
        return Member(self.bench, f"{number}-{self.restarts}", "t", "u", instance_id=instance_id)

    def leave(self, member: Member | ClassicConsumer, *, is_back_soon: bool = False) -> None:
        if isinstance(member, Member):
            member.ask(epoch=-2 if member.instance_id and is_back_soon else -1)
            member.epoch = 0
            member.held.clear()
        elif not (member.instance_id and is_back_soon):
            member.leave()

    def heartbeat(self, member: Member | ClassicConsumer, *, is_slow: bool = False, is_full: bool = False) -> None:
        if isinstance(member, ClassicConsumer):
            member.poll()
            return
        answer = member.ask(is_full=is_full)
        if not is_parked(answer):
            member.take(now(answer), is_slow=is_slow)

    def round(self, *, is_slow: bool = False) -> None:
        for member in self.members:
            self.heartbeat(member, is_slow=is_slow)
        self.bench.time.pass_ms(1_000)

    async def step(self, kind: str, *arguments: Any) -> None:
        bench = self.bench
        member = self.members[arguments[0]] if arguments and arguments[0] in range(MEMBERS) else self.members[0]
        match kind:
            case "heartbeat":
                self.heartbeat(member)
            case "round":
                for _ in range(arguments[0]):
                    self.round()
            case "slow round":
                self.round(is_slow=True)
            case "lose answer" if isinstance(member, Member):
                member.ask()
            case "subscribe":
                member.topics = list(arguments[1])
                self.heartbeat(member, is_full=True)
            case "pattern" if isinstance(member, Member):
                member.pattern = arguments[1]
                self.heartbeat(member, is_full=True)
            case "restart" | "classic":
                self.leave(member, is_back_soon=True)
                self.members[arguments[0]] = self.new_member(arguments[0], is_classic=kind == "classic")
            case "leave":
                self.leave(member)
            case "time":
                bench.time.pass_ms(arguments[0])
            case "partitions":
                topic = bench.image.topics.by_name.get(arguments[0])
                bench.create_topic(arguments[0], max(arguments[1], 0 if topic is None else len(topic.partitions)))
                bench.coordinator.on_topics_created(bench.image.offset)
            case "delete":
                bench.delete_topic(arguments[0])
            case "hold":
                self.hold(arguments[0])
            case "refuse":
                bench.log.fail_with = ErrorCode.NOT_ENOUGH_REPLICAS if arguments[0] else None
            case "fail over":
                await bench.fail_over()

    def hold(self, is_held: bool) -> None:
        self.bench.log.is_held = is_held
        if not is_held:
            self.bench.log.advance(PARTITION)

    def check(self) -> None:
        self.bench.assert_log_says_the_same()
        group = self.bench.shard.consumer.groups.get(GROUP) or self.bench.shard.classic.groups.get(GROUP)
        topics = self.bench.image.topics.by_id
        owners: dict[TopicIdPartition, str] = {}
        for member in self.members:
            if group is None or member.member_id not in group.members:
                continue  # It was removed, and will be notified.
            for partition in member.held:
                if partition.topic_id not in topics:
                    continue
                other = owners.setdefault(partition, member.member_id)
                assert other == member.member_id, f"{partition} belongs to {other} and to {member.member_id}"

    async def finish(self) -> None:
        """Checks that all partitions are eventually assigned to their subscribers."""
        self.bench.log.fail_with = None
        self.hold(False)
        for _ in range(70):
            self.round()
        self.check()
        assert [state for _, _, state, _ in await self.bench.list()] == ["Stable"]
        consumer_group = self.bench.shard.consumer.groups.get(GROUP)
        if consumer_group is None:
            names = {topic for member in self.members for topic in member.topics}
        else:
            names = set(consumer_group.topics)
        topics = self.bench.image.topics.by_name
        wanted = {TopicPartition(name, index) for name in names & topics.keys() for index in topics[name].partitions}
        assert {partition for member in self.members for partition in member.owned} == wanted


async def run(history: list[tuple[Any, ...]]) -> None:
    world = World()
    await world.bench.start()
    for step in history:
        await world.step(*step)
        world.check()
    before = world.bench.shard.hard_state()
    await world.bench.fail_over()
    assert world.bench.shard.hard_state() == before
    await world.finish()


@pytest.fixture(autouse=True, scope="module")
def _compare_with_general_path():
    """Whenever the rebalancer takes its fast path, the general path must have nothing to do."""
    is_up_to_date, differences = ConsumerRebalancer.is_up_to_date, []

    def compared(rebalancer, group, member):
        if not is_up_to_date(rebalancer, group, member):
            return False
        records = []
        with patch.object(ConsumerRebalancer, "is_up_to_date", lambda *_: False):
            general = rebalancer.reconcile_member(group, MemberUpdate(member, member, member), [], 0, records)
        differences.append((general != member, records))
        return True

    with patch.object(ConsumerRebalancer, "is_up_to_date", compared):
        yield
    assert differences and not any(map(any, differences))


@pytest.fixture(autouse=True, scope="module")
def _compare_heartbeats_with_general_path():
    """A heartbeat on the fast path changes nothing, so the general path can respond to it again."""
    try_fast_path, results = ConsumerHeartbeats._try_fast_path, []

    def compared(heartbeats, *arguments):
        fast = try_fast_path(heartbeats, *arguments)
        if fast is not None:
            with patch.object(ConsumerHeartbeats, "_try_fast_path", lambda *_: None):
                general = heartbeats.heartbeat(*arguments)
            results.append([(each.reply, list(each.records), each.waits_for_commit_of) for each in (fast, general)])
        return fast

    with patch.object(ConsumerHeartbeats, "_try_fast_path", compared):
        yield
    assert results and all(fast == general for fast, general in results)


@settings(max_examples=60, deadline=None)
@given(st.lists(steps, min_size=5, max_size=50))
def test_no_partition_has_two_owners(history: list[tuple[Any, ...]]) -> None:
    asyncio.run(run(history))


@pytest.mark.parametrize("is_held", [False, True])
def test_one_busy_history(is_held: bool) -> None:
    """Runs each kind of step of the random histories at least once."""
    asyncio.run(
        run(
            [
                ("round", 3),
                ("hold", is_held),
                ("partitions", "t", 6),
                ("slow round",),
                ("hold", False),
                ("restart", 1),
                ("pattern", 2, "t.*"),
                ("lose answer", 0),
                ("round", 2),
                ("subscribe", 0, ("u",)),
                ("fail over",),
                ("leave", 3),
                ("classic", 0),
                ("classic", 1),
                ("round", 3),
                ("classic", 2),
                ("classic", 3),
                ("round", 3),
            ]
        )
    )
