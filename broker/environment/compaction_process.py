"""The child process that runs log compaction for a node. `compactors.py` starts it.

The process imports very few modules, because its memory use adds to the node's.

If the node crashes, this process may keep running for a moment, while the restarted node starts a new compaction
process. To keep both from compacting the same log, each process locks the log's directory.
"""

from __future__ import annotations

import fcntl
import os
import select
import time
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from typing import Final

from broker.environment.child_priority import lower_priority
from common.channel import CHANNEL, receive_from_node, send_to_node
from protocol.errors import StorageError
from storage.compaction.compact import compact
from storage.compaction.job import CompactionJob, CompactionResult, Replacement
from storage.compaction.throttle import Throttle
from storage.files import DiskFiles
from storage.leftovers import remove_cleaned

NICENESS: Final = 10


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
                    assert not isinstance(request, CompactionJob)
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
    """Waits for the node's next message: a compaction job, or a new rate limit in bytes per second."""
    try:
        request: CompactionJob | float = receive_from_node()[0]
    except EOFError, OSError:
        # The node is gone. A new one may already be using its files, so do not clean up.
        os._exit(0)
    return request


def _send(report: Replacement | CompactionResult | str) -> None:
    try:
        send_to_node(report)
    except OSError:
        os._exit(0)
