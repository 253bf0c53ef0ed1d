"""The errors of object stores. Each error has a one-line message, and can be pickled."""

from __future__ import annotations

from collections.abc import Sequence
from typing import ClassVar


class StoreError(Exception):
    """A request to an object store failed. A failed write may still take effect, even after this error was raised."""

    retriable: ClassVar[bool] = False
    """Whether the same request may succeed soon, without a change by an operator."""


class StoreUnavailableError(StoreError):
    """A timeout, a broken connection, throttling or a server error."""

    retriable = True


class StoreProcessError(StoreUnavailableError):
    """The child process that accesses the object store died during a job, or cannot be started."""


class ChecksumRequiredError(StoreUnavailableError):
    """The bucket has Object Lock, and rejected an upload because the upload had no checksum.

    From now on, the process that got this error adds checksums to all uploads.
    """


class StoreAccessError(StoreError):
    """The bucket does not exist, or the region, the credentials or their permissions are wrong."""


class StoreFullError(StoreAccessError):
    """The volume is full, or the bucket has reached its quota. Reads and deletions still work."""


class WrongStoreError(StoreError):
    """The configured URL no longer leads to the same store. For example, it now leads to an empty mount point."""


class InvalidKeyError(StoreAccessError):
    """The store rejects an object's key as invalid, so no object with that key can exist."""


class DamagedCopyError(StoreError):
    """The store works, but one object is missing or unreadable, or has wrong content. Another copy of the data may be
    good."""


class ObjectNotFoundError(DamagedCopyError):
    """The bucket exists, but the object does not."""


class ObjectArchivedError(DamagedCopyError):
    """The object is in an archival storage class. It cannot be read until an operator has restored it from the
    archive."""


class ObjectExistsError(StoreError):
    """An object could not be created, because its key is taken.

    The existing object may be the caller's own, from an earlier attempt whose response was lost.
    """


class CorruptObjectError(DamagedCopyError):
    """An object is too short, cannot be decoded, or holds the wrong data, such as another segment's data."""


class PartlyCorruptError(CorruptObjectError):
    """A byte range was read from an encrypted object, and parts of that range fail the encryption's integrity check.

    `data` holds the decrypted range. It is valid except in the byte ranges that `holes` lists.
    """

    def __init__(self, message: str, data: bytes = b"", holes: Sequence[range] = ()) -> None:
        super().__init__(message)
        self.data = data
        self.holes = holes


class LocalFileError(StoreError):
    """An object store job cannot read or write a local file, for example because the file was deleted or truncated."""

    retriable = True


class InvalidLocationError(ValueError):
    """A URL or a group of settings does not describe an object store."""
