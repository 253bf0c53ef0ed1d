"""File access for a restore. New folders are created without access for other Unix users."""

from __future__ import annotations

from storage.files import DiskFiles
from storage.ownership import make_dirs


class PrivateFiles(DiskFiles):
    """A `DiskFiles` that creates folders with mode 0750, because restored folders hold all records and password
    hashes.
    """

    def make_dirs(self, path: str) -> None:
        make_dirs(path, 0o750)
