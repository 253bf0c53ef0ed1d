"""Starts child processes of a node, which run this program with an internal command."""

from __future__ import annotations

import os
import socket
import subprocess
import sys
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Final

_APP: Final = Path(__file__).resolve().parents[2]
ENTRY: Final = (_APP.parent if _APP.name == "_app" else _APP / "barnabas") / "__main__.py"


def start_child_process(
    command: str, channel: socket.socket, inherited: Sequence[int] = (), defaults: Mapping[str, str] | None = None
) -> subprocess.Popen[bytes]:
    """Starts a child process for the internal `command`. Raises OSError.

    Its standard input is `channel`, through which it notices that the node has exited. It keeps the `inherited`
    descriptors. `defaults` are environment variables that apply unless the node has them set.
    """
    # The child must be able to import the same modules, and the program may have extended sys.path.
    path = os.pathsep.join(os.path.abspath(each) for each in sys.path if each)
    return subprocess.Popen(
        [sys.executable, "-P", str(ENTRY), command],
        env={**(defaults or {}), **os.environ, "PYTHONPATH": path},
        stdin=channel.fileno(),
        stdout=subprocess.DEVNULL,
        pass_fds=inherited,
        start_new_session=True,  # Ctrl-C in a terminal is for the node.
    )
