"""A whole node in memory, with a metadata log that knows its two topics, to be damaged and repaired."""

from __future__ import annotations

import itertools

from commands.fsck.node_plan import plan_node
from fsck.checks.directory import check_directories
from fsck.checks.findings import Finding, FindingKind, Findings
from fsck.metadata_check import check_metadata_log
from fsck.repairs.archive import Archive
from fsck.repairs.directory import Plan, run_repair
from protocol.ids import Uuid
from storage.checkpoints import encode_partition_metadata
from tests.support.memory_files import MemoryFiles
from tests.support.small_node import write_metadata
from tests.unit.fsck.checks.written import DATA, TOPIC, written_cleanly
from tests.unit.storage.logs import NOW

PLAIN_ID = Uuid(bytes(range(100, 116)))
TOPICS = {"orders": TOPIC, "plain": PLAIN_ID}


def sound_node(**options: object) -> MemoryFiles:
    files = written_cleanly()
    files.write_bytes(f"{DATA}/plain-0/partition.metadata", encode_partition_metadata(PLAIN_ID), sync=True)
    write_metadata(files, DATA, TOPICS, lambda: NOW, **options)  # type: ignore[arg-type]
    return files


def check(files: MemoryFiles, *paths: str) -> list[Finding]:
    found: list[Finding] = []
    check_directories(files, paths or (DATA,), Findings(found.append), check_metadata_log=check_metadata_log)
    return [each for each in found if each.kind is not FindingKind.NOTE]


def planned(files: MemoryFiles, *paths: str, is_only_replica: bool = False) -> Plan:
    found: list[Finding] = []
    reports = check_directories(files, paths or (DATA,), Findings(found.append), check_metadata_log=check_metadata_log)
    ids = itertools.count(1000)
    return plan_node(
        files,
        reports,
        found,
        new_uuid=lambda: Uuid(next(ids).to_bytes(16, "big")),
        now_ms=NOW,
        is_only_replica=is_only_replica,
    )


def apply_plan(files: MemoryFiles, plan: Plan, *paths: str, name: str = "fsck-1.tar") -> None:
    archives = {path: Archive(files, path, name) for path in paths or (DATA,)}
    failed = run_repair(files, plan.steps, archives)
    assert not failed, failed
