"""A log directory in memory, as a node leaves it, for tests that damage it and check the findings."""

from __future__ import annotations

import itertools
from collections.abc import Callable
from typing import NamedTuple

from fsck.checks.directory import MetadataReport, check_directories
from fsck.checks.findings import Finding, FindingKind, Findings
from protocol.ids import TopicPartition, Uuid
from protocol.records.batch import RecordBatch, iter_batches
from storage.checkpoints import META_PROPERTIES, MetaProperties, encode_meta_properties
from storage.directory import LogDirectories
from storage.files import ReadableFiles
from storage.log import Log
from storage.log_config import LogConfig
from tests.support.memory_files import MemoryFiles
from tests.unit.storage.logs import NOW, append, append_marker, batch

DATA = "/data"
ORDERS, PLAIN = TopicPartition("orders", 0), TopicPartition("plain", 0)
TOPIC = Uuid(bytes(range(16)))
CONFIG = LogConfig(segment_bytes=1500, index_interval_bytes=150, transaction_verification_enabled=False)
PRODUCERS = 3
ABORTED_ROUND, OPEN_ROUND = 3, 11
ROUNDS = 12


def open_directories(files: MemoryFiles, *paths: str) -> LogDirectories:
    counter = itertools.count(1)
    made = LogDirectories(files, paths or (DATA,), new_uuid=lambda: Uuid(next(counter).to_bytes(16, "big")))
    made.open()
    made.load(lambda topic: CONFIG, NOW)
    return made


def format_directory(files: MemoryFiles, path: str = DATA, node_id: int = 1) -> None:
    files.make_dirs(path)
    properties = MetaProperties("cluster", node_id, Uuid(path.encode().ljust(16, b"x")))
    files.write_bytes(f"{path}/{META_PROPERTIES}", encode_meta_properties(properties), sync=True)


def fill(log: Log) -> None:
    """Several segments with idempotent producers, and transactions of which one is aborted and one stays open."""
    for number in range(ROUNDS):
        epoch = number // 5
        for producer_id in range(PRODUCERS):
            data = batch(2, producer_id=producer_id, sequence=2 * number, timestamp=NOW + 10 * number)
            append(log, data, leader_epoch=epoch)
        data = batch(2, producer_id=9, sequence=2 * number, timestamp=NOW, is_transactional=True)
        append(log, data, leader_epoch=epoch)
        if number != OPEN_ROUND:
            append_marker(log, 9, commit=number != ABORTED_ROUND, leader_epoch=epoch)


def write(files: MemoryFiles | None = None) -> tuple[MemoryFiles, LogDirectories]:
    """A directory with two logs, whose node still runs."""
    files = MemoryFiles() if files is None else files
    format_directory(files)
    made = open_directories(files)
    fill(made.create(ORDERS, TOPIC, CONFIG, NOW))
    plain = made.create(PLAIN, TOPIC, CONFIG, NOW)
    for _ in range(4):
        append(plain, batch(3, compression=3))
    return files, made


def written_cleanly() -> MemoryFiles:
    files, made = write()
    made.close(NOW)
    return files


def killed(recovery_segment: int | None = None) -> MemoryFiles:
    """The node has flushed its larger log up to the beginning of a segment, or nothing at all, and was killed."""
    files, made = write()
    if recovery_segment is not None:
        log = made.logs[ORDERS]
        log.flush(NOW, log.segments[recovery_segment].base_offset)
        made.note(log)
        job = made.begin_checkpoint(made.directories[DATA])
        assert job is not None
        job.run()
    files.kill()
    return files


class ExpectedFinding(NamedTuple):
    """The part of a finding that a test expects."""

    kind: FindingKind
    path: str
    position: int | None = None
    offset: int | None = None


def no_metadata_log(files: ReadableFiles, directory: str, findings: Findings) -> MetadataReport:
    raise AssertionError(directory)


def findings_in(files: ReadableFiles, *paths: str) -> list[Finding]:
    found: list[Finding] = []
    check_directories(files, paths or (DATA,), Findings(found.append), check_metadata_log=no_metadata_log)
    return [each for each in found if "there is no __cluster_metadata-0" not in each.problem]


def found_in(files: ReadableFiles, *paths: str) -> list[ExpectedFinding]:
    return [
        ExpectedFinding(each.kind, each.path.removeprefix(f"{DATA}/"), each.position, each.offset)
        for each in findings_in(files, *paths)
    ]


def segments_of(files: ReadableFiles, log: str = "orders-0") -> list[str]:
    return [f"{log}/{name}" for name in files.list_dir(f"{DATA}/{log}") if name.endswith(".log")]


def batches_of(files: ReadableFiles, segment: str) -> list[RecordBatch]:
    return list(iter_batches(files.read_bytes(f"{DATA}/{segment}")))


def change(files: MemoryFiles, path: str, how: Callable[[bytearray], object]) -> None:
    """Change the bytes of a file in place."""
    data = bytearray(files.read_bytes(f"{DATA}/{path}"))
    how(data)
    files.write_bytes(f"{DATA}/{path}", data, sync=True)
