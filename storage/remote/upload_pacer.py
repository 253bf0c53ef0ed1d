"""Limits the combined rate of a node's segment uploads. Each upload is slowed down while it runs, so even a single
segment does not exceed the limit.
"""

from __future__ import annotations

import threading
import time
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from typing import Final

from protocol.wire import Buffer
from storage.files import File
from storage.remote.object_store import ObjectStore

_RECHECK_S: Final = 0.5
_PART_S: Final = 1.0
"""How long one piece of a rate-limited upload should take, in seconds.

For example, at a limit of 1 MB/s, a buffer of 8 MB is sent as eight pieces.
"""


class UploadPacer:
    def __init__(self) -> None:
        self.is_enabled = False
        """Whether uploads sleep to obey the rate limit. This is True only in the child process that does the object
        store I/O.

        In a simulation, an upload runs from start to end in one step, and cannot sleep. There the node limits the rate
        by pausing between segments.
        """
        self.bytes_per_second = 1 << 62
        self._lock = threading.Lock()

    def pace(self, parts: Iterator[Buffer]) -> Iterator[Buffer]:
        for part in parts:
            position = 0
            while self.is_enabled and len(part) - position > (size := int(self.bytes_per_second * _PART_S)):
                self._wait(size)
                yield part[position : position + size]
                position += size
            if self.is_enabled:
                self._wait(len(part) - position)
            yield part[position:] if position else part

    def _wait(self, size: int) -> None:
        """Sleeps for the time that the current rate limit allots to `size` bytes. Only one upload sleeps at a time, so
        the delays of concurrent uploads add up.
        """
        with self._lock:
            left = float(size)
            while (wait_s := min(left / (rate := self.bytes_per_second), _RECHECK_S)) > 1e-4:
                time.sleep(wait_s)
                left -= wait_s * rate


PACER: Final = UploadPacer()


@dataclass(frozen=True, slots=True)
class LimitUploads:
    """An object store job that changes the upload rate limit. The new limit also applies to uploads in progress."""

    bytes_per_second: int

    def run(self, store: ObjectStore, files: Sequence[File]) -> None:
        PACER.bytes_per_second = self.bytes_per_second
