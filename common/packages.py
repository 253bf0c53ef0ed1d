"""Detects how Barnabas is installed, and builds the command that installs an optional Python package."""

from __future__ import annotations

import shlex
import sys
from importlib.util import find_spec
from pathlib import Path
from typing import Final

RELEASE_FILE: Final = "BARNABAS_RELEASE"
"""The name of a marker file, which shows that Barnabas was installed from the server package.

The file is in the release's folder, next to the folder `python`. It contains the release's name.
"""


def find_package_prefix() -> Path | None:
    """Returns the folder in which Barnabas is installed, or None unless it was installed from the server package."""
    release = Path(sys.prefix).parent
    return release.parents[1] if release.parent.name == "releases" and (release / RELEASE_FILE).exists() else None


def install_command(package: str) -> str:
    """Returns the command that installs a package into this process's Python environment.

    The command uses uv if the environment has no pip, as is usual when uv has created the environment.
    """
    python = shlex.quote(sys.executable)
    if find_spec("pip") is None:
        return f"uv pip install --python {python} {package}"
    return f"{python} -m pip install {package}"
