"""Repairs in memory, as `barnabas fsck --repair` does them, and the records that a node finds afterwards."""

from __future__ import annotations

import itertools
from collections.abc import Sequence
from functools import cache

from fsck.checks.directory import check_directories
from fsck.checks.findings import Finding, Findings
from fsck.repairs.archive import Archive
from fsck.repairs.directory import ClusterInfo, Plan, plan_repair, run_repair
from fsck.repairs.steps import LostRecords
from protocol.ids import TopicPartition, Uuid
from protocol.records.batch import iter_batches
from tests.support.memory_files import MemoryFiles
from tests.unit.fsck.checks.written import DATA, killed, no_metadata_log, open_directories, written_cleanly
from tests.unit.storage.logs import NOW

Records = dict[TopicPartition, dict[int, bytes | None]]


def plan(
    files: MemoryFiles, *paths: str, cluster: ClusterInfo | None = None, is_only_replica: bool = False
) -> tuple[Plan, list[Finding]]:
    found: list[Finding] = []
    reports = check_directories(files, paths or (DATA,), Findings(found.append), check_metadata_log=no_metadata_log)
    ids = itertools.count(100)
    made = plan_repair(
        files,
        reports,
        found,
        cluster,
        new_uuid=lambda: Uuid(next(ids).to_bytes(16, "big")),
        now_ms=NOW,
        is_only_replica=is_only_replica,
    )
    return made, found


def repair(files: MemoryFiles, *paths: str, name: str = "fsck-1.tar", cluster: ClusterInfo | None = None) -> list[str]:
    """Returns the losses."""
    made, _ = plan(files, *paths, cluster=cluster)
    assert not made.left, made.left
    archives = {path: Archive(files, path, name) for path in paths or (DATA,)}
    failed = run_repair(files, made.steps, archives)
    assert not failed, failed
    return [str(each) for each in lost_by(made)]


def stopped() -> MemoryFiles:
    """Returns a directory as a clean stop leaves it."""
    return settled(_written(is_clean=True), 0)


def crashed() -> MemoryFiles:
    """Returns the same after a crash, with two segments that were synced."""
    return settled(_written(is_clean=False), 0)


@cache
def _written(*, is_clean: bool) -> MemoryFiles:
    return written_cleanly() if is_clean else killed(recovery_segment=2)


def settled(files: MemoryFiles, seed: int) -> MemoryFiles:
    """Returns a disk with the same files, all of which survive a power cut."""
    copied = MemoryFiles(seed=seed)

    def copy(path: str) -> None:
        copied.make_dirs(path)
        for name in files.list_dir(path):
            if files.is_dir(f"{path}/{name}"):
                copy(f"{path}/{name}")
            else:
                copied.write_bytes(f"{path}/{name}", files.read_bytes(f"{path}/{name}"), sync=True)
        copied.sync_dir(path)

    copy("/")
    return copied


def lost_by(made: Plan) -> Sequence[LostRecords]:
    return [each for step in made.steps for each in step.lost]


def records_in(files: MemoryFiles, *paths: str) -> Records:
    """All that a node serves of the directories, which it has open in between."""
    made = open_directories(files, *paths)
    found: Records = {}
    for name, log in made.logs.items():
        found[name] = {
            record.offset: record.value
            for segment in log.segments
            for batch in iter_batches(files.read_bytes(segment.path()))
            if not batch.is_control
            for record in batch.records()
        }
    assert not made.corrupt, made.corrupt
    made.close(NOW)
    return found
