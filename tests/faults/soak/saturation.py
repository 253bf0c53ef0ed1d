"""Other programs that take all of the machine's CPU time or disk bandwidth."""

import os
import subprocess
import sys
import tempfile
import time
from concurrent.futures import ThreadPoolExecutor

LOOPS_PER_CORE = 10
BUSY_LOOP = "import sys, time\nwhile time.monotonic() < float(sys.argv[1]): pass"
WRITERS = 8
BYTES_PER_SYNC = 128 << 20


def saturate_cpus(seconds):
    command = [sys.executable, "-c", BUSY_LOOP, str(time.monotonic() + seconds)]
    # Linux may share CPU time between sessions, and each node has its own.
    loops = [subprocess.Popen(command, start_new_session=True) for _ in range(LOOPS_PER_CORE * os.cpu_count())]
    assert {each.wait() for each in loops} == {0}


def saturate_disk(directory, seconds):
    end_s, data = time.monotonic() + seconds, os.urandom(BYTES_PER_SYNC)

    def write():
        while time.monotonic() < end_s:
            with tempfile.TemporaryFile(dir=directory) as file:
                file.write(data)
                os.fsync(file.fileno())

    with ThreadPoolExecutor(WRITERS) as pool:
        for each in [pool.submit(write) for _ in range(WRITERS)]:
            each.result()
