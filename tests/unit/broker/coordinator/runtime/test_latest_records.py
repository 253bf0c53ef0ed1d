"""Loading only the last record of each key gives the same state as replaying the whole log."""

from __future__ import annotations

import asyncio
from collections.abc import Collection, Iterator
from typing import Any

import pytest
from hypothesis import HealthCheck, given, settings
from hypothesis import strategies as st

from broker.coordinator.groups.group_shard import GroupShard
from broker.coordinator.runtime import loader
from broker.coordinator.runtime.loader import LatestRecords
from protocol.coordinator.group import (
    ConsumerGroupCurrentMemberAssignmentKey,
    ConsumerGroupCurrentMemberAssignmentValue,
    ConsumerGroupMemberMetadataKey,
    ConsumerGroupMemberMetadataValue,
    ConsumerGroupMetadataKey,
    ConsumerGroupMetadataValue,
    GroupMetadataKey,
    GroupMetadataValue,
    OffsetCommitKey,
    OffsetCommitValue,
)
from protocol.coordinator.serde import encode_key, encode_value
from protocol.errors import DecodeError
from protocol.records.builder import RecordsBuilder
from protocol.schema import Message
from storage.transaction_index import AbortedTransaction
from tests.support.needs import needs
from tests.unit.broker.coordinator.groups.bench import PARTITION, Bench, new_shard, started, with_groups_of_offsets
from tests.unit.broker.coordinator.groups.test_replay import end, put

pytestmark = pytest.mark.extended

GROUPS = ("g0", "g1")
CONSUMER_GROUP = "c"
"""A group of KIP-848, which Apache Kafka has left."""
MEMBERS = ("m0", "m1")
PRODUCERS = (7, 8)

groups = st.sampled_from(GROUPS)
places = st.tuples(st.sampled_from((*GROUPS, CONSUMER_GROUP)), st.integers(0, 1))
steps = st.one_of(
    st.tuples(st.just("commit"), st.lists(places, min_size=1, max_size=4)),
    st.tuples(st.just("commit"), st.lists(places, min_size=1, max_size=4)),
    st.tuples(st.just("commit, compressed"), places),
    st.tuples(st.just("tombstone"), places),
    st.tuples(st.just("generation"), groups),
    st.tuples(st.just("group is gone"), groups),
    st.tuples(st.just("members of the consumer group"), st.sets(st.sampled_from(MEMBERS))),
    st.tuples(st.just("consumer group is gone"), st.just(())),
    st.tuples(st.just("commit in transaction"), places, st.sampled_from(PRODUCERS)),
    st.tuples(st.just("end of transaction"), st.sampled_from(PRODUCERS), st.booleans()),
    st.tuples(st.just("end of transaction"), st.sampled_from(PRODUCERS), st.booleans()),
)


@pytest.fixture(params=["compiled", "pure"])
def _either_way(request: pytest.FixtureRequest, monkeypatch: pytest.MonkeyPatch) -> None:
    if request.param == "compiled":
        needs(loader.IS_COMPILED, "the C extension (ops/build_native.py)")
    else:
        monkeypatch.setattr(loader, "IS_COMPILED", False)


def offset_of(place: tuple[str, int], offset: int) -> tuple[Message, Message, int]:
    group, partition = place
    return (
        OffsetCommitKey(group=group, topic="t", partition=partition),
        OffsetCommitValue(offset=offset, commit_timestamp=offset),
        3,
    )


def no_offsets(group: str) -> Iterator[tuple[Message, None, int]]:
    """No coordinator deletes a group before its offsets, pending ones included."""
    for partition in range(2):
        yield offset_of((group, partition), 0)[0], None, 0


def write(bench: Bench, number: int, step: tuple[Any, ...]) -> None:
    kind, what, *rest = step
    if kind == "commit":
        put(bench, *(offset_of(place, 10 * number + index) for index, place in enumerate(what)))
    elif kind == "commit, compressed":
        key, value, version = offset_of(what, number)
        builder = RecordsBuilder(0, compression=1)
        builder.append(0, encode_key(key), encode_value(value, version))
        bench.log.put(PARTITION, builder.build())
    elif kind == "tombstone":
        put(bench, (offset_of(what, 0)[0], None, 0))
    elif kind == "generation":
        put(bench, (GroupMetadataKey(group=what), GroupMetadataValue(generation=number), 3))
    elif kind == "group is gone":
        put(bench, *no_offsets(what), (GroupMetadataKey(group=what), None, 0))
    elif kind == "members of the consumer group":
        put(bench, *members(number, what), (ConsumerGroupMetadataKey(group_id=CONSUMER_GROUP), epoch_of(number), 0))
    elif kind == "consumer group is gone":
        tombstone = ConsumerGroupMetadataKey(group_id=CONSUMER_GROUP), None, 0
        put(bench, *no_offsets(CONSUMER_GROUP), *members(number, ()), tombstone)
    elif kind == "commit in transaction":
        put(bench, offset_of(what, number), producer_id=rest[0])
    else:
        end(bench, rest[0], producer_id=what)


def epoch_of(number: int) -> ConsumerGroupMetadataValue:
    return ConsumerGroupMetadataValue(epoch=number)


def members(number: int, present: Collection[str]) -> Iterator[tuple[Message, Message | None, int]]:
    """The records of all members, including those that have left the group."""
    for member_id in MEMBERS:
        is_there = member_id in present
        member = ConsumerGroupMemberMetadataValue(client_id=f"client {number}") if is_there else None
        assignment = ConsumerGroupCurrentMemberAssignmentValue(member_epoch=number) if is_there else None
        yield ConsumerGroupMemberMetadataKey(group_id=CONSUMER_GROUP, member_id=member_id), member, 0
        yield ConsumerGroupCurrentMemberAssignmentKey(group_id=CONSUMER_GROUP, member_id=member_id), assignment, 0


def loaded_shard(bench: Bench, buffer_bytes: int) -> GroupShard:
    shard = new_shard(bench)

    async def load() -> None:
        await loader.ShardLoader(PARTITION, shard, bench.log, bench.time, buffer_bytes, 0).run()

    asyncio.run(load())
    return shard


@pytest.mark.usefixtures("_either_way")
@settings(
    max_examples=200, deadline=None, suppress_health_check=[HealthCheck.function_scoped_fixture, HealthCheck.too_slow]
)
@given(history=st.lists(steps, max_size=40), keys_max=st.integers(1, 5), buffer_bytes=st.integers(1, 3000))
def test_the_state_is_that_of_all_records(
    history: list[tuple[Any, ...]], keys_max: int, buffer_bytes: int, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(loader, "WINDOW_BYTES", 200)
    monkeypatch.setattr(loader, "KEYS_MAX", keys_max)

    bench = Bench()
    for number, step in enumerate(history):
        write(bench, number, step)
    loaded = loaded_shard(bench, buffer_bytes)
    assert with_groups_of_offsets(loaded.hard_state()) == with_groups_of_offsets(bench.hard_state_of_log())


@pytest.mark.usefixtures("_either_way")
async def test_only_the_last_record_of_each_key_is_replayed(monkeypatch: pytest.MonkeyPatch) -> None:
    replayed: list[int] = []
    replay = GroupShard.replay

    def noted(shard: GroupShard, offset: int, *arguments: Any) -> None:
        replayed.append(offset)
        replay(shard, offset, *arguments)

    bench = await started()
    for number in range(2000):
        producer_id = number % 3 - 1
        put(bench, offset_of((f"g{number % 10}", 0), number), offset_of(("other", 0), number), producer_id=producer_id)
        if producer_id >= 0:
            end(bench, True, producer_id)
    put(bench, offset_of(("other", 0), 0), producer_id=1)
    end(bench, False, 1)
    monkeypatch.setattr(GroupShard, "replay", noted)
    await bench.fail_over()
    assert len(replayed) == 11
    assert replayed == sorted(replayed)
    assert bench.offsets("other") == {("t", 0): 1999}
    assert bench.coordinator.runtime.counters.records_loaded == len(bench.log.records(PARTITION))


@pytest.mark.usefixtures("_either_way")
def test_the_records_of_aborted_transactions_are_left_out() -> None:
    bench = Bench()
    aborted = []
    for number in range(100):
        producer_id, is_aborted = number % 7, number % 3 == 0
        put(bench, offset_of((f"g{number}", 0), number), producer_id=producer_id)
        end(bench, not is_aborted, producer_id)
        if is_aborted:
            aborted.append(AbortedTransaction(producer_id, 2 * number, 2 * number + 1, 2 * number + 2))
    data = memoryview(b"".join(bench.log.partition(PARTITION).batches))
    latest = LatestRecords({})
    latest.expect(aborted)
    next_offset = 0
    while data:
        size, next_offset, _ = latest.take(data, next_offset)
        data = data[size:]
    assert [offset for offset, *_ in latest.committed.values()] == [
        2 * number for number in range(100) if number % 3 != 0
    ]


@pytest.mark.usefixtures("_either_way")
@pytest.mark.parametrize(
    ("headers", "expected"),
    [
        ([], None),
        ([("topicId", b"i" * 16)], b"i" * 16),
        ([("other", None), ("topicID", b"x" * 16), ("topicId", b"x"), ("topicId", b"i" * 16)], b"i" * 16),
        ([("topicId", None), ("topicId", b"x" * 17)], None),
        ([("other", b"x"), ("groupDetails", b"details")], b"details"),
        ([("groupDetail", b"x"), ("groupDetails", None)], None),
    ],
)
def test_the_topic_id_or_the_group_details_are_found_among_the_headers(headers, expected) -> None:
    builder = RecordsBuilder(0)
    builder.append(0, b"key", b"value", headers)
    latest = LatestRecords({})
    latest.take(memoryview(builder.build()), 0)
    assert latest.committed == {b"key": (0, 0, b"value", expected)}


@pytest.mark.usefixtures("_either_way")
def test_damage_is_found() -> None:
    builder = RecordsBuilder(0)
    builder.append(0, b"key", b"value")
    builder.append(0, None, b"value")
    batch = builder.build()
    with pytest.raises(DecodeError, match="no key"):
        LatestRecords({}).take(memoryview(batch), 0)
    with pytest.raises(DecodeError, match="damaged"):
        LatestRecords({}).take(memoryview(batch[:-1] + b"x"), 0)
