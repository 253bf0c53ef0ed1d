"""Writes a repaired copy of a closed segment. The copy then replaces the old segment, just as a new segment does after
compaction.

Nothing is patched in place: a crash leaves the old segment or the new one, and bad sectors are not used again. All
functions in this module do blocking disk I/O.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Iterable
from typing import Final

from protocol.records.batch import HEADER_BYTES, LOG_OVERHEAD_BYTES, RecordBatch
from protocol.wire import Buffer
from storage.damage.holes import Defect, Evidence
from storage.damage.log_verification import LogVerifier
from storage.damage.uncached_file import open_uncached
from storage.damage.unreadable import TolerantReader
from storage.disk_space import DiskSpace
from storage.failures import DiskFullError
from storage.log import Log
from storage.segment import CLEANED, Segment

COPIED_BYTES: Final = 1 << 20
RESERVES_KEPT: Final = 4
"""The free space that a repair must leave on the disk, as a multiple of the log directory's emergency reserve.

Segments are often missing because someone deleted them from a full disk. Copying them back must not fill the disk
again.
"""


class BadCopyError(Exception):
    """The repaired copy of a segment showed new damage when it was read back."""


def measure_space_for_copies(space: DiskSpace) -> int | None:
    """Returns the number of bytes available for repaired copies of segments, or None if the file system reports no
    size.
    """
    total, free = space.measure()
    return free - RESERVES_KEPT * space.reserved_bytes if total > 0 else None


def check_space_for_copy(space: DiskSpace, size: int) -> None:
    """Raises DiskFullError if a segment's repaired copy, of `size` bytes, would leave too little disk space for
    producers.
    """
    usable = measure_space_for_copies(space)
    if usable is not None and size > usable:
        raise DiskFullError(space.path, "not enough free disk space for a repaired copy")


class SegmentCopy:
    """The repaired copy of a damaged segment, while it is being written.

    First call `create`. Then add the content in offset order: the old segment's intact bytes, and batches fetched from
    other replicas. Finally call `finish`.
    """

    def __init__(self, log: Log, old: Segment, end_offset: int) -> None:
        self._log = log
        self._old = old
        self._end_offset = end_offset
        self.new = log.segment_at(old.base_offset, 0)
        self.new.ending = CLEANED

    def create(self) -> None:
        check_space_for_copy(self._log.space, self._old.size)
        self._log.files.open(self.new.path(), exclusive=True).close()

    def append(self, data: Buffer) -> None:
        check_space_for_copy(self._log.space, len(data))
        self.new.size += self.new.file().pwritev([data], self.new.size)

    def append_batches(self, batches: Iterable[RecordBatch]) -> None:
        data = bytearray()
        for batch in batches:
            data += batch.buffer
            if len(data) >= COPIED_BYTES:
                self.append(data)
                data = bytearray()
        if data:
            self.append(data)

    def keep(self, position: int, end: int) -> None:
        """Appends the old segment's bytes from `position` to `end` to the copy.

        If the old file is shorter than `end`, the missing bytes are written as zeros.
        """
        if position < end:
            file = TolerantReader(open_uncached(self._log.files, self._old.path()), end)
            for start in range(position, end, COPIED_BYTES):
                size = min(COPIED_BYTES, end - start)
                self.append(file.pread(size, start).ljust(size, b"\0"))

    def keep_defect(self, defect: Defect) -> None:
        """Copies a damaged or suspect range from the old segment to the new one, because the range could not be
        repaired.

        If the range was a hole (a range at which reads stop), it is a hole in the new segment too.
        """
        position = self.new.size
        self.keep(defect.position, defect.end_position)
        if defect.is_hole:
            self.new.set_holes([*self.new.holes, defect._replace(position=position, end_position=self.new.size)])

    def keep_part(self, hole: Defect, offsets: range) -> None:
        """Marks `offsets` as still damaged in the copy, because no other replica could supply them. They are a part of
        the damaged range `hole`.

        This method writes invalid bytes in place of these offsets. Without such bytes, the next scan would take the
        missing offsets for an ordinary gap.

        A hole can have several unrepaired parts. For the first part, the method copies the hole's damaged bytes from
        the old segment. For a later part, or if there are no such bytes, it writes a batch header with an invalid magic
        value.

        Zeros are not used as the invalid bytes. Another release of Barnabas might serve zeros to clients, and
        librdkafka crashes on them.
        """
        new = self.new
        position = new.size
        if all(each.end_offset <= hole.start_offset for each in new.holes):
            self.keep(hole.position, hole.end_position)
        if new.size == position:
            length = HEADER_BYTES - LOG_OVERHEAD_BYTES
            self.append(offsets.start.to_bytes(8) + length.to_bytes(4) + b"\x7f" * length)
        new.set_holes([*new.holes, Defect(Evidence.DAMAGED_BYTES, offsets.start, offsets.stop, position, new.size)])

    def finish(self) -> None:
        """Syncs the repaired copy of the segment, reads it back from the disk, and writes its indexes."""
        old = self._old
        new = self.new
        new.file().sync()
        new.rebuild_indexes()
        new.aborted = old.aborted
        verifier = LogVerifier(self._log, bypasses_cache=True)
        deque(verifier.steps(new, new.size, self._end_offset), 0)
        for hole in verifier.report.holes:
            if all(each.position != hole.position for each in new.holes):
                raise BadCopyError(f"the repaired copy was read back with damage in {hole}")
        if new.holes and not verifier.report.holes:
            raise BadCopyError("the repaired copy would hide the rest of the damage")
        new.set_holes(verifier.report.holes)
        if not new.holes:
            new.aborted = verifier.report.aborted
        new.seal(sync=True)
        self._log.files.set_modified_ms(new.path(), old.modified_ms())
