"""A reloaded coordinator knows the members' assignors from a record header, and answers as Kafka does without it."""

import pytest

from broker.coordinator.groups.classic.classic_group import GroupState
from broker.coordinator.runtime import batches
from protocol.coordinator.group import GroupMetadataValue
from protocol.coordinator.serde import GROUP_RECORDS
from protocol.errors import ErrorCode
from protocol.records.batch import iter_batches
from tests.unit.broker.coordinator.groups.bench import PARTITION, REBALANCE_MS, is_parked, now, started, subscription
from tests.unit.broker.coordinator.groups.consumer.member import Member

TOPICS = subscription("t")
BOTH = [("range", TOPICS), ("sticky", TOPICS)]
STICKY = [("sticky", TOPICS)]


async def start_reloaded(protocols=BOTH, count=2, **options):
    bench = await started()
    ids, _ = bench.stable(count, static=True, protocols=protocols, **options)
    await bench.fail_over()
    return bench, ids


def find_last_record(bench):
    *_, batch = iter_batches(b"".join(bench.log.partition(PARTITION).batches))
    return list(batch.records())[-1]


async def test_a_member_with_the_second_assignor_is_admitted_at_once():
    bench, ids = await start_reloaded()
    joins = [bench.join(instance_id="new", protocols=STICKY)]
    joins += [bench.join(each, instance_id=f"i{number}", protocols=BOTH) for number, each in enumerate(ids)]
    assert [(now(each).error_code, now(each).protocol_name) for each in joins] == [(0, "sticky")] * 3


async def test_a_member_that_lacks_the_assignor_is_remembered_too():
    bench, _ = await start_reloaded()
    assert not now(bench.join(instance_id="i1", protocols=BOTH[:1])).error_code
    await bench.fail_over()
    assert now(bench.join(protocols=STICKY)).error_code == ErrorCode.INCONSISTENT_GROUP_PROTOCOL
    assert bench.group().state is GroupState.STABLE


async def test_the_leader_gets_the_topics_of_an_absent_member_for_the_new_assignor():
    bench, _ = await start_reloaded(count=1, session_ms=10 * REBALANCE_MS)
    newcomer = bench.join(instance_id="new", protocols=STICKY)
    bench.time.pass_ms(REBALANCE_MS)
    assert [each.metadata for each in now(newcomer).members] == [TOPICS, TOPICS]


async def test_a_restart_during_a_rebalance_stores_the_new_assignors_and_keeps_those_of_a_member_that_left():
    bench, ids = await start_reloaded(count=3)
    bench.leave((ids[0], "i0"))
    assert is_parked(bench.join(instance_id="i1", protocols=STICKY))
    await bench.fail_over()
    names = [each.protocol_names for each in bench.group().members.values()]
    assert names == [["range", "sticky"], ["sticky", "range"], ["range", "sticky"]]
    bench.assert_log_says_the_same()


async def test_the_assignors_outlive_an_upgrade_and_a_downgrade():
    bench = await started()
    joining = bench.join(instance_id="i0", protocols=BOTH)
    bench.time.pass_ms(REBALANCE_MS // 10)
    bench.sync(now(joining).member_id, 1)
    await bench.fail_over()
    member = Member(bench, "a", "t")
    member.heartbeat()
    await bench.fail_over()
    assert now(bench.join(protocols=STICKY)).error_code == ErrorCode.MEMBER_ID_REQUIRED
    member.leave()
    await bench.fail_over()
    assert bench.group().supporters == {"range": 1, "sticky": 1}


@pytest.mark.parametrize("headers", [[], [("groupDetails", b"")], [("groupDetails", b"\x81\xa9protocols\x01")]])
async def test_without_a_readable_header_only_the_chosen_assignor_is_known(headers, monkeypatch):
    detach = batches.detach_details
    monkeypatch.setattr(batches, "detach_details", lambda value: (detach(value)[0], list(headers)))
    bench, _ = await start_reloaded()
    assert now(bench.join(protocols=STICKY)).error_code == ErrorCode.INCONSISTENT_GROUP_PROTOCOL
    assert bench.group().state is GroupState.STABLE


async def test_the_value_is_in_kafkas_format_and_the_header_is_small():
    bench, _ = await start_reloaded(count=100)
    record = find_last_record(bench)
    _, value, version = GROUP_RECORDS.decode(record.key, record.value)
    assert (type(value), version) == (GroupMetadataValue, 3)
    assert record.headers == [
        ("groupDetails", b"\x81\xa9protocols\x91\x92\x92\xa5range\xa6sticky\xdc\x00\x64" + bytes(range(100)))
    ]


async def test_a_group_with_one_assignor_has_no_header():
    bench, ids = await start_reloaded(STICKY)
    assert not find_last_record(bench).headers
    bench.leave((ids[0], "i0"))
    bench.join(instance_id="i1", protocols=STICKY)
    assert not find_last_record(bench).headers
