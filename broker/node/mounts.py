"""Whether a directory lies where a disk ought to be, and is not.

A disk that is not mounted leaves an empty folder. A node that began anew there would hide its data, and fill the disk
of the system.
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
    """Returns the place of a disk that /etc/fstab has mounted there, and that is not mounted; None as a rule.

    The directory lies within that place."""
    mounted = _mount_points(files, MOUNTS)
    if not mounted:
        return None  # Nobody can tell.
    path = os.path.abspath(directory)
    expected = [place for place in _mount_points(files, FSTAB) if f"{path}/".startswith(f"{place.rstrip('/')}/")]
    return next((place for place in sorted(expected, key=len, reverse=True) if place not in mounted), None)


def _mount_points(files: Files, table: str) -> set[str]:
    """The second word of each line; blanks in it are written as \\040."""
    try:
        lines = files.read_bytes(table).decode(errors="surrogateescape").splitlines()
    except OSError:
        return set()
    words = [line.split() for line in lines if not line.lstrip().startswith("#")]
    places = {_ESCAPED.sub(lambda code: chr(int(code[1], 8)), each[1]) for each in words if len(each) > 1}
    return {place.rstrip("/") or "/" for place in places if place.startswith("/")}
