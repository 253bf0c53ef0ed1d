"""Decides whether a folder holds a log or a user's files, and keeps a user's files in place when a log is removed.

Kafka treats every folder with a name such as `2024-01` as a partition. Barnabas also looks at the files in the folder.
The check needs no special marker file, so it also recognizes logs that Apache Kafka or an earlier release wrote.

    files of a log   other files
    no               no            empty: a log only if a checkpoint lists it
    no               yes           foreign: never opened, written to, renamed or deleted
    yes              no            a log
    yes              yes           a log; when the log is deleted or set aside, the other files keep their paths

The table ignores files such as `.DS_Store`, which an operating system or a file manager can leave in any folder.
"""

from __future__ import annotations

import logging
import re
from collections.abc import Iterable
from typing import Final

from storage.files import Files, ReadableFiles

logger = logging.getLogger(__name__)

_LOG_FILE: Final = re.compile(
    r"(\d{20}\.(log|index|timeindex|txnindex|snapshot|download|[a-j]+replaced)|partition\.metadata"
    r"|leader-epoch-checkpoint|remote_log_snapshot)(\.(deleted|cleaned|swap|tmp))*",
    re.ASCII,
)
"""Matches the names of a log's own files. These include `.download` files, which a restore writes, and the
`remote_log_snapshot` of Kafka 3.
"""
_SYSTEM_FILE: Final = re.compile(
    r"\.DS_Store|Thumbs\.db|desktop\.ini|\.(nfs|fuse_hidden)[0-9a-f]+|\._(" + _LOG_FILE.pattern + ")", re.ASCII
)
_NAMED_MAX: Final = 3


def has_log_files(names: Iterable[str]) -> bool:
    return any(_LOG_FILE.fullmatch(name) for name in names)


def foreign_names(names: Iterable[str]) -> list[str]:
    return [name for name in names if not _LOG_FILE.fullmatch(name) and not _SYSTEM_FILE.fullmatch(name)]


def describe_foreign(files: ReadableFiles, path: str) -> str | None:
    """Returns the reason why the folder seems to hold a user's files instead of a log.

    Returns None if the folder holds a log, is empty, or does not exist.
    """
    if not files.is_dir(path):
        return None
    try:
        names = files.list_dir(path)
    except FileNotFoundError:
        return None
    foreign = [] if has_log_files(names) else foreign_names(names)
    if not foreign:
        return None
    shown = ", ".join(map(ascii, foreign[:_NAMED_MAX]))
    if len(foreign) > _NAMED_MAX:
        shown += ", ..."
    return f"it is named like a partition, but contains no log files ({shown})"


def return_foreign_files(files: Files, renamed: str, original: str) -> bool:
    """Moves a user's own files out of a renamed log folder, back to a folder with the original name. Returns whether
    any were moved.

    When a log is deleted or set aside, its folder is renamed as a whole, together with any unrelated files in it. The
    alternative, moving the log's files one by one, could leave a damaged log after a crash. If this function fails or
    is interrupted, the user's files stay in the renamed folder. `remove_log_folder` does not delete them there.
    """
    try:
        foreign = foreign_names(files.list_dir(renamed))
        if foreign:
            files.make_dirs(original)
        for name in foreign:
            files.rename(f"{renamed}/{name}", f"{original}/{name}")
    except OSError as error:
        logger.warning("failed to move unrelated files back to %s; they remain in %s: %s", original, renamed, error)
        return False
    return bool(foreign)


def remove_log_folder(files: Files, path: str) -> bool:
    """Removes the files of a log, and then the folder if no other files are left in it. Returns whether the folder is
    gone.
    """
    if not files.is_dir(path):
        return True
    names = files.list_dir(path)
    kept = {*foreign_names(names), *(name for name in names if files.is_dir(f"{path}/{name}"))}
    if not kept:
        files.remove_tree(path)
        return True
    for name in names:
        if name not in kept:
            files.remove(f"{path}/{name}")
    return False
