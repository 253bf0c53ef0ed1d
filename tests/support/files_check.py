"""Checks the files of a stopped node, as `barnabas fsck` does."""

from __future__ import annotations

from collections.abc import Sequence
from pathlib import Path

from fsck.checks.directory import check_directories
from fsck.checks.disk_reader import DiskReader
from fsck.checks.findings import Finding, FindingKind, Findings
from fsck.metadata_check import check_metadata_log
from storage.files import ReadableFiles


def findings_in(files: ReadableFiles, paths: Sequence[str]) -> list[Finding]:
    """Returns the findings for the log directories of one node."""
    found: list[Finding] = []
    check_directories(files, paths, Findings(found.append), check_metadata_log=check_metadata_log)
    return found


def damage_in(files: ReadableFiles, paths: Sequence[str]) -> list[Finding]:
    return [each for each in findings_in(files, paths) if each.kind is FindingKind.DAMAGE]


def assert_sound(*paths: Path) -> None:
    """Assert that there is no damage on the disk of the host."""
    damage = damage_in(DiskReader(), [str(path) for path in paths])
    assert not damage, damage
