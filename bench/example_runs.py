"""Repeats the tests of `examples/charged_twice` beside busy loops, to show that they do not depend on speed.

Each repetition must catch the faulty consumer and pass the corrected one. The tests mostly wait, so several pytest
processes share the repetitions.
"""

from __future__ import annotations

import argparse
import re
import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from pathlib import Path
from typing import Final

EXAMPLE: Final = Path(__file__).resolve().parents[1] / "examples/charged_twice"
TIMEOUT_S: Final = 540
BUSY_LOOP: Final = f"import signal\nsignal.alarm({TIMEOUT_S})\nwhile True: pass"


def run_tests(repetitions: int) -> str:
    command = [sys.executable, "-m", "pytest", "-q", "-p", "no:cacheprovider", "--keep-duplicates"]
    command += ["test_billing.py"] * repetitions
    done = subprocess.run(command, cwd=EXAMPLE, capture_output=True, text=True, timeout=TIMEOUT_S, check=False)
    if done.returncode:
        sys.stdout.write(done.stdout + done.stderr)
    return done.stdout


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--repetitions", type=int, default=200)
    parser.add_argument("--processes", type=int, default=20, help="each takes about 150 MB, with its broker")
    parser.add_argument("--busy-loops", type=int, default=4)
    options = parser.parse_args()
    shares = [len(range(first, options.repetitions, options.processes)) for first in range(options.processes)]
    with ExitStack() as stack:
        for _ in range(options.busy_loops):
            stack.callback(stack.enter_context(subprocess.Popen([sys.executable, "-c", BUSY_LOOP])).kill)
        with ThreadPoolExecutor(options.processes) as pool:
            output = "".join(pool.map(run_tests, filter(None, shares)))
    passed, caught = (sum(map(int, re.findall(rf"(\d+) {word}", output))) for word in ("passed", "xfailed"))
    sys.stdout.write(
        f"{options.repetitions} repetitions: the corrected consumer passed {passed}, the faulty one failed {caught}\n"
    )
    return 0 if passed == caught == options.repetitions else 1


if __name__ == "__main__":
    sys.exit(main())
