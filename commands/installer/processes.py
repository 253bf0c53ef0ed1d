"""Finds the processes that are running from a folder.

Such a folder must not be deleted, because Python may import more code from it at any time.
"""

from __future__ import annotations

import os
from collections.abc import Collection
from contextlib import suppress
from pathlib import Path


def find_processes(folder: Path, ignored_units: Collection[str] = ()) -> list[int]:
    """Returns the ids of the processes that have loaded a program or a library from the folder.

    This process and the processes of the systemd units in `ignored_units` are left out.
    """
    wanted = os.fsencode(f" {folder.resolve()}/")
    found = []
    for process in Path("/proc").glob("[0-9]*"):
        with suppress(OSError):  # It has ended, or belongs to another user.
            if int(process.name) != os.getpid() and wanted in (process / "maps").read_bytes():
                groups = (process / "cgroup").read_text()
                if not any(f"/{unit}\n" in groups for unit in ignored_units):
                    found.append(int(process.name))
    return sorted(found)
