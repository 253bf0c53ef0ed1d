"""A real file system on a loop device that can refuse writes. It needs root."""

import ctypes
import fcntl
import os
import struct
from contextlib import contextmanager
from pathlib import Path

from tests.support.disk_images import mounted_image
from tests.support.waiting import wait_until

_GET_FLAGS, _SET_FLAGS, _IMMUTABLE = 0x80086601, 0x40086602, 0x10
_FIBMAP = 1
_WRITE, _WRITE_AND_WAIT = 2, 7
BLOCK_BYTES = 4096


@contextmanager
def mounted_failing_disk(path, kind):
    """The image lies on another one with ext4, where even an open file refuses writes once it is immutable."""
    with mounted_image(path) as outer, mounted_image(outer.path / "disk", kind) as disk:
        yield disk


@contextmanager
def _refusing_writes(disk):
    with disk.image.open("rb") as image:
        flags = fcntl.ioctl(image, _GET_FLAGS, bytes(4))
        fcntl.ioctl(image, _SET_FLAGS, struct.pack("i", struct.unpack("i", flags)[0] | _IMMUTABLE))
        try:
            yield
        finally:
            fcntl.ioctl(image, _SET_FLAGS, flags)


def fail_write_back(disk, path):
    """Lets the device fail the write of this file's unsynced pages. Nothing else may sync meanwhile.

    Unlike fsync, sync_file_range leaves the journal alone, whose failure would shut the file system down."""
    with path.open("rb") as file, _refusing_writes(disk):
        assert _sync_file_range(file, _WRITE_AND_WAIT) == -1, f"{path} had no unsynced pages"


def fail_background_writes(disk, paths):
    """Like `fail_write_back`, but no process learns of the errors, so Linux keeps them for each file's next sync."""
    device = disk.path.stat().st_dev
    in_flight = Path(f"/sys/dev/block/{os.major(device)}:{os.minor(device)}/inflight")
    with _refusing_writes(disk):
        for path in paths:
            with path.open("rb") as file:
                _sync_file_range(file, _WRITE)
        wait_until(lambda: in_flight.read_text().split() == ["0", "0"])


def fail_syncs(disk, paths):
    """Lets the device fail a sync of each file that has unsynced pages. The file system may turn read-only."""
    failed = []
    with _refusing_writes(disk):
        for path in paths:
            with path.open("rb") as file:
                try:
                    os.fdatasync(file.fileno())
                except OSError:
                    failed.append(path)
    assert failed, "no file had unsynced pages"


def _sync_file_range(file, flags):
    sync_file_range = ctypes.CDLL(None, use_errno=True).sync_file_range
    sync_file_range.argtypes = ctypes.c_int, ctypes.c_int64, ctypes.c_int64, ctypes.c_uint
    return sync_file_range(file.fileno(), 0, 0, flags)


def erase_block(disk, path, number):
    """Zeroes a block of a synced file on the device. The page cache keeps its content."""
    with path.open("rb") as file, disk.image.open("r+b") as image:
        [block] = struct.unpack("i", fcntl.ioctl(file, _FIBMAP, struct.pack("i", number)))
        assert block
        os.pwrite(image.fileno(), bytes(BLOCK_BYTES), block * BLOCK_BYTES)
