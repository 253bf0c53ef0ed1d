"""The effect of metadata on replicas and their logs: created, found again, set aside, deleted, offline."""

from __future__ import annotations

import asyncio
import errno
import threading
from pathlib import Path
from types import SimpleNamespace
from unittest import mock

import pytest

from broker.metadata.registrations import LOST_DIRECTORY, MIGRATING_DIRECTORY, UNASSIGNED_DIRECTORY
from broker.replication.directories.maintenance import LogMaintenance
from broker.replication.publisher import ReplicaPublisher
from protocol.errors import ErrorCode, StorageError
from protocol.ids import TopicPartition, Uuid
from protocol.metadata.topics import PartitionChangeRecord, PartitionRecord, TopicRecord
from protocol.schema import Message
from storage import checkpoints
from storage.checkpoints import MetaProperties
from storage.files import DiskFiles, File
from storage.identity import write_meta_properties
from tests.support.waiting import DEADLINE_S, until
from tests.unit.broker.mini_node import batch, connected, fetch, mini_node, produce, values_of


def raise_disk_full(files: DiskFiles, path: str) -> None:
    """Replaces `DiskFiles.make_dirs`."""
    raise OSError(errno.ENOSPC, "a test", path)


def names(path: Path) -> set[str]:
    return {each.name for each in path.iterdir() if each.is_dir()}


def topic_records(topic: str, topic_id: Uuid, partitions: int = 1) -> list[Message]:
    return [
        TopicRecord(name=topic, topic_id=topic_id),
        *(
            PartitionRecord(
                topic_id=topic_id, partition_id=index, replicas=[1], isr=[1], leader=1, directories=[Uuid(bytes(16))]
            )
            for index in range(partitions)
        ),
    ]


async def test_many_topics_are_created_while_the_loop_goes_on(tmp_path: Path) -> None:
    async with mini_node(tmp_path) as node:
        most = 0

        async def watch() -> None:
            nonlocal most
            while True:
                before = len(node.replicas)
                await asyncio.sleep(0)
                most = max(most, len(node.replicas) - before)

        watcher = asyncio.create_task(watch())
        await node.create_topic("many", 300)
        watcher.cancel()
        assert len(node.replicas) == 300
        assert len(names(tmp_path / "data-0")) == 300
        assert 0 < most <= 150, "so many in one turn of the loop"


async def test_deleted_logs_make_room_at_once_and_are_removed_later(tmp_path: Path) -> None:
    async with mini_node(tmp_path) as node, connected(node) as client:
        data = tmp_path / "data-0"
        await node.create_topic("t", configs={"file.delete.delay.ms": "1"})
        await produce(client, "t", batch(b"old"))
        await node.delete_topic("t")
        assert len(node.replicas) == 0
        assert all(name.endswith("-delete") for name in names(data))
        await node.create_topic("t")
        assert values_of(await fetch(client, "t", 0)) == []
        maintenance = LogMaintenance(node.replicas, node.clock, node.executor)
        await asyncio.sleep(0.005)
        await maintenance.remove_files()
        assert names(data) == {"t-0"}


async def test_logs_are_found_again(tmp_path: Path) -> None:
    async with mini_node(tmp_path) as node, connected(node) as client:
        topic_id = await node.create_topic("t", 2)
        await produce(client, "t", batch(b"kept"))
        maintenance = LogMaintenance(node.replicas, node.clock, node.executor)
        await maintenance.checkpoint_high_watermarks()
        offsets = (tmp_path / "data-0" / checkpoints.REPLICATION_OFFSET_CHECKPOINT).read_bytes()
        assert checkpoints.decode_offsets(offsets) == {TopicPartition("t", 0): 1, TopicPartition("t", 1): 0}
    async with mini_node(tmp_path, known=topic_records("t", topic_id, 2)) as node, connected(node) as client:
        assert values_of(await fetch(client, "t", 0)) == [b"kept"]
        assert names(tmp_path / "data-0") == {"t-0", "t-1"}


async def test_unknown_logs_are_set_aside(tmp_path: Path) -> None:
    data = tmp_path / "data-0"
    async with mini_node(tmp_path) as node:
        await node.create_topic("gone")
        await node.create_topic("again")
    async with mini_node(tmp_path) as node:
        assert all(name.endswith("-stray") for name in names(data)), "the first image has no topics"
    async with mini_node(tmp_path) as node:
        await node.create_topic("again")
        assert sum(name.endswith("-stray") for name in names(data)) == 2
        assert "again-0" in names(data)


async def test_a_log_of_another_topic_of_the_name_is_never_served(tmp_path: Path) -> None:
    async with mini_node(tmp_path) as node, connected(node) as client:
        await node.create_topic("t")
        await produce(client, "t", batch(b"another topic's"))
    async with mini_node(tmp_path, known=topic_records("t", Uuid(b"n" * 16))) as node, connected(node) as client:
        assert values_of(await fetch(client, "t", 0)) == []
        assert sum(name.endswith("-stray") for name in names(tmp_path / "data-0")) == 1


async def test_a_failed_directory_takes_only_its_partitions(tmp_path: Path) -> None:
    async with mini_node(tmp_path, log_dirs=2) as node, connected(node) as client:
        await node.create_topic("t", 4)
        by_directory: dict[str, list[int]] = {}
        for index in range(4):
            by_directory.setdefault(node.replicas.replica("t", index).log.log_dir, []).append(index)
        (lost_path, lost), (_, kept) = by_directory.items()
        assert len(lost) == len(kept) == 2
        node.replicas.storage_failed(StorageError(lost_path, "a test"))
        assert node.failed_directories == [lost_path]
        for index in lost:
            assert (
                await produce(client, "t", batch(b"x"), partition=index)
            ).error_code == ErrorCode.KAFKA_STORAGE_ERROR
            assert (await fetch(client, "t", 0, partition=index)).error_code == ErrorCode.KAFKA_STORAGE_ERROR
        for index in kept:
            assert (await produce(client, "t", batch(b"x"), partition=index)).error_code == ErrorCode.NONE
        assert node.fatal == []
        kept_path = node.replicas.replica("t", kept[0]).log.log_dir
        node.replicas.storage_failed(StorageError(kept_path, "a test"))
        assert len(node.fatal) == 1


async def test_a_log_without_room_is_created_once_there_is_some(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    async with mini_node(tmp_path) as node, connected(node) as client:
        with monkeypatch.context() as full:
            full.setattr(DiskFiles, "make_dirs", raise_disk_full)
            for topic in ("t", "gone", "anew"):
                await node.create_topic(topic)
            await node.publisher.retry_creation()
            assert (await produce(client, "t", batch(b"x"))).error_code == ErrorCode.KAFKA_STORAGE_ERROR
        await node.delete_topic("gone")
        await node.delete_topic("anew")
        await node.create_topic("anew")
        await node.publisher.retry_creation()
        assert names(tmp_path / "data-0") == {"t-0", "anew-0"}
        assert (await produce(client, "t", batch(b"x"))).error_code == ErrorCode.NONE
        assert (await produce(client, "anew", batch(b"x"))).error_code == ErrorCode.NONE
        assert node.replicas.offline_count == 0
        assert node.failed_directories == []


async def test_a_log_that_went_and_came_back_is_not_created_again(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    async with mini_node(tmp_path) as node, connected(node) as client:
        with monkeypatch.context() as full:
            full.setattr(DiskFiles, "make_dirs", raise_disk_full)
            topic_id = await node.create_topic("t")
            await node.create_topic("other")
        for replica in (2, 1):
            await node.publish(
                PartitionChangeRecord(
                    topic_id=topic_id, partition_id=0, replicas=[replica], isr=[replica], leader=replica
                )
            )
        await node.publisher.retry_creation()
        for topic in ("t", "other"):
            assert (await produce(client, topic, batch(b"x"))).error_code == ErrorCode.NONE


async def test_leftovers_of_a_failed_creation_do_not_block_the_next(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """There was space for the topic id, but not for the log or cleanup. Then the topic was deleted and recreated."""
    opened = DiskFiles.open

    def raise_disk_full(self: DiskFiles, path: str, *, create: bool = False, exclusive: bool = False) -> File:
        if path.endswith(".log"):
            raise OSError(errno.ENOSPC, "a test", path)
        return opened(self, path, create=create, exclusive=exclusive)

    async with mini_node(tmp_path) as node, connected(node) as client:
        with monkeypatch.context() as full:
            full.setattr(DiskFiles, "open", raise_disk_full)
            full.setattr(DiskFiles, "remove_tree", mock.Mock(side_effect=OSError(errno.ENOSPC, "a test")))
            await node.create_topic("t")
            assert [each.name for each in (tmp_path / "data-0" / "t-0").iterdir()] == ["partition.metadata"]
        await node.delete_topic("t")
        await node.create_topic("t")
        assert (await produce(client, "t", batch(b"x"))).error_code == ErrorCode.NONE


async def test_replicas_go_to_the_directory_that_the_metadata_names(tmp_path: Path) -> None:
    ids = [Uuid(bytes([65 + number]) * 16) for number in range(2)]
    for number, directory_id in enumerate(ids):
        path = tmp_path / f"data-{number}"
        path.mkdir()
        write_meta_properties(DiskFiles(), str(path), MetaProperties("AAAAAAAAAAAAAAAAAAAAAQ", 1, directory_id))
    async with mini_node(tmp_path, log_dirs=2) as node:
        await node.create_topic("named", 3, directories=[ids[1]])
        await node.create_topic("free", 2)
        assert {name for name in names(tmp_path / "data-1") if name.startswith("named")} == {
            "named-0",
            "named-1",
            "named-2",
        }
        free = node.metadata.image.topics.by_name["free"].id
        assert {(topic_id, index) for topic_id, index, _ in node.assigned} == {(free, 0), (free, 1)}
        assert {directory_id for _, _, directory_id in node.assigned} == {ids[0]}


@pytest.mark.parametrize(
    ("directory", "isr", "is_created"),
    [
        (Uuid(b"g" * 16), [1], False),
        (LOST_DIRECTORY, [1], False),
        (Uuid(b"g" * 16), [1, 2], True),
        (Uuid(b"g" * 16), [2], True),
        (MIGRATING_DIRECTORY, [1], True),
        (UNASSIGNED_DIRECTORY, [1], True),
    ],
)
async def test_only_a_log_that_others_hold_is_begun_anew_when_its_directory_is_gone(
    tmp_path: Path, directory: Uuid, isr: list[int], is_created: bool, caplog: pytest.LogCaptureFixture
) -> None:
    topic_id = Uuid(b"t" * 16)
    known: list[Message] = [
        TopicRecord(name="t", topic_id=topic_id),
        PartitionRecord(
            topic_id=topic_id, partition_id=0, replicas=[1, 2], isr=isr, leader=-1, directories=[directory, directory]
        ),
    ]
    async with mini_node(tmp_path, known=known) as node, connected(node) as client:
        assert names(tmp_path / "data-0") == ({"t-0"} if is_created else set())
        assert ("t-0 is offline" in caplog.text and "cluster elect --unclean" in caplog.text) is not is_created
        refusal = ErrorCode.NOT_LEADER_OR_FOLLOWER if is_created else ErrorCode.KAFKA_STORAGE_ERROR
        assert (await produce(client, "t", batch(b"x"))).error_code == refusal
        await node.delete_topic("t")
        await node.create_topic("t")
        assert (await produce(client, "t", batch(b"x"))).error_code == ErrorCode.NONE


@pytest.mark.parametrize("directory", [LOST_DIRECTORY, MIGRATING_DIRECTORY])
async def test_nothing_is_created_that_an_offline_directory_may_hold(tmp_path: Path, directory: Uuid) -> None:
    async with mini_node(tmp_path, log_dirs=2) as node:
        node.replicas.storage_failed(StorageError(str(tmp_path / "data-1"), "a test"))
        await node.create_topic("t", directories=[directory])
        assert names(tmp_path / "data-0") == set()
        await node.create_topic("new", directories=[UNASSIGNED_DIRECTORY])
        assert names(tmp_path / "data-0") == {"new-0"}


async def test_offsets_are_checkpointed_while_the_loop_goes_on(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """A topic that is deleted meanwhile must not be back in the checkpoint."""
    monkeypatch.setattr("broker.replication.directories.maintenance.CHECKPOINT_SLICE", 2)
    async with mini_node(tmp_path) as node:
        await node.create_topic("gone")
        await node.create_topic("kept", 4)
        for replica in node.replicas:
            replica.log.skip_to(5, 0)
            replica.log.recovery_point = 5
        first_slice = asyncio.ensure_future(
            LogMaintenance(node.replicas, node.clock, node.executor).checkpoint_offsets()
        )
        await asyncio.sleep(0)
        assert list(node.replicas.directories.online[0].recovery_points.values()) == [5, 5, 0, 0, 0]
        await node.delete_topic("gone")
        await first_slice
        path = tmp_path / "data-0" / checkpoints.RECOVERY_POINT_CHECKPOINT
        expected = {TopicPartition("kept", partition): 5 for partition in range(4)}
        await until(lambda: path.exists() and checkpoints.decode_offsets(path.read_bytes()) == expected)


async def test_the_checkpoint_of_high_watermarks_is_not_on_the_lane_of_syncs(tmp_path: Path) -> None:
    async with mini_node(tmp_path) as node:
        await node.create_topic("t")
        is_written = threading.Event()
        sync = node.executor.lane(node.replicas.replica("t", 0).log.log_dir).run(is_written.wait, DEADLINE_S)
        await LogMaintenance(node.replicas, node.clock, node.executor).checkpoint_high_watermarks()
        is_written.set()
        assert await sync
        path = tmp_path / "data-0" / checkpoints.REPLICATION_OFFSET_CHECKPOINT
        assert checkpoints.decode_offsets(path.read_bytes()) == {TopicPartition("t", 0): 0}


async def test_retention_and_expiry(tmp_path: Path) -> None:
    async with mini_node(tmp_path) as node, connected(node) as client:
        await node.create_topic("t", configs={"retention.bytes": "100", "segment.bytes": "1048576"})
        for number in range(3):
            records = batch(bytes(900_000), producer_id=5, producer_epoch=0, base_sequence=number)
            assert (await produce(client, "t", records)).error_code == ErrorCode.NONE
        log = node.replicas.replica("t", 0).log
        log.roll(node.clock.wall_ms())
        maintenance = LogMaintenance(node.replicas, node.clock, node.executor)
        await maintenance.apply_retention()
        assert (log.log_start_offset, log.log_end_offset) == (2, 3), "what remains must not be less than wanted"
        await maintenance.checkpoint_offsets()
        await maintenance.expire_producers()
        assert list(log.producer_state.producers) == [5]


@pytest.mark.parametrize("flush_ms", ["1", "9223372036854775807"])
async def test_flushing_by_time(tmp_path: Path, flush_ms: str) -> None:
    async with mini_node(tmp_path) as node, connected(node) as client:
        await node.create_topic("t", configs={"flush.ms": flush_ms})
        await produce(client, "t", batch(b"x"))
        replica = node.replicas.replica("t", 0)
        await asyncio.sleep(0.01)
        await LogMaintenance(node.replicas, node.clock, node.executor).flush_due()
        await until(lambda: not replica.log.is_flushing)
        assert replica.log.recovery_point == (1 if flush_ms == "1" else 0)


@pytest.mark.parametrize(
    ("has_id", "has_removal", "replicas", "is_deleted"),
    [
        pytest.param(True, True, None, True, id="topic deleted"),
        pytest.param(True, True, (2,), True, id="moved away"),
        pytest.param(True, True, (2, 1), False, id="moved back"),
        pytest.param(True, False, None, False, id="only unknown"),
        pytest.param(False, True, None, False, id="no topic id"),
    ],
)
def test_a_start_deletes_only_logs_that_a_record_has_removed(has_id, has_removal, replicas, is_deleted):
    name = TopicPartition("t", 0)
    log = SimpleNamespace(topic_id=b"id" if has_id else None)
    topics = SimpleNamespace(partition=lambda *_: replicas and SimpleNamespace(replicas=replicas))
    publisher = SimpleNamespace(
        _node_id=1, _directories=SimpleNamespace(logs={name: log}), _image=SimpleNamespace(topics=topics)
    )
    delta = SimpleNamespace(has_removed=lambda *_: has_removal)
    assert list(ReplicaPublisher._removed_while_stopped(publisher, delta)) == [(name, b"id")] * is_deleted
