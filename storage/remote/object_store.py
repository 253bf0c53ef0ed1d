"""The blocking interface of an object store. An event loop must not call it: see `jobs.py`."""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from typing import NamedTuple, Protocol

from protocol.wire import Buffer


class ObjectInfo(NamedTuple):
    key: str
    size: int
    modified_ms: int


class ObjectStore(Protocol):
    """The blocking interface to a bucket or folder of objects. Keys are relative to the store's configured prefix, and
    use `/` as the separator.

    All methods raise StoreError, and are thread-safe. An object appears whole or not at all, and is durable when the
    write returns.
    """

    def put(self, key: str, parts: Iterable[Buffer]) -> int:
        """Creates or replaces an object, and returns its size. The upload uses a bounded amount of memory.

        The store may still use a buffer from `parts` after it has taken the next one, so buffers must not be reused. An
        exception from `parts` is raised unchanged.
        """
        ...

    def create(self, key: str, data: Buffer) -> None:
        """Creates a small object only if its key is free, and otherwise raises ObjectExistsError.

        Some S3 servers do not check whether the key is free, and overwrite an existing object.
        """
        ...

    def get(self, key: str) -> bytes: ...

    def get_range(self, key: str, position: int, size: int) -> Buffer:
        """Returns exactly `size` bytes of an object, starting at `position`. Raises CorruptObjectError if the object is
        too short.
        """
        ...

    def get_at_most(self, key: str, position: int, size: int) -> Buffer:
        """Reads up to `size` bytes of an object from `position`.

        If the object ends before `position`, this method may raise CorruptObjectError.
        """
        ...

    def list(self, prefix: str = "", start_after: str = "") -> Iterator[ObjectInfo]:
        """Yields the objects whose keys begin with `prefix` and sort after `start_after`, in any order."""
        ...

    def delete(self, keys: Iterable[str]) -> None:
        """Deletes the objects, ignoring any that do not exist."""
        ...

    def copy(self, source: str, target: str) -> None:
        """Copies an object within the store, and overwrites any object at `target`."""
        ...
