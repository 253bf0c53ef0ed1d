"""How to install optional packages, for each way in which this program may be installed."""

from __future__ import annotations

import shlex
import sys
from importlib.util import find_spec


def install_command(package: str) -> str:
    """Returns the command that installs a package into this process's environment. uv's environments have no pip."""
    python = shlex.quote(sys.executable)
    if find_spec("pip") is None:
        return f"uv pip install --python {python} {package}"
    return f"{python} -m pip install {package}"
