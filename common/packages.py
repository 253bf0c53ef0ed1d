"""Detects how Barnabas is installed, and builds the command that adds an optional Python package."""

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
    """Returns the folder in which the server package installed Barnabas, or None for any other kind of installation."""
    release = Path(sys.prefix).parent
    return release.parents[1] if release.parent.name == "releases" and (release / RELEASE_FILE).exists() else None


def install_command(package: str) -> str:
    """Returns the command that installs a package into this process's Python environment.

    In an environment that uv has created, the command uses uv, because there is no pip.
    """
    python = shlex.quote(sys.executable)
    if find_spec("pip") is None:
        return f"uv pip install --python {python} {package}"
    return f"{python} -m pip install {package}"
