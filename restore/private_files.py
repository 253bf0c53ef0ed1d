"""The file system implementation through which a restore writes. It keeps other users out of the folders that it
creates.
"""

from __future__ import annotations

from storage.files import DiskFiles
from storage.ownership import make_dirs


class PrivateFiles(DiskFiles):
    """A `DiskFiles` that creates folders with mode 0750, because restored folders hold all records and password
    hashes.
    """

    def make_dirs(self, path: str) -> None:
        make_dirs(path, 0o750)
