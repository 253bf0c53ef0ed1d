"""The coordinator rebalances a group for new partitions only once, and only when that is safe."""

import pytest

from broker.coordinator.groups.classic.classic_group import GroupState
from broker.coordinator.groups.classic.growth_rebalances import CHECK_INTERVAL_MS, LEADER_WAIT_MS
from protocol.errors import ErrorCode
from protocol.messages.consumer_protocol import ConsumerProtocolSubscription as Subscription
from protocol.versioned import encode_versioned
from tests.unit.broker.coordinator.groups.bench import DELAY_MS, consumer, now, started, subscription
from tests.unit.broker.coordinator.groups.classic.test_outdated_assignments import ALL, assignment
from tests.unit.broker.coordinator.groups.test_transactional_offsets import ADD, FixedVerifier, request_of

SESSION_MS = 1_800_000
ALL_OF_T = {("t", index): 7 for index in ALL}


class Group:
    """A group of one static member, which has restarted with a JoinGroup version that hides its leadership."""

    def __init__(self, bench, assigned, protocols=None, *, has_restarted=True, **options):
        self.bench = bench
        self.options = {"instance_id": "i0", "protocols": protocols or consumer("t"), "version": 5, **options}
        self.join("", assigned)
        if has_restarted:
            self.member_id = now(bench.join(session_ms=SESSION_MS, **self.options)).member_id
            now(bench.sync(self.member_id, self.generation_id))
        assert self.is_stable

    def join(self, member_id, assigned):
        answer = self.bench.join(member_id, session_ms=SESSION_MS, **self.options)
        self.bench.time.pass_ms(2 * DELAY_MS)
        self.member_id, self.generation_id = now(answer).member_id, now(answer).generation_id
        now(self.bench.sync(self.member_id, self.generation_id, {self.member_id: assigned}))

    def commit(self, offsets):
        assert not self.bench.commit_error(offsets, self.member_id, self.generation_id)

    def grow(self, topic, size):
        self.bench.create_topic(topic, size)
        self.bench.coordinator.on_partitions_added()

    @property
    def is_stable(self):
        return self.bench.group().state is GroupState.STABLE

    def rebalances_within(self, duration_ms):
        self.bench.time.pass_ms(duration_ms)
        return not self.is_stable


async def test_the_rebalance_waits_for_the_commits_of_the_new_partitions():
    group = Group(await started(), assignment(t=ALL))
    group.commit(ALL_OF_T)
    group.bench.log.fail_with = ErrorCode.NOT_ENOUGH_REPLICAS
    group.grow("t", 4)
    assert not group.rebalances_within(10 * CHECK_INTERVAL_MS)
    group.bench.log.fail_with = None
    assert group.rebalances_within(2 * CHECK_INTERVAL_MS)
    assert group.bench.offsets() == {**ALL_OF_T, ("t", 3): 0}
    assert group.bench.group().last_rebalance[1] == "the new partition t-3 has no owner"


@pytest.mark.parametrize("has_moved", [False, True])
async def test_a_leader_that_knows_its_role_has_time_to_notice(has_moved):
    group = Group(await started(), assignment(t=ALL), has_restarted=False)
    group.commit(ALL_OF_T)
    if has_moved:
        await group.bench.fail_over()
    group.grow("t", 4)
    assert not group.rebalances_within(LEADER_WAIT_MS - CHECK_INTERVAL_MS)
    assert group.rebalances_within(2 * CHECK_INTERVAL_MS)


async def test_an_assignor_that_leaves_partitions_out_gets_one_rebalance_for_each_growth():
    group = Group(await started(), assignment(t=[0]), has_restarted=False)
    group.commit(ALL_OF_T)
    group.grow("u", 4)
    assert not group.rebalances_within(2 * LEADER_WAIT_MS)
    for size in (4, 5):
        group.grow("t", size)
        assert group.rebalances_within(LEADER_WAIT_MS + CHECK_INTERVAL_MS)
        group.join(group.member_id, assignment(t=[0]))
        group.grow("u", size + 1)
        assert not group.rebalances_within(2 * LEADER_WAIT_MS)


async def test_a_subscribed_topic_that_is_created_later_counts_as_new_partitions():
    group = Group(await started(), assignment(t=ALL), consumer("t", "late", "never"))
    group.commit(ALL_OF_T)
    group.bench.create_topic("late")
    group.bench.coordinator.on_topics_created(group.bench.image.offset)
    assert group.rebalances_within(2 * CHECK_INTERVAL_MS)


async def test_no_rebalance_while_an_assigned_topic_is_deleted():
    group = Group(await started(), assignment(t=ALL, u=ALL), consumer("t", "u"))
    group.commit(ALL_OF_T)
    group.bench.delete_topic("u")
    group.grow("t", 4)
    assert not group.rebalances_within(2 * LEADER_WAIT_MS)


async def test_empty_partitions_get_an_offset_first_and_the_others_have_time_to_get_one():
    group = Group(await started(), assignment(t=ALL))
    group.commit({("t", 0): 7})
    group.bench.empty_partitions[("t", 1)] = 4
    group.grow("t", 4)
    assert not group.rebalances_within(4 * CHECK_INTERVAL_MS)
    assert group.bench.offsets() == {("t", 0): 7, ("t", 1): 4, ("t", 3): 0}
    group.commit({("t", 2): 9})
    assert group.rebalances_within(CHECK_INTERVAL_MS + 1)


@pytest.mark.parametrize("reset", [{}, {("t", 0): -1}])
async def test_a_group_gets_neither_a_rebalance_nor_offsets_until_it_commits(reset):
    group = Group(await started(), assignment(t=ALL))
    group.bench.commit(reset, group.member_id, group.generation_id)
    group.bench.empty_partitions[("t", 1)] = 4
    group.grow("t", 4)
    assert not group.rebalances_within(2 * LEADER_WAIT_MS)
    assert group.bench.offsets() == reset
    group.commit(ALL_OF_T)
    assert group.rebalances_within(CHECK_INTERVAL_MS + 1)


@pytest.mark.parametrize(
    ("assignors", "assigned", "expected"),
    [
        (["cooperative-sticky"], ALL, True),
        (["cooperative-sticky", "range"], ALL, False),
        (["range"], [], True),
    ],
)
async def test_a_group_without_commits_is_rebalanced_if_it_loses_no_position(assignors, assigned, expected):
    protocols = [(name, subscription("t", version=3)) for name in assignors]
    group = Group(await started(), assignment(t=assigned), protocols, has_restarted=False)
    await group.bench.fail_over()
    group.grow("t", 4)
    assert group.rebalances_within(LEADER_WAIT_MS + CHECK_INTERVAL_MS) is expected


async def test_a_commit_in_an_open_transaction_counts():
    group = Group(await started(), assignment(t=ALL))
    request = request_of(ALL_OF_T, group.member_id, group.generation_id)
    now(group.bench.coordinator.commit_transactional_offsets(request, ADD, FixedVerifier()))
    group.grow("t", 4)
    assert group.rebalances_within(2 * CHECK_INTERVAL_MS)


@pytest.mark.parametrize(("other", "expected"), [("u", False), ("late", True)])
async def test_after_a_reload_an_unassigned_topic_is_new_only_if_it_was_missing(other, expected):
    group = Group(await started(), assignment(t=ALL), consumer("t", other), has_restarted=False)
    group.commit(ALL_OF_T)
    group.bench.create_topic("late")
    await group.bench.fail_over()
    assert group.rebalances_within(2 * LEADER_WAIT_MS) is expected


@pytest.mark.parametrize(("owned", "expected"), [([0, 1, 2], False), ([0, 1], True)])
async def test_a_reload_between_cooperative_rounds_causes_no_rebalance(owned, expected):
    subscription = Subscription(
        topics=["t"], owned_partitions=[Subscription.TopicPartition(topic="t", partitions=owned)]
    )
    protocols = [("cooperative-sticky", encode_versioned(subscription, 1))]
    group = Group(await started(), assignment(t=[0, 1]), protocols, has_restarted=False)
    await group.bench.fail_over()
    assert group.rebalances_within(LEADER_WAIT_MS + CHECK_INTERVAL_MS) is expected


@pytest.mark.parametrize(("assigned", "protocol_type"), [(assignment(t=ALL), "connect"), (b"unreadable", "consumer")])
async def test_only_readable_groups_of_consumers_are_rebalanced(assigned, protocol_type):
    group = Group(await started(), assigned, protocol_type=protocol_type)
    group.commit(ALL_OF_T)
    group.grow("t", 4)
    assert not group.rebalances_within(2 * LEADER_WAIT_MS)
    await group.bench.fail_over()
    assert not group.rebalances_within(2 * LEADER_WAIT_MS)
