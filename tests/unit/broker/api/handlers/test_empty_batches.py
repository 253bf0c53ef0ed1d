"""Consumers get no response that begins with a batch without records. Replicas get the log unchanged."""

import asyncio
from random import Random

import pytest

from protocol.apis import FETCH
from protocol.extensions.scrub_status import DEBUGGING_REPLICA_ID
from protocol.messages.fetch import FetchResponse
from protocol.records.batch import iter_batches
from storage.empty_batches import STEP_BYTES, STEPS_WITHOUT_WAIT, read_records
from storage.transaction_index import AbortedTransaction
from tests.support.log_shapes import ROLL, data_batch, empty_batch, first_for_consumer, random_shape, write_shape
from tests.support.waiting import NEVER_MS, until
from tests.unit.broker.mini_node import batch, connected, fetch, fetch_request, node_fixture, produce

node = node_fixture()


async def create(node, topic, parts):
    await node.create_topic(topic, configs={"cleanup.policy": "compact", "segment.ms": str(2**62)})
    replica = node.replicas.replica(topic, 0)
    write_shape(replica.log, parts)
    replica.on_append()
    return replica.log


def first_of(data):
    assert not data.error_code
    return next(iter_batches(data.records, partial_tail=True))


async def fetch_as_replica(client, topic, offset):
    request = fetch_request(topic, offset)
    request.replica_id = DEBUGGING_REPLICA_ID
    return (await client.ask(request, 12, FetchResponse)).responses[0].partitions[0]


@pytest.mark.parametrize("has_fast_path", [True, False])
async def test_random_logs(node, has_fast_path, monkeypatch):
    served, random, markers = node.dispatcher.served[FETCH], Random(1), 0
    served.load(node.services.authorizer)
    if not has_fast_path:
        monkeypatch.setattr(served, "handle_fast_path", None)
    async with connected(node) as client:
        for number in range(25):
            parts, topic = random_shape(random, 1), f"t{number}"
            log = await create(node, topic, parts)
            stored = list(iter_batches(b"".join(filter(None, parts))))
            for offset in range(log.log_end_offset):
                limit, isolation = random.choice([1, 100, 1 << 20]), random.randrange(2)
                data = await fetch(client, topic, offset, partition_max_bytes=limit, isolation_level=isolation)
                first = first_of(data)
                assert first.buffer == first_for_consumer(parts, offset, log.log_end_offset)
                markers += first.is_control and not first.has_producer_id
                if isolation and first.has_producer_id:
                    transactions = log.aborted_transactions(first.base_offset, first.next_offset)
                    assert data.aborted_transactions[0].first_offset == transactions[0].first_offset
                unchanged = next(each for each in stored if each.last_offset >= offset)
                assert first_of(await fetch_as_replica(client, topic, offset)).buffer == unchanged.buffer
    assert markers


async def test_a_transaction_whose_marker_is_skipped_is_not_listed(node):
    """The consumer would drop the producer's later records."""
    fields = {"producer_id": 7, "producer_epoch": 0, "is_transactional": True}
    parts = [data_batch(0, 1), empty_batch(1, 2, is_control=True, **fields)]
    log = await create(node, "t", [*parts, data_batch(2, 3)])
    log.active.aborted = [AbortedTransaction(7, 0, 1, 2)]
    log.update_high_watermark(3)
    async with connected(node) as client:
        data = await fetch(client, "t", 1, isolation_level=1)
    assert (first_of(data).base_offset, data.aborted_transactions) == (2, [])


async def test_the_marker_has_the_last_readable_offset_and_its_epoch(node):
    log = await create(node, "t", [data_batch(0, 5), empty_batch(5, 7)])
    log.append_as_follower(empty_batch(7, 10, epoch=3), leader_epoch=3, now_ms=1)
    fields = {"producer_id": 7, "producer_epoch": 0, "base_sequence": 0, "is_transactional": True}
    log.append_as_follower(data_batch(10, 12, epoch=4, **fields), leader_epoch=4, now_ms=1)
    async with connected(node) as client:
        for high_watermark, isolation, expected in [(7, 0, (6, 0)), (10, 0, (9, 3)), (12, 1, (9, 3)), (12, 0, (10, 4))]:
            log.update_high_watermark(high_watermark)
            first = first_of(await fetch(client, "t", 5, isolation_level=isolation))
            assert (first.base_offset, first.partition_leader_epoch) == expected
            assert first.is_control == (expected[0] < 10) and first.is_valid_crc()


async def test_a_gap_at_the_end_gives_a_replica_an_empty_batch_and_a_consumer_a_marker(node):
    parts = [data_batch(0, 5), empty_batch(5, 10), ROLL]
    log = await create(node, "t", parts)
    log.segments[0].truncate_to(5, 1)
    async with connected(node) as client:
        assert (await fetch(client, "t", 5)).records == first_for_consumer(parts, 5, 10)
        first = first_of(await fetch_as_replica(client, "t", 5))
    assert (first.next_offset, first.records_count) == (10, 0)


@pytest.mark.parametrize("epoch", [-1, 0], ids=["without a session", "with a session"])
async def test_min_bytes_counts_only_the_bytes_that_are_sent(node, epoch):
    await create(node, "t", [empty_batch(each, each + 1) for each in range(50)] + [data_batch(50, 51)])
    async with connected(node) as client, connected(node) as writer:
        options = {"min_bytes": 2000, "max_wait_ms": NEVER_MS, "session_epoch": epoch}
        waiting = asyncio.ensure_future(fetch(client, "t", 0, **options))
        await until(lambda: node.replicas.replica("t", 0).stats.total_fetch_requests)
        for value in (b"small", b"small", b"large" * 400):
            await produce(writer, "t", batch(value))
        assert [each.base_offset for each in iter_batches((await waiting).records)] == [50, 51, 52, 53]


async def test_a_very_long_run_of_empty_batches_is_searched_once(node, monkeypatch):
    blocking_reads = []

    def read_and_count(*arguments, wait=True, **options):
        blocking_reads.append(wait)
        return read_records(*arguments, wait=wait, **options)

    monkeypatch.setattr("broker.replication.leader.fetch_reader.read_records", read_and_count)
    count = (STEPS_WITHOUT_WAIT + 1) * STEP_BYTES // 60
    last = data_batch(count, count + 1)
    await create(node, "t", [b"".join(empty_batch(each, each + 1) for each in range(count)), last])
    async with connected(node) as client:
        assert (await fetch(client, "t", 0)).records == last
    assert sum(blocking_reads) == 1
