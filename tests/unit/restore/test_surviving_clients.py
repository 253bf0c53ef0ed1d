"""The records by which a restore keeps the clients of the lost cluster from doing harm."""

from __future__ import annotations

import pytest

from broker.coordinator.share_state.stored_state import StoredStates
from broker.coordinator.transactions.transaction import TransactionState
from gateway.registry.state.records import Config, Version, change, schema_key
from gateway.registry.state.state import State
from protocol.coordinator import group, share_group, streams_group
from protocol.coordinator.serde import GROUP_RECORDS, SHARE_RECORDS
from protocol.coordinator.share import ShareSnapshotKey, ShareSnapshotValue
from protocol.coordinator.transaction import TransactionLogKey, TransactionLogValue
from protocol.records.control import decode_end_transaction_marker
from restore.errors import RestoreError
from restore.transactions import latest_values
from tests.unit.restore.backups import BackupBuilder, batches_of, open_log, records_of, restore_node, topic_id

TRANSACTIONS, OFFSETS, SHARE_STATE = "__transaction_state", "__consumer_offsets", "__share_group_state"


def set_state(backup, producer_id, state, epoch=0):
    partitions = [TransactionLogValue.PartitionsSchema(topic="accounts", partition_ids=[0, 1])]
    value = TransactionLogValue(
        producer_id=producer_id, producer_epoch=epoch, transaction_status=state, transaction_partitions=partitions
    )
    backup.append_state(TRANSACTIONS, TransactionLogKey(transactional_id=f"id-{producer_id}"), value)


def markers(log):
    return [
        (batch.producer_id, decode_end_transaction_marker(record.key, record.value).is_commit)
        for batch in batches_of(log)
        if batch.is_control
        for record in batch.records()
    ]


def test_a_decided_transaction_is_committed_and_all_others_are_aborted():
    backup = BackupBuilder()
    backup.topic("accounts", 2)
    backup.topic(TRANSACTIONS)
    for producer_id in (1, 2, 3, 4):
        for partition in (0, 1):
            backup.append_in_transaction("accounts", [b"transfer"], producer_id, partition)
    set_state(backup, 1, TransactionState.ONGOING)
    set_state(backup, 2, TransactionState.PREPARE_COMMIT)
    backup.point()
    set_state(backup, 1, TransactionState.PREPARE_COMMIT, epoch=1)
    backup.end_transaction("accounts", 1, True, partition=0, epoch=1)
    set_state(backup, 2, TransactionState.ONGOING)
    set_state(backup, 3, TransactionState.PREPARE_ABORT)
    backup.point()
    files, _ = restore_node(backup.store, force=True)
    for partition in (0, 1):
        log = open_log(files, "accounts", partition)
        assert markers(log) == [(1, True), (2, False), (3, False), (4, False)]
        assert [each.producer_id for segment in log.segments for each in segment.aborted] == [2, 3, 4]
        assert log.producer_state.first_unstable_offset is None
    assert latest_values(records_of(open_log(files, TRANSACTIONS))) == {}


def group_state(files):
    latest = latest_values(records_of(open_log(files, OFFSETS)))
    return [GROUP_RECORDS.decode(key, value) for key, value in latest.items()]


@pytest.mark.parametrize(("module", "kind"), [(group, "Consumer"), (share_group, "Share"), (streams_group, "Streams")])
def test_a_group_loses_its_members_and_its_epoch_jumps(module, kind):
    backup = BackupBuilder()
    backup.topic(OFFSETS)
    for part in ("MemberMetadata", "TargetAssignmentMember", "CurrentMemberAssignment"):
        key = getattr(module, f"{kind}Group{part}Key")(group_id="g", member_id="m")
        backup.append_state(OFFSETS, key, getattr(module, f"{kind}Group{part}Value")())
    key, value = getattr(module, f"{kind}GroupMetadataKey"), getattr(module, f"{kind}GroupMetadataValue")
    backup.append_state(OFFSETS, key(group_id="g"), value(epoch=5))
    backup.point()
    assert group_state(restore_node(backup.store, force=True)[0]) == [(key(group_id="g"), value(epoch=10_005), 0)]


def test_a_classic_group_becomes_empty():
    backup = BackupBuilder()
    backup.topic(OFFSETS)
    members = [group.GroupMetadataValue.MemberMetadata(member_id="m")]
    value = group.GroupMetadataValue(protocol_type="consumer", generation=4, leader="m", members=members)
    backup.append_state(OFFSETS, group.GroupMetadataKey(group="g"), value, 3)
    backup.point()
    ((_, value, _),) = group_state(restore_node(backup.store, force=True)[0])
    assert (value.members, value.leader, value.generation, value.protocol_type) == ([], None, 10_004, "consumer")


def test_after_an_incomplete_point_no_position_is_beyond_a_log():
    backup = BackupBuilder()
    for name in ("stale", "current", OFFSETS, SHARE_STATE):
        backup.topic(name)
    backup.append("stale", [b"x"] * 5)

    def commit(name, topic, offset, **fields):
        key = group.OffsetCommitKey(group=name, topic=topic)
        backup.append_state(OFFSETS, key, group.OffsetCommitValue(offset=offset), 3, **fields)

    commit("ahead", "stale", 9)
    commit("behind", "stale", 2)
    commit("elsewhere", "current", 9)
    commit("committed", "stale", 8, producer_id=1, producer_epoch=0, base_sequence=0, is_transactional=True)
    backup.end_transaction(OFFSETS, 1, True)
    done = ShareSnapshotValue.StateBatch(first_offset=3, last_offset=8, delivery_state=2, delivery_count=1)
    for name, state in (("a", ShareSnapshotValue(start_offset=9)), ("b", ShareSnapshotValue(state_batches=[done]))):
        backup.append_state(SHARE_STATE, ShareSnapshotKey(group_id=name, topic_id=topic_id("stale")), state)
    number = backup.point(stale=((topic_id("stale"), 0),))
    restore_node(backup.store, force=True, point=number)
    # The second restore is of the point that the first has written.
    files, _ = restore_node(backup.store, force=True)
    offsets = {key.group: value.offset for key, value, _ in group_state(files)}
    assert offsets == {"ahead": 5, "behind": 2, "elsewhere": 9, "committed": 5}
    states = StoredStates()
    for record in records_of(open_log(files, SHARE_STATE)):
        states.replay(record.offset, SHARE_RECORDS.decode(record.key, record.value))
    assert [(each.start_offset, each.batches) for each in states.values()] == [(5, []), (0, [(3, 4, 2, 1)])]


def test_a_lowered_offset_keeps_its_topic_id_and_one_of_an_earlier_topic_is_not_lowered():
    backup = BackupBuilder()
    backup.topic("stale")
    backup.topic(OFFSETS)
    backup.append("stale", [b"x"] * 5)
    for name in ("stale", "earlier"):
        value = group.OffsetCommitValue(offset=9, topic_id=topic_id(name))
        backup.append_state(OFFSETS, group.OffsetCommitKey(group=name, topic="stale"), value, 3)
    files, _ = restore_node(backup.store, force=True, point=backup.point(stale=((topic_id("stale"), 0),)))
    found = {}
    for record in records_of(open_log(files, OFFSETS)):
        key, value, version = GROUP_RECORDS.decode(record.key, record.value)
        found[key.group] = value.offset, version, record.headers
    assert found == {
        "stale": (5, 3, [("topicId", topic_id("stale"))]),
        "earlier": (9, 3, [("topicId", topic_id("earlier"))]),
    }


def register(backup, topic, subject, schema_id):
    version = Version(subject=subject, version=1, id=schema_id, schema='"string"')
    backup.append(topic, [tuple(change(schema_key(version), version))])


def highest_ids(files, topic="_schemas"):
    state = State(Config())
    for record in records_of(open_log(files, topic)):
        assert state.apply(record.key, record.value) is None
    return state.highest_ids


@pytest.mark.parametrize("has_topic_at_the_point", [True, False])
def test_schema_ids_continue_above_those_of_the_newest_point(has_topic_at_the_point):
    backup = BackupBuilder()
    if not has_topic_at_the_point:
        backup.point()
    backup.topic("_schemas")
    register(backup, "_schemas", "early", 1)
    backup.point()
    register(backup, "_schemas", "late", 700)
    register(backup, "_schemas", ":.team:late", 3)
    backup.point()
    assert highest_ids(restore_node(backup.store, force=True, point=1)[0]) == {".": 10_700, ".team": 10_003}
    assert highest_ids(restore_node(backup.store, force=True)[0]) == {".": 20_700, ".team": 20_003}


def test_a_registry_with_another_topic():
    backup = BackupBuilder()
    backup.topic("registry")
    register(backup, "registry", "subject", 4)
    backup.point()
    with pytest.raises(RestoreError, match="the backup has no topic regsitry"):
        restore_node(backup.store, force=True, schemas_topics=["regsitry"])
    files, _ = restore_node(backup.store, force=True, schemas_topics=["registry"])
    assert highest_ids(files, "registry") == {".": 10_004}
