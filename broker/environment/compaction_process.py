"""The child process that runs log compaction for a node. `compactors.py` starts it.

It imports very little, because its memory adds to the node's. It may outlive a crashed node for a moment, so a lock on
the log's directory keeps two processes from compacting one log.
"""

from __future__ import annotations

import fcntl
import os
import select
import time
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from typing import Final

import msgspec

from broker.environment.child_priority import lower_priority
from protocol.errors import StorageError
from storage.compaction.compact import compact
from storage.compaction.job import LENGTH_BYTES, CompactionJob, CompactionResult, Replacement, frame_message
from storage.compaction.throttle import Throttle
from storage.files import DiskFiles
from storage.leftovers import remove_cleaned

CHANNEL: Final = 0
"""The standard input is one end of a pair of sockets."""
NICENESS: Final = 10

_REQUESTS: Final = msgspec.msgpack.Decoder(CompactionJob | float)


def main() -> int:
    lower_priority(NICENESS)
    while True:
        request = _receive()
        if isinstance(request, CompactionJob):
            _run_job(request)


def _run_job(job: CompactionJob) -> None:
    files, throttle = DiskFiles(), Throttle(job.max_bytes_per_second, time.monotonic, time.sleep)
    try:
        with _lock_directory(job.directory):
            remove_cleaned(files, job.directory)
            for report in compact(files, job, throttle):
                while select.select([CHANNEL], [], [], 0)[0]:
                    request = _receive()
                    assert isinstance(request, float)
                    throttle.bytes_per_second = request
                if report is not None:
                    _send(report)
    except Exception as error:
        _send(_describe(error))


@contextmanager
def _lock_directory(directory: str) -> Iterator[None]:
    descriptor = os.open(directory, os.O_RDONLY | os.O_DIRECTORY | os.O_CLOEXEC)
    try:
        with suppress(OSError):  # Some network file systems cannot lock directories.
            fcntl.flock(descriptor, fcntl.LOCK_EX)
        yield
    finally:
        os.close(descriptor)


def _describe(error: Exception) -> str:
    if isinstance(error, StorageError):
        return error.message
    if isinstance(error, OSError):
        return str(error)
    trace = error.__traceback__
    while trace is not None and trace.tb_next is not None:
        trace = trace.tb_next
    where = "" if trace is None else f" at {trace.tb_frame.f_code.co_filename}:{trace.tb_lineno}"
    return f"{error!r}{where}"


def _receive() -> CompactionJob | float:
    return _REQUESTS.decode(_read(int.from_bytes(_read(LENGTH_BYTES), "big")))


def _read(size: int) -> bytes:
    parts = []
    while size:
        data = os.read(CHANNEL, size)
        if not data:
            # The node is gone. A new one may already be using its files, so do not clean up.
            os._exit(0)
        parts.append(data)
        size -= len(data)
    return b"".join(parts)


def _send(report: Replacement | CompactionResult | str) -> None:
    rest = memoryview(frame_message(report))
    try:
        while rest:
            rest = rest[os.write(CHANNEL, rest) :]
    except OSError:
        os._exit(0)
