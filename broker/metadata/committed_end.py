"""The file in which a node stores how much of its metadata log is known to be committed.

The file stores an offset, called the *bound*. Every record below the bound is committed, and synced on this disk. Later
records may be committed too. The bound has two uses:

- If a record below the bound is damaged, an interrupted write cannot be the cause (`log_damage.py`).
- If the quorum leader lacks a record below the bound, the leader's log has diverged from this node's
  (`raft/committed_records.py`).

The file is in the log's folder, so it is removed together with the log. It is overwritten in place, and synced when the
log is closed. In a cluster, it is also synced in the background after each metadata change, because the node may later
be restored from a disk snapshot, which may lack unsynced writes.

A power failure is harmless. It leaves either an older bound, which is still true, or a wrong checksum, which counts as
no bound.

Apache Kafka and releases before 0.4.0 can truncate the log without updating the file, which would make the bound wrong.
To detect that, the file also stores the epoch of the record just before the bound. If the log was truncated, the record
at that offset is missing or has another epoch, and the bound is ignored.
"""

from __future__ import annotations

import logging
from struct import Struct
from typing import Final

from protocol.extensions.files import COMMITTED_METADATA_END
from protocol.ids import OffsetAndEpoch
from protocol.records.crc import crc32c
from storage.files import File, Files, ReadableFiles

logger = logging.getLogger(__name__)

NO_BOUND: Final = OffsetAndEpoch(0, 0)
_BOUND: Final = Struct(">qi")
_CRC_BYTES: Final = 4


def read_committed_end(files: ReadableFiles, directory: str) -> OffsetAndEpoch:
    """Reads the stored lower bound of the committed metadata offset. Returns NO_BOUND if the file is missing or
    damaged.
    """
    try:
        data = files.read_bytes(f"{directory}/{COMMITTED_METADATA_END}")
    except OSError:
        return NO_BOUND
    if len(data) != _BOUND.size + _CRC_BYTES:
        return NO_BOUND
    end = OffsetAndEpoch(*_BOUND.unpack_from(data))
    return end if data == _encode(end) else NO_BOUND


def lacks_committed_records(intact_end: OffsetAndEpoch, committed_end: OffsetAndEpoch) -> bool:
    """Whether the metadata log has lost committed records.

    `intact_end` is where the log's intact records end, and `committed_end` is the stored lower bound of the committed
    offset.
    """
    return intact_end.offset < committed_end.offset and intact_end.epoch <= committed_end.epoch


def _encode(end: OffsetAndEpoch) -> bytes:
    body = _BOUND.pack(*end)
    return body + crc32c(body).to_bytes(_CRC_BYTES)


class CommittedEndFile:
    """Writes the file that stores how much of the metadata log is known to be committed.

    Write errors are only logged. That is safe, because the older offset that stays in the file is still correct. The
    metadata log itself reports a failing disk.
    """

    def __init__(self, files: Files, directory: str) -> None:
        self._files = files
        self._directory = directory
        self._path = f"{directory}/{COMMITTED_METADATA_END}"
        self._file: File | None = None

    def write(self, end: OffsetAndEpoch) -> None:
        try:
            if self._file is None:
                self._file = self._files.open(self._path, create=True)
            self._file.pwritev([_encode(end)], 0)
        except OSError as error:
            logger.debug("%s cannot be written: %s", self._path, error)

    def sync(self) -> None:
        """Syncs the file to disk. May run on any thread, even concurrently with `close`."""
        if self._file is None:
            return
        try:
            self._files.sync_file(self._path)
            self._files.sync_dir(self._directory)
        except OSError as error:
            logger.warning("%s cannot be synced: %s", self._path, error)

    def close(self) -> None:
        if self._file is not None:
            self._file.close()
            self._file = None
