"""Responses to appends that wait for replicas, and to later requests on the same connection."""

from __future__ import annotations

import math
import threading
from collections.abc import AsyncIterator, Sequence
from pathlib import Path

import pytest

from broker.replication.directories import slow_directories
from protocol.errors import ErrorCode
from protocol.messages.produce import ProduceResponse
from protocol.wire import Buffer
from storage.files import DiskFile
from tests.support.disk_writes import replace_writes
from tests.support.waiting import DEADLINE_S, NEVER_MS, until
from tests.support.wire import WireClient
from tests.unit.broker.mini_cluster import MiniCluster, mini_cluster
from tests.unit.broker.mini_node import batch, connected, fetch, produce, produce_request, values_of


@pytest.fixture
async def cluster(tmp_path: Path) -> AsyncIterator[MiniCluster]:
    async with mini_cluster(tmp_path, properties={"replica.fetch.wait.max.ms": "100"}) as running:
        yield running


async def send_three(cluster: MiniCluster, client: WireClient) -> None:
    """Batches of an idempotent producer: the first is appended, the others come when there are too few replicas."""
    await cluster.create_topic("t", configs={"min.insync.replicas": "2"})
    cluster.cut_off, cluster.commits_proposals = {2, 3}, False
    for sequence in range(3):
        records = batch(b"%d" % sequence, producer_id=7, producer_epoch=0, base_sequence=sequence)
        client.send(produce_request({("t", 0): records}, timeout_ms=NEVER_MS), 12)
        if sequence == 0:
            await until(lambda: cluster.replica(1, "t").log.log_end_offset == 1, "it was appended")
            await cluster.change("t", isr=[1])
    async with connected(cluster.nodes[1]) as other:
        answer = await produce(other, "t", batch(b"x"))
        assert answer.error_code == ErrorCode.NOT_ENOUGH_REPLICAS, "where nothing comes before, it is said at once"


async def receive_three(client: WireClient) -> list[int]:
    answers = [await client.receive(ProduceResponse, 12) for _ in range(3)]
    return [answer.responses[0].partition_responses[0].error_code for answer in answers]


async def test_a_batch_behind_a_pending_append_gets_no_sequence_gap_error(cluster: MiniCluster) -> None:
    """If it gets NOT_ENOUGH_REPLICAS for the second batch and a gap error for the third, librdkafka starts over, and
    sends the first again, which has been appended. Kafka does not process the second before the first is answered."""
    async with connected(cluster.nodes[1]) as client:
        await send_three(cluster, client)
        cluster.cut_off = set()
        await cluster.change("t", isr=[1, 2])
        assert await receive_three(client) == [ErrorCode.NONE] * 3
        assert values_of(await fetch(client, "t", 0)) == [b"0", b"1", b"2"]


async def test_appends_waiting_at_a_deposed_leader_get_not_leader_or_follower(cluster: MiniCluster) -> None:
    async with connected(cluster.nodes[1]) as client:
        await send_three(cluster, client)
        await cluster.change("t", leader=2, isr=[2, 3])
        assert await receive_three(client) == [ErrorCode.NOT_LEADER_OR_FOLLOWER] * 3


async def test_in_sync_replicas_that_go_while_the_rest_of_a_request_is_written(
    cluster: MiniCluster, monkeypatch: pytest.MonkeyPatch
) -> None:
    """All replicas have the first batch, and then there are too few of them before the leader has checked whether it
    may be acknowledged. Only then does Kafka say NOT_ENOUGH_REPLICAS_AFTER_APPEND: the high watermark passes nothing
    while there are too few."""
    await cluster.create_topic("t", 2, configs={"min.insync.replicas": "2"})
    first, second = (cluster.replica(1, "t", partition) for partition in range(2))
    go_on, pwritev = threading.Event(), DiskFile.pwritev

    def slow(file: DiskFile, buffers: Sequence[Buffer], offset: int) -> int:
        if file.path.startswith(second.log.directory):
            assert go_on.wait(DEADLINE_S)
        return pwritev(file, buffers, offset)

    replace_writes(monkeypatch, slow)
    monkeypatch.setattr(slow_directories, "STRETCH_S", 0.0)  # Each partition is told of its write at once.
    node = cluster.nodes[1]
    node.replicas.slow_directories.slow[first.log.log_dir] = math.inf
    async with connected(node) as client:
        client.send(produce_request({("t", 0): batch(b"x"), ("t", 1): batch(b"y")}, timeout_ms=NEVER_MS), 12)
        await until(lambda: first.log.high_watermark == 1, "all have the first batch")
        # A follower's next fetch would propose it again, and a proposed replica counts for the acknowledgement.
        monkeypatch.setattr(node.replicas, "_propose_isr", lambda replica, isr: None)
        await cluster.change("t", isr=[1])
        go_on.set()
        answer = await client.receive(ProduceResponse, 12)
    codes = [each.error_code for each in answer.responses[0].partition_responses]
    assert codes == [ErrorCode.NOT_ENOUGH_REPLICAS_AFTER_APPEND, ErrorCode.NONE]
