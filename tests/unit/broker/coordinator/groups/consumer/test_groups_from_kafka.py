"""Consumer groups that Apache Kafka has left in the log keep working."""

from __future__ import annotations

import pytest

from protocol.coordinator.group import (
    ConsumerGroupCurrentMemberAssignmentKey,
    ConsumerGroupCurrentMemberAssignmentValue,
    ConsumerGroupMemberMetadataKey,
    ConsumerGroupMetadataKey,
    ConsumerGroupPartitionMetadataKey,
    ConsumerGroupPartitionMetadataValue,
    ConsumerGroupRegularExpressionKey,
    ConsumerGroupRegularExpressionValue,
    GroupMetadataKey,
    GroupMetadataValue,
    OffsetCommitKey,
    OffsetCommitValue,
)
from protocol.errors import ErrorCode
from tests.unit.broker.coordinator.groups.bench import T0, U0, WEEK_MS, now
from tests.unit.broker.coordinator.groups.consumer.kafka_group_records import consumer_group
from tests.unit.broker.coordinator.groups.consumer.member import Member, described
from tests.unit.broker.coordinator.groups.kafka_logs import EPOCH, NEW, SESSION_MS, started, written
from tests.unit.broker.coordinator.groups.test_replay import offset

PATTERN = (
    ConsumerGroupRegularExpressionKey(group_id=NEW, regular_expression="t.*"),
    ConsumerGroupRegularExpressionValue(topics=["t"]),
    0,
)
TOPICS = ConsumerGroupPartitionMetadataKey(group_id=NEW), ConsumerGroupPartitionMetadataValue(), 0
DELETED = [
    ("ConsumerGroupTargetAssignmentMetadata", None),
    ("ConsumerGroupRegularExpression", None),
    ("ConsumerGroupPartitionMetadata", None),
    ("ConsumerGroupMetadata", None),
]


async def test_a_classic_member_makes_an_empty_group_a_classic_one() -> None:
    bench, count = await started(*consumer_group(), PATTERN, offset(5, group=NEW))
    ids, generation_id = bench.stable(group_id=NEW)
    assert written(bench, count)[: len(DELETED) + 1] == [*DELETED, ("GroupMetadata", "GroupMetadataValue")]
    assert bench.offsets(NEW) == {T0: 5}
    assert bench.commit_error({T0: 6}, ids[0], generation_id, group_id=NEW) == ErrorCode.NONE
    bench.assert_log_says_the_same()
    await bench.fail_over()
    assert await bench.list() == [(NEW, "consumer", "Stable", "classic")]
    assert bench.offsets(NEW) == {T0: 6}


async def test_an_empty_group_can_be_described_changed_and_deleted() -> None:
    bench, count = await started(*consumer_group(), PATTERN, offset(5, group=NEW), offset(6, group=NEW, topic="u"))
    assert (described(bench, NEW).group_state, described(bench, NEW).group_epoch) == ("Empty", EPOCH)
    (as_classic,) = now(bench.describe(NEW))
    assert (as_classic.error_code, as_classic.error_message) == (69, f"Group {NEW} is not a classic group.")
    assert bench.commit_error({T0: 9}, group_id=NEW) == ErrorCode.NONE
    assert now(bench.delete_offsets({"u": [0]}, group_id=NEW)).topics[0].partitions[0].error_code == 0
    assert bench.offsets(NEW) == {T0: 9}
    assert bench.delete(NEW) == {NEW: ErrorCode.NONE}
    assert written(bench, count)[2:] == [("OffsetCommit", None), *DELETED]
    assert described(bench, NEW).error_code == ErrorCode.GROUP_ID_NOT_FOUND
    bench.assert_log_says_the_same()


async def test_tools_see_a_group_where_the_protocol_is_switched_off() -> None:
    bench, _ = await started(*consumer_group(members=1), serves_consumer_protocol=lambda: False)
    (group,) = now(bench.describe(NEW))
    assert (group.group_state, group.protocol_type) == ("Stable", "consumer")
    assert [(each.member_id, each.client_id, each.client_host) for each in group.members] == [("m0", "c", "/h")]


async def test_offsets_expire_a_while_after_the_last_member_has_left() -> None:
    of_old = (OffsetCommitKey(group=NEW, topic="t"), OffsetCommitValue(offset=5, commit_timestamp=1), 3)
    bench, _ = await started(*consumer_group(members=1), of_old)
    bench.time.pass_ms(WEEK_MS - 600_000)
    assert bench.offsets(NEW) == {T0: 5}
    bench.time.pass_ms(1_800_000)
    assert bench.offsets(NEW) == {}
    assert await bench.list() == []


async def test_offsets_of_topics_that_members_do_not_use_expire() -> None:
    bench, _ = await started(*consumer_group())
    bench.commit({T0: 5, U0: 6}, group_id=NEW)
    member = Member(bench, "a", "t", group_id=NEW)
    for _ in range(WEEK_MS // 40_000 + 16):
        assert member.heartbeat() == ErrorCode.NONE
        bench.time.pass_ms(40_000)
    assert bench.offsets(NEW) == {T0: 5}
    (topic,) = now(bench.delete_offsets({"t": [0]}, group_id=NEW)).topics
    assert topic.partitions[0].error_code == ErrorCode.GROUP_SUBSCRIBED_TO_TOPIC


async def test_members_go_on_in_their_epoch() -> None:
    bench, count = await started(*consumer_group(members=2), TOPICS)
    member = Member(bench, "m0", "t", group_id=NEW)
    member.epoch = EPOCH
    assert member.heartbeat() == ErrorCode.NONE
    assert member.epoch == EPOCH + 1, "the hash of the topics is another one"
    assert ("ConsumerGroupPartitionMetadata", None) in written(bench, count), "the hash takes its place"
    bench.time.pass_ms(SESSION_MS - 1)
    assert len(described(bench, NEW).members) == 2
    member.heartbeat()
    bench.time.pass_ms(1)
    assert [each.member_id for each in described(bench, NEW).members] == ["m0"]
    bench.assert_log_says_the_same()


async def test_partitions_without_an_epoch_count_from_that_of_the_member() -> None:
    """Apache Kafka before 4.3 recorded them this way."""
    bench, _ = await started(*consumer_group())
    topic_id = bench.image.topics.by_name["t"].id
    key = ConsumerGroupCurrentMemberAssignmentKey(group_id=NEW, member_id="a")
    value = ConsumerGroupCurrentMemberAssignmentValue(
        member_epoch=EPOCH,
        assigned_partitions=[
            ConsumerGroupCurrentMemberAssignmentValue.TopicPartitions(
                topic_id=topic_id, partitions=[0, 1], assignment_epochs=None
            )
        ],
    )
    bench.shard.consumer.replay(key, value, 0)
    assert bench.shard.consumer.groups[NEW].members["a"].assigned == {topic_id: {0: EPOCH, 1: EPOCH}}


@pytest.mark.parametrize("is_classic", [False, True])
async def test_an_old_epoch_may_commit_partitions_that_the_member_has_had_since_then(is_classic: bool) -> None:
    bench, _ = await started(*consumer_group(members=1, is_classic=is_classic))
    group = bench.shard.consumer.groups[NEW]
    topic_id = bench.image.topics.by_name["t"].id
    value = ConsumerGroupCurrentMemberAssignmentValue(
        member_epoch=EPOCH,
        previous_member_epoch=EPOCH - 1,
        assigned_partitions=[
            ConsumerGroupCurrentMemberAssignmentValue.TopicPartitions(
                topic_id=topic_id, partitions=[0, 1], assignment_epochs=[3, EPOCH]
            )
        ],
    )
    bench.shard.consumer.replay(ConsumerGroupCurrentMemberAssignmentKey(group_id=NEW, member_id="m0"), value, 0)
    assert group.members["m0"].epoch == EPOCH
    stale = ErrorCode.ILLEGAL_GENERATION if is_classic else ErrorCode.STALE_MEMBER_EPOCH

    def commit(offsets: dict[tuple[str, int], int], member_id: str, epoch: int, version: int = 9) -> ErrorCode:
        return bench.commit_error(offsets, member_id, epoch, version=version, group_id=NEW)

    assert commit({T0: 1}, "m0", EPOCH) == commit({T0: 1}, "m0", 3) == ErrorCode.NONE
    assert commit({T0: 1}, "m0", 2) == commit({T0: 1}, "m0", EPOCH + 1) == stale
    assert commit({T0: 1, ("t", 1): 1}, "m0", 3) == commit({U0: 1}, "m0", 3) == stale
    assert commit({T0: 1}, "", -1) == commit({T0: 1}, "m1", EPOCH) == ErrorCode.UNKNOWN_MEMBER_ID
    assert commit({T0: 1}, "m0", EPOCH, version=8) == (0 if is_classic else ErrorCode.UNSUPPORTED_VERSION)

    def fetch(member_id: str | None, epoch: int) -> int:
        return now(bench.fetch({"t": [0]}, member_id=member_id, member_epoch=epoch, group_id=NEW)).error_code

    assert fetch("m0", EPOCH) == fetch(None, -1) == ErrorCode.NONE
    assert fetch("m0", EPOCH - 1) == stale
    assert fetch("m1", EPOCH) == fetch(None, EPOCH) == ErrorCode.UNKNOWN_MEMBER_ID


async def test_members_that_have_left_are_gone() -> None:
    bench, _ = await started(
        *consumer_group(members=1),
        (ConsumerGroupCurrentMemberAssignmentKey(group_id=NEW, member_id="m0"), None, 0),
        (ConsumerGroupMemberMetadataKey(group_id=NEW, member_id="m0"), None, 0),
    )
    assert await bench.list() == [(NEW, "consumer", "Empty", "consumer")]
    assert bench.stable(group_id=NEW)


async def test_groups_change_their_kind() -> None:
    bench, _ = await started(
        (GroupMetadataKey(group="up"), GroupMetadataValue(), 3),
        offset(1, group="up"),
        (GroupMetadataKey(group="up"), None, 0),
        *consumer_group("up"),
        *consumer_group("down"),
        offset(2, group="down"),
        (ConsumerGroupMetadataKey(group_id="down"), None, 0),
        (GroupMetadataKey(group="down"), GroupMetadataValue(generation=4), 3),
        offset(3, group="simple"),
        *consumer_group("simple"),
        (ConsumerGroupMemberMetadataKey(group_id="nobody", member_id="m"), None, 0),
    )
    assert list(bench.shard.classic.groups) == ["down"]
    assert bench.group("down").generation_id == 4
    assert list(bench.shard.consumer.groups) == ["up", "simple"]
    assert [bench.offsets(name) for name in ("up", "down", "simple")] == [{T0: 1}, {T0: 2}, {T0: 3}]
