"""The check of a metadata log: one damage at a time."""

from __future__ import annotations

from collections.abc import Callable

import pytest

from broker.metadata.bootstrap import BOOTSTRAP_CHECKPOINT, default_bootstrap, encode_bootstrap
from broker.metadata.raft_log import DIRECTORY_NAME, KafkaMetadataLog, MetadataLogConfig
from fsck.checks.directory import MetadataReport, check_directories
from fsck.checks.findings import Finding, FindingKind, Findings
from fsck.metadata_check import check_metadata_log
from protocol.ids import OffsetAndEpoch, TopicPartition, Uuid
from protocol.metadata.topics import RemoveTopicRecord, TopicRecord
from protocol.records.batch import iter_batches
from protocol.records.builder import build_batch
from protocol.records.record import Record
from protocol.schema import Message
from raft.quorum_state import FILE_NAME, ElectionState, QuorumStateFile
from raft.records import data_batch
from raft.snapshots import MembershipAt, SnapshotWriter
from storage.checkpoints import (
    LEADER_EPOCH_CHECKPOINT,
    PARTITION_METADATA,
    EpochEntry,
    encode_leader_epochs,
    encode_partition_metadata,
)
from storage.log_config import LogConfig
from tests.support.memory_files import MemoryFiles
from tests.unit.fsck.checks.written import format_directory, open_directories
from tests.unit.storage.logs import NOW, append

DATA = "/data"
DIRECTORY = f"{DATA}/{DIRECTORY_NAME}"
LOG, AFTER_SNAPSHOT = (f"{DIRECTORY}/{offset:020d}.log" for offset in (0, 4))
FIRST_SEGMENT = [LOG, *(LOG.replace(".log", suffix) for suffix in (".index", ".timeindex"))]
SNAPSHOT = f"{DIRECTORY}/00000000000000000004-0000000001.checkpoint"
EPOCH = 1
KEPT, GONE, NEW = Uuid(b"k" * 16), Uuid(b"g" * 16), Uuid(b"n" * 16)


def written() -> MemoryFiles:
    """Four records, a snapshot of them, and three behind it."""
    files = MemoryFiles()
    format_directory(files, DATA)
    files.write_bytes(f"{DATA}/{BOOTSTRAP_CHECKPOINT}", encode_bootstrap(default_bootstrap(), NOW))
    log = KafkaMetadataLog.open(files, DATA, MetadataLogConfig(), now_ms=lambda: NOW)
    topics: list[Message] = [TopicRecord(name="kept", topic_id=KEPT), TopicRecord(name="gone", topic_id=GONE)]
    for record in topics * 2:
        log.append_as_leader(data_batch([(record, 0)], log.end_offset, EPOCH, NOW), EPOCH)
    raw = log.create_snapshot(OffsetAndEpoch(log.end_offset, EPOCH))
    writer = SnapshotWriter(raw, NOW, NOW, MembershipAt(0, None))
    writer.append([(record, 0) for record in topics])
    writer.finish()
    raw.freeze()
    log.begin_sync()()
    log.end_sync()
    log.add_snapshot(raw.snapshot_id)
    for record in (TopicRecord(name="new", topic_id=NEW), RemoveTopicRecord(topic_id=GONE), topics[0]):
        log.append_as_leader(data_batch([(record, 0)], log.end_offset, EPOCH, NOW), EPOCH)
    QuorumStateFile(files, f"{DIRECTORY}/{FILE_NAME}").write(ElectionState(EPOCH, leader_id=1), 1)
    files.kill()
    return files


def check(files: MemoryFiles) -> tuple[MetadataReport, list[Finding]]:
    found: list[Finding] = []
    return check_metadata_log(files, DIRECTORY, Findings(found.append)), found


def test_a_healthy_log_yields_its_topics() -> None:
    files = written()
    report, found = check(files)
    assert found == []
    assert report.topics == {"kept": KEPT, "new": NEW}
    assert report.size == files.file_size(LOG) + files.file_size(AFTER_SNAPSHOT) > 0


def test_epochs_from_before_the_oldest_snapshot_are_not_missed() -> None:
    files = written()
    files.write_bytes(f"{DIRECTORY}/{LEADER_EPOCH_CHECKPOINT}", encode_leader_epochs([EpochEntry(EPOCH, 4)]))
    assert check(files)[1] == []


def change(path: str, how: Callable[[bytes], bytes]) -> Callable[[MemoryFiles], None]:
    return lambda files: files.write_bytes(path, how(files.read_bytes(path)))


def remove(*paths: str) -> Callable[[MemoryFiles], None]:
    def damage(files: MemoryFiles) -> None:
        for path in paths:
            files.remove(path)

    return damage


def of_a_newer_release(data: bytes) -> bytes:
    record = Record(7, NOW, None, b"\x01\x63\x00", [])
    return data + build_batch([record], base_offset=7, partition_leader_epoch=EPOCH)


def without_last_batch(data: bytes) -> bytes:
    *_, last = iter_batches(data)
    return data[: last.position]


@pytest.mark.parametrize(
    ("damage", "kind", "path", "told"),
    [
        (change(LOG, lambda data: data[:-1] + b"!"), FindingKind.DAMAGE, LOG, "checksum"),
        (change(AFTER_SNAPSHOT, lambda data: data[:-1]), FindingKind.REPAIR, AFTER_SNAPSHOT, "cuts off"),
        (
            change(AFTER_SNAPSHOT, lambda data: data[:80] + b"!" + data[81:]),
            FindingKind.DAMAGE,
            AFTER_SNAPSHOT,
            "checksum",
        ),
        (
            change(SNAPSHOT, lambda data: data[:150] + b"!" + data[151:]),
            FindingKind.DAMAGE,
            SNAPSHOT,
            "is damaged at byte",
        ),
        (change(SNAPSHOT, without_last_batch), FindingKind.DAMAGE, SNAPSHOT, "is truncated"),
        (
            change(AFTER_SNAPSHOT, of_a_newer_release),
            FindingKind.DAMAGE,
            AFTER_SNAPSHOT,
            "no metadata record with key 99",
        ),
        (remove(SNAPSHOT, *FIRST_SEGMENT), FindingKind.DAMAGE, DIRECTORY, "no snapshot has the records before"),
        (
            change(f"{DIRECTORY}/{FILE_NAME}", lambda data: data[:9]),
            FindingKind.DAMAGE,
            f"{DIRECTORY}/{FILE_NAME}",
            "JSON",
        ),
        (
            lambda files: QuorumStateFile(files, f"{DIRECTORY}/{FILE_NAME}").write(ElectionState(EPOCH - 1), 1),
            FindingKind.REPAIR,
            f"{DIRECTORY}/{FILE_NAME}",
            "it is of epoch 0, and the log of epoch 1",
        ),
        (
            lambda files: files.write_bytes(f"{DIRECTORY}/{PARTITION_METADATA}", encode_partition_metadata(KEPT)),
            FindingKind.DAMAGE,
            f"{DIRECTORY}/{PARTITION_METADATA}",
            "the id of another topic",
        ),
        (
            change(f"{DATA}/{BOOTSTRAP_CHECKPOINT}", lambda data: data[:-1]),
            FindingKind.DAMAGE,
            f"{DATA}/{BOOTSTRAP_CHECKPOINT}",
            "incomplete batch",
        ),
        (
            lambda files: files.write_bytes(f"{SNAPSHOT}.part", b""),
            FindingKind.NOTE,
            DIRECTORY,
            "1 snapshots that were being written",
        ),
    ],
)
def test_damage_is_found_with_its_kind_and_path(
    damage: Callable[[MemoryFiles], None], kind: FindingKind, path: str, told: str
) -> None:
    files = written()
    damage(files)
    _, found = check(files)
    assert [(each.kind, each.path) for each in found] == [(kind, path)]
    assert told in found[0].problem


def test_a_log_from_another_cluster_is_noticed() -> None:
    files = written()
    made = open_directories(files, DATA)
    for name, topic_id in (("kept", KEPT), ("gone", GONE)):
        append(made.create(TopicPartition(name, 0), topic_id, LogConfig(), NOW))
    append(made.create(TopicPartition("kept", 1), GONE, LogConfig(), NOW))
    made.close(NOW)
    found: list[Finding] = []
    check_directories(files, [DATA], Findings(found.append), check_metadata_log=check_metadata_log)
    assert [(each.kind, each.path) for each in found] == [
        (FindingKind.NOTE, f"{DATA}/{name}") for name in ("gone-0", "kept-1")
    ]
    assert "no such topic" in found[0].problem and "another topic of this name" in found[1].problem
