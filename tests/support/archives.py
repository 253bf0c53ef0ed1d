"""Unpacks archives that the project or a test has made."""

from __future__ import annotations

import tarfile
from pathlib import Path


def unpack(archive: Path, directory: Path) -> None:
    with tarfile.open(archive) as kept:
        kept.extraction_filter = getattr(tarfile, "data_filter", None)  # Debian's Python 3.11.2 has no filters.
        kept.extractall(directory)
