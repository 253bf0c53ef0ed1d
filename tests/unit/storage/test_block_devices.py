"""Which folders share a disk, on a model of Linux's /sys and /proc."""

import os

import pytest

from storage.block_devices import find_disks, is_in_memory, is_same_disk

BLOCKS = {"sda/sda1": "8:1", "sda/sda2": "8:2", "sdb/sdb1": "8:17", "dm-0": "253:0"}
MOUNTS = """/dev/sda1 / ext4 rw 0 0
/dev/sdb1 /my\\040pool btrfs rw 0 0
nas:/share /my\\040pool/nas nfs4 rw 0 0
/dev/mapper/root /encrypted btrfs rw 0 0
tank/a /a zfs rw 0 0
tank/b /b zfs rw 0 0
other/c /c zfs rw 0 0
tmpfs /tmp tmpfs rw 0 0
/dev/sdb1 /tmp/volume ext4 rw 0 0
none /ram ramfs rw 0 0
"""


@pytest.fixture
def root(tmp_path):
    for folder in ("sys/dev/block", "sys/class/block", "proc/self"):
        (tmp_path / folder).mkdir(parents=True)
    for name, number in BLOCKS.items():
        block = tmp_path / "sys/devices" / name
        (block / "slaves").mkdir(parents=True)
        (tmp_path / "sys/dev/block" / number).symlink_to(block)
        (tmp_path / "sys/class/block" / block.name).symlink_to(block)
        if "/" in name:
            (block / "partition").touch()
    (tmp_path / "sys/devices/dm-0/slaves/sda2").symlink_to(tmp_path / "sys/devices/sda/sda2")
    (tmp_path / "sys/devices/dm-0/dm").mkdir()
    (tmp_path / "sys/devices/dm-0/dm/name").write_text("root\n")
    (tmp_path / "proc/self/mounts").write_text(MOUNTS)
    return tmp_path


@pytest.mark.parametrize(
    ("first", "second", "is_shared"),
    [
        ((8, 1, "/x"), (8, 2, "/y"), True),
        ((8, 1, "/x"), (8, 17, "/y"), False),
        ((8, 1, "/x"), (253, 0, "/y"), True),
        ((8, 17, "/x"), (253, 0, "/y"), False),
        ((0, 30, "/my pool/x"), (0, 31, "/my pool/y"), True),
        ((0, 30, "/my pool/x"), (8, 1, "/y"), False),
        ((0, 30, "/my pool/x"), (0, 32, "/my pool/nas/y"), False),
        ((0, 33, "/encrypted/x"), (8, 1, "/y"), True),
        ((0, 33, "/encrypted/x"), (8, 17, "/y"), False),
        ((0, 40, "/a"), (0, 41, "/b"), True),
        ((0, 40, "/a"), (0, 42, "/c"), False),
    ],
)
def test_file_systems_are_traced_to_their_disks(root, first, second, is_shared):
    one, other = (find_disks(os.makedev(major, minor), folder, root) for major, minor, folder in (first, second))
    assert bool(one & other) == is_shared


def test_a_folder_is_in_memory_only_if_its_nearest_mount_is(root, tmp_path):
    folders = ["/tmp", "/tmp/data", "/ram/data", "/tmp/volume/data", "/data"]
    assert [each for each in folders if is_in_memory(each, root)] == folders[:3]
    assert not is_in_memory("/tmp", tmp_path / "without-proc")


def test_real_folders(tmp_path):
    (tmp_path / "link").symlink_to("/dev")
    assert is_same_disk(tmp_path, tmp_path.parent)
    assert not is_same_disk(tmp_path, tmp_path / "link")
