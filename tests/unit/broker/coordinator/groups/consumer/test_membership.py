"""Members of consumer groups: joining, assignment, session timeouts and leaving."""

from __future__ import annotations

from collections.abc import Callable
from typing import Any

import pytest

from broker.coordinator.groups.settings import Timings
from protocol.errors import ErrorCode
from protocol.ids import TopicPartition
from tests.unit.broker.coordinator.groups.bench import GROUP, PARTITION, REBALANCE_MS, is_parked, now, started
from tests.unit.broker.coordinator.groups.consumer.member import Member, described, heartbeat, settle

SESSION_MS = 45_000


def partitions(topic: str, *indexes: int) -> set[TopicPartition]:
    return {TopicPartition(topic, index) for index in indexes}


async def test_the_first_member_gets_everything() -> None:
    bench = await started()
    member = Member(bench, "a", "t", "u")
    assert member.heartbeat() == ErrorCode.NONE
    assert (member.epoch, member.interval_ms) == (2, 5_000)
    assert member.owned == partitions("t", 0, 1, 2) | partitions("u", 0, 1, 2)
    group = described(bench)
    assert (group.group_state, group.group_epoch, group.assignment_epoch, group.assignor_name) == (
        "Stable",
        2,
        2,
        "uniform",
    )
    assert await bench.list() == [(GROUP, "consumer", "Stable", "consumer")]
    response = now(member.ask())
    assert (response.member_epoch, response.assignment) == (2, None), "nothing has changed"
    assert now(member.ask(is_full=True)).assignment is not None
    bench.assert_log_says_the_same()


async def test_a_partition_comes_to_the_next_member_once_the_first_has_given_it_up() -> None:
    bench = await started()
    first, second = Member(bench, "a", "t"), Member(bench, "b", "t")
    first.heartbeat()
    bench.time.pass_ms(1_000)
    second.heartbeat()
    assert (second.epoch, second.owned) == (3, set()), "the first one still has all"
    assert described(bench).group_state == "Reconciling"
    kept = now(first.ask())
    assert kept.member_epoch == 2, "it stays in its epoch until it has given up what the other is to have"
    assert second.heartbeat() == ErrorCode.NONE
    assert second.owned == set()
    first.take(kept)
    assert first.heartbeat() == ErrorCode.NONE
    assert first.epoch == 3
    second.heartbeat()
    assert (first.count + second.count, first.owned & second.owned) == (3, set())
    assert described(bench).group_state == "Stable"
    bench.assert_log_says_the_same()


async def test_assignments_are_some_time_apart() -> None:
    bench = await started(timings=lambda _: Timings(assignment_interval_ms=3_000))
    first, second = Member(bench, "a", "t"), Member(bench, "b", "t")
    first.heartbeat()
    second.heartbeat()
    group = described(bench)
    assert (group.group_state, group.group_epoch, group.assignment_epoch) == ("Assigning", 3, 2)
    assert (second.epoch, second.owned) == (2, set())
    bench.time.pass_ms(3_000)
    settle(bench, [first, second])
    assert {first.count, second.count} == {1, 2}


async def test_a_silent_member_is_removed() -> None:
    bench = await started()
    first, second = Member(bench, "a", "t"), Member(bench, "b", "t")
    settle(bench, [first, second])
    bench.time.pass_ms(SESSION_MS - 10_000)
    first.heartbeat()
    bench.time.pass_ms(10_000)
    assert [member.member_id for member in described(bench).members] == ["a"]
    first.heartbeat()
    assert first.count == 3
    assert second.heartbeat() == ErrorCode.UNKNOWN_MEMBER_ID
    bench.time.pass_ms(SESSION_MS)
    assert await bench.list() == [(GROUP, "consumer", "Empty", "consumer")]
    bench.assert_log_says_the_same()


async def test_a_removal_that_cannot_be_recorded_is_tried_again() -> None:
    bench = await started()
    Member(bench, "a", "t").heartbeat()
    bench.log.fail_with = ErrorCode.NOT_ENOUGH_REPLICAS
    bench.time.pass_ms(SESSION_MS)
    assert len(described(bench).members) == 1
    bench.log.fail_with = None
    bench.time.pass_ms(SESSION_MS)
    assert described(bench).members == []


async def test_a_member_that_does_not_revoke_in_time_is_removed() -> None:
    bench = await started()
    first, second = Member(bench, "a", "t"), Member(bench, "b", "t")
    first.heartbeat()
    bench.time.pass_ms(1_000)
    second.heartbeat()
    for _ in range(REBALANCE_MS // 5_000):
        assert now(first.ask()).error_code == second.heartbeat() == ErrorCode.NONE
        bench.time.pass_ms(5_000)
    assert first.heartbeat() == ErrorCode.UNKNOWN_MEMBER_ID
    second.heartbeat()
    assert second.count == 3


async def test_members_leave() -> None:
    bench = await started()
    first, second = Member(bench, "a", "t"), Member(bench, "b", "t")
    settle(bench, [first, second])
    assert first.leave() == ErrorCode.NONE
    second.heartbeat()
    assert second.count == 3
    assert second.leave() == ErrorCode.NONE
    assert (described(bench).group_state, second.leave()) == ("Empty", ErrorCode.UNKNOWN_MEMBER_ID)
    assert bench.delete(GROUP) == {GROUP: ErrorCode.NONE}
    assert second.leave() == ErrorCode.GROUP_ID_NOT_FOUND
    bench.assert_log_says_the_same()


async def test_the_next_member_of_an_empty_group_has_partitions_at_once() -> None:
    bench = await started()
    first, second = Member(bench, "a", "t"), Member(bench, "b", "t")
    first.heartbeat()
    assert first.leave() == ErrorCode.NONE
    empty = described(bench)
    assert empty.group_epoch == empty.assignment_epoch
    second.heartbeat()
    assert second.count == 3
    bench.assert_log_says_the_same()


async def test_an_old_epoch_is_accepted_after_a_lost_response() -> None:
    bench = await started()
    member = Member(bench, "a", "t")
    member.heartbeat()
    member.subscribe("t", "u")
    assert member.epoch == 2, "the assignment is a moment old"
    bench.time.pass_ms(1_000)
    lost = now(member.ask())
    assert lost.member_epoch == 3
    assert now(heartbeat(bench, "a", 2)).error_code == ErrorCode.FENCED_MEMBER_EPOCH, "it does not say what it has"
    assert member.heartbeat() == ErrorCode.NONE
    assert member.epoch == 3
    for epoch in (1, 4):
        response = now(member.ask(epoch=epoch))
        assert (response.error_code, response.error_message) == (
            ErrorCode.FENCED_MEMBER_EPOCH,
            f"The member is in epoch 3, not {epoch}. It must give up all partitions and join again.",
        )
    member.epoch = 0
    member.held.clear()
    assert member.heartbeat() == ErrorCode.NONE
    assert (member.epoch, member.count) == (3, 6), "it has come back with nothing, and has all again"


async def test_new_partitions_topics_and_deleted_ones_are_noticed() -> None:
    bench = await started()
    member = Member(bench, "a", "t", "new")
    member.heartbeat()
    assert member.count == 3
    changes: list[tuple[Callable[[], None], int]] = [
        (lambda: bench.create_topic("t", 5), 5),
        (lambda: bench.create_topic("new", 2), 7),
        (lambda: bench.delete_topic("t"), 2),
    ]
    for change, count in changes:
        change()
        bench.time.pass_ms(1_000)
        member.heartbeat()
        member.heartbeat()
        assert member.count == count
    epoch = member.epoch
    bench.create_topic("other")
    member.heartbeat()
    assert member.epoch == epoch, "the group does not use it"
    bench.assert_log_says_the_same()


async def test_a_topic_that_a_member_unsubscribes_from_is_given_up_before_the_next_assignment() -> None:
    bench = await started(timings=lambda _: Timings(assignment_interval_ms=10_000))
    member = Member(bench, "a", "t", "u")
    member.heartbeat()
    member.subscribe("u")
    assert member.owned == partitions("u", 0, 1, 2)
    assert described(bench).group_state == "Assigning"


async def test_the_assignor_that_most_members_ask_for_is_taken() -> None:
    bench = await started()
    members = [Member(bench, "a", "t"), Member(bench, "b", "t", assignor="range")]
    settle(bench, members)
    assert described(bench).assignor_name == "range"
    assert members[0].owned == partitions("t", 0, 1)
    response = now(heartbeat(bench, "a", 3, server_assignor="mine"))
    assert (response.error_code, response.error_message) == (
        ErrorCode.UNSUPPORTED_ASSIGNOR,
        "ServerAssignor mine is not supported. Supported assignors: uniform, range.",
    )


async def test_a_full_group_takes_nobody_else() -> None:
    bench = await started(consumer_group_size_max=1)
    member = Member(bench, "a", "t", instance_id="i")
    member.heartbeat()
    assert Member(bench, "b", "t").heartbeat() == ErrorCode.GROUP_MAX_SIZE_REACHED
    member.leave(for_good=False)
    assert Member(bench, "c", "t", instance_id="i").heartbeat() == ErrorCode.NONE


@pytest.mark.parametrize(
    ("epoch", "fields", "message"),
    [
        (1, {"member_id": ""}, "MemberId can't be empty."),
        (0, {"group_id": " "}, "GroupId can't be empty."),
        (0, {"instance_id": ""}, "InstanceId can't be empty."),
        (0, {"rack_id": ""}, "RackId can't be empty."),
        (-3, {}, "MemberEpoch can't be -3."),
        (-2, {}, "InstanceId can't be null."),
        (0, {}, "RebalanceTimeoutMs is needed to join."),
        (0, {"rebalance_timeout_ms": 1}, "TopicPartitions must be empty to join."),
        (
            0,
            {"rebalance_timeout_ms": 1, "topic_partitions": []},
            "SubscribedTopicNames or SubscribedTopicRegex is needed to join.",
        ),
    ],
)
async def test_invalid_requests_are_refused(epoch: int, fields: dict[str, Any], message: str) -> None:
    bench = await started()
    response = now(heartbeat(bench, **{"member_id": "a", "epoch": epoch, **fields}))
    assert (response.error_code, response.error_message) == (ErrorCode.INVALID_REQUEST, message)


async def test_nobody_hears_of_an_assignment_before_it_is_committed() -> None:
    bench = await started()
    bench.log.is_held = True
    member = Member(bench, "a", "t")
    joining = member.ask()
    assert is_parked(joining)
    bench.log.advance(PARTITION)
    await bench.run_tasks()
    assert member.take(now(joining)) == ErrorCode.NONE
    assert member.count == 3


async def test_old_clients_get_their_member_id() -> None:
    bench = await started()
    fields = {"rebalance_timeout_ms": 1, "topic_partitions": [], "subscribed_topic_names": ["t"]}
    response = now(heartbeat(bench, "", 0, version=0, **fields))
    assert (response.error_code, len(response.member_id or "")) == (0, 36)
    assert now(heartbeat(bench, "", 0, version=1, **fields)).error_code == ErrorCode.INVALID_REQUEST


async def test_successors_in_a_rolling_restart_wait_for_no_revocation() -> None:
    bench = await started()
    bench.create_topic("t", 12)
    members = [Member(bench, name, "t") for name in "abcdef"]
    settle(bench, members)
    first, *others = members
    first.leave()
    for member in others:
        member.heartbeat()
    assert [member.count for member in others] == [3, 3, 2, 2, 2], "the oldest ones step in"
    for member in others[:2]:
        member.leave()
    successors = [Member(bench, name, "t") for name in "xyz"]
    for member in successors:
        member.heartbeat()
    bench.time.pass_ms(1_000)
    for member in successors:
        member.heartbeat()
    assert [member.count for member in successors] == [2, 2, 2]
