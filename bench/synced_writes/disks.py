"""The disks on which nodes are measured, and their counts of writes."""

from __future__ import annotations

import os
import shutil
import subprocess
import sys
import time
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager, suppress
from pathlib import Path
from typing import Final, NamedTuple

from bench.pages import ROOT
from bench.synced_writes import volume_server

VOLUME_BYTES: Final = 16 << 30
SECTOR_BYTES: Final = 512


class Limits(NamedTuple):
    iops: int
    mebibytes_per_second: int


PLAIN, CLOUD, NARROW = "plain", "cloud", "narrow"
VOLUMES: Final = {CLOUD: Limits(3000, 125), NARROW: Limits(16_000, 60)}
DISKS: Final = (PLAIN, *VOLUMES)


class Writes(NamedTuple):
    operations: int
    bytes: int


def count_writes(folder: Path) -> Writes | None:
    """Writes the folder's file system back, so that deferred work counts, and returns all writes of its device so far.

    Returns None if the file system has no single block device, as with Btrfs or an overlay.
    """
    _run("sync", "--file-system", folder)
    device = folder.stat().st_dev
    try:
        fields = Path(f"/sys/dev/block/{os.major(device)}:{os.minor(device)}/stat").read_text().split()
    except FileNotFoundError:
        return None
    return Writes(int(fields[4]), int(fields[6]) * SECTOR_BYTES)


def can_simulate_volumes() -> bool:
    has_devices = os.path.exists("/dev/fuse") and os.path.exists("/dev/loop-control")
    return os.geteuid() == 0 and has_devices and shutil.which("mkfs.ext4") is not None


class Volume:
    """A mounted ext4 on a simulated volume."""

    def __init__(self, folder: Path) -> None:
        self._folder = folder

    def stall(self, seconds: float) -> None:
        """Blocks all writes, including those to the page cache."""
        try:
            _run("fsfreeze", "--freeze", self._folder)
            time.sleep(seconds)
        finally:
            _run("fsfreeze", "--unfreeze", self._folder)


@contextmanager
def mounted_volume(folder: Path, limits: Limits) -> Iterator[Volume]:
    folder.mkdir(parents=True)
    with _served_file(folder.with_suffix(".image"), limits) as image, _loop_device(image) as device:
        # Otherwise the kernel would zero the inode tables during the measurement.
        _run("mkfs.ext4", "-q", "-E", "nodiscard,assume_storage_prezeroed=1", device)
        _run("mount", device, folder)
        try:
            yield Volume(folder)
        finally:
            _run("umount", "--lazy", folder)


@contextmanager
def _served_file(path: Path, limits: Limits) -> Iterator[Path]:
    path.touch()
    with ExitStack() as stack:
        descriptor = os.open("/dev/fuse", os.O_RDWR | os.O_NONBLOCK)
        stack.callback(os.close, descriptor)
        options = f"fd={descriptor},rootmode=100600,user_id=0,group_id=0,max_read={volume_server.OPERATION_BYTES_MAX}"
        # Without these two options, `mount` would run a helper, and examine a file that nobody serves yet.
        mount = ["mount", "--internal-only", "--no-canonicalize", "-t", "fuse", "-o", options, "volume", str(path)]
        subprocess.run(mount, pass_fds=[descriptor], check=True)
        arguments = descriptor, VOLUME_BYTES, limits.iops, limits.mebibytes_per_second << 20
        command = [sys.executable, "-m", volume_server.__name__, *map(str, arguments)]
        # Ctrl-C must not reach it, because unmounting still writes.
        server = subprocess.Popen(command, cwd=ROOT, pass_fds=[descriptor], start_new_session=True)
    try:
        yield path
    finally:
        _run("umount", "--lazy", "--no-canonicalize", path)
        with suppress(subprocess.TimeoutExpired):  # Another mount namespace may still hold it. It ends after that.
            server.wait(10)


@contextmanager
def _loop_device(image: Path) -> Iterator[str]:
    device = _run("losetup", "--find", "--show", "--direct-io=on", image).strip()
    cache = Path("/sys/block", Path(device).name, "queue/write_cache")
    usual = cache.read_text()
    try:
        cache.write_text("write through")  # A cloud volume has no volatile cache, and so gets no flushes.
        yield device
    finally:
        cache.write_text(usual)  # The device's next user would inherit the setting.
        _run("losetup", "--detach", device)


def _run(*words: object) -> str:
    return subprocess.run(list(map(str, words)), check=True, stdout=subprocess.PIPE, text=True).stdout
