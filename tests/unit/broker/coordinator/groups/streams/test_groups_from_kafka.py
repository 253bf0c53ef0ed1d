"""Streams groups that Apache Kafka has left in the log."""

from __future__ import annotations

import pytest

from protocol.coordinator.group import OffsetCommitKey, OffsetCommitValue
from protocol.coordinator.streams_group import (
    StreamsGroupCurrentMemberAssignmentKey,
    StreamsGroupCurrentMemberAssignmentValue,
    StreamsGroupMemberMetadataKey,
    StreamsGroupMemberMetadataValue,
    StreamsGroupMetadataKey,
    StreamsGroupMetadataValue,
    StreamsGroupTargetAssignmentMetadataKey,
    StreamsGroupTargetAssignmentMetadataValue,
    StreamsGroupTopologyKey,
    StreamsGroupTopologyValue,
)
from protocol.errors import ErrorCode
from tests.unit.broker.coordinator.groups.bench import PARTITION, T0, WEEK_MS, is_parked, now
from tests.unit.broker.coordinator.groups.kafka_logs import EPOCH, NEW, SESSION_MS, Put, started, written
from tests.unit.broker.coordinator.groups.streams.member import Member, heartbeat, subtopology, topology
from tests.unit.broker.coordinator.groups.test_replay import offset


def streams_group(group_id: str = NEW, members: int = 0) -> list[Put]:
    metadata = StreamsGroupMetadataValue(
        epoch=EPOCH, metadata_hash=5, validated_topology_epoch=0, stored_description_topology_epoch=0
    )
    subtopology = StreamsGroupTopologyValue.Subtopology(subtopology_id="0", source_topics=["t"])
    records: list[Put] = [
        (StreamsGroupMetadataKey(group_id=group_id), metadata, 0),
        (StreamsGroupTopologyKey(group_id=group_id), StreamsGroupTopologyValue(subtopologies=[subtopology]), 0),
        (
            StreamsGroupTargetAssignmentMetadataKey(group_id=group_id),
            StreamsGroupTargetAssignmentMetadataValue(assignment_epoch=EPOCH),
            0,
        ),
    ]
    for number in range(members):
        key = StreamsGroupMemberMetadataKey(group_id=group_id, member_id=f"m{number}")
        current = StreamsGroupCurrentMemberAssignmentKey(group_id=group_id, member_id=f"m{number}")
        records.append((key, StreamsGroupMemberMetadataValue(client_id="c", client_host="/h"), 0))
        records.append((current, StreamsGroupCurrentMemberAssignmentValue(member_epoch=EPOCH, state=1), 0))
    return records


# ---- without members


DELETED_STREAMS_GROUP = [
    ("StreamsGroupTargetAssignmentMetadata", None),
    ("StreamsGroupMetadata", None),
    ("StreamsGroupTopology", None),
]


async def test_a_classic_member_makes_an_empty_group_a_classic_one() -> None:
    bench, count = await started(*streams_group(), offset(5, group=NEW))
    ids, generation_id = bench.stable(group_id=NEW)
    assert written(bench, count)[:4] == [*DELETED_STREAMS_GROUP, ("GroupMetadata", "GroupMetadataValue")]
    assert bench.shard.streams.groups == {}
    assert bench.offsets(NEW) == {T0: 5}
    assert bench.commit_error({T0: 6}, ids[0], generation_id, group_id=NEW) == ErrorCode.NONE
    bench.assert_log_says_the_same()
    await bench.fail_over()
    assert await bench.list() == [(NEW, "consumer", "Stable", "classic")]
    assert bench.offsets(NEW) == {T0: 6}


async def test_a_group_keeps_its_type_if_no_join_succeeds() -> None:
    """Apache Kafka removes the group and its offsets when a member arrives with an old id."""
    bench, count = await started(*streams_group(), offset(5, group=NEW))
    assert now(bench.join("of-old", group_id=NEW)).error_code == ErrorCode.UNKNOWN_MEMBER_ID
    bench.log.fail_with = ErrorCode.NOT_ENOUGH_REPLICAS
    bench.join(group_id=NEW)
    bench.log.fail_with = None
    assert written(bench, count) == []
    assert bench.shard.classic.groups == {}
    assert await bench.list() == [(NEW, "streams", "Empty", "streams")]
    assert bench.offsets(NEW) == {T0: 5}
    bench.assert_log_says_the_same()


async def test_an_empty_group_can_be_changed_and_deleted() -> None:
    bench, count = await started(*streams_group(), offset(5, group=NEW), offset(6, group=NEW, topic="u"))
    assert bench.commit_error({T0: 9}, group_id=NEW) == ErrorCode.NONE
    assert now(bench.delete_offsets({"u": [0]}, group_id=NEW)).topics[0].partitions[0].error_code == 0
    assert bench.offsets(NEW) == {T0: 9}
    bench.assert_log_says_the_same()
    assert bench.delete(NEW) == {NEW: ErrorCode.NONE}
    assert written(bench, count)[2:] == [("OffsetCommit", None), *DELETED_STREAMS_GROUP]
    assert bench.delete(NEW) == {NEW: ErrorCode.GROUP_ID_NOT_FOUND}
    bench.assert_log_says_the_same()


async def test_nobody_hears_of_a_deletion_before_it_is_committed() -> None:
    bench, _ = await started(*streams_group())
    bench.log.is_held = True
    deleted = bench.coordinator.delete_groups([NEW])
    described = bench.describe(NEW)
    assert is_parked(deleted) and is_parked(described)
    bench.log.advance(PARTITION)
    await bench.run_tasks()
    assert [each.error_code for each in now(deleted)] == [0]
    assert [each.error_code for each in now(described)] == [ErrorCode.GROUP_ID_NOT_FOUND]


async def test_offsets_of_an_empty_group_expire_and_the_group_with_the_last() -> None:
    of_old = (OffsetCommitKey(group=NEW, topic="t"), OffsetCommitValue(offset=5, commit_timestamp=1), 3)
    bench, _ = await started(*streams_group(), *streams_group("s"), of_old)
    for _ in range(7):
        bench.time.pass_ms(WEEK_MS // 7 - 200_000)
        await bench.fail_over()
    assert list(bench.shard.streams.groups) == [NEW], "the other one had no offsets"
    bench.commit({("u", 0): 6}, group_id=NEW)
    assert bench.offsets(NEW) == {T0: 5, ("u", 0): 6}, "the group had members until a week ago"
    bench.time.pass_ms(2_400_000)
    assert bench.offsets(NEW) == {("u", 0): 6}
    bench.time.pass_ms(WEEK_MS)
    assert bench.offsets(NEW) == {}
    assert bench.shard.streams.groups == {}
    bench.assert_log_says_the_same()


# ---- with members


async def test_no_offset_expires_while_the_topology_of_the_members_is_unknown() -> None:
    records = [each for each in streams_group(members=1) if not isinstance(each[0], StreamsGroupTopologyKey)]
    bench, _ = await started(*records)
    assert bench.shard.groups.get(NEW).is_subscribed_to("any")


async def test_members_leave_at_the_end_of_their_session() -> None:
    bench, count = await started(*streams_group(members=2), offset(5, group=NEW))
    bench.time.pass_ms(SESSION_MS - 1)
    assert now(bench.join(group_id=NEW)).error_code == ErrorCode.INCONSISTENT_GROUP_PROTOCOL
    assert bench.delete(NEW) == {NEW: ErrorCode.NON_EMPTY_GROUP}
    assert await bench.list() == [(NEW, "streams", "Stable", "streams")]
    assert written(bench, count) == []
    bench.log.fail_with = ErrorCode.NOT_ENOUGH_REPLICAS
    bench.time.pass_ms(1)
    assert await bench.list() == [(NEW, "streams", "Stable", "streams")]
    bench.log.fail_with = None
    bench.time.pass_ms(SESSION_MS)
    of_member = ["CurrentMemberAssignment", "TargetAssignmentMember", "MemberMetadata"]
    removal = [
        *((f"StreamsGroup{name}", None) for name in of_member),
        ("StreamsGroupMetadata", "StreamsGroupMetadataValue"),
    ]
    nothing_to_assign = "StreamsGroupTargetAssignmentMetadata", "StreamsGroupTargetAssignmentMetadataValue"
    assert written(bench, count) == [*removal, *removal, nothing_to_assign]
    assert bench.shard.streams.groups[NEW].metadata.epoch == EPOCH + 2
    assert bench.shard.streams.groups[NEW].metadata.metadata_hash == 5
    assert bench.shard.streams.groups[NEW].metadata.stored_description_topology_epoch == 0, "a plug-in has stored one"
    assert await bench.list() == [(NEW, "streams", "Empty", "streams")]
    bench.assert_log_says_the_same()
    assert bench.stable(group_id=NEW)
    assert bench.offsets(NEW) == {T0: 5}


async def test_members_may_commit_until_their_session_ends() -> None:
    bench, _ = await started(*streams_group(members=1), offset(5, group=NEW))

    def commit(member_id: str, epoch: int, version: int = 9) -> ErrorCode:
        return bench.commit_error({T0: 9}, member_id, epoch, version=version, group_id=NEW)

    def fetch(member_id: str | None, epoch: int) -> int:
        return now(bench.fetch({"t": [0]}, member_id=member_id, member_epoch=epoch, group_id=NEW)).error_code

    assert commit("", -1) == ErrorCode.UNKNOWN_MEMBER_ID
    assert commit("m1", EPOCH) == ErrorCode.UNKNOWN_MEMBER_ID
    assert commit("m0", EPOCH, version=8) == ErrorCode.UNSUPPORTED_VERSION
    assert commit("m0", EPOCH - 1) == commit("m0", EPOCH + 1) == ErrorCode.STALE_MEMBER_EPOCH
    assert bench.offsets(NEW) == {T0: 5}
    assert commit("m0", EPOCH) == ErrorCode.NONE
    assert bench.offsets(NEW) == {T0: 9}
    assert fetch("m0", EPOCH) == 0
    assert fetch("m0", EPOCH - 1) == ErrorCode.STALE_MEMBER_EPOCH
    assert fetch("m1", EPOCH) == fetch(None, EPOCH) == ErrorCode.UNKNOWN_MEMBER_ID
    (topic,) = now(bench.delete_offsets({"t": [0]}, group_id=NEW)).topics
    assert topic.partitions[0].error_code == ErrorCode.GROUP_SUBSCRIBED_TO_TOPIC
    bench.time.pass_ms(SESSION_MS)
    assert commit("m0", EPOCH) == ErrorCode.UNKNOWN_MEMBER_ID
    assert commit("", -1) == ErrorCode.NONE


async def test_members_that_have_left_are_gone() -> None:
    bench, _ = await started(
        *streams_group(members=1),
        (StreamsGroupCurrentMemberAssignmentKey(group_id=NEW, member_id="m0"), None, 0),
        (StreamsGroupMemberMetadataKey(group_id=NEW, member_id="m0"), None, 0),
    )
    assert await bench.list() == [(NEW, "streams", "Empty", "streams")]
    assert bench.stable(group_id=NEW)


@pytest.mark.parametrize("is_reversed", [False, True])
async def test_a_member_of_apache_kafka_4_1_goes_on_with_its_tasks(is_reversed: bool) -> None:
    """That release records no epochs of tasks. Compaction may leave the records in any order."""
    value = StreamsGroupCurrentMemberAssignmentValue
    current = value(member_epoch=EPOCH, state=1, active_tasks=[value.TaskIds(subtopology_id="0", partitions=[0, 1, 2])])
    records = [
        *streams_group(members=1)[:-1],
        (StreamsGroupCurrentMemberAssignmentKey(group_id=NEW, member_id="m0"), current, 0),
    ]
    bench, _ = await started(*(reversed(records) if is_reversed else records))
    response = now(heartbeat(bench, "m0", EPOCH, group_id=NEW)).response
    assert (response.error_code, response.member_epoch, response.active_tasks) == (0, EPOCH + 1, None)
    assert bench.commit_error({T0: 9}, "m0", EPOCH, group_id=NEW) == ErrorCode.NONE
    assert bench.commit_error({T0: 9}, "m0", EPOCH - 1, group_id=NEW) == ErrorCode.STALE_MEMBER_EPOCH


async def test_a_member_in_a_state_of_a_later_release_must_join_again() -> None:
    key = StreamsGroupCurrentMemberAssignmentKey(group_id=NEW, member_id="m0")
    bench, _ = await started(
        *streams_group(members=1), (key, StreamsGroupCurrentMemberAssignmentValue(member_epoch=EPOCH, state=9), 0)
    )
    assert now(heartbeat(bench, "m0", EPOCH, group_id=NEW)).response.error_code == ErrorCode.FENCED_MEMBER_EPOCH
    member = Member(bench, "m0", topology(subtopology("0", "t")), group_id=NEW)
    assert member.heartbeat() == ErrorCode.NONE
    assert len(member.held.active) == 3
