"""The memory of the key map."""

from __future__ import annotations

import mmap
import re
from pathlib import Path

import pytest

from storage.compaction.key_map import zeros

PAGES = Path("/sys/kernel/mm/transparent_hugepage/enabled")


@pytest.mark.skipif(not PAGES.exists() or "[never]" in PAGES.read_text(), reason="this system has no huge pages")
def test_a_table_lies_in_huge_pages() -> None:
    table = zeros(64 << 20)
    for place in range(0, len(table), 4096):
        table[place] = 1
    found = re.findall(r"AnonHugePages: +(\d+) kB", Path("/proc/self/smaps").read_text())
    assert sum(map(int, found)) >= 32 << 10


def test_a_kernel_without_huge_pages_refuses_the_advice(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(mmap, "MADV_HUGEPAGE", 9999, raising=False)
    with pytest.raises(OSError):
        mmap.mmap(-1, 5000).madvise(9999)
    assert zeros(5000)[:] == bytes(5000)
