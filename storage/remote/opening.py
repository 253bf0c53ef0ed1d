"""Opens the object store at a location."""

from __future__ import annotations

from storage.files import DiskFiles, Files
from storage.remote.errors import StoreAccessError
from storage.remote.folder_store import DiskFolderStore, FolderStore
from storage.remote.location import StoreLocation
from storage.remote.object_store import ObjectStore


def open_store(location: StoreLocation, files: Files | None = None) -> ObjectStore:
    """Opens the object store at `location`, without sending a request. Raises StoreError.

    If the location is a folder, it is accessed through `files`, which defaults to the host's file system.
    """
    if location.scheme == "file":
        files = DiskFiles() if files is None else files
        return DiskFolderStore(files, location) if isinstance(files, DiskFiles) else FolderStore(files, location)
    try:
        from storage.remote.cloud_store import CloudStore
    except ImportError as error:
        raise StoreAccessError(f"{location.scheme}:// needs the Python package obstore: {error}") from None
    return CloudStore(location)
