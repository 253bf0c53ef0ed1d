"""Checks that the owner of a log directory can read and write the node's files in it.

A node that was once started as another user, often root, leaves files that the directory's owner cannot open. Running
`fsck --repair` as root can leave such files too, so that command runs this check as its last step.
"""

from __future__ import annotations

import os
import shlex
import stat
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager, nullcontext, suppress
from typing import Final, NamedTuple

from broker.metadata.bootstrap import BOOTSTRAP_CHECKPOINT
from fsck.checks.findings import Finding, FindingKind
from fsck.repairs.directory import CHECKPOINTS
from protocol.extensions.files import (
    DELETED_USERS,
    JOURNAL_FOLDER,
    LAST_RUN,
    REMOVED_TOMBSTONES,
    REPAIR_ARCHIVE_PREFIX,
    RUN_STATE,
    SCRUB_STATE,
    SEGMENT_MANIFEST,
    WATCHED_GROUPS,
)
from storage.checkpoints import CLEAN_SHUTDOWN, LOCK, META_PROPERTIES
from storage.directory_names import parse_name

_KNOWN: Final = frozenset(
    {
        *CHECKPOINTS,
        META_PROPERTIES,
        CLEAN_SHUTDOWN,
        LOCK,
        BOOTSTRAP_CHECKPOINT,
        DELETED_USERS,
        LAST_RUN,
        REMOVED_TOMBSTONES,
        RUN_STATE,
        SCRUB_STATE,
        WATCHED_GROUPS,
        SEGMENT_MANIFEST,
    }
)
"""The files that a node keeps at the top of a log directory. Other files there are not checked."""


class PermissionProblem(NamedTuple):
    path: str
    problem: str
    is_owned: bool
    """Whether the file belongs to the owner of the log directory. If so, that user can change the file's mode without
    being root.
    """
    mode: int
    """The mode that the file needs, so that its owner can read and write it."""


def find_permission_problems(directory: str) -> Iterator[PermissionProblem]:
    """Yields the files that the log directory's owner cannot read and write. Yields nothing if root owns the
    directory.
    """
    owner = os.stat(directory)
    if owner.st_uid == 0:
        return
    yield from _look_at(directory, owner)
    for entry in sorted(os.scandir(directory), key=lambda entry: entry.name):
        if entry.is_symlink():
            continue
        if entry.is_file():
            if entry.name in _KNOWN or entry.name.startswith(REPAIR_ARCHIVE_PREFIX):
                yield from _look_at(entry.path, owner)
        elif parse_name(entry.name) is not None or entry.name == JOURNAL_FOLDER:
            yield from _look_at(entry.path, owner)
            with suppress(PermissionError):  # `os.access` would answer for root, even while it acts as the owner.
                for inner in sorted(os.scandir(entry.path), key=lambda entry: entry.name):
                    if inner.is_file(follow_symlinks=False):
                        yield from _look_at(inner.path, owner)


def _look_at(path: str, owner: os.stat_result) -> Iterator[PermissionProblem]:
    found = os.stat(path)
    needed = 0o7 if stat.S_ISDIR(found.st_mode) else 0o6
    is_owned = found.st_uid == owner.st_uid
    shift = 6 if is_owned else 3 if found.st_gid == owner.st_gid else 0
    if (found.st_mode >> shift) & needed != needed:
        whose = "" if is_owned else f", as it belongs to user {found.st_uid}"
        problem = f"user {owner.st_uid}, the owner of the log directory, may not read and write it{whose}"
        yield PermissionProblem(path, problem, is_owned, stat.S_IMODE(found.st_mode) | needed << 6)


def findings_in(directory: str) -> Iterator[Finding]:
    for each in find_permission_problems(directory):
        user = os.stat(directory)
        whom = f"{user.st_uid}:{user.st_gid}"
        quoted = shlex.quote(each.path)
        remedy = f"`chmod u+rwX {quoted}`" if each.is_owned else f"`chown {whom} {quoted}`"
        yield Finding(FindingKind.DAMAGE, each.path, each.problem, remedy)


def repair_permissions(directory: str) -> int:
    """Fixes the owner and mode of the files in a log directory, and returns how many files were fixed. Raises
    PermissionError if a fix needs root privileges that this process lacks."""
    owner = os.stat(directory)
    count = 0
    for each in find_permission_problems(directory):
        # Only root can open a file whatever its mode, and only root needs the protection.
        with _open_without_links(directory, each.path) if os.geteuid() == 0 else nullcontext(each.path) as target:
            if not each.is_owned:
                os.chown(target, owner.st_uid, owner.st_gid)
            os.chmod(target, each.mode)
        count += 1
    return count


@contextmanager
def _open_without_links(directory: str, path: str) -> Iterator[int]:
    """Opens a path below `directory` without following symbolic links, and yields its file descriptor.

    After the caller listed the files, the directory's owner could have replaced a file or one of its parent directories
    with a link.
    """
    with ExitStack() as stack:
        descriptor = os.open(directory, os.O_RDONLY | os.O_DIRECTORY)
        stack.callback(os.close, descriptor)
        for name in os.path.relpath(path, directory).split(os.sep):
            descriptor = os.open(name, os.O_RDONLY | os.O_NOFOLLOW | os.O_NONBLOCK, dir_fd=descriptor)
            stack.callback(os.close, descriptor)
        yield descriptor
