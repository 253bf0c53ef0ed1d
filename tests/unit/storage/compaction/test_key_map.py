"""The memory of the key map."""

from __future__ import annotations

import ctypes
import math
import mmap
import re
from pathlib import Path

import pytest

from storage.compaction.key_map import new_key_map, zeros

PAGES = Path("/sys/kernel/mm/transparent_hugepage/enabled")


@pytest.mark.skipif(not PAGES.exists(), reason="this system has no huge pages")
def test_a_table_asks_for_huge_pages() -> None:
    """Whether it gets them depends on the host's free memory. Shared memory would get none."""
    table = zeros(64 << 20)
    address = ctypes.addressof(ctypes.c_char.from_buffer(table))
    mappings = re.findall(r"(?ms)^(\w+)-(\w+) .*?^VmFlags:(.*?)$", Path("/proc/self/smaps").read_text())
    (flags,) = (text.split() for start, end, text in mappings if int(start, 16) <= address < int(end, 16))
    assert "hg" in flags and "sh" not in flags


def test_a_kernel_without_huge_pages_refuses_the_advice(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(mmap, "MADV_HUGEPAGE", 9999, raising=False)
    with pytest.raises(OSError):
        mmap.mmap(-1, 5000).madvise(9999)
    assert zeros(5000)[:] == bytes(5000)


@pytest.mark.parametrize("load_factor", [math.inf, -math.inf, math.nan])
def test_a_map_begins_empty_with_any_load_factor_that_the_setting_accepts(load_factor: float) -> None:
    assert new_key_map(1 << 16, load_factor, 100).size == 0
