"""A node takes over an old broker's directories, with an interruption at every possible point."""

from __future__ import annotations

import pytest

from broker.environment.errors import StartupError
from broker.node.takeover import take_over
from config.node_config import NodeConfig
from protocol.ids import OffsetAndEpoch, Uuid, uuid_to_string
from protocol.metadata.topics import TopicRecord
from raft.snapshots import MembershipAt, SnapshotWriter, file_name
from storage.identity import is_returnable, keep_for_good, read_meta_properties
from tests.support.memory_files import MemoryFiles, SimulatedCrashError

CLUSTER = "4L6g3nShT-eMCtK--X86sw"
TOPIC_ID = Uuid(bytes(range(16)))
OTHER_ID = Uuid(bytes(range(1, 17)))
NEW_ID = Uuid(bytes(range(2, 18)))
OLD = b"#\n#Thu Mar 07 10:11:12 UTC 2024\nversion=0\nbroker.id=1\n"
SNAPSHOT = OffsetAndEpoch(7, 4)
SOURCE = f"/new/{file_name(SNAPSHOT)}"


class _Content:
    def __init__(self, snapshot_id: OffsetAndEpoch) -> None:
        self.snapshot_id = snapshot_id
        self.data = b""

    size = property(lambda self: len(self.data))

    def append(self, data: bytes | bytearray | memoryview) -> None:
        self.data += data

    def freeze(self) -> None:
        raise AssertionError

    close = freeze


def snapshot(snapshot_id: OffsetAndEpoch) -> bytes:
    content = _Content(snapshot_id)
    writer = SnapshotWriter(content, 0, 0, MembershipAt(0, None))
    writer.append([(TopicRecord(name="orders", topic_id=TOPIC_ID), 0)])
    writer.finish()
    return content.data


def config(source: str = SOURCE, **settings: str) -> NodeConfig:
    return NodeConfig(
        {
            "process.roles": "broker,controller",
            "node.id": "1",
            "controller.quorum.voters": "1@localhost:9093",
            "controller.listener.names": "CONTROLLER",
            "listeners": "PLAINTEXT://:9092,CONTROLLER://:9093",
            "log.dirs": "/a,/b",
            "barnabas.migrated.cluster": CLUSTER,
            "barnabas.migrated.metadata": source,
            **{name.replace("_", "."): value for name, value in settings.items()},
        }
    )


def disk() -> MemoryFiles:
    files = MemoryFiles(seed=1)
    for directory in ("/a/orders-0", "/b/orders-1", "/b/known-0", "/new"):
        files.make_dirs(directory)
    for directory in ("/a", "/b"):
        files.write_bytes(f"{directory}/meta.properties", OLD, sync=True)
    metadata = f"version: 0\ntopic_id: {uuid_to_string(OTHER_ID)}".encode()
    files.write_bytes("/b/known-0/partition.metadata", metadata, sync=True)
    files.write_bytes(SOURCE, snapshot(SNAPSHOT), sync=True)
    for directory in ("/", "/a", "/b", "/b/known-0", "/new"):
        files.sync_dir(directory)
    return files


def start(config: NodeConfig, files: MemoryFiles) -> None:
    take_over(config, files, lambda: NEW_ID)


def assert_taken_over(files: MemoryFiles) -> None:
    ids = set()
    for directory in ("/a", "/b"):
        assert files.read_bytes(f"{directory}/meta.properties") == OLD
        found = read_meta_properties(files, directory)
        assert found is not None and (found.cluster_id, found.node_id, found.version) == (CLUSTER, 1, 1)
        ids.add(found.directory_id)
    assert len(ids) == 2 and None not in ids
    for log in ("/a/orders-0", "/b/orders-1"):
        assert uuid_to_string(TOPIC_ID).encode() in files.read_bytes(f"{log}/partition.metadata")
    assert uuid_to_string(OTHER_ID).encode() in files.read_bytes("/b/known-0/partition.metadata")
    assert files.read_bytes(f"/a/__cluster_metadata-0/{file_name(SNAPSHOT)}") == snapshot(SNAPSHOT)
    assert not files.exists("/b/__cluster_metadata-0")


def test_directories_are_ready_for_the_node_and_for_the_old_broker() -> None:
    files = disk()
    start(config(), files)
    assert_taken_over(files)
    files.lock("/a/.lock").release()
    files.remove(SOURCE)
    steps = files.steps
    start(config(), files)
    assert files.steps == steps, "only the first start has something to do"


def test_a_foreign_folder_with_the_name_of_a_partition_gets_no_topic_id() -> None:
    files, folder = disk(), f"{config().log_dirs[0]}/orders-2024"
    files.make_dirs(folder)
    files.write_bytes(f"{folder}/sales.csv", b"mine")
    start(config(), files)
    assert files.list_dir(folder) == ["sales.csv"]


def test_steps_lost_in_a_power_cut_are_repeated() -> None:
    undisturbed = disk()
    before = undisturbed.steps
    start(config(), undisturbed)
    for step in range(1, undisturbed.steps - before + 1):
        files = disk()
        files.crash_at_step = files.steps + step
        with pytest.raises(SimulatedCrashError):
            start(config(), files)
        files.power_cut()
        start(config(), files)
        assert_taken_over(files)


def test_after_a_rollback_the_next_migration_starts_over() -> None:
    files = disk()
    start(config(), files)
    files.write_bytes("/a/__cluster_metadata-0/00000000000000000099-0000000009.checkpoint", b"of the first time")
    later = OffsetAndEpoch(5, 30)
    files.write_bytes(f"/new/{file_name(later)}", snapshot(later))
    start(config(f"/new/{file_name(later)}"), files)
    assert files.list_dir("/a/__cluster_metadata-0") == [file_name(later), "quorum-state"]
    with pytest.raises(StartupError, match="earlier migration"):
        start(config(), files)


def test_a_regenerated_plan_does_not_discard_later_quorum_decisions() -> None:
    files = disk()
    start(config(), files)
    files.write_bytes("/a/__cluster_metadata-0/00000000000000000099-0000000009.checkpoint", b"since then")
    again = SNAPSHOT._replace(offset=SNAPSHOT.offset + 1)
    files.write_bytes(f"/new/{file_name(again)}", snapshot(again))
    steps = files.steps
    with pytest.raises(StartupError, match="take the file that the node had before"):
        start(config(f"/new/{file_name(again)}"), files)
    assert files.steps == steps
    start(config(), files)
    files.remove("/a/migrated-metadata")
    start(config(f"/new/{file_name(again)}"), files)
    assert files.list_dir("/a/__cluster_metadata-0") == [file_name(again), "quorum-state"]


def test_others_directories_are_refused() -> None:
    for line, reason in {
        "broker.id=2": "belongs to broker 2",
        "broker.id=1\ncluster.id=other": "belongs to cluster other",
        f"version=1\nnode.id=1\ncluster.id={CLUSTER}": "already belongs to a KRaft node",
    }.items():
        files = disk()
        files.write_bytes("/b/meta.properties", line.encode())
        steps = files.steps
        with pytest.raises(StartupError, match=reason):
            start(config(), files)
        assert files.steps - steps <= 4, "locks alone"
    files = disk()
    files.lock("/b/.lock")
    with pytest.raises(StartupError, match="/b is in use"):
        start(config(), files)
    files = disk()
    files.remove(SOURCE)
    with pytest.raises(StartupError, match="copy it from the folder"):
        start(config(), files)


def test_an_identity_that_stays_takes_the_old_ones_place() -> None:
    files = disk()
    start(config(), files)
    taken = read_meta_properties(files, "/a")
    before = files.steps
    trial = disk()
    start(config(), trial)
    keep_for_good(trial, "/a")
    for step in range(1, trial.steps - before + 1):
        files = disk()
        start(config(), files)
        files.crash_at_step = files.steps + step
        with pytest.raises(SimulatedCrashError):
            keep_for_good(files, "/a")
        files.power_cut()
        assert read_meta_properties(files, "/a") == taken
        if is_returnable(files, "/a"):
            keep_for_good(files, "/a")
        assert read_meta_properties(files, "/a") == taken
        assert b"version=1" in files.read_bytes("/a/meta.properties")
        assert files.read_bytes("/a/meta.properties.zookeeper") == OLD


def test_a_new_directory_is_not_taken_for_one_that_has_replicas() -> None:
    files = disk()
    files.remove_tree("/b")
    start(config(), files)
    found = read_meta_properties(files, "/b")
    assert found is not None and found.directory_id == NEW_ID
    start(config(), files)
    assert read_meta_properties(files, "/b") == found


def test_a_node_that_has_lost_its_disk_does_not_begin_anew() -> None:
    files = disk()
    start(config(), files)
    files.remove_tree("/a")
    with pytest.raises(StartupError, match="/a has lost the metadata log"):
        start(config(), files)
    files.remove_tree("/b")
    with pytest.raises(StartupError, match="no data of broker 1"):
        start(config(), files)
