"""Reports a log directory's journal. The other checks then see the segments as they will be after its replay."""

from __future__ import annotations

import shlex
from collections.abc import Sequence

from fsck.checks.findings import FindingKind, Findings
from storage.failures import explain
from storage.files import ReadableFiles
from storage.journal.folder import folder_path
from storage.journal.guard import COMMAND
from storage.journal.preview import JournalPreview, as_replayed, preview_journal


def check_journals(files: ReadableFiles, paths: Sequence[str], findings: Findings) -> ReadableFiles:
    """Checks the journals of these log directories, and returns the files as the next start will find them."""
    previews = []
    for path in paths:
        try:
            preview = preview_journal(files, path)
        except OSError as error:
            findings.add(FindingKind.DAMAGE, folder_path(path), f"it cannot be read: {explain(error, path)}")
            continue
        if preview is not None:
            _report(preview, path, findings)
            previews.append(preview)
    return as_replayed(files, previews)


def _report(preview: JournalPreview, path: str, findings: Findings) -> None:
    folder = folder_path(path)
    for problem in preview.problems:
        findings.add(FindingKind.DAMAGE, folder, f"{problem}; acknowledged records may be lost")
    if preview.is_stale:
        problem = "the directory has been used without this journal, so the next start sets it aside"
        findings.add(FindingKind.DAMAGE, folder, problem)
    else:
        count = len(preview.missing_runs)
        problem = f"the next start replays this journal, which has the only copy of records of {count} segment(s)"
        remedy = f"before another program opens the directory, run `barnabas {COMMAND} {shlex.quote(path)}`"
        findings.add(FindingKind.REPAIR, folder, problem, remedy)
    findings.end_of(folder)
