"""Classifies an OSError by its effect on the log directory.

Most errors mean that the disk can no longer be trusted. They become StorageError, and the directory goes offline.

Running out of disk space, file descriptors or memory is less serious. These errors become TransientStorageError: the
failed operation has changed nothing, and a retry may succeed. Reads continue, and acknowledged data is safe. Kafka
takes the directory offline in these cases too.
"""

from __future__ import annotations

import errno
import os
import shlex
from typing import Final

from protocol.errors import StorageError

DISK_FULL: Final = frozenset({errno.ENOSPC, errno.EDQUOT})
SHORTAGE: Final = frozenset({errno.EMFILE, errno.ENFILE, errno.ENOMEM})
UNREADABLE: Final = frozenset({errno.EIO, errno.EBADMSG, errno.ENODATA})
"""The errno values that reading a bad disk sector can produce."""


class TransientStorageError(StorageError):
    """A storage operation failed without changing anything.

    It may succeed later, and the log directory stays online.
    """


class DiskFullError(TransientStorageError):
    """The disk is full, or a quota is reached."""


class RevokedFileError(FileNotFoundError):
    """A reader tried to use the file of a deleted segment, but the file is no longer open. Such a file is forcibly
    closed once `file.delete.delay.ms` has passed.
    """

    def __init__(self, path: str) -> None:
        super().__init__(errno.ENOENT, "the segment has been deleted", path)


class CorruptLogError(StorageError):
    """One log cannot be opened without losing synced data. The other logs in its directory are not affected."""


class UnrecoveredLogError(CorruptLogError):
    """Recovery could not sync a log's intact data to the disk. The next start has to recover the log again."""


class ForeignFolderError(TransientStorageError):
    """A log cannot be created, because a folder with the log's name already exists and holds unrelated files.

    The log can be created once that folder is moved away.
    """

    def __init__(self, directory: str, path: str, why: str) -> None:
        super().__init__(directory, f"{path} is in the way: {why}")
        self.path = path
        self.why = why


def explain(error: OSError, where: str) -> str:
    """Describes an error in the log directory `where`, with advice for the operator if there is any."""
    match error.errno:
        case errno.EACCES | errno.EPERM:
            user = os.geteuid()
            advice = (
                f"this process runs as user {user}, and must own all files in {where}: run it as the node's user "
                f"(`sudo -u USER`) or, if it already is, run `chown -R {user} {shlex.quote(where)}`"
            )
        case errno.EROFS:
            advice = f"{where} is mounted read-only: mount it read-write, or choose another directory in log.dirs"
        case errno.ENOSPC | errno.EDQUOT:
            advice = f"free up space on the disk of {where}"
        case errno.EMFILE:
            advice = "raise the open file limit with `ulimit -n`, or with LimitNOFILE= in a systemd unit"
        case errno.ENOLCK | errno.ENOTSUP | errno.EOPNOTSUPP | errno.ENOSYS:
            advice = (
                f"the file system of {where} does not support file locks or fsync: choose a directory on a local disk"
            )
        case errno.EIO:
            advice = (
                f"the disk of {where} is failing, see the kernel log (`dmesg`). If only a few sectors are unreadable, "
                "run `barnabas fsck --repair` on the stopped node's log directories"
            )
        case _:
            return str(error)
    return f"{error}; {advice}"


def storage_error(directory: str, error: OSError, doing: str) -> StorageError:
    message = f"{doing}: {explain(error, directory)}"
    if error.errno in DISK_FULL:
        return DiskFullError(directory, message)
    if error.errno in SHORTAGE or isinstance(error, RevokedFileError):
        return TransientStorageError(directory, message)
    return StorageError(directory, message)


def repair_advice(log_directory: str) -> str:
    """Returns a sentence that tells the operator how to repair a damaged log, for the end of an error message."""
    return f"Stop the node, and run `barnabas fsck --repair {shlex.quote(os.path.dirname(log_directory))}`"
