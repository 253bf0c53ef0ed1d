"""Members of streams groups join, get tasks, hand them over, commit, and leave."""

from __future__ import annotations

from typing import Any

import pytest

from broker.coordinator.groups.streams.statuses import StatusCode
from broker.coordinator.groups.streams.tasks import NO_TASKS
from protocol.errors import ErrorCode
from protocol.messages.streams_group_heartbeat import StreamsGroupHeartbeatRequest as Request
from tests.unit.broker.coordinator.groups.bench import GROUP, REBALANCE_MS, T0, U0, Bench, now
from tests.unit.broker.coordinator.groups.consumer.member import Member as Consumer
from tests.unit.broker.coordinator.groups.streams.member import (
    STATEFUL,
    Member,
    described,
    settle,
    started,
    subtopology,
    topology,
)


async def pair(bench: Bench, **fields: Any) -> tuple[Member, Member]:
    """Returns a member with all three tasks, and one that has just joined and waits for one of them."""
    a, b = Member(bench, "a", **fields), Member(bench, "b", **fields)
    settle(bench, [a])
    b.heartbeat()
    return a, b


# ---- assignments


async def test_the_first_assignment_waits_for_further_members() -> None:
    bench = await started(initial_rebalance_delay_ms=3_000)
    members = [Member(bench, name) for name in "abc"]
    for member in members:
        member.heartbeat()
        assert (member.epoch, member.held, list(member.statuses)) == (1, NO_TASKS, [StatusCode.ASSIGNMENT_DELAYED])
        assert described(bench).group_state == "Assigning"
        bench.time.pass_ms(1_000)
    assert described(bench).group_state == "Reconciling"
    for member in members:
        member.heartbeat()
        assert (member.epoch, len(member.held.active), member.statuses) == (4, 1, {})
    assert await bench.list() == [(GROUP, "streams", "Stable", "streams")]
    bench.assert_log_says_the_same()


async def test_a_task_moves_only_after_its_member_has_given_it_up() -> None:
    bench = await started()
    a, b = await pair(bench)
    for _ in range(2):
        a.heartbeat(is_slow=True)
        b.heartbeat()
        assert (len(a.assigned.active), a.epoch, b.held) == (2, 2, NO_TASKS)
    a.held = a.assigned
    a.heartbeat()
    b.heartbeat()
    assert (a.epoch, b.epoch, b.held.active) == (3, 3, frozenset({("0", 2)}))


async def test_a_member_that_keeps_a_task_too_long_is_removed() -> None:
    bench = await started()
    a, b = await pair(bench)
    for _ in range(REBALANCE_MS // 10_000):
        assert a.heartbeat(is_slow=True) == b.heartbeat() == ErrorCode.NONE
        bench.time.pass_ms(10_000)
    assert a.heartbeat() == ErrorCode.UNKNOWN_MEMBER_ID
    b.heartbeat()
    assert len(b.held.active) == 3


async def test_only_a_report_shows_that_a_member_never_took_a_task() -> None:
    """As in Apache Kafka 4.4: a member that reports no change may be starting the task."""
    bench = await started()
    a, b = Member(bench, "a"), Member(bench, "b")
    for _ in range(3):
        a.heartbeat(is_slow=True)
    assert (len(a.assigned.active), a.held) == (3, NO_TASKS)
    for _ in range(3):
        bench.time.pass_ms(1_000)
        b.heartbeat()
        a.heartbeat(is_slow=True)
    assert (len(a.assigned.active), b.held) == (2, NO_TASKS)
    a.held = a.assigned
    a.heartbeat()
    b.heartbeat()
    assert len(b.held.active) == 1


async def test_a_lost_answer_with_tasks_is_repeated() -> None:
    bench = await started()
    a, b = await pair(bench)
    a.ask()
    a.heartbeat()
    assert len(a.held.active) == 2
    a.heartbeat()
    b.ask()
    b.heartbeat()
    assert len(b.held.active) == 1
    b.heartbeat()
    assert b.heard.response.active_tasks is None


async def test_a_task_changes_its_role_without_leaving_the_member() -> None:
    bench = await started(standby_replicas=1)
    a, b = await pair(bench)
    for _ in range(3):
        for member in (a, b):
            before = member.held.in_any_role
            member.heartbeat()
            assert before <= member.held.in_any_role
    assert (len(a.held.active), a.held.standby, b.held.standby) == (2, b.held.active, a.held.active)
    a.leave()
    bench.time.pass_ms(1_000)
    b.heartbeat()
    assert (len(b.held.active), b.held.standby) == (3, frozenset())


async def test_threads_of_one_process_get_no_standby_tasks() -> None:
    bench = await started(standby_replicas=2)
    members = await pair(bench, process_id="p")
    settle(bench, members)
    assert [(len(each.held.active), len(each.held.standby)) for each in members] == [(2, 0), (1, 0)]


async def test_a_task_goes_to_the_member_that_has_its_state_on_disk() -> None:
    bench = await started(initial_rebalance_delay_ms=1)
    members = [
        Member(bench, name, task_offsets=[Request.TaskOffset(subtopology_id="0", partition=partition, offset=9)])
        for name, partition in (("a", 2), ("b", 0), ("c", 1))
    ]
    settle(bench, members)
    assert [each.held.active for each in members] == [{("0", 2)}, {("0", 0)}, {("0", 1)}]
    assert [each.offset for each in described(bench).members[0].task_offsets] == [9]


# ---- topics


async def test_a_group_is_not_ready_until_its_topics_exist() -> None:
    bench = await started()
    member = Member(bench, "a", topology(subtopology("0", "in", writes=["r"]), subtopology("1", reads={"r": 0})))
    member.heartbeat()
    assert member.statuses == {StatusCode.MISSING_SOURCE_TOPICS: "Source topics in are missing."}
    assert not list(member.heard.to_create)
    for state in ("NotReady", "not_ready"):
        assert await bench.list([state]) == [(GROUP, "streams", "NotReady", "streams")]
    bench.create_topic("in", 2)
    member.heartbeat()
    assert [(each.name, each.num_partitions) for each in member.heard.to_create] == [("r", 2)]
    assert bench.shard.streams.groups[GROUP].problem == (3, "Internal topics are missing: r")
    bench.create_topic("r", 2)
    settle(bench, [member])
    assert (len(member.held.active), member.statuses) == (4, {})
    assert described(bench).topology.subtopologies[1].repartition_source_topics[0].partitions == 2
    bench.create_topic("in", 3)
    member.heartbeat()
    assert (member.held, list(member.statuses)) == (NO_TASKS, [StatusCode.INCORRECTLY_PARTITIONED_TOPICS])


async def test_a_member_survives_a_source_topic_that_shrinks() -> None:
    bench = await started()
    member = Member(bench, "a", topology(subtopology("0", "t")), user_endpoint=Request.Endpoint(host="h", port=1))
    member.heartbeat()
    bench.delete_topic("t")
    bench.create_topic("t", 1)
    settle(bench, [member])
    assert member.endpoints == {1: [0]}
    bench.delete_topic("t")
    assert member.heartbeat() == ErrorCode.NONE
    assert member.endpoints == {1: []}


async def test_the_topology_stays_that_of_the_first_member() -> None:
    bench = await started()
    Member(bench, "a", topology(subtopology("0", "t"), epoch=1)).heartbeat()
    for epoch, error in ((1, ErrorCode.STREAMS_INVALID_TOPOLOGY_EPOCH), (2, ErrorCode.INVALID_REQUEST)):
        other = Member(bench, "b", topology(subtopology("0", "u"), epoch=epoch))
        assert other.heartbeat() == error
    older = Member(bench, "b", topology(subtopology("0", "u")))
    assert older.heartbeat() == ErrorCode.NONE
    assert StatusCode.STALE_TOPOLOGY in older.statuses
    assert described(bench).topology.subtopologies[0].source_topics == ["t"]


# ---- statuses and endpoints


async def test_a_shutdown_reaches_all_members_and_ends_with_the_last() -> None:
    bench = await started()
    a, b = await pair(bench)
    a.leave(shutdown_application=True)
    b.heartbeat()
    assert "member a encountered" in b.statuses[StatusCode.SHUTDOWN_APPLICATION]
    b.leave()
    assert a.leave(shutdown_application=True) == ErrorCode.UNKNOWN_MEMBER_ID
    a.heartbeat()
    assert a.statuses == {}


async def test_members_of_version_1_hear_of_missing_tags() -> None:
    bench = await started(rack_aware_tags=("zone", "rack"))
    member = Member(bench, "a", client_tags=[Request.KeyValue(key="zone", value="1")])
    member.heartbeat()
    assert "[rack]" in member.statuses[StatusCode.MISSING_CLIENT_TAGS]
    member.heartbeat(version=0)
    assert member.statuses == {}


async def test_members_hear_the_endpoints_when_these_change() -> None:
    bench = await started()
    a, b = (Member(bench, f"m{port}", user_endpoint=Request.Endpoint(host="h", port=port)) for port in (1, 2))
    settle(bench, [a, b])
    assert a.endpoints == b.endpoints == {1: [0, 1], 2: [2]}
    assert a.heard.response.partitions_by_user_endpoint is None
    await bench.fail_over()
    a.heartbeat(endpoint_information_epoch=0)
    assert a.heard.response.partitions_by_user_endpoint
    b.leave()
    a.heartbeat()
    assert a.endpoints == {1: [0, 1, 2]}


# ---- static members


async def test_a_static_member_keeps_its_tasks_over_a_restart() -> None:
    bench = await started(size_max=2)
    a, b = Member(bench, "a", instance_id="i", process_id="p"), Member(bench, "b")
    settle(bench, [a, b])
    held, epoch = a.held, a.epoch
    again = Member(bench, "again", instance_id="i", process_id="p")
    assert again.heartbeat() == ErrorCode.UNRELEASED_INSTANCE_ID
    assert Member(bench, "c").heartbeat() == ErrorCode.GROUP_MAX_SIZE_REACHED
    a.leave(for_good=False)
    assert Member(bench, "b", instance_id="i").heartbeat() == ErrorCode.INVALID_REQUEST
    again.heartbeat()
    assert (again.held, again.epoch, described(bench).group_state) == (held, epoch, "Stable")
    assert a.heartbeat(epoch=epoch) == ErrorCode.FENCED_INSTANCE_ID
    bench.assert_log_says_the_same()


# ---- offsets, and other kinds of groups


async def test_an_older_epoch_commits_only_for_tasks_that_the_member_has_had_since() -> None:
    bench = await started()
    a, b = await pair(bench)
    settle(bench, [a, b])
    moved = "t", 2
    assert bench.commit_error({T0: 1}, "a", 2) == bench.commit_error({moved: 1}, "b", 3) == ErrorCode.NONE
    for partition, member_id, epoch in ((moved, "a", 2), (moved, "b", 2), (T0, "a", 1), (U0, "a", 2), (T0, "a", 4)):
        assert bench.commit_error({partition: 2}, member_id, epoch) == ErrorCode.STALE_MEMBER_EPOCH
    assert bench.offsets() == {T0: 1, moved: 1}


async def test_an_empty_classic_group_becomes_a_streams_group_with_its_offsets() -> None:
    bench = await started()
    (classic,), generation_id = bench.stable()
    bench.commit({T0: 5}, classic, generation_id)
    member = Member(bench, "a")
    assert member.heartbeat() == ErrorCode.GROUP_ID_NOT_FOUND
    assert described(bench).error_message == "Group g is not a streams group."
    bench.leave((classic, None))
    settle(bench, [member])
    assert Consumer(bench, "c", "t").heartbeat() == ErrorCode.GROUP_ID_NOT_FOUND
    bench.assert_log_says_the_same()
    await bench.fail_over()
    assert (await bench.list(), bench.offsets()) == ([(GROUP, "streams", "Stable", "streams")], {T0: 5})


async def test_a_join_that_is_not_recorded_leaves_nothing() -> None:
    bench = await started()
    bench.log.fail_with = ErrorCode.NOT_ENOUGH_REPLICAS
    assert Member(bench, "a", shutdown_application=True).heartbeat() == ErrorCode.COORDINATOR_NOT_AVAILABLE
    bench.log.fail_with = None
    assert await bench.list() == []
    member = Member(bench, "b", topology(subtopology("9", "u")))
    member.heartbeat()
    assert ({name for name, _ in member.held.active}, member.statuses) == ({"9"}, {})


# ---- invalid requests

TASK = [Request.TaskIds(subtopology_id="0", partitions=[0])]
OFFSET = Request.TaskOffset(subtopology_id="0")


@pytest.mark.parametrize(
    ("is_joining", "fields", "words"),
    [
        (True, {"group_id": " "}, "GroupId"),
        (True, {"rack_id": ""}, "RackId"),
        (True, {"rebalance_timeout_ms": -1}, "RebalanceTimeoutMs"),
        (True, {"topology": None}, "Topology must"),
        (True, {"standby_tasks": TASK}, "StandbyTasks"),
        (True, {"active_tasks": None}, "ActiveTasks"),
        (True, {"topology": topology(Request.Subtopology(source_topic_regex=["t.*"]))}, "Regular expressions"),
        (False, {"epoch": -3}, "MemberEpoch"),
        (False, {"epoch": -2}, "InstanceId"),
        (False, {"topology": STATEFUL}, "only be provided"),
        (False, {"warmup_tasks": None}, "all must be non-null"),
        (False, {"active_tasks": [Request.TaskIds(subtopology_id="x", partitions=[0])]}, "Subtopology x"),
        (False, {"standby_tasks": [Request.TaskIds(subtopology_id="0", partitions=[3])]}, "Task 3"),
        (False, {"task_offsets": [OFFSET, OFFSET]}, "duplicate"),
    ],
)
async def test_an_invalid_request_is_refused(is_joining: bool, fields: dict[str, Any], words: str) -> None:
    bench = await started()
    member = Member(bench, "a")
    if not is_joining:
        member.heartbeat()
    before = bench.hard_state_of_log()
    response = now(member.ask(**fields)).response
    assert response.error_code == ErrorCode.INVALID_REQUEST
    assert words in (response.error_message or "")
    assert bench.hard_state_of_log() == before


async def test_a_static_member_that_returns_without_a_rack_has_none() -> None:
    bench = await started()
    first = Member(bench, "a", instance_id="i", rack_id="north")
    settle(bench, [first])
    assert [each.rack_id for each in described(bench).members] == ["north"]
    first.leave(for_good=False)
    assert Member(bench, "b", instance_id="i").heartbeat() == ErrorCode.NONE
    assert [each.rack_id for each in described(bench).members] == [None]


async def test_a_member_is_described_with_the_tasks_that_it_has_yet_to_give_up() -> None:
    bench = await started()
    first = Member(bench, "a")
    settle(bench, [first])
    Member(bench, "b").heartbeat()
    first.heartbeat(is_slow=True)
    assert first.assigned.active < first.held.active
    (tasks,) = described(bench).members[0].assignment.active_tasks
    assert tasks.partitions == [0, 1, 2]
