"""Detects whether a restart of the node may have lost a file's unsynced writes.

Unsynced writes are in the operating system's page cache. `page_cache_id` returns an id for a file's cached data. If the
id is the same before and after the restart, no writes were lost.
"""

from __future__ import annotations

import os
import struct
from contextlib import suppress
from typing import Final

_AT_FDCWD: Final = -100
_STATX_MNT_ID_UNIQUE: Final = 0x4000
_STATX: Final = struct.Struct("=I140xQ104x")
"""The layout of `struct statx`, reduced to stx_mask and stx_mnt_id."""


def page_cache_id(path: str) -> str | None:
    """Returns an id that changes whenever the file's unsynced writes may have been lost.

    The id changes when the machine reboots, the file system is mounted again, or the file is modified or replaced by a
    copy. Returns None if the system provides no such id.
    """
    try:
        with open("/proc/sys/kernel/random/boot_id", encoding="ascii") as file:
            boot_id = file.read().strip()
        status = os.stat(path)
    except OSError:
        return None
    mount_id = _superblock_id(status.st_dev) or _unique_mount_id(path)
    return mount_id and f"{boot_id} {mount_id} {status.st_ino} {status.st_ctime_ns}"


def is_other_file(first_id: str | None, second_id: str | None) -> bool:
    """Whether two results of `page_cache_id` for one path belong to different files, as when the file was replaced by a
    copy. This compares the inode numbers in the two ids, and is False if either id is None.
    """
    return first_id is not None and second_id is not None and first_id.split()[2:3] != second_id.split()[2:3]


def _superblock_id(device: int) -> str | None:
    """Returns an id that changes whenever the device's file system is mounted anew. Returns None unless the file system
    is ext4 or XFS.

    Mounting such a file system creates a folder in sysfs, and the id is that folder's inode number.

    Unlike Linux's own mount id, this id is not changed by a bind mount. That matters because a container or systemd may
    make a new bind mount at each start of the node. A bind mount loses no unsynced writes.
    """
    for kind in ("ext4", "xfs"):
        with suppress(OSError):
            name = os.path.basename(os.readlink(f"/sys/dev/block/{os.major(device)}:{os.minor(device)}"))
            return f"{kind}:{os.stat(f'/sys/fs/{kind}/{name}').st_ino}"
    return None


def _unique_mount_id(path: str) -> str | None:
    """Returns the path's unique mount id, or None before Linux 6.8. The ids in /proc/self/mountinfo are no substitute,
    because a later mount can get the same id again.
    """
    try:
        import ctypes  # Most nodes never need it.

        statx = ctypes.CDLL(None).statx
    except ImportError, AttributeError, OSError:
        return None
    result = ctypes.create_string_buffer(_STATX.size)
    if statx(_AT_FDCWD, os.fsencode(path), 0, _STATX_MNT_ID_UNIQUE, result):
        return None
    mask, mount_id = _STATX.unpack(result.raw)
    return f"mount:{mount_id}" if mask & _STATX_MNT_ID_UNIQUE else None
