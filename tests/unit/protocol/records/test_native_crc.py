"""The C extension computes CRC-32C with the processor's instructions or with tables, and both give the same."""

import platform
import random
import shutil
import subprocess
import sys

import crc32c
import pytest

from protocol.native import native
from tests.support.launcher import ROOT
from tests.support.needs import needs_tool

pytestmark = pytest.mark.skipif(native is None, reason="the C extension is missing")
both_ways = pytest.mark.parametrize("force_tables", [False, True], ids=["chosen", "tables"])


@both_ways
def test_the_standard_check_value(force_tables):
    assert native.crc32c(b"123456789", force_tables) == 0xE3069283


@both_ways
def test_every_alignment_and_remainder(force_tables):
    data = memoryview(random.Random(1).randbytes(128))
    for start in range(16):
        for size in range(100):
            part = data[start : start + size]
            assert native.crc32c(part, force_tables) == crc32c.crc32c(part), (start, size)


@both_ways
def test_data_long_enough_to_use_every_entry_of_the_tables(force_tables):
    data = random.Random(2).randbytes(1 << 20)
    assert native.crc32c(data, force_tables) == crc32c.crc32c(data)


def test_the_instructions_are_used_if_the_processor_has_them():
    if not crc32c.hardware_based:
        pytest.skip("the package crc32c finds no CRC instructions")
    assert native.has_crc_instructions


@pytest.mark.long
def test_an_x86_processor_without_the_instructions_uses_the_tables():
    if (sys.platform, platform.machine()) != ("linux", "x86_64"):
        pytest.skip("needs Linux on x86-64")
    needs_tool(shutil.which("qemu-x86_64") is not None, "qemu-x86_64")
    code = "from protocol.native import native as n; print(n.has_crc_instructions, hex(n.crc32c(b'123456789', False)))"
    command = ["qemu-x86_64", "-cpu", "core2duo", sys.executable, "-c", code]
    assert subprocess.check_output(command, cwd=ROOT, text=True).split() == ["False", "0xe3069283"]
