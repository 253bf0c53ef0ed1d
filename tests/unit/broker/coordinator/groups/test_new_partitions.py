"""A running group gets a commit at the start of the partitions that are added to its topics."""

from __future__ import annotations

import struct

import pytest

from broker.coordinator.groups.new_partitions import OFFSETS_PER_WRITE_MAX, RETRY_MS
from broker.coordinator.groups.topic_growth import RECENT_S
from protocol.errors import ErrorCode
from protocol.messages.consumer_protocol import ConsumerProtocolAssignment
from protocol.schema import encode
from tests.unit.broker.coordinator.groups import test_transactional_offsets as transactions
from tests.unit.broker.coordinator.groups.bench import (
    DELAY_MS,
    GROUP,
    PARTITION,
    T0,
    U0,
    Bench,
    consumer,
    is_parked,
    now,
    started,
)
from tests.unit.broker.coordinator.groups.consumer import member as consumers
from tests.unit.broker.coordinator.groups.streams import member as streams

T3, T4 = ("t", 3), ("t", 4)
WITH_NEW = {T0: 7, T3: 0, T4: 0}
LONG_SESSION_MS = 1_800_000


def assignment(count: int) -> bytes:
    partitions = [ConsumerProtocolAssignment.TopicPartition(topic="t", partitions=list(range(count)))]
    return struct.pack(">h", 0) + encode(ConsumerProtocolAssignment(assigned_partitions=partitions), 0)


def run_classic(bench: Bench, partitions: int = 3, protocols=None) -> tuple[str, int]:
    """Starts a member that is assigned the first partitions of `t`. Returns its id and generation."""
    member_id, joined = bench.join_known(protocols=protocols or consumer("t"), session_ms=LONG_SESSION_MS)
    bench.time.pass_ms(2 * DELAY_MS)
    generation = now(joined).generation_id
    assert not now(bench.sync(member_id, generation, {member_id: assignment(partitions)})).error_code
    return member_id, generation


def run_consumer(bench: Bench) -> None:
    consumers.settle(bench, [consumers.Member(bench, "a", "t")])


def run_streams(bench: Bench) -> None:
    streams.settle(bench, [streams.Member(bench, "a", streams.topology(streams.subtopology("0", "t")))])


each_protocol = pytest.mark.parametrize("run", [run_classic, run_consumer, run_streams])


async def committed_in_t(**settings) -> Bench:
    bench = await started(**settings)
    bench.commit({T0: 7})
    return bench


def grow(bench: Bench, partitions: int = 5) -> None:
    bench.create_topic("t", partitions)
    bench.coordinator.on_partitions_added()


def read(response) -> list[int]:
    assert not now(response).error_code
    return [each.committed_offset for each in now(response).topics[0].partitions]


@each_protocol
async def test_a_running_group_gets_stored_commits_in_new_partitions_only(run) -> None:
    bench = await committed_in_t()
    run(bench)
    grow(bench)
    assert bench.shard.new_partitions.is_due(GROUP)
    bench.time.pass_ms(0)
    assert not bench.shard.new_partitions.is_due(GROUP)
    assert bench.offsets() == WITH_NEW
    assert bench.shard.store.committed.get(GROUP, *T3).topic_id == bench.image.topics.by_name["t"].id
    bench.assert_log_says_the_same()


@pytest.mark.parametrize("offsets", [{}, {U0: 7}, {T0: -1}], ids=["nowhere", "another topic", "a reset"])
async def test_a_group_that_has_not_committed_in_the_topic_is_left_alone(offsets) -> None:
    bench = await started()
    bench.commit(offsets)
    run_classic(bench, protocols=consumer("t", "u"))
    grow(bench)
    assert read(bench.fetch({"t": [3]})) == [-1]
    bench.time.pass_ms(0)
    assert bench.offsets() == offsets


@pytest.mark.parametrize("protocols", [None, consumer("u"), (("range", b"?"),)], ids=["stopped", "u", "unreadable"])
async def test_a_group_that_is_not_known_to_subscribe_is_left_alone(protocols) -> None:
    bench = await committed_in_t()
    if protocols:
        run_classic(bench, protocols=protocols)
    grow(bench)
    bench.time.pass_ms(0)
    assert bench.offsets() == {T0: 7}


async def test_a_group_whose_first_member_is_joining_counts_as_running() -> None:
    bench = await committed_in_t()
    assert is_parked(bench.join_known(protocols=consumer("t"))[1])
    grow(bench)
    bench.time.pass_ms(0)
    assert bench.offsets() == WITH_NEW


async def test_the_setting_turns_the_commits_off() -> None:
    bench = await committed_in_t(commits_new_partitions=lambda: False)
    run_classic(bench, 5)
    assert read(bench.fetch({"t": [3]})) == [-1]
    grow(bench)
    bench.time.pass_ms(0)
    assert bench.offsets() == {T0: 7}


@pytest.mark.parametrize("is_notified", [True, False])
async def test_an_early_fetch_waits_until_the_commit_is_stored(is_notified) -> None:
    bench = await committed_in_t()
    run_classic(bench)
    bench.create_topic("t", 5)
    if is_notified:
        bench.coordinator.on_partitions_added()
    bench.log.is_held = True
    fetched = bench.fetch({"t": [0, 1, 3, 3, 5]})
    assert is_parked(fetched)
    bench.log.advance(PARTITION)
    assert read(fetched) == [7, -1, 0, 0, -1]
    assert bench.offsets() == {T0: 7, T3: 0}


async def test_a_member_that_knows_a_partition_before_the_coordinator_reads_its_start() -> None:
    bench = await committed_in_t()
    run_classic(bench, 4)
    assert read(bench.fetch({"t": [1, 3, 4]})) == [-1, 0, -1]
    assert bench.offsets() == {T0: 7}
    grow(bench)
    bench.time.pass_ms(0)
    assert bench.offsets() == WITH_NEW


async def test_a_commit_that_is_being_written_stays() -> None:
    bench = await committed_in_t()
    member = run_classic(bench)
    grow(bench)
    bench.log.is_held = True
    assert is_parked(bench.commit({T3: 9}, *member))
    bench.time.pass_ms(0)
    bench.log.advance(PARTITION)
    assert bench.offsets() == WITH_NEW | {T3: 9}


@pytest.mark.parametrize(("is_commit", "offset"), [(True, 9), (False, 0)])
async def test_a_pending_transaction_decides_first(is_commit, offset) -> None:
    bench = await committed_in_t()
    member = run_classic(bench)
    grow(bench)
    assert not transactions.commit(bench, {T3: 9}, *member)
    bench.time.pass_ms(3 * RETRY_MS)
    assert read(bench.fetch({"t": [3]})) == [0]
    assert bench.offsets() == {T0: 7, T4: 0}
    transactions.end(bench, is_commit=is_commit)
    bench.time.pass_ms(RETRY_MS)
    assert bench.offsets() == WITH_NEW | {T3: offset}


async def test_a_failed_write_is_repeated_and_no_member_finds_the_offset_missing() -> None:
    bench = await committed_in_t()
    run_classic(bench)
    bench.log.fail_with = ErrorCode.NOT_ENOUGH_REPLICAS
    grow(bench)
    bench.time.pass_ms(3 * RETRY_MS)
    assert now(bench.fetch({"t": [3]})).error_code == ErrorCode.NOT_COORDINATOR
    assert read(bench.fetch({"t": [0]})) == [7]
    bench.log.fail_with = None
    bench.time.pass_ms(RETRY_MS)
    assert bench.offsets() == WITH_NEW


async def test_many_partitions_are_committed_in_several_writes() -> None:
    bench = await committed_in_t()
    run_classic(bench)
    batches = bench.log.partition(PARTITION).batches
    before = len(batches)
    grow(bench, 3 + 3 * OFFSETS_PER_WRITE_MAX)
    bench.time.pass_ms(10 * RETRY_MS)
    assert (len(bench.offsets()), len(batches) - before) == (1 + 3 * OFFSETS_PER_WRITE_MAX, 3)
    assert not bench.shard.new_partitions._due


async def test_a_deleted_group_does_not_come_back() -> None:
    bench = await committed_in_t()
    member_id, _ = run_classic(bench)
    grow(bench)
    bench.leave((member_id, None))
    assert bench.delete(GROUP) == {GROUP: ErrorCode.NONE}
    bench.time.pass_ms(0)
    assert await bench.list() == []


async def test_a_recreated_topic_with_more_partitions_has_not_grown() -> None:
    bench = await committed_in_t()
    run_classic(bench)
    grow(bench)
    bench.delete_topic("t")
    grow(bench, 6)
    bench.time.pass_ms(0)
    assert bench.offsets() == {T0: 7}, "that offset has no topic id, and the deletion is not announced yet"


@each_protocol
async def test_the_next_coordinator_writes_the_commits_that_were_missed(run) -> None:
    bench = await committed_in_t()
    run(bench)
    bench.coordinator.on_resignation(0, None)
    grow(bench)
    await bench.fail_over()
    assert read(bench.fetch({"t": [3]})) == [0]
    bench.time.pass_ms(0)
    assert bench.offsets() == WITH_NEW


@each_protocol
async def test_the_next_coordinator_leaves_a_group_alone_that_started_after_the_growth(run) -> None:
    bench = await committed_in_t()
    grow(bench)
    run(bench, 5) if run is run_classic else run(bench)
    await bench.fail_over()
    bench.time.pass_ms(0)
    assert bench.offsets() == {T0: 7}


async def test_the_next_coordinator_does_not_take_old_partitions_for_new_ones() -> None:
    bench = await committed_in_t()
    grow(bench)
    run_classic(bench, 3)
    bench.time.pass_ms(RECENT_S * 1000)
    await bench.fail_over()
    bench.time.pass_ms(0)
    assert bench.offsets() == {T0: 7}
