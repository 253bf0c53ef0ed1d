"""Reports data in the log directories that the node neither serves nor deletes:

- folders that are named like partitions, but are not the node's own;
- stray logs;
- segment files that an earlier copy of a log has left behind;
- journals that could not be replayed completely.

The operator is expected to move or remove the data. The node checks periodically whether the data is still there, and
withdraws the report when it is gone.
"""

from __future__ import annotations

from typing import Final

from broker.environment.environment import Executor
from broker.environment.safeguards import Safeguards
from protocol.extensions.safeguards import Reason
from storage.directory import LogDirectories

KEPT_FOLDERS_CHECK_S: Final = 10.0
_STRAY: Final = (
    "this log was set aside, because it is no replica of this broker, another copy has replaced it, or tiered storage "
    "has other records; it is neither served nor deleted"
)
_LEFTOVER: Final = "an earlier copy had left this segment in the log's folder; it is neither served nor deleted"
_JOURNAL: Final = (
    "after a crash, the journal was damaged or outdated, so acknowledged records may be missing on this broker. This "
    "file has the details, and the journal is kept beside it"
)


def report_kept_folders(directories: LogDirectories, safeguards: Safeguards) -> None:
    foreign = {path: f"{why}, so the node leaves it alone" for path, why in directories.foreign_folders.items()}
    safeguards.replace(Reason.FOREIGN_FOLDER, foreign)
    safeguards.replace(Reason.STRAY_LOG, dict.fromkeys(directories.stray_directories, _STRAY))
    safeguards.replace(Reason.LEFTOVER_SEGMENT, dict.fromkeys(directories.leftover_files, _LEFTOVER))
    safeguards.replace(Reason.JOURNAL_DAMAGED, dict.fromkeys(directories.kept_journals, _JOURNAL))


async def check_kept_folders(directories: LogDirectories, safeguards: Safeguards, executor: Executor) -> None:
    if directories.leftover_files or directories.kept_journals:
        await executor.run(directories.find_leftover_files)
    if paths := [*directories.foreign_folders, *directories.stray_directories]:
        directories.forget_folders(await executor.run(directories.find_resolved, paths))
    report_kept_folders(directories, safeguards)
