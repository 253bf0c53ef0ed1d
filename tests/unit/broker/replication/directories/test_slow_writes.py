"""A directory with slow writes: its appends move to a thread, keep their order, and block no other work."""

from __future__ import annotations

import threading
import time
from collections.abc import AsyncIterator, Iterator, Sequence
from contextlib import contextmanager
from pathlib import Path
from unittest.mock import AsyncMock

import pytest

from broker.environment.environment import ThreadWaits
from broker.node.coordinator_log import CoordinatorLog
from broker.replication.directories.slow_directories import SLOW_FOR_S, SLOW_WRITE_S, SUSPECT_FOR_S, SlowDirectories
from protocol.errors import ErrorCode
from protocol.messages.fetch import FetchResponse
from protocol.messages.produce import ProduceResponse
from protocol.metadata.topics import PartitionChangeRecord
from protocol.wire import Buffer
from storage.files import DiskFile
from tests.support.disk_writes import replace_writes
from tests.support.waiting import DEADLINE_S, NEVER_MS, NEVER_S, until
from tests.unit.broker.mini_node import (
    MiniNode,
    batch,
    connected,
    fetch,
    fetch_request,
    mini_node,
    produce,
    produce_request,
    values_of,
)


class SlowDisk:
    """Slows down every write below a directory."""

    def __init__(self) -> None:
        self.seconds = 0.0
        self.path = ""
        self.go_on: threading.Event | None = None
        """If set, writes wait for this event."""
        self.was_given_up = False
        """Whether a write timed out while waiting."""

    @contextmanager
    def hanging(self) -> Iterator[None]:
        """No write ends inside the block."""
        self.go_on = threading.Event()
        try:
            yield
        finally:
            self.go_on.set()

    def wait(self) -> None:
        time.sleep(self.seconds)
        if self.go_on is not None:
            self.was_given_up |= not self.go_on.wait(DEADLINE_S)


@pytest.fixture
def disk(monkeypatch: pytest.MonkeyPatch) -> SlowDisk:
    made, pwritev = SlowDisk(), DiskFile.pwritev

    def slow(file: DiskFile, buffers: Sequence[Buffer], offset: int) -> int:
        if made.seconds and file.path.startswith(made.path):
            made.wait()
        return pwritev(file, buffers, offset)

    monkeypatch.setattr("broker.replication.directories.slow_directories.SLOW_FOR_FACTOR", 100_000)
    monkeypatch.setattr("broker.replication.directories.slow_directories.SLOW_FOR_S", NEVER_S)
    replace_writes(monkeypatch, slow)
    return made


@pytest.fixture
async def node(tmp_path: Path, disk: SlowDisk) -> AsyncIterator[MiniNode]:
    async with mini_node(tmp_path, log_dirs=2) as running:
        await running.create_topic("slow")
        await running.create_topic("fast")
        disk.path = running.replicas.replica("slow", 0).log.log_dir
        assert running.replicas.replica("fast", 0).log.log_dir != disk.path
        yield running


class Times:
    """The clock of one thread, and its waits."""

    def __init__(self) -> None:
        self.now_s = 100.0
        self.run_queue_s = 5.0
        self.sleeps = 7

    def monotonic(self) -> float:
        return self.now_s

    def wall_ms(self) -> int:
        raise NotImplementedError


def test_a_directory_is_suspected_first() -> None:
    times = Times()
    directories = SlowDirectories(times, lambda: ThreadWaits(times.run_queue_s, times.sleeps))

    def write(seconds: float, *, run_queue_s: float = 0.0, sleeps: int = 1) -> None:
        before = directories.before_write("d")
        times.now_s += seconds
        times.run_queue_s += run_queue_s
        times.sleeps += sleeps
        directories.after_write("d", before)

    write(2 * SLOW_WRITE_S)
    assert "d" in directories.suspects
    assert not directories.is_slow("d")
    write(SLOW_WRITE_S / 2)
    write(2 * SLOW_WRITE_S, run_queue_s=1.5 * SLOW_WRITE_S)
    assert not directories.is_slow("d"), "there was no processor"
    write(2 * SLOW_WRITE_S, sleeps=0)
    assert not directories.is_slow("d"), "the host paused the virtual machine"
    write(2 * SLOW_WRITE_S, run_queue_s=SLOW_WRITE_S / 2)
    assert directories.is_slow("d")
    assert not directories.is_slow("other")
    times.now_s += SLOW_FOR_S
    assert not directories.is_slow("d")
    assert not directories.slow
    times.now_s += SUSPECT_FOR_S
    write(2 * SLOW_WRITE_S)
    assert not directories.is_slow("d"), "that was long ago"


async def test_order_is_kept_and_others_are_not_held_up(node: MiniNode, disk: SlowDisk) -> None:
    disk.seconds = 0.05
    async with connected(node) as client, connected(node) as other:
        requests = [produce_request({("slow", 0): batch(b"%d" % number)}) for number in range(12)]
        for request in requests[:6]:
            client.send(request, 12)
        await until(lambda: node.replicas.slow_directories.is_slow(disk.path))
        with disk.hanging():
            for request in requests[6:]:
                client.send(request, 12)
            await until(lambda: node.replicas.replica("slow", 0).is_writing)
            for _ in range(10):
                assert (await produce(other, "fast", batch(b"x"))).error_code == ErrorCode.NONE
            assert not disk.was_given_up, "the others waited for the slow disk"
        for number in range(12):
            answer = (await client.receive(ProduceResponse, 12)).responses[0].partition_responses[0]
            assert (answer.error_code, answer.base_offset) == (ErrorCode.NONE, number)
        assert values_of(await fetch(client, "slow", 0)) == [b"%d" % number for number in range(12)]


async def test_a_slow_directory_recovers(node: MiniNode, disk: SlowDisk, monkeypatch: pytest.MonkeyPatch) -> None:
    disk.seconds = 0.03
    replica = node.replicas.replica("slow", 0)
    async with connected(node) as client:
        for _ in range(3):
            await produce(client, "slow", batch(b"x"))
        assert replica.writes is not None
        disk.seconds = 0.0
        node.replicas.slow_directories.slow.clear()
        await produce(client, "slow", batch(b"x"))
        assert replica.writes is None
        assert values_of(await fetch(client, "slow", 0)) == [b"x"] * 4


async def test_errors_and_duplicates_come_through(node: MiniNode, disk: SlowDisk) -> None:
    disk.seconds = 0.03
    async with connected(node) as client:
        for _ in range(2):
            await produce(client, "slow", batch(b"x"))
        for sequence in (0, 1, 1, 5):
            records = batch(b"y", producer_id=3, producer_epoch=0, base_sequence=sequence)
            client.send(produce_request({("slow", 0): records}), 12)
        answers = [(await client.receive(ProduceResponse, 12)).responses[0].partition_responses[0] for _ in range(4)]
        assert [answer.base_offset for answer in answers] == [2, 3, 3, -1]
        assert answers[3].error_code == ErrorCode.OUT_OF_ORDER_SEQUENCE_NUMBER


async def test_leadership_lost_meanwhile(node: MiniNode, disk: SlowDisk) -> None:
    topic_id = node.metadata.image.topics.by_name["slow"].id
    disk.seconds = 0.05
    async with connected(node) as client:
        for _ in range(2):
            await produce(client, "slow", batch(b"x"))
        for number in range(5):
            client.send(produce_request({("slow", 0): batch(b"%d" % number)}, acks=1), 12)
        replica = node.replicas.replica("slow", 0)
        with disk.hanging():
            await until(lambda: replica.is_writing)
        change = PartitionChangeRecord(topic_id=topic_id, partition_id=0, leader=2, replicas=[1, 2])
        change.directories = [bytes(16), bytes(16)]  # type: ignore[list-item]
        await node.publish(change)
        codes = []
        for _ in range(5):
            codes.append((await client.receive(ProduceResponse, 12)).responses[0].partition_responses[0].error_code)
        assert set(codes) <= {ErrorCode.NONE, ErrorCode.NOT_LEADER_OR_FOLLOWER}
        assert not replica.state.is_leader
        assert replica.log.log_end_offset == 2 + codes.count(ErrorCode.NONE)
        assert sorted(codes) == codes, "those that were written came first"


async def test_a_topic_deleted_meanwhile(node: MiniNode, disk: SlowDisk) -> None:
    disk.seconds = 0.05
    async with connected(node) as client:
        for _ in range(2):
            await produce(client, "slow", batch(b"x"))
        for number in range(3):
            client.send(produce_request({("slow", 0): batch(b"%d" % number)}), 12)
        with disk.hanging():
            await until(lambda: node.replicas.replica("slow", 0).is_writing)
        await node.delete_topic("slow")
        for _ in range(3):
            await client.receive(ProduceResponse, 12)
        assert node.failed_directories == []
        assert (await produce(client, "fast", batch(b"x"))).error_code == ErrorCode.NONE


async def test_syncs_and_slow_writes_take_turns(node: MiniNode, disk: SlowDisk) -> None:
    from protocol.metadata.configs import ConfigRecord

    await node.publish(ConfigRecord(resource_type=2, resource_name="slow", name="flush.messages", value="1"))
    disk.seconds = 0.03
    async with connected(node) as client:
        for number in range(10):
            client.send(produce_request({("slow", 0): batch(b"%d" % number)}), 12)
        for number in range(10):
            answer = (await client.receive(ProduceResponse, 12)).responses[0].partition_responses[0]
            assert (answer.error_code, answer.base_offset) == (ErrorCode.NONE, number)
        log = node.replicas.replica("slow", 0).log
        assert log.recovery_point == log.high_watermark == 10


async def test_a_coordinator_waits_for_a_queued_write(node: MiniNode, disk: SlowDisk) -> None:
    coordinator_log = CoordinatorLog(node.replicas, node.clock, node.executor, AsyncMock())
    replica = node.replicas.replica("slow", 0)
    disk.seconds = 0.05
    async with connected(node) as client:
        for _ in range(2):
            await produce(client, "slow", batch(b"x"))
        client.send(produce_request({("slow", 0): batch(b"queued")}), 12)
        with disk.hanging():
            await until(lambda: replica.is_writing)
        name, offsets = replica.topic_partition, list[int]()

        def append() -> None:
            offsets.append(coordinator_log.append(name, batch(b"y"), replica.state.leader_epoch))

        assert coordinator_log.is_busy(name)
        coordinator_log.when_idle(name, append)
        assert offsets == []
        await client.receive(ProduceResponse, 12)
        await until(lambda: offsets == [3])
        assert not coordinator_log.is_busy(name)


async def test_followers_hear_of_a_write_that_other_work_follows(node: MiniNode, disk: SlowDisk) -> None:
    replica = node.replicas.replica("slow", 0)
    change = PartitionChangeRecord(topic_id=replica.topic_id, partition_id=0, isr=[1, 2], replicas=[1, 2])
    change.directories = [bytes(16), bytes(16)]  # type: ignore[list-item]
    await node.publish(change)
    disk.seconds = 0.03
    async with connected(node) as client, connected(node) as follower:
        for _ in range(2):
            await produce(client, "slow", batch(b"x"), acks=1)
        waiting = fetch_request("slow", 2, max_wait_ms=NEVER_MS)
        waiting.replica_id = 2
        follower.send(waiting, 12)
        await until(lambda: bool(replica.fetches))
        client.send(produce_request({("slow", 0): batch(b"y")}, acks=1), 12)
        with disk.hanging():
            await until(lambda: replica.is_writing)
        replica.run_alone(lambda: None, lambda _: None)
        answer = await follower.receive(FetchResponse, 12)
        assert values_of(answer.responses[0].partitions[0]) == [b"y"]


async def test_follower_progress_counts_after_other_work(node: MiniNode) -> None:
    async with connected(node) as client:
        await produce(client, "fast", batch(b"x"))
    replica = node.replicas.replica("fast", 0)
    change = PartitionChangeRecord(topic_id=replica.topic_id, partition_id=0, isr=[1, 2], replicas=[1, 2])
    change.directories = [bytes(16), bytes(16)]  # type: ignore[list-item]
    await node.publish(change)
    async with connected(node) as client:
        await produce(client, "fast", batch(b"x"), acks=1)
    may_end, ended = threading.Event(), list[object]()
    replica.run_alone(lambda: may_end.wait(DEADLINE_S), ended.append)
    replica.state.follower(2, replica.state.leader_epoch).record_fetch(2, 0, node.clock.monotonic(), 2, -1)
    replica.advance_high_watermark()
    assert replica.log.high_watermark == 1
    may_end.set()
    await until(lambda: ended == [True])
    assert replica.log.high_watermark == 2
