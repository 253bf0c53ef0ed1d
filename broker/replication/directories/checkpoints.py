"""Writes a log directory's checkpoints (recovery points and log start offsets) on demand.

Checkpoints are normally written periodically (`maintenance.py`). That is enough for values that recovery can
reconstruct after a crash. But recovery cannot reconstruct a log start offset that DeleteRecords has set, so that offset
must be written at once.

Each directory has one write in progress at a time. If more writes are requested meanwhile, they are combined into one
further write.
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Iterable

from storage.directory import LogDirectories
from storage.log import Log

Done = asyncio.Future[None]


class CheckpointWriter:
    def __init__(self, directories: LogDirectories, run_in_order: Callable[[str, Callable[[], None]], Done]) -> None:
        self._directories = directories
        self._run_in_order = run_in_order
        self._next: dict[str, Done | None] = {}
        """The log directories whose checkpoints are being written. If another write of a directory is queued, the value
        is the future of that queued write. Otherwise the value is None.
        """

    def write(self, log_dir: str, logs: Iterable[Log] = ()) -> Done:
        """Writes the directory's checkpoint files, and returns a future.

        When the future completes, the files normally contain the current offsets of `logs`, and no entries for deleted
        logs. But the future also completes without an error if the directory is offline or full. If the directory was
        full, its `is_checkpoint_due` is set, and the write has to be repeated.
        """
        for log in logs:
            self._directories.note(log)
        if log_dir not in self._next:
            done: Done = asyncio.get_running_loop().create_future()
            self._begin(log_dir, done)
            return done
        waiting = self._next[log_dir]
        if waiting is None:
            waiting = self._next[log_dir] = asyncio.get_running_loop().create_future()
        return waiting

    def _begin(self, log_dir: str, done: Done) -> None:
        directories = self._directories
        directory = directories.directories[log_dir]
        if not directory.is_online:
            self._next.pop(log_dir, None)
            _finish(done)
            return
        self._next[log_dir] = None
        job = directories.begin_checkpoint(directory)
        # Even without changes, an earlier write of the same data may be in progress, so wait for the lane.
        written = self._run_in_order(log_dir, _nothing if job is None else job.run)
        written.add_done_callback(lambda _: self._on_written(log_dir, done))

    def _on_written(self, log_dir: str, done: Done) -> None:
        _finish(done)
        waiting = self._next.pop(log_dir)
        if waiting is not None:
            self._begin(log_dir, waiting)


def _nothing() -> None:
    pass


def _finish(done: Done) -> None:
    if not done.done():
        done.set_result(None)
