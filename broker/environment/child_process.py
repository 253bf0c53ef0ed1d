"""Processes that a node starts beside itself: this program again, with another job."""

from __future__ import annotations

import os
import socket
import subprocess
import sys
from collections.abc import Sequence
from pathlib import Path
from typing import Final

import barnabas

ENTRY: Final = Path(barnabas.__file__).with_name("__main__.py")


def start_child_process(command: str, channel: socket.socket, inherited: Sequence[int] = ()) -> subprocess.Popen[bytes]:
    """Starts the process that `command` tells the entry to be. No user ever types it.

    Its standard input is the `channel`, by which it notices the node's end, and it keeps the `inherited` descriptors.
    Raises OSError."""
    # What this process can import, the other has to find as well: a program may have added to the path by itself.
    path = os.pathsep.join(os.path.abspath(each) for each in sys.path if each)
    return subprocess.Popen(
        [sys.executable, "-P", str(ENTRY), command],
        env={**os.environ, "PYTHONPATH": path},
        stdin=channel.fileno(),
        stdout=subprocess.DEVNULL,
        pass_fds=inherited,
        start_new_session=True,  # Ctrl-C in a terminal is for the node.
    )
