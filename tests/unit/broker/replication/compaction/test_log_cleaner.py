"""Logs are compacted one at a time, during any other operations on them."""

from __future__ import annotations

import asyncio
import logging
from collections.abc import AsyncIterator
from pathlib import Path

import pytest

from broker.environment.compactors import CompactionError, CompactorDiedError, CompactorUnavailableError
from broker.replication.compaction import log_cleaner
from protocol.errors import ErrorCode, StorageError
from protocol.messages.delete_records import DeleteRecordsRequest, DeleteRecordsResponse
from protocol.metadata.topics import PartitionChangeRecord
from storage.checkpoints import CLEANER_OFFSET_CHECKPOINT, decode_offsets
from storage.segment import CLEANED, SWAP
from tests.support.waiting import DEADLINE_S, NEVER_MS, until
from tests.support.wire import WireClient
from tests.unit.broker.mini_node import MiniNode, connected, produce
from tests.unit.broker.replication.compaction.cleaning import (
    COMPACTED,
    KEYS,
    Cleaning,
    cleaning,
    configure,
    configure_brokers,
    fill,
    latest,
    read,
    record,
    replica_of,
)

pytestmark = pytest.mark.extended

HOUR_MS = 3_600_000


@pytest.fixture
async def cleans(tmp_path: Path) -> AsyncIterator[Cleaning]:
    async with cleaning(tmp_path, log_dirs=2) as running:
        await running.node.create_topic("t", configs=COMPACTED)
        yield running


@pytest.fixture
def node(cleans: Cleaning) -> MiniNode:
    return cleans.node


def checkpointed(node: MiniNode, topic: str) -> int | None:
    """Returns the topic's offset in the checkpoint on disk."""
    name, found = replica_of(node, topic).topic_partition, None
    for directory in node.directories.directories:
        file = Path(directory) / CLEANER_OFFSET_CHECKPOINT
        found = found if not file.exists() else decode_offsets(file.read_bytes()).get(name, found)
    return found


def leftovers(node: MiniNode) -> list[str]:
    return [
        str(each)
        for directory in node.directories.directories
        for each in Path(directory).glob("*/*")
        if each.name.endswith((CLEANED, SWAP))
    ]


async def test_only_the_latest_value_of_a_key_stays(cleans: Cleaning, node: MiniNode, client: WireClient) -> None:
    await fill(client, "t")
    before = await latest(client, "t")
    cleans.cleaner.start()
    await cleans.until_done("t")
    active = replica_of(node, "t").log.active.base_offset
    held = await read(client, "t")
    assert len([offset for offset in held if offset < active]) == KEYS
    assert await latest(client, "t") == before
    await until(lambda: checkpointed(node, "t") == active)
    assert not leftovers(node)


async def test_the_dirtiest_log_comes_first(cleans: Cleaning, node: MiniNode, client: WireClient) -> None:
    await fill(client, "t")
    cleans.cleaner.start()
    await cleans.until_done("t")
    cleans.compactors.may_go_on.clear()
    await node.create_topic("u", configs=COMPACTED)
    await node.create_topic("v", configs=COMPACTED)
    await configure(node, "u", min_cleanable_dirty_ratio="0.9999")
    await fill(client, "t", 20)
    await until(lambda: cleans.compactors.waiting)
    await fill(client, "v")
    await fill(client, "u")
    await fill(client, "t", 20)

    def is_all_cleanable(topic):
        replica = replica_of(node, topic)
        found = cleans.cleaner._found.get(replica)
        return found is not None and found.cleanable.end_offset == replica.log.active.base_offset

    # A pass takes only synced segments, and the dirty ratio of u allows no second pass.
    await until(lambda: all(map(is_all_cleanable, "uv")), "the cleaner has seen all closed segments")
    cleans.compactors.jobs.clear()
    cleans.go_on()
    for topic in "tuv":
        await cleans.until_done(topic)
    assert cleans.compactors.topics()[:2] in (["u", "v"], ["v", "u"])
    assert cleans.compactors.made == 1, "one after the other"


async def test_a_busy_log_may_have_grown_since_it_was_selected(node: MiniNode, client: WireClient) -> None:
    """Truncation is different, even if it removes only the end of the last segment that was to be read."""
    await fill(client, "t")
    replica, now_ms = replica_of(node, "t"), node.clock.wall_ms()
    node.replicas.request_flush(replica)
    await until(lambda: replica.log.recovery_point == 40)
    found = log_cleaner._Inspection(replica.log, now_ms)
    end_offset = found.cleanable.end_offset
    await fill(client, "t")
    assert found.is_still_there(replica.log) and not found.holds(replica.log, now_ms)
    replica.log.truncate_to(end_offset - 1, now_ms)
    assert replica.log.active.base_offset < end_offset
    assert not found.is_still_there(replica.log)


async def test_a_log_is_left_alone_until_enough_is_dirty(cleans: Cleaning, node: MiniNode, client: WireClient) -> None:
    await fill(client, "t")
    cleans.cleaner.start()
    await cleans.until_done("t")
    await configure(node, "t", min_cleanable_dirty_ratio="0.9")
    passes = len(cleans.compactors.jobs)
    await fill(client, "t", 9)
    await until(lambda: cleans.cleaner.stats.dirty_ratio > 0)
    assert cleans.cleaner.stats.dirty_ratio <= 0.9 and len(cleans.compactors.jobs) == passes
    await fill(client, "t", 40)
    await until(lambda: len(cleans.compactors.jobs) > passes)


async def test_young_records_wait(cleans: Cleaning, node: MiniNode, client: WireClient) -> None:
    await configure(node, "t", min_compaction_lag_ms=str(HOUR_MS))
    await fill(client, "t", 20, timestamp=cleans.clock.wall_ms() - 2 * HOUR_MS)
    young_from = replica_of(node, "t").log.active.base_offset
    await fill(client, "t", 20)
    cleans.cleaner.start()
    await until(lambda: replica_of(node, "t").log.first_dirty_offset == young_from)
    assert (await read(client, "t")).keys() >= {*range(young_from, 40)}
    cleans.clock.ahead_s += 1.1 * HOUR_MS / 1000
    await cleans.until_done("t")


async def test_a_quiet_topic_is_compacted_in_time(cleans: Cleaning, node: MiniNode, client: WireClient) -> None:
    """Its last segment is compacted too, although it gets no more writes."""
    await configure(node, "t", max_compaction_lag_ms=str(HOUR_MS), min_cleanable_dirty_ratio="1")
    await produce(client, "t", record(b"someone", b"personal data"))
    await produce(client, "t", record(b"someone", None))
    cleans.cleaner.start()
    await until(lambda: cleans.cleaner.stats.last_inspection_ms)
    log = replica_of(node, "t").log
    assert len(log.segments) == 1 and not cleans.compactors.jobs
    cleans.clock.ahead_s += 1.1 * HOUR_MS / 1000
    await cleans.until_done("t")
    assert log.active.base_offset == 2
    assert await read(client, "t") == {1: (b"someone", None)}
    assert b"personal data" not in b"".join(each.read_bytes() for each in Path(log.directory).glob("*.log"))


async def test_a_segment_that_began_after_the_inspection_is_not_rolled(cleans, node, client, monkeypatch):
    await configure(node, "t", max_compaction_lag_ms=str(HOUR_MS), min_cleanable_dirty_ratio="1")
    now_ms, replica = cleans.clock.wall_ms(), replica_of(node, "t")
    await produce(client, "t", record(b"key", b"old", timestamp=now_ms - 2 * HOUR_MS))

    async def write_first(*arguments):
        monkeypatch.undo()
        await produce(client, "t", record(b"key", b"new", timestamp=now_ms))
        await cleans.cleaner._prepare(*arguments)

    monkeypatch.setattr(cleans.cleaner, "_prepare", write_first)
    cleans.cleaner.start()
    await until(lambda: replica.log.first_dirty_offset)
    assert await read(client, "t") == {0: (b"key", b"old"), 1: (b"key", b"new")}


async def test_both_policies_together(cleans: Cleaning, node: MiniNode, client: WireClient) -> None:
    await configure(node, "t", cleanup_policy="compact,delete", retention_ms=str(HOUR_MS))
    await fill(client, "t", 20, timestamp=cleans.clock.wall_ms() - 2 * HOUR_MS)
    await fill(client, "t", 20)
    log = replica_of(node, "t").log
    await cleans.hold()
    assert log.delete_old_segments(cleans.clock.wall_ms()) == 0, "retention waits for the pass"
    cleans.go_on()
    await cleans.until_done("t")
    # All that is old was of keys that have newer values. Nothing but the pass has applied retention.
    held = await read(client, "t", log.log_start_offset)
    assert {key for key, _ in held.values()} == {b"0", b"1", b"2"}
    await fill(client, "t", 1)
    cleans.clock.ahead_s += 3 * HOUR_MS / 1000
    await fill(client, "t", 20)
    await until(lambda: log.log_start_offset >= 40)


async def test_retention_needs_no_pass(cleans: Cleaning, node: MiniNode, client: WireClient) -> None:
    await configure(node, "t", cleanup_policy="compact,delete", retention_bytes="1500", min_cleanable_dirty_ratio="1")
    await fill(client, "t")
    cleans.cleaner.start()
    log = replica_of(node, "t").log
    await until(lambda: log.size_bytes < 2500)
    assert log.log_start_offset == log.segments[0].base_offset > 0
    assert not cleans.compactors.jobs


async def test_a_topic_that_is_no_longer_compacted(
    cleans: Cleaning, node: MiniNode, client: WireClient, caplog: pytest.LogCaptureFixture
) -> None:
    await fill(client, "t")
    log, before = replica_of(node, "t").log, await read(client, "t")
    await cleans.hold()
    await configure(node, "t", cleanup_policy="delete")
    cleans.go_on()
    await cleans.until_idle()
    assert await read(client, "t") == before and log.first_dirty_offset is None
    assert (await produce(client, "t", record(None, b"without a key"))).error_code == ErrorCode.NONE
    await fill(client, "t", 10)
    # And back again: records without a key are removed.
    await configure(node, "t", cleanup_policy="compact")
    await cleans.until_done("t")
    for _ in range(2):
        assert (await produce(client, "t", record(None, b"without a key"))).error_code == ErrorCode.INVALID_RECORD
    # Many clients discard the message in the response.
    told = "t-0: records were refused: rejected 1 record without a key: record 0: a compacted topic"
    assert caplog.text.count(told) == 1
    assert None not in await latest(client, "t")
    assert not leftovers(node)


async def test_records_are_deleted_meanwhile(cleans: Cleaning, node: MiniNode, client: WireClient) -> None:
    await configure(node, "t", cleanup_policy="compact,delete")
    await fill(client, "t")
    expected = {offset: pair for offset, pair in (await read(client, "t")).items() if offset >= 37}
    await cleans.hold()
    partition = DeleteRecordsRequest.DeleteRecordsPartition(partition_index=0, offset=37)
    topics = [DeleteRecordsRequest.DeleteRecordsTopic(name="t", partitions=[partition])]
    answer = await client.ask(DeleteRecordsRequest(topics=topics, timeout_ms=NEVER_MS), 2, DeleteRecordsResponse)
    assert answer.topics[0].partitions[0].error_code == ErrorCode.NONE
    cleans.go_on()
    log = replica_of(node, "t").log
    await until(lambda: log.segments[0].base_offset > 0 and not log.segments_owner)
    assert await read(client, "t", 37) == expected
    await fill(client, "t")
    await until(lambda: (log.first_dirty_offset or 0) > 40)


async def test_the_topic_is_deleted_meanwhile(cleans: Cleaning, node: MiniNode, client: WireClient) -> None:
    await fill(client, "t")
    await node.create_topic("u", configs=COMPACTED)
    await fill(client, "u")
    await cleans.hold()
    (first,) = cleans.compactors.topics()
    await node.delete_topic(first)
    await node.create_topic(first, configs=COMPACTED)
    await fill(client, first)
    before = {topic: await latest(client, topic) for topic in "tu"}
    cleans.go_on()
    for topic in "tu":
        await cleans.until_done(topic)
        assert await latest(client, topic) == before[topic]


async def test_the_log_moves_to_another_directory(cleans: Cleaning, node: MiniNode, client: WireClient) -> None:
    await fill(client, "t")
    before = await latest(client, "t")
    await cleans.hold()
    replica = replica_of(node, "t")
    source = replica.log.log_dir
    (target,) = {*node.directories.directories} - {source}
    node.replicas.moves.move(replica.topic_partition, target)
    await until(lambda: replica.log.log_dir == target)
    assert replica.log.first_dirty_offset is None
    cleans.go_on()
    await cleans.until_done("t")
    assert await latest(client, "t") == before
    end = replica.log.active.base_offset
    await until(lambda: checkpointed(node, "t") == end)
    # After a move back, the compacted range is still known.
    node.replicas.moves.move(replica.topic_partition, source)
    await until(lambda: replica.log.log_dir == source)
    assert replica.log.first_dirty_offset == end
    await until(lambda: not node.replicas.moves._tasks)


async def test_the_directory_fails(cleans: Cleaning, node: MiniNode, client: WireClient) -> None:
    topics = ["t", "u", "v"]
    for topic in topics[1:]:
        await node.create_topic(topic, configs=COMPACTED)
    for topic in topics:
        await fill(client, topic)
    await cleans.hold()
    (failing,) = cleans.compactors.topics()
    path = replica_of(node, failing).log.log_dir
    others = [topic for topic in topics if replica_of(node, topic).log.log_dir != path]
    assert others
    node.replicas.storage_failed(StorageError(path, "the disk is gone"))
    cleans.go_on()
    for topic in others:
        await cleans.until_done(topic)
    assert not cleans.cleaner.uncleanable


async def test_the_log_is_truncated(cleans: Cleaning, node: MiniNode, client: WireClient) -> None:
    """The log is truncated like a follower's. The compacted part stays clean, and new records after it are dirty."""
    await fill(client, "t")
    cleans.cleaner.start()
    await cleans.until_done("t")
    compacted = replica_of(node, "t").log.first_dirty_offset
    assert compacted is not None
    await fill(client, "t", 30)
    cleans.compactors.may_go_on.clear()
    await until(lambda: cleans.compactors.waiting)
    replica = replica_of(node, "t")
    await node.publish(PartitionChangeRecord(topic_id=replica.topic_id, partition_id=0, leader=2))
    await replica.truncate_as_follower(12, replica.state.leader_epoch, is_whole=False)
    cleans.go_on()
    await cleans.until_idle()
    assert replica.log.first_dirty_offset == replica.log.active.base_offset <= 12 < compacted
    assert not leftovers(node) and not cleans.cleaner.uncleanable


async def test_a_stop_leaves_nothing_half_done(tmp_path: Path) -> None:
    async with cleaning(tmp_path) as cleans:
        await cleans.node.create_topic("t", configs=COMPACTED)
        async with connected(cleans.node) as client:
            await fill(client, "t")
            before = await latest(client, "t")
            await cleans.hold()
            await cleans.cleaner.stop()
            assert not leftovers(cleans.node) and not cleans.compactors.alive
            assert not replica_of(cleans.node, "t").log.segments_owner
            assert await latest(client, "t") == before


@pytest.mark.parametrize("turns", range(5))
async def test_the_cleaner_can_be_stopped_right_after_a_notification(cleans: Cleaning, turns: int) -> None:
    cleans.cleaner.start()
    await until(lambda: cleans.cleaner._has_news._waiters)
    cleans.cleaner._has_news.set()
    for _ in range(turns):
        await asyncio.sleep(0)
    async with asyncio.timeout(DEADLINE_S):
        await cleans.cleaner.stop()


async def test_a_log_that_cannot_be_compacted(
    cleans: Cleaning, node: MiniNode, client: WireClient, caplog: pytest.LogCaptureFixture
) -> None:
    caplog.set_level(logging.INFO)
    await node.create_topic("u", configs=COMPACTED)
    await fill(client, "t", 60)
    await fill(client, "u")
    cleans.compactors.failures["t"] = CompactorDiedError("it was killed by SIGKILL")
    cleans.cleaner.start()
    await cleans.until_done("u")
    await until(lambda: cleans.cleaner.uncleanable)
    assert cleans.cleaner.dead_compactors == 1
    ((replica, cleanable),) = cleans.cleaner.uncleanable.items()
    assert replica is replica_of(node, "t") and cleanable is not None and cleanable.dirty_bytes > 0
    assert cleans.cleaner.causes == {replica: "it was killed by SIGKILL"}

    def tries() -> int:
        return cleans.compactors.topics().count("t")

    for again in range(2, 5):
        cleans.clock.ahead_s += log_cleaner.FIRST_PAUSE_S * 2 ** (again - 2) + 1
        await until(lambda expected=again: tries() == expected)  # type: ignore[misc]
        await cleans.until_idle()
    told = [each for each in caplog.records if "cannot be compacted" in each.message and each.levelno >= logging.INFO]
    assert len(told) == 1 and "SIGKILL" in told[0].message, "once is enough"

    cleans.compactors.failures["t"] = CompactionError("something else")
    cleans.clock.ahead_s += log_cleaner.LONGEST_PAUSE_S
    await until(lambda: "something else" in caplog.text)
    assert cleans.cleaner.dead_compactors == 0
    cleans.compactors.failures.clear()
    cleans.clock.ahead_s += log_cleaner.LONGEST_PAUSE_S
    await cleans.until_done("t")
    await until(lambda: not cleans.cleaner.uncleanable)
    assert "t-0 can be compacted again" in caplog.text


async def test_a_corrupt_batch(
    cleans: Cleaning, node: MiniNode, client: WireClient, caplog: pytest.LogCaptureFixture
) -> None:
    await fill(client, "t")
    log = replica_of(node, "t").log
    path = Path(log.segments[1].path())
    data = bytearray(path.read_bytes())
    data[200] ^= 1
    path.write_bytes(data)
    cleans.cleaner.start()
    await until(lambda: cleans.cleaner.uncleanable)
    assert "cannot read the offsets 9 to 9: a batch does not match its checksum" in caplog.text
    assert path.read_bytes() == data and not leftovers(node)
    assert node.failed_directories == [] and log.failure is None


async def test_no_compactor_is_available(
    cleans: Cleaning, client: WireClient, caplog: pytest.LogCaptureFixture
) -> None:
    """No log is to blame for this failure."""
    await fill(client, "t")
    cleans.compactors.failures["t"] = CompactorUnavailableError("no processes are left")
    cleans.cleaner.start()
    await until(lambda: cleans.cleaner.dead_compactors == 1)
    assert "no log can be compacted: no processes are left" in caplog.text
    assert not cleans.cleaner.uncleanable
    cleans.compactors.failures.clear()
    cleans.clock.ahead_s += log_cleaner.FIRST_PAUSE_S + 1
    await cleans.until_done("t")
    assert cleans.cleaner.dead_compactors == 0


async def test_settings_change_meanwhile(cleans: Cleaning, node: MiniNode, client: WireClient) -> None:
    await fill(client, "t")
    await node.create_topic("u", configs=COMPACTED)
    await fill(client, "u")
    await cleans.hold()
    (compactor,) = cleans.compactors.waiting
    assert cleans.compactors.jobs[0].map_bytes == 128 << 20
    await configure_brokers(node, log_cleaner_io_max_bytes_per_second="8e6")
    assert compactor.limits[-1] == 8e6 and cleans.compactors.alive == {compactor}, "the same pass goes on"
    await configure_brokers(
        node,
        log_cleaner_threads="2",
        log_cleaner_dedupe_buffer_size=str(8 << 20),
        log_cleaner_io_buffer_size=str(4 << 20),
        log_cleaner_io_buffer_load_factor="0.5",
    )
    await until(lambda: len(cleans.compactors.waiting) == 2)
    assert compactor not in cleans.compactors.alive, "a pass that may use less begins anew"
    means = {(job.map_bytes, job.map_load_factor, job.io_buffer_bytes) for job in cleans.compactors.jobs[1:]}
    assert means == {(4 << 20, 0.5, 1 << 20)}
    assert {each.limits[-1] for each in cleans.compactors.waiting} == {4e6}, "they share the rate"
    await configure_brokers(node, log_cleaner_threads="1")
    cleans.go_on()
    for topic in "tu":
        await cleans.until_done(topic)
    assert len(cleans.compactors.alive) == 1


async def test_compactors_end_when_there_is_nothing_to_do(cleans: Cleaning, client: WireClient) -> None:
    await fill(client, "t")
    cleans.cleaner.start()
    await cleans.until_done("t")
    assert cleans.compactors.alive
    cleans.clock.ahead_s += log_cleaner.IDLE_S + 1
    await until(lambda: not cleans.compactors.alive)
    await fill(client, "t")
    await cleans.until_done("t")
    assert cleans.compactors.made == 2


async def test_a_compactor_that_is_killed_while_it_waits(cleans: Cleaning, client: WireClient) -> None:
    """The next log is not to blame for this failure."""
    await fill(client, "t")
    cleans.cleaner.start()
    await cleans.until_done("t")
    await cleans.until_idle()
    (compactor,) = cleans.compactors.alive
    compactor.was_killed = True
    await until(lambda: not cleans.compactors.alive)
    await fill(client, "t")
    await cleans.until_done("t")
    assert cleans.compactors.made == 2 and not cleans.cleaner.uncleanable


async def test_the_cleaner_can_be_disabled(tmp_path: Path) -> None:
    async with cleaning(tmp_path, {"log.cleaner.enable": "false"}) as cleans:
        cleans.cleaner.start()
        assert cleans.cleaner._task is None
