"""A broker beside users' folders and stray logs: it keeps them, reports them, and notices when they are gone."""

from __future__ import annotations

import shutil
from pathlib import Path
from types import SimpleNamespace

import pytest

from broker.replication.directories.maintenance import LogMaintenance
from broker.replication.publisher import _is_needed
from protocol.errors import ErrorCode, StorageError
from protocol.ids import TopicPartition, Uuid
from protocol.metadata.topics import PartitionRecord, TopicRecord
from storage.checkpoints import CLEAN_SHUTDOWN, RECOVERY_POINT_CHECKPOINT
from storage.log_config import LogConfig
from tests.unit.broker.mini_node import batch, connected, fetch, mini_node, produce, values_of
from tests.unit.broker.replication.directories.test_directory_moves import T0, done, elsewhere, give_ids, replica_of
from tests.unit.broker.replication.test_publisher import names, topic_records
from tests.unit.storage.test_log_folders import names_in, put

TOPIC_ID = Uuid(b"t" * 16)


def active(node):
    return {each.reason: each.subject for each in node.replicas.safeguards.listed()}


def maintenance_of(node):
    return LogMaintenance(node.replicas, node.clock, node.executor)


async def write_log(tmp_path):
    async with mini_node(tmp_path, known=topic_records("t", TOPIC_ID)) as node, connected(node) as client:
        await produce(client, "t", batch(b"old"))
    return tmp_path / "data-0"


async def test_a_foreign_folder_is_reported_until_it_is_moved(tmp_path):
    mine = put(tmp_path / "data-0/2024-01", "sales.csv")
    async with mini_node(tmp_path) as node:
        assert active(node) == {"foreign-folder": str(mine)}
        await maintenance_of(node).check_kept_folders()
        assert active(node) and names_in(mine) == ["sales.csv"]
        mine.rename(tmp_path / "elsewhere")
        await maintenance_of(node).check_kept_folders()
        assert not active(node)


async def test_a_stray_log_is_reported_until_it_is_removed_also_after_a_restart(tmp_path):
    data = await write_log(tmp_path)
    async with mini_node(tmp_path) as node:
        (stray,) = data.glob("t-0.*-stray")
        assert active(node) == {"stray-log": str(stray)}
    async with mini_node(tmp_path) as node:
        assert active(node) == {"stray-log": str(stray)}
        shutil.rmtree(stray)
        await maintenance_of(node).check_kept_folders()
        assert not active(node)


async def test_foreign_files_in_a_deleted_log_are_reported(tmp_path):
    folder = put(tmp_path / f"data-0/t-0.{'a' * 32}-delete", "sales.csv")
    async with mini_node(tmp_path) as node:
        await maintenance_of(node).remove_files()
        await maintenance_of(node).check_kept_folders()
        assert active(node) == {"foreign-folder": str(folder)}


@pytest.mark.parametrize("remedy", ["move the folder", "delete the topic"])
async def test_a_partition_waits_while_a_foreign_folder_has_its_name(tmp_path, remedy):
    mine = put(tmp_path / "data-0/t-0", "sales.csv")
    async with mini_node(tmp_path) as node:
        await node.create_topic("t", 2)
        await node.publisher.retry_creation()
        assert node.replicas.why_missing("t", 0) == ErrorCode.KAFKA_STORAGE_ERROR and node.replicas.find("t", 1)
        assert active(node)["log-folder-taken"] == "t-0"
        if remedy == "move the folder":
            mine = mine.rename(tmp_path / "elsewhere")
        else:
            await node.delete_topic("t")
        await node.publisher.retry_creation()
        assert (node.replicas.find("t", 0) is not None) == (remedy == "move the folder")
        assert "log-folder-taken" not in active(node) and names_in(mine) == ["sales.csv"]


async def test_a_new_log_avoids_the_directory_with_a_foreign_folder(tmp_path):
    put(tmp_path / "data-0/t-0", "sales.csv")
    async with mini_node(tmp_path, log_dirs=2) as node:
        await node.create_topic("t")
        assert replica_of(node).log.log_dir == str(tmp_path / "data-1")


@pytest.mark.parametrize("when", ["before the move", "during the move"])
async def test_a_move_onto_a_foreign_folder_is_cancelled(tmp_path, monkeypatch, when):
    give_ids(tmp_path, 2)
    async with mini_node(tmp_path, log_dirs=2) as node:
        await node.create_topic("t")
        (target,), moves = elsewhere(node), node.replicas.moves
        finish = moves._finish
        if when == "before the move":
            put(Path(target, "t-0"), "sales.csv")
        else:
            monkeypatch.setattr(moves, "_finish", lambda *all: put(Path(target, "t-0"), "sales.csv") and finish(*all))
        moves.move(T0, target)
        await done(node)
        assert elsewhere(node) == [target] and not node.failed_directories and not node.directories.future_logs
        assert names_in(Path(target, "t-0")) == ["sales.csv"]
        assert list(node.directories.foreign_folders) == [f"{target}/t-0"]


async def test_a_move_leaves_foreign_files_behind(tmp_path):
    give_ids(tmp_path, 2)
    async with mini_node(tmp_path, log_dirs=2) as node:
        await node.create_topic("t")
        source, (target,) = put(Path(replica_of(node).log.directory), "notes.txt"), elsewhere(node)
        put(Path(target, "t-0"), ".DS_Store")
        node.replicas.moves.move(T0, target)
        await done(node)
        assert replica_of(node).log.log_dir == target and names_in(source) == ["notes.txt"]


async def test_the_copy_of_an_interrupted_move_waits_for_its_name(tmp_path):
    data = await write_log(tmp_path)
    (data / "t-0").rename(data / f"t-0.{'a' * 32}-future")
    mine = put(data / "t-0", "sales.csv")
    async with mini_node(tmp_path, known=topic_records("t", TOPIC_ID)) as node, connected(node) as client:
        assert active(node)["log-folder-taken"] == "t-0"
        mine.rename(tmp_path / "elsewhere")
        await node.publisher.retry_creation()
        assert values_of(await fetch(client, "t", 0)) == [b"old"]


async def test_a_log_in_a_lost_directory_is_reported(tmp_path):
    async with mini_node(tmp_path) as node:
        fields = {"partition_id": 0, "replicas": [1], "isr": [1], "leader": 1, "directories": [Uuid(b"d" * 16)]}
        await node.publish(TopicRecord(name="t", topic_id=TOPIC_ID), PartitionRecord(topic_id=TOPIC_ID, **fields))
        assert active(node) == {"log-missing": "t-0"} and not names(tmp_path / "data-0")
        await node.delete_topic("t")
        assert not active(node)


@pytest.mark.parametrize(("is_clean", "was_flushed"), [(True, False), (False, True), (False, False)])
async def test_a_log_without_a_topic_id_is_adopted_only_if_it_was_flushed(tmp_path, is_clean, was_flushed):
    data = await write_log(tmp_path)
    (data / "t-0/partition.metadata").unlink()
    if not is_clean:
        (data / CLEAN_SHUTDOWN).unlink()
    if not was_flushed:
        (data / RECOVERY_POINT_CHECKPOINT).unlink()
    async with mini_node(tmp_path, known=topic_records("t", TOPIC_ID)) as node:
        is_adopted = is_clean or was_flushed
        assert (replica_of(node).log.log_end_offset, "stray-log" in active(node)) == (is_adopted, not is_adopted)


async def test_a_deletion_spares_the_log_of_another_topic_id(tmp_path):
    async with mini_node(tmp_path, known=topic_records("t", TOPIC_ID)) as node:
        node.publisher._delete(TopicPartition("t", 0), Uuid(b"o" * 16))
        assert node.replicas.find("t", 0) and names(tmp_path / "data-0") == {"t-0"}


async def test_a_log_with_one_damaged_character_in_its_topic_id_is_not_set_aside(tmp_path):
    path = await write_log(tmp_path) / "t-0/partition.metadata"
    right = path.read_bytes()
    path.write_bytes(right.replace(b"topic_id: d", b"topic_id: e"))
    assert path.read_bytes() != right
    async with mini_node(tmp_path, known=topic_records("t", TOPIC_ID)) as node:
        assert node.replicas.find("t", 0).log.log_end_offset == 1
        assert not active(node) and path.read_bytes() == right


async def test_an_empty_log_without_a_topic_id_is_no_stray(tmp_path):
    (put(tmp_path / "data-0/t-0") / f"{0:020d}.log").touch()
    async with mini_node(tmp_path, known=topic_records("t", TOPIC_ID)) as node:
        assert replica_of(node).log.topic_id == TOPIC_ID and not active(node)


@pytest.mark.parametrize("doubt", [None, "another topic id", "an offline directory"])
async def test_the_copy_of_an_interrupted_move_is_not_adopted_in_doubt(tmp_path, doubt):
    async with mini_node(tmp_path, log_dirs=2) as node:
        directories = node.directories
        job = directories.begin_create(T0, TOPIC_ID, LogConfig(), 0, directory=directories.online[0], is_future=True)
        job.run()
        directories.loaded(job)
        if doubt == "an offline directory":
            node.replicas.storage_failed(StorageError(str(tmp_path / "data-1"), "a test"))
        topic_id = Uuid(b"o" * 16) if doubt == "another topic id" else TOPIC_ID
        assert (node.replicas.moves.adopt(T0, topic_id, None) is None) == (doubt is not None)


@pytest.mark.parametrize(
    ("elr", "last_known_elr", "is_needed"), [((1,), (), True), ((), (1,), True), ((2,), (1,), False), ((), (), False)]
)
def test_an_eligible_replica_is_not_created_empty(elr, last_known_elr, is_needed):
    registration = SimpleNamespace(isr=(), elr=elr, last_known_elr=last_known_elr)
    assert _is_needed(registration, 1) == is_needed
