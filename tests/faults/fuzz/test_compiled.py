"""The C extension stays within its buffers, and decodes like the general decoders.

`make fuzz` looks for longer."""

from __future__ import annotations

import shutil
import subprocess
import sys

import pytest

from tests.support.needs import needs

pytestmark = pytest.mark.extended


def test_damaged_requests_and_batches_cause_no_fault() -> None:
    needs(shutil.which("cc") is not None, "a C compiler")
    sanitizer = subprocess.check_output(["cc", "-print-file-name=libasan.so"], text=True)
    needs("/" in sanitizer, "the sanitizers of gcc")
    command = [sys.executable, "-m", "tests.faults.fuzz.compiled", "--runs", "4000", "--seed", "1"]
    result = subprocess.run(command, capture_output=True, text=True, check=False)
    assert result.returncode == 0, result.stderr
    assert result.stdout.startswith("4000 inputs")
