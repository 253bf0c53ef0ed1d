"""Compares two folders, and repairs the damaged one from the intact one, even while processes run from the damaged
folder. Symbolic links are not followed.
"""

from __future__ import annotations

import filecmp
import os
import shutil
import stat
from collections.abc import Iterator
from pathlib import Path

from common.paths import is_directory, is_symlink


def is_folder(path: Path) -> bool:
    """Whether `path` is a folder, and not a symbolic link to one."""
    return is_directory(path) and not is_symlink(path)


def list_differences(original: Path, copy: Path) -> Iterator[Path]:
    """Yields the relative paths that are missing or different in `copy`, each folder before its contents."""
    return (each for each in _list_paths(original) if not _is_equal(original / each, copy / each))


def repair_copy(original: Path, copy: Path) -> None:
    """Repairs the folder `copy`, so that it has the contents of the intact folder `original`.

    Each missing or different file is moved from `original` to `copy`, so `original` is incomplete afterwards. Programs
    installed in `copy` can keep running meanwhile, because each move is one rename, and equal files are not touched.

    `original` must be synced to disk, and on the same file system as `copy`.
    """
    for path in _list_paths(copy)[1:]:
        if not os.path.lexists(original / path) or is_folder(original / path) != is_folder(copy / path):
            if is_folder(copy / path):
                shutil.rmtree(copy / path)
            else:
                (copy / path).unlink(missing_ok=True)
    for path in list(list_differences(original, copy)):
        if is_folder(original / path):
            (copy / path).mkdir(exist_ok=True)
            shutil.copymode(original / path, copy / path)
        else:
            (original / path).replace(copy / path)


def _list_paths(folder: Path) -> list[Path]:
    """Returns the relative paths of everything in a folder, beginning with the folder itself."""
    paths = [Path()]
    for parent, folders, files in os.walk(folder):
        paths += [Path(parent, name).relative_to(folder) for name in (*folders, *files)]
    return paths


def _is_equal(original: Path, copy: Path) -> bool:
    try:
        if (original.lstat().st_mode ^ copy.lstat().st_mode) & ~stat.S_ISGID:  # A new folder inherits that bit.
            return False
        if is_symlink(original):
            return original.readlink() == copy.readlink()
        return is_directory(original) or filecmp.cmp(original, copy, shallow=False)
    except OSError:  # It is missing, or the disk cannot read it.
        return False
