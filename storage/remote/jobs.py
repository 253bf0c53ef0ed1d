"""Jobs that do blocking work on an object store. A node runs them in its I/O process
(`broker/environment/store_clients.py`).

A job is an instance of a module-level class. The job, its result and its errors are pickled. The I/O process imports
the job's module, so that module should import little.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from contextlib import suppress
from dataclasses import dataclass
from typing import Final, Protocol

from storage.files import File, PositionalReader
from storage.remote.errors import ChecksumRequiredError, LocalFileError, StoreError
from storage.remote.object_store import ObjectStore

READ_BYTES: Final = 1 << 20


class StoreJob[T](Protocol):
    def run(self, store: ObjectStore, files: Sequence[File]) -> T:
        """Does the job's work, and is called on a worker thread. `files` are the open files that the caller passed; the
        job must not close them.
        """
        ...


def run_job[T](job: StoreJob[T], store: ObjectStore, files: Sequence[File]) -> T:
    """Runs a job, and turns every failure into a StoreError."""
    try:
        with suppress(ChecksumRequiredError):
            return job.run(store, files)
        return job.run(store, files)
    except StoreError:
        raise
    except OSError as error:
        raise LocalFileError(f"{type(job).__name__} cannot use a local file: {error}") from error
    except Exception as error:
        raise StoreError(f"{type(job).__name__} failed: {_describe(error)}") from error


def _describe(error: Exception) -> str:
    trace = error.__traceback__
    while trace is not None and trace.tb_next is not None:
        trace = trace.tb_next
    where = "" if trace is None else f" at {trace.tb_frame.f_code.co_filename}:{trace.tb_lineno}"
    return f"{error!r}{where}"


def read_range(file: PositionalReader, position: int, size: int, part_bytes: int = READ_BYTES) -> Iterator[bytes]:
    """Yields a range of a file in parts, for `ObjectStore.put`. Raises LocalFileError if the file is too short."""
    end = position + size
    for start in range(position, end, part_bytes):
        wanted = min(part_bytes, end - start)
        data = file.pread(wanted, start)
        if len(data) < wanted:
            raise LocalFileError(f"a local file was truncated to less than {end} bytes while it was read")
        yield data


@dataclass(frozen=True, slots=True)
class PutObject:
    key: str
    data: bytes

    def run(self, store: ObjectStore, files: Sequence[File]) -> None:
        store.put(self.key, (self.data,))


@dataclass(frozen=True, slots=True)
class GetObject:
    key: str

    def run(self, store: ObjectStore, files: Sequence[File]) -> bytes:
        return store.get(self.key)


@dataclass(frozen=True, slots=True)
class DeleteObjects:
    keys: tuple[str, ...]

    def run(self, store: ObjectStore, files: Sequence[File]) -> None:
        store.delete(self.keys)
