"""A follower's fast path has the effect of its general path: node 2 takes the one, and node 3 the other."""

import asyncio
import errno
import random
import re
from unittest.mock import Mock

import pytest

from broker.replication.follower.fast_path import FastFetchLoop
from protocol.errors import ErrorCode
from protocol.messages.produce import ProduceResponse
from protocol.records.walk import NATIVE
from storage.segment import Segment
from tests.support.needs import needs
from tests.support.waiting import NEVER_MS, until
from tests.unit.broker import transactions
from tests.unit.broker.mini_cluster import mini_cluster
from tests.unit.broker.mini_node import ENDLESS_FETCHES, batch, connected, produce, produce_request

pytestmark = pytest.mark.virtual_time

SETTINGS = {"transaction.partition.verification.enable": "false", **ENDLESS_FETCHES}
NETWORK_DELAY_MS = 6
"""The longest time, on the simulated network, for a response, the next fetch and its response."""


@pytest.fixture
async def cluster(tmp_path, monkeypatch):
    """No fetch times out, and no time limit ends the fast path."""
    needs(NATIVE, "the C extension (ops/build_native.py)")
    for name in "fast_path.RUN_S", "fast_path.CALLBACK_S", "replica_fetcher.SHORTEST_WAIT_S":
        monkeypatch.setattr(f"broker.replication.follower.{name}", 60)
    monkeypatch.setattr("broker.replication.follower.fast_path.SYNC_WAIT_MS", NEVER_MS)
    start = FastFetchLoop.start
    monkeypatch.setattr(
        FastFetchLoop, "start", lambda loop, link, request: None if link._own_id == 3 else start(loop, link, request)
    )
    async with mini_cluster(tmp_path, properties=SETTINGS) as running:
        for node in running.nodes.values():
            node.replicas.slow_directories.after_write = lambda *_: None
        yield running


def fast_fetches(cluster):
    return sum(each._fast.fetches for each in cluster.nodes[2].replicas.fetchers._fetchers.values())


async def write(cluster, count, topic="t"):
    async with connected(cluster.nodes[1]) as client:
        for _ in range(count):
            assert (await produce(client, topic, batch(b"v"), timeout_ms=NEVER_MS)).error_code == ErrorCode.NONE


def state_of(replica):
    log, producers = replica.log, replica.log.producer_state
    return (
        (log.log_end_offset, log.high_watermark, log.last_stable_offset, producers.map_end_offset),
        re.sub(r"last_timestamp=\d+", "", repr(sorted(producers.producers.items()))),
        producers.undecided(),
        log.aborted_transactions(0, log.log_end_offset),
        list(log.leader_epochs.snapshot()),
        replica.stats.replication_bytes_in,
    )


def last_writes_ms(replica):
    """Each follower notes the time at which it got the batch."""
    return {number: entry.last_timestamp for number, entry in replica.log.producer_state.producers.items()}


@pytest.mark.extended
@pytest.mark.parametrize("configs", [{"internal.segment.bytes": "9000"}, {"flush.messages": "1"}])
async def test_random_writes_leave_both_followers_equal(cluster, configs):
    await cluster.create_topic("t", configs=configs)
    draw, epochs, sequences = random.Random(1), [0] * 4, [0] * 4
    async with connected(cluster.nodes[1]) as client:
        for _ in range(60):
            producers = draw.choices(range(4), k=draw.randint(1, 3))  # 0 is not idempotent; 2 and 3 are transactional.
            for each in producers:
                values = [bytes(draw.randrange(300))] * draw.randint(1, 3)
                fields = {"producer_id": each, "producer_epoch": epochs[each], "base_sequence": sequences[each]}
                request = produce_request(
                    {("t", 0): batch(*values, is_transactional=each > 1, **fields if each else {})}
                )
                request.transactional_id = "id" if each > 1 else None
                client.send(request, 11)
                sequences[each] += len(values)
            for _ in producers:
                assert not (await client.receive(ProduceResponse, 11)).responses[0].partition_responses[0].error_code
            each = draw.randrange(4)
            if each % 2:
                epochs[each], sequences[each] = epochs[each] + 1, 0
            if each > 1:
                marker = transactions.marker(
                    ("t", 0), producer_id=each, epoch=epochs[each], is_commit=draw.random() < 0.7, transaction_version=0
                )
                await transactions.write(cluster.nodes[1], marker)
            await produce(client, "t", batch(b"with the same high watermark for both"))
            fast, general = cluster.replica(2, "t"), cluster.replica(3, "t")
            assert state_of(fast) == state_of(general)
            assert last_writes_ms(fast) == pytest.approx(last_writes_ms(general), rel=0, abs=NETWORK_DELAY_MS)
    assert cluster.content(1, "t") == cluster.content(2, "t") == cluster.content(3, "t")
    assert fast_fetches(cluster) > 100


async def test_a_synced_write_is_acknowledged_after_the_followers_sync(cluster, monkeypatch):
    await cluster.create_topic("t", configs={"flush.messages": "1"})
    await write(cluster, 3)
    before, held, flusher = fast_fetches(cluster), [], cluster.nodes[2].replicas._flusher
    with monkeypatch.context() as patch:
        patch.setattr(flusher, "request_sync", held.append)
        writing = asyncio.create_task(write(cluster, 1))
        leader = cluster.replica(1, "t")
        await until(lambda: held and leader.log.recovery_point == leader.state.followers[3].log_end_offset == 4)
        assert fast_fetches(cluster) == before and leader.log.high_watermark == 3 and not writing.done()
    flusher.request_sync(held[0])
    await writing
    assert fast_fetches(cluster) == before + 1


async def test_a_damaged_batch_is_left_to_the_general_path(cluster, monkeypatch, caplog):
    await cluster.create_topic("t")
    await write(cluster, 3)
    append_all = FastFetchLoop._append_all

    def damaging(loop, response):
        monkeypatch.setattr(FastFetchLoop, "_append_all", append_all)
        data = response.responses[0].partitions[0]
        data.records = bytes(data.records[:-2]) + b"w\0"
        return append_all(loop, response)

    monkeypatch.setattr(FastFetchLoop, "_append_all", damaging)
    await write(cluster, 1)
    assert "does not match its checksum" in caplog.text
    assert cluster.content(1, "t") == cluster.content(2, "t")


async def test_a_write_may_close_the_fetcher():
    connection = Mock()
    loop = FastFetchLoop(Mock(), Mock(monotonic=lambda: 0.0), Mock(), Mock(), Mock())
    ended = loop.start(connection, Mock(max_wait_ms=500))
    loop._append_all = lambda _: not ended.cancel()
    _, on_response = connection.send_now.call_args.args
    on_response(Mock())
    assert ended.cancelled() and connection.send_now.call_count == 1


async def test_the_batches_before_a_failed_write_are_not_appended_again(cluster, monkeypatch):
    await cluster.create_topic("t")
    await write(cluster, 3)
    write_batch, log, failed = Segment.write_batch, cluster.replica(2, "t").log, []

    def failing(segment, frame, start, *arguments):
        if segment is log.active and start and not failed:
            failed.append(start)
            raise OSError(errno.ENOSPC, "full")
        write_batch(segment, frame, start, *arguments)

    monkeypatch.setattr(Segment, "write_batch", failing)
    for _ in range(2):
        assert cluster.replica(1, "t").append_own(batch(b"v")) > 0
    await write(cluster, 1)
    assert failed and not log.truncations
    assert cluster.content(1, "t") == cluster.content(2, "t")


async def test_a_new_topic_interrupts_the_waiting_fetch_and_keeps_its_session(cluster):
    await cluster.create_topic("t")
    await write(cluster, 3)
    sessions = set(cluster.nodes[1].services.fetch_sessions)
    await cluster.create_topic("new")
    await write(cluster, 1, "new")
    assert set(cluster.nodes[1].services.fetch_sessions) == sessions
    assert cluster.replica(2, "t").log.high_watermark == cluster.replica(3, "t").log.high_watermark == 3
