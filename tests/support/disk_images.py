"""Real file systems in image files, whose power can be cut. They need root and loop devices."""

import os
import shutil
import subprocess
from contextlib import contextmanager, suppress
from pathlib import Path

from tests.support.needs import needs

SIZE_BYTES = 600 << 20


def _run(*words):
    subprocess.run(list(map(str, words)), check=True, capture_output=True)


class DiskImage:
    def __init__(self, path, kind):
        self.path = path
        self.image = path.with_name(f"{path.name}.image")
        # Another mount namespace may still hold the image before the cut, which has the same UUID.
        self._options = "loop,nouuid" if kind == "xfs" else "loop,commit=300"

    def mount(self):
        _run("mount", "-o", self._options, self.image, self.path)

    def remount(self):
        """Writes everything back, and empties the page cache, as a reboot does."""
        with suppress(subprocess.CalledProcessError):  # It reports an earlier failed write once more.
            self.write_back_all()
        self.cut_power()  # Another mount namespace may keep the cache of the same image.

    def write_back(self, file):
        """Syncs one file, as the kernel does for each in its own time."""
        with suppress(FileNotFoundError), file.open("rb") as opened:
            os.fsync(opened.fileno())

    def write_back_all(self):
        _run("sync", "--file-system", self.path)

    def cut_power(self):
        """The image has only what has reached the disk, so a copy of it is the disk after a power failure. Kill its
        users first."""
        copy = self.image.with_suffix(".copy")
        _run("cp", "--sparse=always", self.image, copy)
        _run("umount", self.path)
        copy.replace(self.image)
        self.mount()


@contextmanager
def mounted_image(path, kind="ext4", size_bytes=SIZE_BYTES):
    needs(os.geteuid() == 0 and os.path.exists("/dev/loop-control"), "needs root and loop devices")
    needs(shutil.which(f"mkfs.{kind}") is not None, f"needs mkfs.{kind}")
    if shutil.which("modprobe"):
        subprocess.run(["modprobe", "-q", kind], check=False)
    needs(kind in Path("/proc/filesystems").read_text().split(), f"needs a kernel with {kind}")
    disk = DiskImage(path, kind)
    path.mkdir(parents=True, exist_ok=True)
    with disk.image.open("wb") as file:
        file.truncate(size_bytes)
    _run(f"mkfs.{kind}", "-q", disk.image)
    disk.mount()
    try:
        with suppress(FileNotFoundError):
            (path / "lost+found").rmdir()  # Apache Kafka refuses a log directory with it.
        yield disk
    finally:
        _run("umount", "--lazy", path)
        disk.image.unlink()
