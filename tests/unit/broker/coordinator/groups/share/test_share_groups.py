"""Share groups with a real share coordinator: members, the state of partitions, deletion, and failures in between."""

from __future__ import annotations

import asyncio
import random
from typing import Any

import pytest

from broker.coordinator.groups.group import ClientInfo
from broker.coordinator.groups.settings import Timings
from broker.coordinator.groups.share.share_group import ShareGroup
from broker.coordinator.share_state.values import Delete, SharePartitionKey, Write
from protocol.errors import ApiError, ErrorCode
from protocol.messages.share_group_heartbeat import ShareGroupHeartbeatRequest, ShareGroupHeartbeatResponse
from tests.unit.broker.coordinator.groups.bench import GROUP, HOST, PARTITION, T0, WEEK_MS, Bench, now
from tests.unit.broker.coordinator.share_state.bench import run_tasks

ALL = {"t": [0, 1, 2]}


class Worker:
    def __init__(self, bench: Bench, member_id: str = "a") -> None:
        self.bench = bench
        self.member_id = member_id
        self.epoch = 0
        self.assigned: dict[str, list[int]] = {}

    def send(self, *topics: str, **fields: Any) -> ShareGroupHeartbeatResponse:
        fields = {"group_id": GROUP, "member_id": self.member_id, "member_epoch": self.epoch, **fields}
        request = ShareGroupHeartbeatRequest(subscribed_topic_names=list(topics) or None, **fields)
        response = now(self.bench.coordinator.share.heartbeat(ClientInfo(self.member_id, HOST, 1), request))
        if not response.error_code:
            self.epoch = max(0, response.member_epoch)
        if response.assignment is not None:
            names = self.bench.topic_names
            self.assigned = {names[each.topic_id]: each.partitions for each in response.assignment.topic_partitions}
        return response

    async def settle(self, *topics: str) -> Worker:
        assert self.send(*topics).error_code == 0
        await run_tasks()
        self.bench.time.pass_ms(1000)
        assert self.send().error_code == 0
        await run_tasks()
        return self

    def leave(self) -> None:
        assert self.send(member_epoch=-1).member_epoch == -1


async def started(**settings: Any) -> Bench:
    bench = Bench(**settings)
    await bench.start()
    await bench.share_state.load()
    return bench


def group_of(bench: Bench) -> ShareGroup:
    return bench.shard.share.groups[GROUP]


def key_of(bench: Bench, partition: int, topic: str = "t") -> SharePartitionKey:
    return SharePartitionKey(GROUP, bench.image.topics.by_name[topic].id, partition)


def start_offsets(bench: Bench) -> dict[tuple[str, int], int]:
    states = bench.share_state.shard.states
    return {(bench.topic_names[key.topic_id], key.partition): state.start_offset for key, state in states.items()}


def consume(bench: Bench, offset: int) -> None:
    assert not bench.share_state.call(Write(99, 0, offset, 0, ()), key_of(bench, 0)).error


async def delete(bench: Bench) -> int:
    answer = bench.coordinator.delete_groups([GROUP])
    (result,) = await answer if isinstance(answer, asyncio.Future) else answer
    return result.error_code


# ---- members


async def test_partitions_are_assigned_as_soon_as_they_have_their_state() -> None:
    worker = Worker(await started())
    first = worker.send("t")
    assert (first.member_epoch, first.heartbeat_interval_ms, worker.assigned) == (2, 500, {})
    await run_tasks()
    assert start_offsets(worker.bench) == {("t", 0): -1, ("t", 1): -1, ("t", 2): -1}
    second = worker.send()
    assert (second.member_epoch, second.heartbeat_interval_ms, worker.assigned) == (3, 5000, ALL)
    count = len(worker.bench.log.records(PARTITION))
    assert worker.send().assignment is None and worker.send("t").assignment is not None
    await run_tasks()
    assert len(worker.bench.log.records(PARTITION)) == count


async def test_a_topic_that_comes_later_takes_one_epoch() -> None:
    worker = Worker(await started())
    worker.send("w")
    worker.bench.create_topic("w", 1)
    assert (worker.send().heartbeat_interval_ms, worker.epoch) == (500, 2)
    await run_tasks()
    assert (worker.send().member_epoch, worker.assigned) == (3, {"w": [0]})


async def test_more_members_than_partitions_all_get_one() -> None:
    bench = await started()
    workers = [await Worker(bench, str(number)).settle("t") for number in range(6)]
    for worker in workers:
        worker.send()
    assert sorted(index for worker in workers for index in worker.assigned["t"]) == [0, 0, 1, 1, 2, 2]
    assert await bench.list() == [(GROUP, "share", "Stable", "share")]
    (described,) = now(bench.coordinator.share.describe([GROUP]))
    assert (described.group_epoch, described.assignor_name, len(described.members)) == (8, "simple", 6)


async def test_a_new_member_comes_back_when_the_next_assignment_is_due() -> None:
    bench = await started()
    await Worker(bench).settle("t")
    bench.time.pass_ms(300)
    second = Worker(bench, "b")
    assert (second.send("t").heartbeat_interval_ms, second.assigned) == (700, {})
    bench.time.pass_ms(700)
    assert second.send().heartbeat_interval_ms == 5000 and second.assigned


async def test_a_topic_that_is_given_up_goes_at_once() -> None:
    worker = await Worker(await started()).settle("t", "u")
    worker.send("u")
    assert worker.assigned == {"u": [0, 1, 2]}


async def test_only_the_current_and_the_previous_epoch_are_accepted() -> None:
    worker = await Worker(await started()).settle("t")
    errors = [worker.send(member_epoch=epoch).error_code for epoch in (1, 2, 3, 4)]
    assert errors == [ErrorCode.FENCED_MEMBER_EPOCH, 0, 0, ErrorCode.FENCED_MEMBER_EPOCH]
    assert worker.send(member_id="b").error_code == worker.send(group_id="h").error_code == ErrorCode.UNKNOWN_MEMBER_ID


@pytest.mark.parametrize(
    "fields",
    [{"member_id": ""}, {"member_id": "m" * 37}, {"group_id": " "}, {"rack_id": ""}, {"member_epoch": -2}, {}],
)
async def test_invalid_requests_are_refused(fields: dict[str, Any]) -> None:
    worker = Worker(await started())
    assert worker.send(*("t",) if fields else (), **fields).error_code == ErrorCode.INVALID_REQUEST
    assert await worker.bench.list() == []


async def test_a_full_group_takes_only_its_own_members() -> None:
    first = await Worker(await started(share_group_size_max=1)).settle("t")
    assert Worker(first.bench, "b").send("t").error_code == ErrorCode.GROUP_MAX_SIZE_REACHED
    assert first.send("t", member_epoch=0).error_code == 0


async def test_a_silent_member_is_removed_also_after_a_load_and_the_group_stays() -> None:
    bench = await started(share_timings=lambda _: Timings(session_timeout_ms=7000))
    await Worker(bench).settle("t")
    await bench.fail_over()
    bench.time.pass_ms(6999)
    assert group_of(bench).members
    bench.time.pass_ms(2 * WEEK_MS)
    assert await bench.list(types=["Share"]) == [(GROUP, "share", "Empty", "share")]


async def test_an_id_belongs_to_one_kind_of_group() -> None:
    bench = await started()
    worker = await Worker(bench).settle("t")
    worker.leave()
    assert now(bench.join()).error_code == ErrorCode.INCONSISTENT_GROUP_PROTOCOL
    assert (
        bench.commit_error({T0: 9}) == now(bench.delete_offsets({"t": [0]})).error_code == ErrorCode.GROUP_ID_NOT_FOUND
    )
    assert now(bench.fetch({"t": [0]})).topics[0].partitions[0].committed_offset == -1
    assert now(bench.describe(GROUP))[0].error_message == "Group g is not a classic group."
    assert bench.commit_error({T0: 9}, group_id="h") == 0
    assert worker.send("t", group_id="h").error_message == "Group h is not a share group."


# ---- the state of partitions


async def test_added_partitions_are_read_from_their_beginning() -> None:
    worker = await Worker(await started()).settle("t")
    worker.bench.create_topic("t", 4)
    await worker.settle()
    assert worker.assigned == {"t": [0, 1, 2, 3]}
    assert list(start_offsets(worker.bench).values()) == [-1, -1, -1, 0]


async def test_a_deleted_topic_is_forgotten_and_its_successor_is_new() -> None:
    bench = await started()
    worker = await Worker(bench).settle("t")
    old_id = key_of(bench, 0).topic_id
    bench.delete_topic("t")
    bench.coordinator.on_topics_deleted([("t", old_id)])
    bench.time.pass_ms(0)
    assert not group_of(bench).tracked.topic_ids
    assert (await worker.settle()).assigned == {}
    bench.create_topic("t", 1)
    assert (await worker.settle()).assigned == {"t": [0]}


async def test_a_failed_initialization_is_repeated_and_members_stop_hurrying(caplog: pytest.LogCaptureFixture) -> None:
    bench = await started()
    bench.share_state.log.fail_with = ErrorCode.NOT_ENOUGH_REPLICAS
    worker = await Worker(bench).settle("t")
    bench.time.pass_ms(3000)
    assert (worker.send().heartbeat_interval_ms, worker.assigned) == (5000, {})
    assert "group g cannot read topic t yet" in caplog.text
    await bench.fail_over()
    bench.share_state.log.fail_with = None
    assert (await worker.settle()).assigned == ALL
    assert set(start_offsets(bench).values()) == {-1}


async def test_the_position_survives_the_loss_of_the_groups_records() -> None:
    bench = await started()
    await Worker(bench).settle("t")
    consume(bench, 50)
    bench.log.truncate(PARTITION, 0)
    await bench.fail_over()
    Worker(bench, "b").send("u")
    assert (await Worker(bench).settle("t")).assigned == ALL
    assert start_offsets(bench)[T0] == 50


async def test_a_lost_state_is_made_anew_after_a_load() -> None:
    bench = await started()
    worker = await Worker(bench).settle("t")
    consume(bench, 50)
    bench.share_state.call(Delete(), key_of(bench, 1))
    await bench.fail_over()
    await worker.settle()
    assert start_offsets(bench) == {T0: 50, ("t", 1): -1, ("t", 2): -1}


async def test_offsets_change_only_in_an_empty_group() -> None:
    bench = await started()
    share, key = bench.coordinator.share, key_of(bench, 0)
    assert not (await share.alter_offsets(GROUP, {key: 7}))[key].error
    worker = await Worker(bench).settle("t", "u")
    assert start_offsets(bench)[T0] == 7
    for change in (share.alter_offsets(GROUP, {key: 1}), share.delete_offsets(GROUP, [key.topic_id])):
        with pytest.raises(ApiError) as refused:
            await change
        assert refused.value.code == ErrorCode.NON_EMPTY_GROUP
    assert await delete(bench) == ErrorCode.NON_EMPTY_GROUP
    worker.leave()
    assert list(await share.delete_offsets(GROUP, [key.topic_id, key_of(bench, 0, "v").topic_id])) == [key.topic_id]
    assert await share.initialized(GROUP) == [key_of(bench, index, "u") for index in range(3)]
    assert {topic for topic, _ in start_offsets(bench)} == {"u"}


async def test_a_group_is_deleted_only_after_its_state() -> None:
    bench = await started()
    (await Worker(bench).settle("t")).leave()
    bench.share_state.log.fail_with = ErrorCode.NOT_ENOUGH_REPLICAS
    assert await delete(bench) == ErrorCode.COORDINATOR_NOT_AVAILABLE
    await bench.fail_over()
    bench.share_state.log.fail_with = None
    assert await delete(bench) == 0
    assert (start_offsets(bench), await bench.list()) == ({}, [])
    last = {record.key: record.value for record in bench.log.records(PARTITION)}
    assert set(last.values()) == {None}


async def test_a_deletion_does_not_overtake_an_initialization() -> None:
    bench = await started()
    worker = Worker(bench)
    worker.send("t")
    await asyncio.sleep(0)
    worker.leave()
    assert await delete(bench) == 0
    await run_tasks()
    assert (start_offsets(bench), await bench.list()) == ({}, [])


@pytest.mark.parametrize("seed", range(4))
async def test_random_histories(seed: int) -> None:
    draw, bench = random.Random(seed), await started()
    workers = [Worker(bench, name) for name in "abcd"]
    for _ in range(80):
        worker, chance = draw.choice(workers), draw.random()
        if chance < 0.7:
            topics = draw.sample(("t", "u", "w"), draw.randint(worker.epoch == 0, 2))
            if worker.send(*topics, member_epoch=-1 if chance < 0.1 else worker.epoch).error_code:
                worker.epoch = 0
        elif chance < 0.8:
            bench.time.pass_ms(draw.choice((1000, 30_000)))
        elif chance < 0.85:
            bench.delete_topic("w") if "w" in bench.image.topics.by_name else bench.create_topic("w")
        elif chance < 0.9:
            await delete(bench)
        else:
            await bench.fail_over()
        for _ in range(draw.choice((0, 2, 20))):
            await asyncio.sleep(0)
        bench.assert_log_says_the_same()
        for group in bench.shard.share.groups.values():
            for topic_id, indexes in group.covered.items():
                assert all((GROUP, topic_id, each) in bench.share_state.shard.states for each in indexes)
    await run_tasks()


@pytest.mark.parametrize("is_announced", [True, False])
async def test_a_group_without_members_follows_added_partitions(is_announced: bool) -> None:
    bench = await started()
    (await Worker(bench).settle("t")).leave()
    bench.create_topic("t", 4)
    if is_announced:
        bench.coordinator.on_partitions_added()
    else:
        await bench.fail_over()
    bench.time.pass_ms(1)
    await run_tasks()
    assert start_offsets(bench)["t", 3] == 0
    assert len(group_of(bench).tracked.initialized[key_of(bench, 3).topic_id]) == 4
