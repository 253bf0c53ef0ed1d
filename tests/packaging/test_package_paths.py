"""The package's Python finds its time zones below any prefix."""

import os
import struct
import subprocess
import sys

import pytest

from tests.support.launcher import ROOT

PROGRAM = """
import runpy, sys
sys.prefix = sys.argv[1]
runpy.run_path(sys.argv[2])
from zoneinfo import ZoneInfo
print(ZoneInfo("Only/Here").utcoffset(None))
"""
ONE_HOUR_EAST = struct.pack(">4s16x6iiBB4s", b"TZif", 0, 0, 0, 0, 1, 4, 3600, 0, 0, b"ONE")


@pytest.mark.parametrize("inherited", ["", "/removed/release/share/zoneinfo"])
def test_time_zones_come_from_the_own_prefix(tmp_path, inherited):
    (tmp_path / "share/zoneinfo/Only").mkdir(parents=True)
    (tmp_path / "share/zoneinfo/Only/Here").write_bytes(ONE_HOUR_EAST)
    words = [sys.executable, "-I", "-c", PROGRAM, tmp_path, ROOT / "ops/package/sitecustomize.py"]
    assert subprocess.check_output(words, env={**os.environ, "PYTHONTZPATH": inherited}, text=True) == "1:00:00\n"
