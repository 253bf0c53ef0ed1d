"""Unpacks archives that the project or a test has made."""

from __future__ import annotations

import tarfile
from pathlib import Path


def unpack(archive: Path, directory: Path) -> None:
    with tarfile.open(archive) as kept:
        kept.extractall(directory)
