"""Checks of paths that tell a missing file from one that cannot be examined.

`Path.exists` and its relatives return False for every error. A file in another user's folder or on a failing disk then
looks missing, and a command reports the wrong cause, or goes on without the file. These functions raise the OSError.
"""

import errno
import os
import stat
from pathlib import Path
from typing import Final

_MISSING: Final = (errno.ENOENT, errno.ENOTDIR, errno.ELOOP)


def exists(path: Path) -> bool:
    return _read_mode(path) != 0


def is_directory(path: Path) -> bool:
    return stat.S_ISDIR(_read_mode(path))


def is_regular_file(path: Path) -> bool:
    return stat.S_ISREG(_read_mode(path))


def is_symlink(path: Path) -> bool:
    return stat.S_ISLNK(_read_mode(path, follow_symlinks=False))


def _read_mode(path: Path, *, follow_symlinks: bool = True) -> int:
    """Returns the file's type and permissions, or 0 if there is no such file."""
    try:
        return os.stat(path, follow_symlinks=follow_symlinks).st_mode
    except ValueError:  # No file can have this name, for example with a zero byte.
        return 0
    except OSError as error:
        if error.errno in _MISSING:
            return 0
        raise
