"""Small file systems that a test or a benchmark can fill. Mounting them needs root."""

from __future__ import annotations

import os
import shutil
import subprocess
import tempfile
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from functools import cache
from pathlib import Path

FILLER = "another-program"


@cache
def can_mount() -> bool:
    try:
        with tempfile.TemporaryDirectory() as folder, small_disk(Path(folder), 1):
            return True
    except OSError, subprocess.CalledProcessError:
        return False


@contextmanager
def small_disk(folder: Path, megabytes: int) -> Iterator[None]:
    folder.mkdir(parents=True, exist_ok=True)
    mount = ["mount", "-t", "tmpfs", "-o", f"size={megabytes}m", "tmpfs", str(folder)]
    subprocess.run(mount, check=True, capture_output=True)
    try:
        yield
    finally:
        subprocess.run(["umount", "--lazy", str(folder)], check=True)


@contextmanager
def filled(folder: Path) -> Iterator[None]:
    """Takes all free space of the disk, as another program would."""
    try:
        with (folder / FILLER).open("wb") as file:
            while free := shutil.disk_usage(folder).free:
                # Asking for all that is free would fail again and again while the node writes.
                with suppress(OSError):
                    os.posix_fallocate(file.fileno(), os.fstat(file.fileno()).st_size, max(free // 2, 1))
        yield
    finally:
        (folder / FILLER).unlink(missing_ok=True)
