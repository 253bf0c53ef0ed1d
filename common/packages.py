"""How this program is installed, and how to add optional packages to it."""

from __future__ import annotations

import shlex
import sys
from importlib.util import find_spec
from pathlib import Path
from typing import Final

RELEASE_FILE: Final = "BARNABAS_RELEASE"
"""In the package for servers, this file lies beside the folder `python`, and has the release's name."""


def find_package_prefix() -> Path | None:
    """Returns the folder into which the package for servers has installed this program, if it has."""
    release = Path(sys.prefix).parent
    return release.parents[1] if release.parent.name == "releases" and (release / RELEASE_FILE).exists() else None


def install_command(package: str) -> str:
    """Returns the command that installs a package into this process's environment. uv's environments have no pip."""
    python = shlex.quote(sys.executable)
    if find_spec("pip") is None:
        return f"uv pip install --python {python} {package}"
    return f"{python} -m pip install {package}"
