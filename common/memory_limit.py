"""Finds how much memory this process may use."""

from __future__ import annotations

import os
import re
import time
from collections.abc import Iterator
from contextlib import suppress
from functools import lru_cache
from pathlib import Path
from typing import Final

REFRESH_S: Final = 5
"""How long the memory limit is cached, in seconds of real time.

Real time is used even in simulation tests. The simulated clock runs so fast that the cache would expire thousands of
times per real second.
"""


def find_memory_limit(root: Path = Path("/")) -> int:
    """Returns the memory that this process may use, in bytes.

    This is the machine's memory, or the cgroup limit of a container or service if that is lower. The limit can change
    while the process runs. The limit is read from the kernel's in-memory files, so this function never waits for a
    disk.
    """
    return _read_limit(root, int(time.monotonic() // REFRESH_S))


@lru_cache(1)
def _read_limit(root: Path, _period: int) -> int:
    limits = [os.sysconf("SC_PHYS_PAGES") * os.sysconf("SC_PAGE_SIZE")]
    with suppress(OSError):  # In LXC, only this file has the container's memory.
        if total := re.search(rb"^MemTotal:\s*(\d+) kB", (root / "proc/meminfo").read_bytes(), re.MULTILINE):
            limits.append(int(total[1]) * 1024)
    for file in _list_limit_files(root):
        with suppress(OSError, ValueError):  # Without a limit, the file is missing or says "max".
            limits.append(int(file.read_text()))
    return min(each for each in limits if each > 0)


def _list_limit_files(root: Path) -> Iterator[Path]:
    """Yields the paths of the memory limit files for this process's cgroup and its parent cgroups.

    The parents' limits apply to the process too. Some of the paths may not exist, because inside a container only the
    root folder of the cgroup hierarchy may be visible.
    """
    try:
        lines = os.fsdecode((root / "proc/self/cgroup").read_bytes()).splitlines()
    except OSError:
        return
    for line in lines:
        _, controllers, name = line.split(":", 2)
        group = Path(name.lstrip("/"))
        for folder in (group, *group.parents):
            if not controllers:
                yield root / "sys/fs/cgroup" / folder / "memory.max"
                yield root / "sys/fs/cgroup" / folder / "memory.high"  # Above it, the kernel throttles the process.
            elif "memory" in controllers.split(","):
                yield root / "sys/fs/cgroup/memory" / folder / "memory.limit_in_bytes"
