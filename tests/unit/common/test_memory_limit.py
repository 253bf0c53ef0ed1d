"""The memory limits of containers and services."""

from types import SimpleNamespace

import psutil
import pytest

from common import memory_limit
from common.memory_limit import find_memory_limit


@pytest.mark.parametrize(
    ("cgroup", "files", "expected"),
    [
        ("0::/", {"memory.max": "500"}, 500),
        ("0::/system.slice/a", {"system.slice/a/memory.max": "max", "system.slice/memory.max": "700"}, 700),
        ("5:cpu:/a\n4:memory:/docker/a", {"memory/memory.limit_in_bytes": "300"}, 300),
        ("4:memory:/", {"memory/memory.limit_in_bytes": "9223372036854771712"}, None),
        ("0::/a", {"a/memory.max": "900", "a/memory.high": "600"}, 600),
        ("0::/a", {"a/memory.max": "900", "a/memory.high": "0"}, 900),
        (None, {}, None),
    ],
)
def test_the_lowest_limit_applies(tmp_path, cgroup, files, expected):
    contents = {f"sys/fs/cgroup/{name}": text for name, text in files.items()}
    if cgroup is not None:
        contents["proc/self/cgroup"] = cgroup
    for name, text in contents.items():
        (tmp_path / name).parent.mkdir(parents=True, exist_ok=True)
        (tmp_path / name).write_text(f"{text}\n")
    assert find_memory_limit(tmp_path) == (expected or psutil.virtual_memory().total)


def test_the_memory_of_an_lxc_container_applies_and_can_change(tmp_path, monkeypatch):
    (tmp_path / "proc").mkdir()
    for now_s, size_kib in ((0, 300), (memory_limit.REFRESH_S, 900)):
        monkeypatch.setattr(memory_limit, "time", SimpleNamespace(monotonic=lambda now_s=now_s: now_s))
        (tmp_path / "proc/meminfo").write_text(f"MemTotal:       {size_kib} kB\nMemFree:  1 kB\n")
        assert find_memory_limit(tmp_path) == size_kib * 1024
