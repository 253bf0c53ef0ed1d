"""Offsets expire, and groups without members and offsets are deleted."""

from __future__ import annotations

from unittest.mock import patch

import pytest

from broker.coordinator.groups.classic.classic_group import GroupState
from broker.coordinator.groups.classic.rebalances import RECORD_RETRY_MS
from broker.coordinator.groups.offsets import OffsetKey
from broker.coordinator.runtime.sweep import REMOVALS_PER_SLICE
from protocol.coordinator.group import GroupMetadataKey, GroupMetadataValue
from protocol.errors import ErrorCode
from tests.unit.broker.coordinator.groups.bench import (
    CHECK_MS,
    GROUP,
    PARTITION,
    T0,
    T1,
    U0,
    WEEK_MS,
    Bench,
    consumer,
    is_parked,
    now,
    started,
)
from tests.unit.broker.coordinator.groups.test_replay import offset, put


async def test_offsets_of_a_simple_group_expire_by_their_own_age() -> None:
    bench = await started()
    bench.commit({T0: 1})
    bench.time.pass_ms(WEEK_MS - CHECK_MS)
    bench.commit({T1: 2})
    bench.time.pass_ms(CHECK_MS)
    assert bench.offsets() == {T1: 2}
    bench.time.pass_ms(WEEK_MS)
    assert bench.offsets() == {}
    assert bench.shard.classic.groups == {}, "the group goes with its last offset"
    bench.assert_log_says_the_same()


async def test_offsets_outlast_a_clock_that_is_wrong_for_a_while() -> None:
    bench = await started()
    bench.commit({T0: 1})
    bench.time.wall_error_ms = 52 * WEEK_MS
    bench.time.pass_ms(3 * CHECK_MS)
    bench.time.wall_error_ms = 0
    bench.time.pass_ms(WEEK_MS - 4 * CHECK_MS)
    assert bench.offsets() == {T0: 1}
    bench.time.pass_ms(2 * CHECK_MS)
    assert bench.offsets() == {}


async def test_offsets_of_an_empty_group_expire_a_week_after_the_last_member_or_their_commit() -> None:
    bench = await started()
    (member_id,), generation_id = bench.stable(protocols=consumer("t"))
    bench.commit({T0: 1}, member_id, generation_id)
    for _ in range(10):
        bench.time.pass_ms(5000)
        bench.heartbeat(member_id, generation_id)
    now(bench.leave((member_id, None)))
    bench.commit({U0: 2})
    bench.time.pass_ms(WEEK_MS - 2 * CHECK_MS)
    bench.commit({T1: 3})
    assert bench.offsets() == {T0: 1, U0: 2, T1: 3}
    await bench.fail_over()
    bench.time.pass_ms(3 * CHECK_MS)
    assert bench.offsets() == {T1: 3}
    bench.time.pass_ms(WEEK_MS - CHECK_MS)
    assert bench.offsets() == {}
    assert bench.shard.classic.groups == {}


def keep_alive(bench: Bench, member_id: str, generation_id: int, duration_ms: int) -> None:
    for _ in range(duration_ms // 1_000_000):
        bench.time.pass_ms(1_000_000)
        assert bench.heartbeat(member_id, generation_id) == ErrorCode.NONE


async def test_an_offset_is_kept_for_a_week_after_the_last_member_however_old_its_commit_is() -> None:
    bench = await started()
    (member_id,), generation_id = bench.stable(protocols=consumer("t"), session_ms=1_800_000)
    bench.commit({T0: 1}, member_id, generation_id)
    keep_alive(bench, member_id, generation_id, 5 * CHECK_MS)
    now(bench.leave((member_id, None)))
    bench.time.pass_ms(WEEK_MS - CHECK_MS)
    assert bench.offsets() == {T0: 1}
    bench.time.pass_ms(2 * CHECK_MS)
    assert bench.offsets() == {}


async def test_topics_that_a_stable_group_does_not_use_expire() -> None:
    bench = await started(offsets_retention_ms=3_600_000)
    (member_id,), generation_id = bench.stable(protocols=consumer("t"), session_ms=1_800_000)
    bench.commit({T0: 1, U0: 2}, member_id, generation_id)
    keep_alive(bench, member_id, generation_id, 3_000_000)
    assert bench.offsets() == {T0: 1, U0: 2}
    keep_alive(bench, member_id, generation_id, 2_000_000)
    assert bench.offsets() == {T0: 1}
    bench.assert_log_says_the_same()


@pytest.mark.parametrize("protocol_type", ["consumer", "connect"])
async def test_nothing_expires_where_the_topics_are_not_known(protocol_type: str) -> None:
    bench = await started(offsets_retention_ms=3_600_000)
    (member_id,), generation_id = bench.stable(protocol_type=protocol_type, session_ms=1_800_000)
    bench.commit({T0: 1}, member_id, generation_id)
    keep_alive(bench, member_id, generation_id, 9_000_000)
    assert bench.offsets() == {T0: 1}


async def test_nothing_expires_during_a_rebalance() -> None:
    """KAFKA-13636"""
    bench = await started(offsets_retention_ms=3_600_000)
    ids, generation_id = bench.stable(2, protocols=consumer("t"), session_ms=1_800_000, rebalance_ms=10_800_000)
    bench.commit({U0: 2}, ids[0], generation_id)
    parked = bench.join(ids[0], protocols=consumer("t"), session_ms=1_800_000, rebalance_ms=10_800_000)
    for _ in range(5):
        bench.time.pass_ms(1_000_000)
        assert bench.heartbeat(ids[1], generation_id) == ErrorCode.REBALANCE_IN_PROGRESS
    assert is_parked(parked)
    assert bench.offsets() == {U0: 2}


async def test_group_that_never_had_a_member_is_removed() -> None:
    bench = await started()
    now(bench.join())
    bench.time.pass_ms(CHECK_MS)
    assert bench.shard.classic.groups == {}
    bench.assert_log_says_the_same()


async def test_many_groups_expire_in_slices() -> None:
    bench = await started(offsets_retention_check_interval_ms=WEEK_MS)
    count = 2 * REMOVALS_PER_SLICE + 50
    for number in range(count):
        bench.commit({T0: number}, group_id=f"g{number}")
    batches = len(bench.log.partition(PARTITION).batches)
    bench.time.pass_ms(WEEK_MS)
    assert bench.shard.classic.groups == {}
    assert bench.coordinator.offsets_count == 0
    assert len(bench.log.partition(PARTITION).batches) == batches + 3 + 3
    assert bench.coordinator.counters.expired_offsets == count
    bench.assert_log_says_the_same()


async def test_expiry_that_cannot_be_written_is_tried_again() -> None:
    bench = await started()
    bench.commit({T0: 1})
    bench.log.fail_with = ErrorCode.NOT_ENOUGH_REPLICAS
    bench.time.pass_ms(WEEK_MS + CHECK_MS)
    assert bench.offsets() == {T0: 1}
    bench.log.fail_with = None
    bench.time.pass_ms(CHECK_MS)
    assert bench.offsets() == {}


async def test_retention_goes_on_with_another_coordinator() -> None:
    """Each coordinator checks only after it has been active for a while."""
    bench = await started()
    bench.commit({T0: 1}, group_id="simple")
    (member_id,), generation_id = bench.stable(protocols=consumer("t"))
    bench.commit({T0: 1}, member_id, generation_id)
    now(bench.leave((member_id, None)))
    for _ in range(7):
        bench.time.pass_ms(WEEK_MS // 7 - CHECK_MS)
        await bench.fail_over()
    assert bench.offsets() == bench.offsets("simple") == {T0: 1}
    bench.time.pass_ms(8 * CHECK_MS)
    assert bench.shard.classic.groups == {}
    assert bench.coordinator.offsets_count == 0


async def test_an_empty_group_is_eventually_recorded_as_empty() -> None:
    """Otherwise its members would be back after a restart, and its retention would begin when they are gone."""
    bench = await started()
    (member_id,), _ = bench.stable()
    bench.log.fail_with = ErrorCode.COORDINATOR_NOT_AVAILABLE
    now(bench.leave((member_id, None)))
    since_ms = bench.group().current_state_timestamp_ms
    bench.time.pass_ms(RECORD_RETRY_MS)
    bench.log.fail_with = None
    bench.time.pass_ms(RECORD_RETRY_MS)
    await bench.fail_over()
    assert (bench.group().state, bench.group().current_state_timestamp_ms) == (GroupState.EMPTY, since_ms)
    count = len(bench.log.records(PARTITION))
    bench.time.pass_ms(2 * RECORD_RETRY_MS)
    assert len(bench.log.records(PARTITION)) == count


async def test_a_group_is_not_recorded_as_empty_after_a_member_has_joined() -> None:
    bench = await started()
    (member_id,), _ = bench.stable()
    bench.log.fail_with = ErrorCode.COORDINATOR_NOT_AVAILABLE
    now(bench.leave((member_id, None)))
    bench.log.fail_with = None
    ids, _ = bench.stable(session_ms=10 * RECORD_RETRY_MS)
    bench.time.pass_ms(RECORD_RETRY_MS)
    stored = bench.group().stored
    assert stored is not None and [member.member_id for member in stored.members] == ids
    bench.assert_log_says_the_same()


async def test_offsets_without_a_group_expire_by_their_own_age() -> None:
    """Older coordinators left such offsets. No client sees them, but they would stay in the log."""
    bench = Bench()
    put(bench, offset(5), (GroupMetadataKey(group=GROUP), GroupMetadataValue(), 3))
    put(bench, (GroupMetadataKey(group=GROUP), None, 0))
    await bench.start()
    assert bench.coordinator.offsets_count == 1
    bench.time.pass_ms(WEEK_MS + CHECK_MS)
    assert bench.coordinator.offsets_count == 0
    bench.assert_log_says_the_same()


async def test_group_stays_until_its_last_offset_is_gone_from_the_log() -> None:
    bench = await started()
    count = REMOVALS_PER_SLICE + 10
    for partition in range(count):
        bench.commit({("t", partition): 1})
    bench.time.pass_ms(WEEK_MS - CHECK_MS)
    batches = len(bench.log.partition(PARTITION).batches)
    bench.log.batches_max = batches + 1
    bench.time.pass_ms(2 * CHECK_MS)
    assert bench.coordinator.offsets_count == 10
    assert bench.coordinator.counters.expired_offsets == REMOVALS_PER_SLICE
    assert GROUP in bench.shard.classic.groups
    bench.log.batches_max = None
    bench.time.pass_ms(CHECK_MS)
    assert bench.shard.classic.groups == {}
    assert bench.coordinator.counters.expired_offsets == count
    bench.assert_log_says_the_same()


async def test_the_retention_time_of_an_old_client_replaces_the_brokers() -> None:
    bench = await started()
    bench.commit({T0: 1}, retention_ms=3 * CHECK_MS, version=4)
    bench.time.pass_ms(2 * CHECK_MS)
    assert bench.offsets() == {T0: 1}
    bench.time.pass_ms(2 * CHECK_MS)
    assert bench.offsets() == {}


async def test_an_offset_is_checked_again_when_its_tombstone_is_written() -> None:
    """A sweep finds its candidates in one time slice, and may remove them in a later one."""
    bench = await started()
    place, late_ms = OffsetKey(GROUP, *T0), bench.time.wall_ms() + 2 * WEEK_MS
    tombstones = bench.shard._expiry._tombstones_if_expired
    assert not tombstones(place, late_ms), "it has been deleted"
    bench.commit({T0: 1})
    assert tombstones(place, late_ms)
    assert not tombstones(place, bench.time.wall_ms()), "it has been committed again"
    bench.stable(protocols=consumer("t"))
    assert not tombstones(place, late_ms), "a member has subscribed"


async def test_a_group_with_members_stays_although_it_has_no_offsets() -> None:
    bench = await started()
    tombstones = bench.shard._expiry._tombstones_if_over
    assert not bench.shard._expiry._is_over(GROUP)
    (member_id,), _ = bench.stable(protocols=consumer("t"))
    assert not tombstones(GROUP)
    now(bench.leave((member_id, None)))
    assert tombstones(GROUP)
    with patch.object(type(bench.shard.groups.get(GROUP)), "may_expire", False):
        assert not tombstones(GROUP), "an empty share group has state that no offset shows"


async def test_a_group_whose_tombstones_exceed_one_batch_can_be_deleted() -> None:
    bench = await started()
    bench.create_topic("wide", 200)
    for partition in range(200):
        bench.commit({("wide", partition): 1})
    bench.log.size_max = 1000
    assert bench.delete(GROUP) == {GROUP: ErrorCode.NONE}
    await bench.fail_over()
    assert bench.offsets() == {}
