"""Creates files and folders. If this process runs as root, each gets the owner of its parent folder.

People run `restore`, `format`, `fsck` and even `serve` with sudo. Without this module, the service's Unix user could
not open the files afterwards. Each file gets its owner as it is created, so an interrupted command leaves usable files
too.

Changing owners as root is risky. The folder's owner could plant a symbolic link to someone else's file or folder, and
so trick root into handing over the link's target. Two rules prevent that. Only a newly created file gets an owner,
never an existing one. And the parent folder is opened once, so the file is created in the same folder whose owner it
gets.
"""

from __future__ import annotations

import errno
import os
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from typing import Final

_MODE: Final = 0o644
_FOLDER_FLAGS: Final = os.O_RDONLY | os.O_DIRECTORY | os.O_CLOEXEC
_FIXED_OWNERS: Final = frozenset({errno.EPERM, errno.EACCES, errno.EINVAL, errno.ENOSYS, errno.ENOTSUP})
"""The errors from `chown` that mean that even root cannot set the owner on this file system.

Examples are FAT, NFS with root_squash, and mounts in user namespaces.
"""


def open_file(path: str, flags: int) -> int:
    """Opens a file like `os.open`. A file that root creates gets the owner of its folder."""
    if flags & os.O_CREAT and _needs_other_owner(path):
        with suppress(FileExistsError), _open_parent(path) as parent:
            descriptor = os.open(os.path.basename(path), flags | os.O_EXCL, _MODE, dir_fd=parent)
            try:
                _copy_owner(parent, descriptor)
            except OSError:
                os.close(descriptor)
                raise
            return descriptor
    return os.open(path, flags, _MODE)


def make_dirs(path: str, mode: int = 0o777) -> None:
    """Creates a folder and its parents, unless they exist. A folder that root creates gets the owner of its parent."""
    path = path.rstrip("/") or path
    above, name = os.path.split(path)
    if above and not os.path.exists(above):
        make_dirs(above)
    if name and _needs_other_owner(path):
        with suppress(FileExistsError), _open_parent(path) as parent:
            os.mkdir(name, mode, dir_fd=parent)
            descriptor = os.open(name, _FOLDER_FLAGS | os.O_NOFOLLOW, dir_fd=parent)
            try:
                _copy_owner(parent, descriptor)
            finally:
                os.close(descriptor)
    os.makedirs(path, mode, exist_ok=True)


def _needs_other_owner(path: str) -> bool:
    with suppress(OSError):  # The creation reports it, with the whole path.
        return os.geteuid() == 0 and os.stat(os.path.dirname(path) or ".").st_uid != 0
    return False


@contextmanager
def _open_parent(path: str) -> Iterator[int]:
    parent = os.open(os.path.dirname(path) or ".", _FOLDER_FLAGS)
    try:
        yield parent
    except OSError as error:
        error.filename = path
        raise
    finally:
        os.close(parent)


def _copy_owner(parent: int, descriptor: int) -> None:
    owner = os.fstat(parent)
    try:
        os.fchown(descriptor, owner.st_uid, owner.st_gid)
    except OSError as error:
        if error.errno not in _FIXED_OWNERS:
            raise
