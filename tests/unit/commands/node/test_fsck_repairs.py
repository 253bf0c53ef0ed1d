"""Repairs of a node's files other than partitions: the metadata log, its identity, its vote."""

from __future__ import annotations

import tarfile
from collections.abc import Callable, Sequence
from typing import Any, NamedTuple

import pytest

from broker.metadata.bootstrap import BOOTSTRAP_CHECKPOINT
from broker.metadata.raft_log import KafkaMetadataLog, MetadataLogConfig
from fsck.checks.findings import FindingKind
from fsck.metadata_salvage import SalvagedMetadata
from protocol.ids import Uuid
from protocol.records.batch import iter_batches
from raft.quorum_state import FILE_NAME
from raft.voters import ReplicaKey
from storage.checkpoints import (
    CLEAN_SHUTDOWN,
    META_PROPERTIES,
    RECOVERY_POINT_CHECKPOINT,
    REPLICATION_OFFSET_CHECKPOINT,
    MetaProperties,
    decode_meta_properties,
    decode_offsets,
    encode_meta_properties,
    encode_offsets,
)
from storage.directory_names import DirectoryKind, marked_name
from tests.features.upgrades.test_directories import KEPT
from tests.support.memory_files import MemoryFiles, SimulatedCrashError
from tests.support.small_node import CLUSTER_ID, METADATA, directory_id, write_metadata
from tests.unit.commands.node.damaged_nodes import PLAIN_ID, TOPICS, apply_plan, check, planned, sound_node
from tests.unit.fsck.checks.test_directories import copy
from tests.unit.fsck.checks.written import DATA, ORDERS, PLAIN, open_directories, written_cleanly
from tests.unit.fsck.repairs.repaired import records_in, settled
from tests.unit.storage.logs import NOW

FIRST, BEHIND = (f"{METADATA}/{offset:020d}.log" for offset in (0, 6))
SNAPSHOT = f"{METADATA}/00000000000000000006-0000000003.checkpoint"


def put(path: str, position: int, data: bytes) -> Callable[[MemoryFiles], object]:
    def damage(files: MemoryFiles) -> None:
        content = bytearray(files.read_bytes(f"{DATA}/{path}"))
        assert content[position : position + len(data)] != data
        content[position : position + len(data)] = data
        files.write_bytes(f"{DATA}/{path}", content, sync=True)

    return damage


def cut(path: str, batches: int) -> Callable[[MemoryFiles], object]:
    """Leave some batches and a part of the next."""

    def damage(files: MemoryFiles) -> None:
        content = files.read_bytes(f"{DATA}/{path}")
        files.write_bytes(f"{DATA}/{path}", content[: list(iter_batches(content))[batches].position + 20], sync=True)

    return damage


def remove(*paths: str) -> Callable[[MemoryFiles], object]:
    def damage(files: MemoryFiles) -> None:
        for path in paths:
            files.remove(f"{DATA}/{path}")

    return damage


def replace(path: str, data: bytes) -> Callable[[MemoryFiles], object]:
    return lambda files: files.write_bytes(f"{DATA}/{path}", data, sync=True)


class Case(NamedTuple):
    name: str
    has_snapshot: bool
    damage: Callable[[MemoryFiles], object]
    lost: Sequence[str] = ()
    told: str = ""
    """A part of the additional message."""


CASES = [
    Case("the metadata of a topic", False, put(FIRST, 300, b"!"), ["__cluster_metadata-0: offsets 2 to 4"], "orders"),
    Case("a batch of nothing", False, put(FIRST, 450, b"!"), ["__cluster_metadata-0: offset 5"]),
    Case(
        "zeros in the metadata", False, put(FIRST, 182, bytes(204)), ["__cluster_metadata-0: offsets 2 to 4"], "orders"
    ),
    Case("a level of features", False, put(FIRST, 170, b"!"), ["__cluster_metadata-0: offset 1"]),
    Case("the leader", False, put(FIRST, 80, b"!!!"), ["__cluster_metadata-0: offset 0"]),
    Case("the end of the metadata", False, cut(FIRST, 5)),
    Case("an index of the metadata", True, replace(FIRST.replace(".log", ".index"), b"rubbish")),
    Case("the id of the metadata", False, put(f"{METADATA}/partition.metadata", 24, b"rubbish")),
    Case("metadata before a snapshot", True, put(FIRST, 300, b"!")),
    Case("a snapshot with all behind it", True, put(SNAPSHOT, 150, b"!")),
    Case("the end of a snapshot", True, cut(SNAPSHOT, 2)),
    Case("no snapshot, with all behind it", True, remove(SNAPSHOT)),
    Case("metadata behind a snapshot", True, put(BEHIND, 100, b"!"), ["__cluster_metadata-0: offsets 6 to 8"], "plain"),
    Case("no snapshot, and the log begins later", True, remove(SNAPSHOT, FIRST), [], "settings, users and ACLs"),
    Case(
        "a snapshot is all there is",
        True,
        lambda files: (remove(FIRST)(files), put(SNAPSHOT, 250, b"!")(files)),
        [],
        "settings, users and ACLs",
    ),
    Case("the vote", False, replace(f"{METADATA}/{FILE_NAME}", b'{"leaderId":1,')),
    Case("an empty vote", False, replace(f"{METADATA}/{FILE_NAME}", b"")),
    Case("what formatting chose", False, put(BOOTSTRAP_CHECKPOINT, 100, b"rubbish")),
    Case("whose it is", False, remove(META_PROPERTIES), [], "a new one"),
]


@pytest.mark.parametrize("case", CASES, ids=lambda case: case.name.replace(" ", "-"))
def test_damage_is_found_and_repaired(case: Case) -> None:
    files = sound_node(snapshot_behind=1 if case.has_snapshot else None)
    assert check(files) == []
    case.damage(files)
    assert check(files) or "no snapshot, with" in case.name
    plan = planned(files)
    assert not plan.left, plan.left
    assert [str(each) for step in plan.steps for each in step.lost] == list(case.lost)
    assert case.told in " ".join(note for step in plan.steps for note in step.notes)
    apply_plan(files, plan)
    assert check(files) == []
    KafkaMetadataLog.open(files, DATA, MetadataLogConfig(), now_ms=lambda: NOW).close()
    metadata = SalvagedMetadata(files, f"{DATA}/{METADATA}")
    assert not metadata.lost and not metadata.is_beginning_lost
    assert {topic.name: topic.id for topic in metadata.image.topics.by_id.values()} == TOPICS
    assert metadata.image.topics.partition(PLAIN_ID, 0) is not None
    assert metadata.image.features.metadata_version_level
    assert metadata.image.configs.of_topic("orders")["retention.ms"] == "-1"


def damaged_middle() -> MemoryFiles:
    files = sound_node()
    put(FIRST, 300, b"!")(files)
    return files


def test_a_power_cut_at_any_step_loses_nothing_more_of_the_metadata() -> None:
    repaired_files = settled(damaged_middle(), 0)
    begun = repaired_files.steps
    apply_plan(repaired_files, planned(repaired_files))
    for step in range(1, repaired_files.steps - begun + 1, 3):
        files = settled(damaged_middle(), step)
        files.crash_at_step = files.steps + step
        with pytest.raises(SimulatedCrashError):
            apply_plan(files, planned(files))
        files.power_cut()
        apply_plan(files, planned(files), name="fsck-2.tar")
        assert check(files) == [], step
        metadata = SalvagedMetadata(files, f"{DATA}/{METADATA}")
        assert {topic.name: topic.id for topic in metadata.image.topics.by_id.values()} == TOPICS, step


def test_a_quorum_is_not_made_to_forget() -> None:
    files = sound_node(voters=(1, 2, 3))
    put(FIRST, 300, b"!")(files)
    (left,) = planned(files).left
    assert left.path == f"{DATA}/{METADATA}" and "replace this controller" in left.remedy
    files = sound_node(voters=(1, 2, 3))
    replace(f"{METADATA}/{FILE_NAME}", b"")(files)
    (left,) = planned(files).left
    assert "the record of its vote" in left.problem


def test_a_broker_fetches_the_metadata_again() -> None:
    files = sound_node(voters=(2, 3, 4))
    put(FIRST, 300, b"!")(files)
    plan = planned(files)
    assert not plan.left and not any(step.lost for step in plan.steps)
    apply_plan(files, plan)
    assert files.list_dir(f"{DATA}/{METADATA}") == []


def released() -> MemoryFiles:
    """The metadata of a node that was formatted for a quorum which may change."""
    files = MemoryFiles()
    with tarfile.open(KEPT[0].with_name("95ba3d5.tar.xz")) as kept:
        for member in kept:
            _, _, name = member.name.partition("clean/")
            if member.isfile() and name.startswith((METADATA, META_PROPERTIES)):
                content = kept.extractfile(member)
                assert content is not None
                files.make_dirs(f"{DATA}/{name}".rpartition("/")[0])
                files.write_bytes(f"{DATA}/{name}", content.read())
    return files


def test_the_only_controller_still_votes_where_its_voters_are_lost() -> None:
    files = released()
    for name in files.list_dir(f"{DATA}/{METADATA}"):
        if name.endswith(".checkpoint"):
            files.remove(f"{DATA}/{METADATA}/{name}")
    put(FIRST, 80, b"!!!")(files)
    assert SalvagedMetadata(files, f"{DATA}/{METADATA}").voters is None
    plan = planned(files)
    assert not plan.left
    apply_plan(files, plan)
    assert check(files) == []
    voters = SalvagedMetadata(files, f"{DATA}/{METADATA}").voters
    assert voters is not None
    identity = decode_meta_properties(files.read_bytes(f"{DATA}/{META_PROPERTIES}"))
    assert voters.keys == [ReplicaKey(1, identity.directory_id)]


# the folder of a partition


def lose_folder(files: MemoryFiles, *, is_clean: bool) -> None:
    files.remove_tree(f"{DATA}/plain-0")
    if not is_clean:
        files.remove(f"{DATA}/{CLEAN_SHUTDOWN}")


@pytest.mark.parametrize("is_clean", [True, False])
def test_a_folder_that_is_gone_is_missed_and_made_anew_behind_its_records(is_clean: bool) -> None:
    files = sound_node()
    end = decode_offsets(files.read_bytes(f"{DATA}/{RECOVERY_POINT_CHECKPOINT}"))[PLAIN]
    lose_folder(files, is_clean=is_clean)
    (found,) = check(files)
    assert found.kind is FindingKind.DAMAGE and "the folder of plain-0 is missing" in found.problem
    made = planned(files)
    assert not made.left
    assert [str(lost) for step in made.steps for lost in step.lost] == [f"plain-0: offsets 0 to {end - 1}"]
    apply_plan(files, made)
    assert check(files) == []
    log = open_directories(files).logs[PLAIN]
    assert (log.log_end_offset, log.topic_id) == (end, PLAIN_ID), "no offset is given twice"


def test_a_folder_that_may_be_gone_rightly_is_not_missed_after_a_crash() -> None:
    copied_by_others = sound_node(replicas=[1, 2])
    lose_folder(copied_by_others, is_clean=False)
    assert check(copied_by_others) == []
    deleted = written_cleanly()
    write_metadata(deleted, DATA, {"orders": TOPICS["orders"]}, lambda: NOW)
    lose_folder(deleted, is_clean=False)
    assert check(deleted) == []
    moved = two_directories()
    offsets = encode_offsets({ORDERS: 1, PLAIN: 1})
    moved.write_bytes(f"{DATA}/{RECOVERY_POINT_CHECKPOINT}", offsets)
    moved.remove(f"{DATA}/{CLEAN_SHUTDOWN}")
    assert check(moved, DATA, OTHER) == []


# several log directories

OTHER = "/other"


def two_directories() -> MemoryFiles:
    files = sound_node(others=[OTHER])
    copy(files, f"{DATA}/plain-0", f"{OTHER}/plain-0")
    files.remove_tree(f"{DATA}/plain-0")
    for name in (RECOVERY_POINT_CHECKPOINT, REPLICATION_OFFSET_CHECKPOINT):
        offsets = decode_offsets(files.read_bytes(f"{DATA}/{name}")) if files.exists(f"{DATA}/{name}") else {}
        for path, topic in ((DATA, "orders"), (OTHER, "plain")):
            kept = {each: offset for each, offset in offsets.items() if each.topic == topic}
            files.write_bytes(f"{path}/{name}", encode_offsets(kept))
    files.write_bytes(f"{OTHER}/{CLEAN_SHUTDOWN}", files.read_bytes(f"{DATA}/{CLEAN_SHUTDOWN}"))
    identify(OTHER)(files)
    return files


def identify(path: str, **changes: Any) -> Callable[[MemoryFiles], object]:
    properties = MetaProperties(CLUSTER_ID, 1, directory_id(path))._replace(**changes)
    return lambda files: files.write_bytes(f"{path}/{META_PROPERTIES}", encode_meta_properties(properties))


def put_copy(name: str, *, is_damaged: bool = False) -> Callable[[MemoryFiles], object]:
    def damage(files: MemoryFiles) -> None:
        copy(files, f"{DATA}/orders-0", f"{OTHER}/{name}")
        if is_damaged:
            files.write_bytes(f"{OTHER}/{name}/{0:020d}.log", b"rubbish" * 20)

    return damage


FUTURE = marked_name(ORDERS, DirectoryKind.FUTURE, Uuid(bytes(16)))


@pytest.mark.parametrize(
    "damage",
    [
        identify(OTHER, cluster_id="other"),
        identify(OTHER, node_id=7),
        identify(DATA, node_id=7),
        identify(OTHER, directory_id=directory_id(DATA)),
        lambda files: files.remove(f"{OTHER}/{META_PROPERTIES}"),
        lambda files: files.remove(f"{DATA}/{META_PROPERTIES}"),
        lambda files: files.write_bytes(f"{OTHER}/{META_PROPERTIES}", b""),
        lambda files: files.write_bytes(f"{OTHER}/{META_PROPERTIES}", b"version=1\nnode.id=1\ndirectory.id=AA"),
        put_copy("orders-0"),
        put_copy(FUTURE, is_damaged=True),
    ],
    ids=[
        "another-cluster",
        "another-node",
        "another-node-beside-the-metadata",
        "the-same-id",
        "no-identity",
        "no-identity-beside-the-metadata",
        "an-empty-identity",
        "half-an-identity",
        "a-log-twice",
        "a-damaged-copy-on-its-way",
    ],
)
def test_directories_that_do_not_fit_together(damage: Callable[[MemoryFiles], object]) -> None:
    files = two_directories()
    assert check(files, DATA, OTHER) == []
    whole = records_in(files, DATA, OTHER)
    files = two_directories()
    damage(files)
    assert check(files, DATA, OTHER)
    plan = planned(files, DATA, OTHER)
    assert not plan.left
    apply_plan(files, plan, DATA, OTHER)
    assert check(files, DATA, OTHER) == []
    assert records_in(files, DATA, OTHER) == whole
    for path in (DATA, OTHER):
        found = decode_meta_properties(files.read_bytes(f"{path}/{META_PROPERTIES}"))
        assert (found.cluster_id, found.node_id) == (CLUSTER_ID, 1)


def test_a_directory_of_another_node_is_left_alone() -> None:
    files = two_directories()
    identify(OTHER, node_id=7, directory_id=Uuid(b"o" * 16))(files)
    plan = planned(files, DATA, OTHER)
    assert not plan.steps
    assert "belongs to node 7" in plan.left[0].problem and "out of log.dirs" in plan.left[0].remedy


def test_a_tiered_topic_whose_metadata_is_lost_stays_tiered() -> None:
    files = sound_node()
    for name in files.list_dir(f"{DATA}/{ORDERS}"):
        if name.startswith("0" * 20):
            files.remove(f"{DATA}/{ORDERS}/{name}")
    files.write_bytes(f"{DATA}/log-start-offset-checkpoint", b"0\n1\norders 0 0\n")
    put(FIRST, 300, b"!")(files)
    apply_plan(files, planned(files))
    configs = SalvagedMetadata(files, f"{DATA}/{METADATA}").image.configs
    assert configs.of_topic("orders")["remote.storage.enable"] == "true"
    assert "remote.storage.enable" not in configs.of_topic("plain")
