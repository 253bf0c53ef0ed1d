"""Detects a log directory whose disk is not mounted.

An unmounted disk leaves an empty folder. A node that started afresh there would hide its data and fill the system disk.
"""

from __future__ import annotations

import os.path
import re
from typing import Final

from storage.files import Files

FSTAB: Final = "/etc/fstab"
MOUNTS: Final = "/proc/self/mounts"
_ESCAPED: Final = re.compile(r"\\([0-7]{3})")


def missing_mount(files: Files, directory: str) -> str | None:
    """Returns the mount point in /etc/fstab that contains the directory, if it is not mounted; otherwise None."""
    mounted = _mount_points(files, MOUNTS)
    if not mounted:
        return None  # Unknown.
    path = os.path.abspath(directory)
    expected = [place for place in _mount_points(files, FSTAB) if f"{path}/".startswith(f"{place.rstrip('/')}/")]
    return next((place for place in sorted(expected, key=len, reverse=True) if place not in mounted), None)


def _mount_points(files: Files, table: str) -> set[str]:
    """Returns the second field of each line, in which a space is written as \\040."""
    try:
        lines = files.read_bytes(table).decode(errors="surrogateescape").splitlines()
    except OSError:
        return set()
    words = [line.split() for line in lines if not line.lstrip().startswith("#")]
    places = {_ESCAPED.sub(lambda code: chr(int(code[1], 8)), each[1]) for each in words if len(each) > 1}
    return {place.rstrip("/") or "/" for place in places if place.startswith("/")}
