"""The offsets of deleted topics."""

from __future__ import annotations

import pytest

from broker.coordinator.runtime.sweep import REMOVALS_PER_SLICE
from protocol.coordinator.group import OffsetCommitKey, OffsetCommitValue
from protocol.errors import ErrorCode
from protocol.ids import Uuid
from tests.unit.broker.coordinator.groups.bench import GROUP, PARTITION, T0, T1, U0, now, started
from tests.unit.broker.coordinator.groups.test_replay import put
from tests.unit.broker.coordinator.groups.test_transactional_offsets import ask, end, request_of


async def test_offsets_are_deleted_with_their_topic() -> None:
    bench = await started()
    bench.commit({T0: 1, T1: 2, U0: 3})
    bench.commit({T0: 4}, group_id="other")
    bench.coordinator.on_topics_deleted([("t", Uuid(b"t" * 16)), ("v", Uuid(b"v" * 16))])
    bench.time.pass_ms(0)
    assert bench.offsets() == {U0: 3}
    assert bench.offsets("other") == {}
    bench.assert_log_says_the_same()


async def test_offsets_of_many_groups_are_deleted_in_slices() -> None:
    bench = await started()
    for number in range(REMOVALS_PER_SLICE + 10):
        bench.commit({T0: number, T1: number, U0: number}, group_id=f"g{number}")
    bench.coordinator.on_topics_deleted([("t", Uuid(b"t" * 16))])
    bench.log.fail_with = ErrorCode.NOT_ENOUGH_REPLICAS
    bench.time.pass_ms(1000)
    bench.log.fail_with = None
    bench.commit({T0: 0}, group_id="g8")
    bench.time.pass_ms(1000)
    assert bench.coordinator.offsets_count == REMOVALS_PER_SLICE + 11
    assert bench.offsets("g7") == {U0: 7}
    assert bench.offsets("g8") == {T0: 0, U0: 8}, "committed since, so in a new topic of that name"


async def test_topic_deleted_while_the_shard_loads() -> None:
    bench = await started()
    bench.commit({T0: 1})
    bench.leader_epoch = 1
    bench.coordinator.on_resignation(0, 1)
    bench.log.partition(PARTITION).leader_epoch = 1
    bench.coordinator.on_election(0, 1)
    bench.coordinator.on_topics_deleted([("t", Uuid(b"t" * 16))])
    await bench.run_tasks()
    bench.time.pass_ms(0)
    assert bench.offsets() == {}


async def test_topic_deleted_while_nobody_had_the_shard() -> None:
    bench = await started()
    bench.commit({T0: 1, U0: 2})
    bench.delete_topic("t")
    await bench.fail_over()
    bench.time.pass_ms(0)
    assert bench.offsets() == {U0: 2}
    bench.create_topic("t")
    bench.commit({T0: 3})
    await bench.fail_over()
    bench.time.pass_ms(0)
    assert bench.offsets() == {T0: 3, U0: 2}


async def test_deleted_topic_is_tried_again_when_the_log_refuses() -> None:
    bench = await started()
    bench.commit({T0: 1})
    bench.log.fail_with = ErrorCode.NOT_ENOUGH_REPLICAS
    bench.coordinator.on_topics_deleted([("t", Uuid(b"t" * 16))])
    bench.time.pass_ms(2000)
    assert bench.offsets() == {T0: 1}
    bench.log.fail_with = None
    bench.time.pass_ms(1000)
    assert bench.offsets() == {}
    bench.commit({T0: 2})
    bench.time.pass_ms(60_000)
    assert bench.offsets() == {T0: 2}, "offsets of a later topic of the name stay"


def id_of(bench, name="t"):
    return bench.image.topics.by_name[name].id


def create_again(bench, name="t"):
    """The coordinator is not notified, like one that hangs."""
    bench.delete_topic(name)
    bench.create_topic(name)


def fetched(bench, **arguments):
    return [each.committed_offset for each in now(bench.fetch({"t": [0, 1]}, **arguments)).topics[0].partitions]


async def commit_with_id(bench, way):
    if way == "version 4":
        value = OffsetCommitValue(offset=100, topic_id=id_of(bench))
        put(bench, (OffsetCommitKey(group=GROUP, topic="t"), value, 4))
        await bench.fail_over()
    elif way == "transaction":
        request = request_of({T0: 100})
        request.topics[0].topic_id = id_of(bench)
        ask(bench, request)
        end(bench)
    else:
        bench.commit({T0: 100}, topic_id=id_of(bench), retention_ms=60_000 if way == "with expiry" else -1)


@pytest.mark.parametrize("way", ["ordinary", "with expiry", "transaction", "version 4"])
async def test_an_offset_does_not_apply_to_a_later_topic_of_the_same_name(way) -> None:
    bench = await started()
    await commit_with_id(bench, way)
    bench.commit({T1: 7})
    bench.assert_log_says_the_same()
    await bench.fail_over()
    bench.time.pass_ms(0)
    assert fetched(bench) == fetched(bench, topic_id=id_of(bench)) == [100, 7]
    create_again(bench)
    assert fetched(bench) == fetched(bench, topic_id=id_of(bench)) == [-1, 7], "one without an id stays valid"
    assert bench.offsets() == {T1: 7}
    await bench.fail_over()
    bench.time.pass_ms(0)
    assert bench.coordinator.offsets_count == 1
    assert bench.offsets() == {T1: 7}


async def test_an_offset_with_an_id_is_not_shown_while_no_topic_has_the_name() -> None:
    bench = await started()
    bench.commit({T0: 100}, topic_id=id_of(bench))
    bench.delete_topic("t")
    assert fetched(bench) == [-1, -1]
    assert now(bench.fetch()).topics == []


async def test_a_pending_offset_of_an_earlier_topic_is_removed_at_the_next_load() -> None:
    bench = await started()
    request = request_of({T0: 100})
    request.topics[0].topic_id = id_of(bench)
    ask(bench, request)
    create_again(bench)
    await bench.fail_over()
    bench.time.pass_ms(0)
    end(bench)
    assert bench.coordinator.offsets_count == 0


async def test_the_deletion_of_a_topic_spares_the_offsets_of_its_successor() -> None:
    bench = await started()
    earlier = id_of(bench)
    bench.commit({T0: 100}, topic_id=earlier)
    create_again(bench)
    bench.commit({T1: 5}, topic_id=id_of(bench))
    bench.coordinator.on_topics_deleted([("t", earlier)])
    bench.time.pass_ms(0)
    assert (bench.offsets(), bench.coordinator.offsets_count) == ({T1: 5}, 1)
