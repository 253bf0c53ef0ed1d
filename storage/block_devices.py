"""Finds the disks that hold a folder. If two folders share a disk, one failure would destroy both."""

from __future__ import annotations

import os
from pathlib import Path
from typing import Final

_ROOT: Final = Path("/")


def is_same_disk(first: str | Path, second: str | Path) -> bool:
    """Whether two folders are known to be on the same disk. Outside Linux, this is True only if both are on the same
    file system.
    """
    try:
        return not find_disks(os.stat(first).st_dev, first).isdisjoint(find_disks(os.stat(second).st_dev, second))
    except OSError:  # A missing backup and an offline log directory have reports of their own.
        return False


def is_in_memory(folder: str | Path, root: Path = _ROOT) -> bool:
    """Whether a folder is known to be on a file system without a disk. Outside Linux, this is always False."""
    _, kind = _find_mount(Path(folder).resolve(), root)
    return kind in ("tmpfs", "ramfs")


def find_disks(device: int, folder: str | Path, root: Path = _ROOT) -> set[str]:
    """Returns identifiers for the file system that holds `folder`, and for the disks that hold this file system.

    `device` is the folder's device number. `root` is the directory that contains /sys, /proc and /dev.
    """
    number = f"{os.major(device)}:{os.minor(device)}"
    block = root / "sys/dev/block" / number
    if block.exists():
        return {number, *_find_whole_disks(block)}
    # Each Btrfs subvolume and ZFS dataset has a device number of its own, which is that of no block device.
    source, kind = _find_mount(Path(folder).resolve(), root)
    if kind == "zfs":
        return {number, f"zfs:{source.partition('/')[0]}"}
    if kind == "btrfs":
        return {number, *_find_whole_disks(_find_block_device(source, root))}
    return {number}


def _find_block_device(source: str, root: Path) -> Path:
    """Returns the sysfs folder of a mount's source device.

    Names in /dev/mapper are looked up in /sys, because a systemd service with PrivateDevices= sees no links in
    /dev/mapper.
    """
    devices = root / "sys/class/block"
    for file in devices.glob("*/dm/name"):
        if source == f"/dev/mapper/{os.fsdecode(file.read_bytes()).strip()}":
            return file.parent.parent
    return devices / (root / source.lstrip("/")).resolve().name


def _find_whole_disks(block: Path) -> set[str]:
    """Returns the physical disks that a block device is stored on, looking through partitions, LVM, encryption and
    software RAID.
    """
    block = block.resolve()
    if (block / "partition").exists():
        block = block.parent
    below = {disk for each in block.glob("slaves/*") for disk in _find_whole_disks(each)}
    return below or {block.name}


def _find_mount(folder: Path, root: Path) -> tuple[str, str]:
    """Returns the source and the type of the folder's file system. Both strings are empty if they are unknown."""
    try:
        lines = (root / "proc/self/mounts").read_bytes().splitlines()
    except OSError:
        return "", ""
    mounts = {}
    for line in lines:
        source, place, kind, *_ = os.fsdecode(line).split(" ")
        mounts[Path(place.replace("\\040", " "))] = source, kind
    return next((mounts[each] for each in (folder, *folder.parents) if each in mounts), ("", ""))
