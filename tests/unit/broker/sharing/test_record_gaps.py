"""An offset that an intact log shows to be no record is no job."""

from unittest.mock import Mock

import pytest

from broker.coordinator.share_state.values import ReadSummary, StateBatch
from broker.sharing import record_gaps
from broker.sharing.in_flight import ACCEPT, GAP, REJECT
from broker.sharing.runs import ARCHIVING
from protocol.errors import ErrorCode
from protocol.records.batch import iter_batches
from protocol.records.builder import build_batch
from protocol.records.compression import compress
from protocol.records.record import Record
from tests.support.legacy_messages import message
from tests.support.log_shapes import ROLL, empty_batch, write_shape
from tests.support.waiting import until
from tests.unit.broker import transactions
from tests.unit.broker.mini_node import mini_node
from tests.unit.broker.sharing.members import KNOWN, PROPERTIES, initialize, key_of, member_of, setting

STRICT = setting("barnabas.share.strict.limit", "true")


@pytest.fixture
async def node(tmp_path):
    creating = {"errors.deadletterqueue.auto.create.topics.enable": "true"}
    known = [*KNOWN, setting("errors.deadletterqueue.topic.name", "dlq.t")]
    async with mini_node(tmp_path, PROPERTIES | creating, known=known) as running:
        await running.create_topic("t")
        await initialize(running)
        yield running


@pytest.fixture
async def worker(node):
    async with member_of(node, "a") as member:
        yield member


def write_compacted(node, base_offset, last_offset, offsets, **options):
    records = [Record(each, 0, b"k", b"v") for each in offsets]
    data = build_batch(records, base_offset=base_offset, last_offset=last_offset, partition_leader_epoch=0, **options)
    replica = node.replicas.replica("t", 0)
    replica.log.append_as_follower(data, leader_epoch=0, now_ms=0)
    replica.on_append()


def single(*offsets):
    return [(each, each, 1) for each in offsets]


@pytest.mark.parametrize("compression", [0, 1])
async def test_a_strict_limit_counts_records_and_a_batch_is_decoded_once(node, worker, monkeypatch, compression):
    monkeypatch.setattr(record_gaps, "iter_batches", decode := Mock(wraps=iter_batches))
    await node.publish(STRICT)
    write_compacted(node, 0, 99, [20, 30, 40, 50, 60], compression=compression)
    assert await worker.acquire(max_records=2) == single(20, 30)
    assert await worker.acquire((20, 20, ACCEPT), (21, 29, GAP), (30, 30, ACCEPT), max_records=2) == single(40, 50)
    assert await worker.acquire((40, 50, ACCEPT), max_records=2) == single(60)
    assert await worker.acknowledge((60, 60, ACCEPT), (61, 99, GAP)) == ErrorCode.NONE
    assert [each.start_offset for each in node.services.sharing.views()] == [100]
    assert (decode.call_count, node.services.sharing.counters.acquired) == (1, 5)


async def test_gaps_behind_a_slow_job_hold_no_locks(node, worker):
    write_compacted(node, 0, 4999, [0])
    write_compacted(node, 10_000, 14_999, [12_000])
    write_compacted(node, 20_000, 20_000, [20_000])
    for offset in (0, 12_000, 20_000):
        assert await worker.acquire() == single(offset)
    assert await worker.acknowledge((0, 20_000, REJECT)) == ErrorCode.NONE
    await until(lambda: [each.start_offset for each in node.services.sharing.views()] == [20_001])
    assert node.services.sharing.counters.dead_letters == 3


async def test_aborted_records_hold_no_locks_and_leave_no_lag(node, worker):
    await node.publish(setting("share.isolation.level", "read_committed"))
    write_compacted(node, 0, 0, [0])
    assert await worker.acquire() == single(0)
    transactions.append(node, *[b"aborted"] * 2500)
    await transactions.write(node, transactions.marker(("t", 0), is_commit=False))
    assert await worker.acquire(max_wait_ms=0) == []
    state = await node.services.share_persister.call(key_of(node), ReadSummary())
    assert (state.start_offset, state.delivery_complete_count) == (0, 2501)
    transactions.append(node, b"job", producer_id=8)
    await transactions.write(node, transactions.marker(("t", 0), producer_id=8))
    assert await worker.acquire() == single(2502)


@pytest.mark.parametrize(("position", "value"), [(22, 0x20), (60, 0), (60, 1)], ids=["marker", "emptied", "compacted"])
async def test_a_damaged_header_gives_up_no_job(node, worker, position, value):
    write_compacted(node, 0, 0, [0])
    segment = node.replicas.replica("t", 0).log.active
    position += segment.size
    write_compacted(node, 1, 2, [1, 2])
    segment.file().pwritev([bytes([value])], position)
    assert await worker.acquire() == single(0)
    response = await worker.fetch((0, 0, ACCEPT))
    assert response.responses[0].partitions[0].error_code == ErrorCode.KAFKA_STORAGE_ERROR
    await until(lambda: [each.start_offset for each in node.services.sharing.views()] == [1])


@pytest.mark.parametrize("copies", ["false", "true"])
async def test_gaps_that_another_leader_has_failed_get_no_dead_letters(node, worker, copies):
    await node.publish(setting("errors.deadletterqueue.copy.record.enable", copies))
    write_compacted(node, 5, 9, [7])
    transactions.append(node, b"job")
    await transactions.write(node, transactions.marker(("t", 0)))
    await node.services.share_persister.write(key_of(node), 1, 0, 0, 0, [StateBatch(0, 11, int(ARCHIVING), 5)])
    await worker.fetch(max_wait_ms=0)
    await until(lambda: [each.start_offset for each in node.services.sharing.views()] == [12])
    log = node.replicas.replica("dlq.t", 0).log
    letters = iter_batches(log.read(0, 1 << 20, max_offset=log.log_end_offset).read())
    assert [dict(each.headers)["__dlq.errors.offset"] for one in letters for each in one.records()] == [b"7", b"10"]


@pytest.mark.parametrize("magic", [0, 1])
async def test_a_compressed_message_of_an_old_format_is_no_gap(node, worker, magic):
    replica = node.replicas.replica("t", 0)
    for offsets in ([0, 1, 2], [3, 5]):
        inner = b"".join(message(each - offsets[0] * magic, b"k", b"v", magic=magic) for each in offsets)
        data = message(offsets[-1], None, compress(1, inner), magic=magic, attributes=1)
        replica.log.append_as_follower(data, leader_epoch=0, now_ms=0)
    replica.on_append()
    assert await worker.acquire() == [(0, 3, 1), (5, 5, 1)]


@pytest.mark.parametrize("has_later_job", [True, False])
async def test_empty_batches_deliver_nothing(node, worker, has_later_job):
    replica = node.replicas.replica("t", 0)
    write_shape(replica.log, [empty_batch(0, 3), ROLL, empty_batch(3, 5), empty_batch(5, 6), ROLL])
    replica.on_append()
    if has_later_job:
        write_compacted(node, 6, 6, [6])
    [data] = (await worker.fetch(max_wait_ms=0)).responses[0].partitions
    assert [each.base_offset for each in iter_batches(data.records or b"")] == [6] * has_later_job
    assert len(data.acquired_records) == has_later_job
    assert [each.start_offset for each in node.services.sharing.views()] == [6]
