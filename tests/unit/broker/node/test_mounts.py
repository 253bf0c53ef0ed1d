import pytest

from broker.process.format_command import FSTAB, MOUNTS, missing_mount
from tests.support.memory_files import MemoryFiles

DISKS = """
# <file system> <mount point> <type> <options> <dump> <pass>
UUID=1 / ext4 errors=remount-ro 0 1
UUID=2 /srv xfs defaults 0 2
UUID=3 /srv/my\\040data/ ext4 defaults 0 2
/swap none swap sw 0 0
"""


@pytest.mark.parametrize(
    ("directory", "mounted", "missing"),
    [
        ("/srv/kafka", ["/", "/srv"], None),
        ("/srv/kafka", ["/"], "/srv"),
        ("/srv", ["/"], "/srv"),
        ("/srv2/kafka", ["/"], None),
        ("/srv/my data/kafka", ["/", "/srv"], "/srv/my data"),
        ("/srv/my data/kafka", ["/", "/srv", "/srv/my\\040data"], None),
        ("/srv/kafka", [], None),
    ],
)
def test_a_disk_that_is_not_mounted_is_noticed(directory: str, mounted: list[str], missing: str | None) -> None:
    files = MemoryFiles()
    for folder in ("/etc", "/proc/self"):
        files.make_dirs(folder)
    files.write_bytes(FSTAB, DISKS.encode())
    files.write_bytes(MOUNTS, "".join(f"/dev/x {place} ext4 rw 0 0\n" for place in mounted).encode())
    assert missing_mount(files, directory) == missing


def test_without_mount_tables_nothing_is_reported() -> None:
    assert missing_mount(MemoryFiles(), "/srv/kafka") is None
