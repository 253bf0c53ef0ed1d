"""Runs a command, and writes its CPU time in seconds and its peak memory in KiB to a file.

    python -I -S launcher.py FILE COMMAND...

Linux starts a process's peak memory at that of its parent. So the parent must be small, which the benchmark is not.
"""

import os
import signal
import sys

if __name__ == "__main__":
    _, file, *command = sys.argv
    _, status, usage = os.wait4(os.posix_spawnp(command[0], command, os.environ, setsigdef=[signal.SIGPIPE]), 0)
    with open(file, "w") as output:
        output.write(f"{usage.ru_utime + usage.ru_stime} {usage.ru_maxrss}")
    sys.exit(os.waitstatus_to_exitcode(status))
