"""Moves between log directories: under load, cancelled, reversed, interrupted, and with failing disks."""

from __future__ import annotations

import asyncio
import threading
from collections.abc import AsyncIterator, Iterator
from pathlib import Path
from unittest.mock import AsyncMock

import pytest

from broker.node.coordinator_log import CoordinatorLog
from broker.replication.directories import directory_moves
from broker.replication.replica import Replica
from protocol.errors import ApiError, ErrorCode, StorageError
from protocol.ids import TopicPartition, Uuid
from protocol.messages.alter_replica_log_dirs import AlterReplicaLogDirsRequest, AlterReplicaLogDirsResponse
from protocol.messages.delete_records import DeleteRecordsRequest, DeleteRecordsResponse
from protocol.metadata.configs import ConfigRecord
from protocol.metadata.topics import PartitionChangeRecord, PartitionRecord, TopicRecord
from storage.checkpoints import LOG_START_OFFSET_CHECKPOINT, MetaProperties, decode_offsets
from storage.directory import CheckpointJob
from storage.failures import TransientStorageError
from storage.files import DiskFiles
from storage.identity import write_meta_properties
from storage.log import Log
from tests.support.waiting import DEADLINE_S, NEVER_MS, until
from tests.support.wire import WireClient
from tests.unit.broker.mini_node import MiniNode, batch, connected, fetch, mini_node, produce, values_of

T0 = TopicPartition("t", 0)


def give_ids(tmp_path: Path, count: int) -> None:
    """To directories that a node is about to use."""
    for number in range(count):
        path = tmp_path / f"data-{number}"
        path.mkdir()
        properties = MetaProperties("cluster", 1, Uuid((1000 + number).to_bytes(16, "big")))
        write_meta_properties(DiskFiles(), str(path), properties)


@pytest.fixture
async def node(tmp_path: Path) -> AsyncIterator[MiniNode]:
    give_ids(tmp_path, 3)
    async with mini_node(tmp_path, log_dirs=3) as running:
        await running.create_topic("t")
        yield running
        await running.replicas.moves.stop()


def replica_of(node: MiniNode) -> Replica:
    return node.replicas.replica(*T0)


def elsewhere(node: MiniNode) -> list[str]:
    """Directories that do not hold the partition."""
    return [path for path in node.directories.directories if path != replica_of(node).log.log_dir]


async def ask(client: WireClient, path: str, topic: str = "t", partition: int = 0, version: int = 2) -> int:
    asked = AlterReplicaLogDirsRequest.AlterReplicaLogDirTopic(name=topic, partitions=[partition])
    directory = AlterReplicaLogDirsRequest.AlterReplicaLogDir(path=path, topics=[asked])
    response = await client.ask(AlterReplicaLogDirsRequest(dirs=[directory]), version, AlterReplicaLogDirsResponse)
    ((answer,),) = [result.partitions for result in response.results]
    return answer.error_code


async def done(node: MiniNode) -> None:
    """No move is in progress or being cleaned up."""
    await until(lambda: not node.replicas.moves._tasks)


def entries(path: str) -> list[str]:
    """Directories of partition t-0 there."""
    return sorted(each.name for each in Path(path).iterdir() if each.name.startswith("t-0"))


def stored(node: MiniNode) -> bytes:
    directory = Path(replica_of(node).log.directory)
    return b"".join(path.read_bytes() for path in sorted(directory.glob("*.log")))


async def fill(client: WireClient, count: int = 5, start: int = 0) -> None:
    for number in range(start, start + count):
        assert (await produce(client, "t", batch(b"%d" % number))).error_code == ErrorCode.NONE


async def all_values(client: WireClient, offset: int = 0) -> list[bytes | None]:
    values: list[bytes | None] = []
    while True:
        data = await fetch(client, "t", offset + len(values))
        found = values_of(data)
        if not found:
            return values
        values += found


@pytest.mark.parametrize("version", [1, 2])
async def test_a_partition_moves(node: MiniNode, client: WireClient, version: int) -> None:
    await fill(client)
    await produce(client, "t", batch(b"i", producer_id=7, producer_epoch=0, base_sequence=0))
    before, source, target = stored(node), replica_of(node).log.log_dir, elsewhere(node)[0]
    assert await ask(client, target, version=version) == ErrorCode.NONE
    await done(node)
    log = replica_of(node).log
    assert (log.directory, log.high_watermark) == (f"{target}/t-0", 6)
    assert stored(node) == before
    assert log.recovery_point == 6, "what was copied is on disk"
    assert entries(target) == ["t-0"]
    (left,) = entries(source)
    assert left.endswith("-delete")
    assert node.assigned[-1] == (log.topic_id, 0, node.directories.directories[target].id)
    again = await produce(client, "t", batch(b"i", producer_id=7, producer_epoch=0, base_sequence=0))
    assert again.base_offset == 5, "the producer is still known"
    await fill(client, 1, start=6)
    assert await all_values(client) == [b"0", b"1", b"2", b"3", b"4", b"i", b"6"]


async def test_a_partition_moves_while_it_is_written_and_read(
    node: MiniNode, client: WireClient, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(directory_moves, "COPY_BYTES", 500)
    monkeypatch.setattr(directory_moves, "LAST_BYTES_MAX", 2000)
    moves, count = node.replicas.moves, 0
    async with connected(node) as reader:
        for _ in range(6):
            assert await ask(client, elsewhere(node)[0]) == ErrorCode.NONE
            while len(moves):
                await fill(client, 3, start=count)
                count += 3
                assert (await fetch(reader, "t", 0)).error_code == ErrorCode.NONE
    assert await all_values(client) == [b"%d" % number for number in range(count)]
    assert replica_of(node).log.high_watermark == count


async def test_several_segments(node: MiniNode, client: WireClient) -> None:
    for part in range(3):
        await fill(client, 3, start=3 * part)
        replica_of(node).log.roll(0)
    before = stored(node)
    assert await ask(client, elsewhere(node)[0]) == ErrorCode.NONE
    await done(node)
    assert stored(node) == before


async def test_a_copy_starts_at_the_log_start(node: MiniNode, client: WireClient) -> None:
    """In the middle of a batch."""
    await produce(client, "t", batch(b"0", b"1", b"2"))
    await produce(client, "t", batch(b"3", b"4", b"5"))
    partition = DeleteRecordsRequest.DeleteRecordsPartition(partition_index=0, offset=4)
    topics = [DeleteRecordsRequest.DeleteRecordsTopic(name="t", partitions=[partition])]
    await client.ask(DeleteRecordsRequest(topics=topics, timeout_ms=NEVER_MS), 2, DeleteRecordsResponse)
    assert await ask(client, elsewhere(node)[0]) == ErrorCode.NONE
    await done(node)
    log = replica_of(node).log
    assert (log.log_start_offset, log.segments[0].base_offset, log.log_end_offset) == (4, 3, 6)
    assert values_of(await fetch(client, "t", 4)) == [b"3", b"4", b"5"]
    assert (await fetch(client, "t", 3)).error_code == ErrorCode.OFFSET_OUT_OF_RANGE


async def test_an_empty_partition(node: MiniNode, client: WireClient) -> None:
    target = elsewhere(node)[0]
    assert await ask(client, target) == ErrorCode.NONE
    await done(node)
    assert replica_of(node).log.log_dir == target
    await fill(client, 2)
    assert await all_values(client) == [b"0", b"1"]


async def test_synced_records_are_synced_in_the_new_directory(node: MiniNode, client: WireClient) -> None:
    await node.publish(ConfigRecord(resource_type=2, resource_name="t", name="flush.messages", value="1"))
    count = 0
    assert await ask(client, elsewhere(node)[0]) == ErrorCode.NONE
    while len(node.replicas.moves):
        await fill(client, 1, start=count)
        count += 1
        log = replica_of(node).log
        assert log.recovery_point >= log.high_watermark == count
    await fill(client, 2, start=count)
    assert await all_values(client) == [b"%d" % number for number in range(count + 2)]


class SyncOfNames:
    """The last step of a move: the sync of the source directory. It blocks until the test releases it."""

    def __init__(self, node: MiniNode, monkeypatch: pytest.MonkeyPatch) -> None:
        self.has_begun, self.may_end = threading.Event(), threading.Event()
        self.error: StorageError | None = None
        monkeypatch.setattr(node.directories, "_sync_names", self._sync)

    def _sync(self, log_dir: str) -> None:
        self.has_begun.set()
        assert self.may_end.wait(DEADLINE_S)
        if self.error is not None:
            raise self.error


@pytest.fixture
def sync_of_names(node: MiniNode, monkeypatch: pytest.MonkeyPatch) -> Iterator[SyncOfNames]:
    made = SyncOfNames(node, monkeypatch)
    yield made
    made.may_end.set()


async def test_the_loop_goes_on_while_the_last_step_waits_for_the_disk(
    node: MiniNode, client: WireClient, sync_of_names: SyncOfNames
) -> None:
    await fill(client)
    target = elsewhere(node)[0]
    assert await ask(client, target) == ErrorCode.NONE
    await until(sync_of_names.has_begun.is_set)
    assert await all_values(client) == [b"0", b"1", b"2", b"3", b"4"]
    async with connected(node) as other:
        appended = asyncio.ensure_future(fill(other, 1, start=5))
        await asyncio.sleep(0.05)
        assert not appended.done(), "it would be missing in the copy"
        coordinator_log, operations = CoordinatorLog(node.replicas, node.clock, node.executor, AsyncMock()), list[str]()
        assert coordinator_log.is_busy(T0)
        coordinator_log.when_idle(T0, lambda: operations.append("went on"))
        sync_of_names.may_end.set()
        await appended
    await done(node)
    assert operations == ["went on"]
    assert not coordinator_log.is_busy(T0)
    assert replica_of(node).log.directory == f"{target}/t-0"
    assert await all_values(client) == [b"0", b"1", b"2", b"3", b"4", b"5"]


async def test_the_directory_that_a_partition_leaves_fails_last(
    node: MiniNode, client: WireClient, sync_of_names: SyncOfNames
) -> None:
    await fill(client)
    source, target = replica_of(node).log.log_dir, elsewhere(node)[0]
    sync_of_names.error = StorageError(source, "as if")
    sync_of_names.may_end.set()
    assert await ask(client, target) == ErrorCode.NONE
    await done(node)
    assert node.failed_directories == [source]
    assert replica_of(node).log.directory == f"{target}/t-0"
    assert await all_values(client) == [b"0", b"1", b"2", b"3", b"4"]


@pytest.mark.parametrize("what", ["no room", "target fails", "deleted"])
async def test_the_last_step_is_abandoned(
    node: MiniNode, client: WireClient, sync_of_names: SyncOfNames, what: str
) -> None:
    await fill(client)
    source, target = replica_of(node).log.log_dir, elsewhere(node)[0]
    assert await ask(client, target) == ErrorCode.NONE
    await until(sync_of_names.has_begun.is_set)
    match what:
        case "no room":
            sync_of_names.error = TransientStorageError(source, "as if")
        case "target fails":
            node.replicas.storage_failed(StorageError(target, "as if"))
        case "deleted":
            await node.delete_topic("t")
    sync_of_names.may_end.set()
    if what == "no room":
        await until(lambda: entries(source) == ["t-0"])
        sync_of_names.error = None
        await fill(client, 1, start=5)
    await done(node)
    match what:
        case "no room":
            assert replica_of(node).log.directory == f"{target}/t-0", "it was tried again"
            assert await all_values(client) == [b"0", b"1", b"2", b"3", b"4", b"5"]
        case "target fails":
            assert entries(source) == ["t-0"]
        case "deleted":
            assert all(each.endswith("-delete") for each in (*entries(source), *entries(target)))
            await node.create_topic("t")
            await fill(client, 1)


# Cancelled moves.


class Held:
    """Blocks copying until the test allows it."""

    def __init__(self, monkeypatch: pytest.MonkeyPatch) -> None:
        self.is_held = True
        self.copies = 0
        real = directory_moves._copy_some

        def copy_some(
            current: Log, future: Log, leader_epoch: int, now_ms: int, copies: int
        ) -> tuple[directory_moves._CopyStatus, int]:
            self.copies += 1
            if self.is_held:
                return directory_moves._CopyStatus.MORE, 0
            return real(current, future, leader_epoch, now_ms, copies)

        monkeypatch.setattr(directory_moves, "_copy_some", copy_some)


@pytest.fixture
def held(monkeypatch: pytest.MonkeyPatch) -> Held:
    return Held(monkeypatch)


async def begun(node: MiniNode, client: WireClient, held: Held, target: str) -> None:
    assert await ask(client, target) == ErrorCode.NONE
    await until(lambda: any(each.endswith("-future") for each in entries(target)))
    # A copy that was under way elsewhere may still be counted.
    before = held.copies
    await until(lambda: held.copies > before + 1)


async def test_a_move_is_redirected_and_reversed(node: MiniNode, client: WireClient, held: Held) -> None:
    await fill(client)
    first, second = elsewhere(node)
    await begun(node, client, held, first)
    assert await ask(client, first) == ErrorCode.NONE, "it is on its way there"
    await begun(node, client, held, second)
    assert not any(each.endswith("-future") for each in entries(first))
    assert await ask(client, replica_of(node).log.log_dir) == ErrorCode.NONE
    await done(node)
    assert not any(each.endswith("-future") for each in entries(second))
    assert node.directories.future_logs == {}
    held.is_held = False
    assert await ask(client, second) == ErrorCode.NONE
    await done(node)
    assert (replica_of(node).log.log_dir, await all_values(client)) == (second, [b"0", b"1", b"2", b"3", b"4"])


async def test_the_topic_is_deleted_meanwhile(node: MiniNode, client: WireClient, held: Held) -> None:
    target = elsewhere(node)[0]
    await begun(node, client, held, target)
    await node.delete_topic("t")
    await done(node)
    assert node.directories.future_logs == {}
    assert all(each.endswith("-delete") for each in entries(target))
    await node.create_topic("t")
    await fill(client, 1)


async def test_the_log_is_truncated_meanwhile(node: MiniNode, client: WireClient, held: Held) -> None:
    """The log is truncated like a follower's, which invalidates the copy."""
    await fill(client)
    await begun(node, client, held, elsewhere(node)[0])
    future = node.directories.future_logs[T0]
    current = replica_of(node).log
    directory_moves._copy(current, future, 0, 0, 1 << 20)
    current.truncate_to(2, 0)
    held.is_held = False
    await done(node)
    assert replica_of(node).log.log_end_offset == 2
    assert replica_of(node).log is not current
    assert replica_of(node).log is not future


async def test_leader_epochs_go_along(node: MiniNode, client: WireClient) -> None:
    await fill(client)
    topic_id = node.metadata.image.topics.by_name["t"].id
    await node.publish(PartitionChangeRecord(topic_id=topic_id, partition_id=0, leader=1))
    entries_before = list(replica_of(node).log.leader_epochs.entries)
    assert await ask(client, elsewhere(node)[0]) == ErrorCode.NONE
    await done(node)
    assert list(replica_of(node).log.leader_epochs.entries) == entries_before


@pytest.mark.parametrize("is_source", [True, False])
async def test_a_directory_fails_meanwhile(node: MiniNode, client: WireClient, held: Held, is_source: bool) -> None:
    await fill(client)
    source, (target, third) = replica_of(node).log.log_dir, elsewhere(node)
    await begun(node, client, held, target)
    path = source if is_source else target
    node.replicas.storage_failed(StorageError(path, "as if"))
    await done(node)
    assert node.directories.future_logs == {}
    assert (node.replicas.find(*T0) is None) is is_source
    if not is_source:
        assert await all_values(client) == [b"0", b"1", b"2", b"3", b"4"]
    assert await ask(client, third) == ErrorCode.KAFKA_STORAGE_ERROR
    assert await ask(client, path) == ErrorCode.KAFKA_STORAGE_ERROR


# Refusals.


async def test_impossible_moves_are_refused(node: MiniNode, client: WireClient) -> None:
    target = elsewhere(node)[0]
    assert await ask(client, "/nowhere") == ErrorCode.LOG_DIR_NOT_FOUND
    assert await ask(client, target, "missing") == ErrorCode.UNKNOWN_TOPIC_OR_PARTITION
    assert await ask(client, target, "t", 1) == ErrorCode.UNKNOWN_TOPIC_OR_PARTITION
    assert await ask(client, target, "x" * 249) == ErrorCode.INVALID_TOPIC_EXCEPTION
    await node.create_topic("far", replicas=[9], isr=[9], leader=9)
    assert await ask(client, target, "far") == ErrorCode.REPLICA_NOT_AVAILABLE


async def test_a_future_partition_is_created_in_the_requested_directory(node: MiniNode, client: WireClient) -> None:
    for path in node.directories.directories:
        name = f"new-{Path(path).name}"
        assert await ask(client, path, name) == ErrorCode.UNKNOWN_TOPIC_OR_PARTITION
        await node.create_topic(name)
        assert node.replicas.replica(name, 0).log.log_dir == path


async def test_cordoned_directories_take_nothing(tmp_path: Path) -> None:
    cordoned = {"cordoned.log.dirs": str(tmp_path / "data-1")}
    async with mini_node(tmp_path, cordoned, log_dirs=2) as node, connected(node) as client:
        node.directories.cordoned = frozenset({str(tmp_path / "data-1")})
        await node.create_topic("t")
        assert await ask(client, str(tmp_path / "data-1")) == ErrorCode.INVALID_REPLICA_ASSIGNMENT


def test_the_number_of_remembered_directory_requests_is_limited(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(directory_moves, "PREFERRED_MAX", 2)

    class Manager:
        directories = None

    moves = directory_moves.DirectoryMoves(Manager())  # type: ignore[arg-type]
    for index in range(3):
        moves._prefer(TopicPartition("t", index), "/d")
    assert [moves.take_preferred(TopicPartition("t", index)) for index in range(3)] == [None, "/d", "/d"]


# Interrupted.


def known(node: MiniNode) -> list[TopicRecord | PartitionRecord]:
    """The topic's metadata, for a node that starts with it. The partition is assigned to its current directory."""
    topic = node.metadata.image.topics.by_name["t"]
    directory_id = node.directories.of(replica_of(node).log).id
    assert directory_id is not None
    partition = PartitionRecord(
        topic_id=topic.id,
        partition_id=0,
        replicas=[1],
        isr=[1],
        leader=1,
        leader_epoch=0,
        partition_epoch=0,
        directories=[directory_id],
    )
    return [TopicRecord(name="t", topic_id=topic.id), partition]


async def interrupted(tmp_path: Path, held: Held) -> tuple[str, list[TopicRecord | PartitionRecord]]:
    """Stops a node during a move. Returns the move's destination and the metadata."""
    give_ids(tmp_path, 2)
    async with mini_node(tmp_path, log_dirs=2) as node, connected(node) as client:
        await node.create_topic("t")
        await fill(client)
        target = elsewhere(node)[0]
        await begun(node, client, held, target)
        directory_moves._copy(replica_of(node).log, node.directories.future_logs[T0], 0, 0, 1 << 20)
        await node.replicas.moves.stop()
        return target, known(node)


async def test_a_move_resumes_after_a_restart(tmp_path: Path, held: Held) -> None:
    target, metadata = await interrupted(tmp_path, held)
    held.is_held = False
    async with mini_node(tmp_path, log_dirs=2, known=metadata) as node, connected(node) as client:
        await done(node)
        assert replica_of(node).log.log_dir == target
        assert await all_values(client) == [b"0", b"1", b"2", b"3", b"4"]


async def test_a_future_log_of_no_partition_is_set_aside(tmp_path: Path, held: Held) -> None:
    target, _ = await interrupted(tmp_path, held)
    async with mini_node(tmp_path, log_dirs=2) as node:
        assert node.directories.future_logs == {}
        assert all(each.endswith("-stray") for each in entries(target))


async def test_a_future_log_of_another_topic_is_set_aside(tmp_path: Path, held: Held) -> None:
    target, metadata = await interrupted(tmp_path, held)
    for record in metadata:
        record.topic_id = Uuid(b"another topic id")
    async with mini_node(tmp_path, log_dirs=2, known=metadata) as node:
        assert node.directories.future_logs == {}
        assert all(each.endswith("-stray") for each in entries(target))
        assert replica_of(node).log.log_end_offset == 0


async def test_the_last_step_is_finished(tmp_path: Path, held: Held) -> None:
    """A node that died between the two renames: the old log is set aside, and the new one is not yet renamed."""
    target, metadata = await interrupted(tmp_path, held)
    (source,) = [path for path in tmp_path.glob("data-*") if str(path) != target]
    (source / "t-0").rename(source / "t-0.0123456789abcdef0123456789abcdef-delete")
    async with mini_node(tmp_path, log_dirs=2, known=metadata) as node, connected(node) as client:
        assert replica_of(node).log.directory == f"{target}/t-0"
        assert await all_values(client) == [b"0", b"1", b"2", b"3", b"4"]
        assert node.assigned[-1][2] == node.directories.directories[target].id


async def test_a_copy_is_not_taken_for_the_log_of_a_directory_that_is_gone(tmp_path: Path, held: Held) -> None:
    target, metadata = await interrupted(tmp_path, held)
    (source,) = [path for path in tmp_path.glob("data-*") if str(path) != target]
    properties = source / "meta.properties"
    properties.write_text(properties.read_text().replace("directory.id=", "directory.id=B"))
    (source / "t-0").rename(tmp_path / "elsewhere")
    async with mini_node(tmp_path, log_dirs=2, known=metadata) as node:
        assert node.replicas.why_missing(*T0) == ErrorCode.KAFKA_STORAGE_ERROR
        assert any(each.endswith("-future") for each in entries(target))


async def test_a_rename_that_fails_leaves_the_partition_as_it_was(node: MiniNode, client: WireClient) -> None:
    await fill(client)
    source, target = replica_of(node).log.log_dir, elsewhere(node)[0]
    (Path(target) / "t-0" / f"{0:020d}.log").mkdir(parents=True)
    assert await ask(client, target) == ErrorCode.NONE
    await done(node)
    assert node.failed_directories == [target]
    assert replica_of(node).log.directory == f"{source}/t-0"
    assert entries(source) == ["t-0"]
    await fill(client, 1, start=5)
    assert await all_values(client) == [b"0", b"1", b"2", b"3", b"4", b"5"]


async def test_a_move_request_is_refused_with_a_reason(node: MiniNode) -> None:
    with pytest.raises(ApiError) as refused:
        node.replicas.moves.move(T0, "/nowhere")
    assert refused.value.code == ErrorCode.LOG_DIR_NOT_FOUND
    assert "log.dirs" in (refused.value.message or "")


async def test_an_emptied_partition(node: MiniNode, client: WireClient) -> None:
    """All records of the log were deleted, so it is empty and does not start at 0."""
    await fill(client)
    log = replica_of(node).log
    log.roll(0)
    log.advance_log_start_offset(5)
    assert log.delete_old_segments(0) == 1
    target = elsewhere(node)[0]
    assert await ask(client, target) == ErrorCode.NONE
    await done(node)
    log = replica_of(node).log
    assert (log.log_dir, log.log_start_offset, log.log_end_offset) == (target, 5, 5)
    await fill(client, 1, start=5)
    assert await all_values(client, 5) == [b"5"]


async def test_offsets_that_are_missing(node: MiniNode, client: WireClient, monkeypatch: pytest.MonkeyPatch) -> None:
    """Compaction leaves such gaps, here between two copies."""
    monkeypatch.setattr(directory_moves, "COPY_BYTES", 1)
    await fill(client, 2)
    log = replica_of(node).log
    log.roll(0)
    await fill(client, 1, start=2)
    log.roll(0)
    await fill(client, 2, start=3)
    (hole,) = [segment for segment in log.segments if segment.base_offset == 2]
    log.segments = [segment for segment in log.segments if segment is not hole]
    assert await ask(client, elsewhere(node)[0]) == ErrorCode.NONE
    await done(node)
    log = replica_of(node).log
    assert (log.segments[0].base_offset, log.log_start_offset, log.log_end_offset) == (0, 0, 5)
    assert values_of(await fetch(client, "t", 0)) == [b"0", b"1", b"3", b"4"]


@pytest.mark.parametrize("are_all_gone", [False, True])
async def test_a_hole_at_the_start(node: MiniNode, client: WireClient, are_all_gone: bool) -> None:
    """Compaction leaves such a hole if the first records were replaced. Readers may still begin at 0."""
    log = replica_of(node).log
    log.skip_to(3, 0)
    if not are_all_gone:
        log.advance_high_watermark(3)
        await fill(client, 1, start=3)
    assert (log.log_start_offset, log.log_end_offset) == (0, 3 if are_all_gone else 4)
    assert await ask(client, elsewhere(node)[0]) == ErrorCode.NONE
    await done(node)
    log = replica_of(node).log
    assert (log.segments[0].base_offset, log.log_start_offset) == (0, 0)
    await fill(client, 1, start=log.log_end_offset)
    assert values_of(await fetch(client, "t", 0))[0] == b"3"


async def test_a_hole_before_the_end(node: MiniNode, client: WireClient) -> None:
    """Compaction leaves such a hole if the last segment is still empty."""
    await fill(client, 2)
    log = replica_of(node).log
    log.skip_to(5, 0)
    log.advance_high_watermark(5)
    assert await ask(client, elsewhere(node)[0]) == ErrorCode.NONE
    await done(node)
    log = replica_of(node).log
    assert (log.log_start_offset, log.log_end_offset, log.high_watermark) == (0, 5, 5)
    await fill(client, 1, start=5)
    assert values_of(await fetch(client, "t", 0)) == [b"0", b"1"]
    assert values_of(await fetch(client, "t", 2)) == [b"5"]


async def test_records_that_were_deleted_meanwhile_are_gone_for_good(
    node: MiniNode, client: WireClient, held: Held, monkeypatch: pytest.MonkeyPatch
) -> None:
    """The log start offset is on disk before the log has moved, so that a crash does not restore deleted records."""
    await fill(client)
    target = elsewhere(node)[0]
    await begun(node, client, held, target)
    directory_moves._copy(replica_of(node).log, node.directories.future_logs[T0], 0, 0, 1 << 20)
    partition = DeleteRecordsRequest.DeleteRecordsPartition(partition_index=0, offset=3)
    topics = [DeleteRecordsRequest.DeleteRecordsTopic(name="t", partitions=[partition])]
    await client.ask(DeleteRecordsRequest(topics=topics, timeout_ms=NEVER_MS), 2, DeleteRecordsResponse)
    stored: list[dict[TopicPartition, int]] = []
    replace = node.directories.replace_with_future

    def replace_with_future(topic_partition: TopicPartition, now_ms: int) -> list[CheckpointJob]:
        data = (Path(target) / LOG_START_OFFSET_CHECKPOINT).read_bytes()
        stored.append(decode_offsets(data))
        return replace(topic_partition, now_ms)

    monkeypatch.setattr(node.directories, "replace_with_future", replace_with_future)
    held.is_held = False
    await done(node)
    assert stored == [{T0: 3}]
    assert (replica_of(node).log.log_dir, replica_of(node).log.log_start_offset) == (target, 3)
    assert await all_values(client, 3) == [b"3", b"4"]


async def test_a_recreated_topic_can_be_moved_to_the_destination_of_the_old_one(
    node: MiniNode, client: WireClient, held: Held
) -> None:
    target = elsewhere(node)[0]
    await begun(node, client, held, target)
    old = node.replicas.moves._moves[T0]
    await node.delete_topic("t")
    await node.create_topic("t")
    # As if the copying thread had not come back yet.
    node.replicas.moves._moves[T0] = old
    held.is_held = False
    if replica_of(node).log.log_dir == target:
        target = elsewhere(node)[0]
        old.path = target
    assert await ask(client, target) == ErrorCode.NONE
    await done(node)
    assert replica_of(node).log.log_dir == target


async def test_a_sync_of_the_log_before_that_fails_leaves_nobody_waiting(
    node: MiniNode, client: WireClient, monkeypatch: pytest.MonkeyPatch
) -> None:
    """The flush was running when its log was replaced. Records appended meanwhile must be synced in the new
    location."""
    replica, flusher = replica_of(node), node.replicas._flusher
    requested: list[Replica] = []
    monkeypatch.setattr(flusher, "request_sync", requested.append)
    await fill(client, 1)
    job = replica.log.flush_begin()
    assert job is not None
    flusher._again.add(replica)
    flusher._on_failed(replica, job, StorageError("/before", "as if"))
    assert requested == [replica]


async def test_records_are_deleted_just_before_they_are_copied(
    node: MiniNode, client: WireClient, monkeypatch: pytest.MonkeyPatch
) -> None:
    await fill(client)
    real, refusals = directory_moves._copy, 2

    def copy(current: Log, future: Log, leader_epoch: int, now_ms: int, max_bytes: int) -> int:
        nonlocal refusals
        refusals -= 1
        if refusals >= 0:
            raise ApiError(ErrorCode.OFFSET_OUT_OF_RANGE)
        return real(current, future, leader_epoch, now_ms, max_bytes)

    monkeypatch.setattr(directory_moves, "_copy", copy)
    target = elsewhere(node)[0]
    assert await ask(client, target) == ErrorCode.NONE
    await done(node)
    assert (replica_of(node).log.log_dir, await all_values(client)) == (target, [b"0", b"1", b"2", b"3", b"4"])


async def test_a_quota_slows_a_move_until_it_is_lifted(node: MiniNode, client: WireClient) -> None:
    rate = "replica.alter.log.dirs.io.max.bytes.per.second"
    await node.publish(ConfigRecord(resource_type=4, resource_name="1", name=rate, value="1000"))
    await node.publish(ConfigRecord(resource_type=2, resource_name="t", name="segment.bytes", value="1048576"))
    for _ in range(5):
        await produce(client, "t", batch(bytes(900_000)))
    (target, *_) = elsewhere(node)
    assert await ask(client, target) == 0
    await until(lambda: node.broker.quotas.moves.is_exceeded)
    await asyncio.sleep(0.2)
    future = node.replicas.moves._moves[T0].future
    assert future is not None
    assert future.log_end_offset == 1, "one copy, which takes a quarter of an hour"
    await node.publish(ConfigRecord(resource_type=4, resource_name="1", name=rate, value=None))
    await done(node)
    assert replica_of(node).log.log_dir == target
    assert replica_of(node).log.log_end_offset == 5
