"""Finds the Barnabas installation that runs the test nodes.

`barnabas.testing` starts nodes from the package that it is part of. `pytest_barnabas` runs a `barnabas` command that is
installed in another environment. A test process and its node must run the same release, because the messages between
them are not versioned.
"""

from __future__ import annotations

import functools
import os
import shutil
import site
import subprocess
import sys
import warnings
from importlib import import_module
from importlib.util import find_spec
from pathlib import Path
from typing import Final

from .errors import BrokerError
from .timeouts import scale_timeout

__tracebackhide__ = True  # pytest shows the test's line instead of these frames.

BUNDLED_NAME: Final = "barnabas.testing"
DISTRIBUTION: Final = "pytest-barnabas"
VARIABLE: Final = "BARNABAS_COMMAND"
VERSION_TIMEOUT_S: Final = 60.0
_IS_BUNDLED: Final = __package__ == BUNDLED_NAME
_FOREIGN: Final = ("COV_CORE_", "COVERAGE_PROCESS_", "PYTHONWARNINGS", "PYTHONASYNCIODEBUG", "PYTHONPATH")
"""The prefixes of the environment variables that are removed before a test node starts.

These variables would slow the node down, turn its warnings into errors, or put the user's modules on its path.
"""


@functools.cache
def defers_to_bundled_copy() -> bool:
    """Whether this code runs as `pytest_barnabas`, and `barnabas.testing` is installed too.

    Those two packages are copies of the same code. If both are installed, `pytest_barnabas` must use the classes of
    `barnabas.testing`. Otherwise there would be two `BrokerError` classes, for example. A test could then import one
    class while the fixtures raise the other, and `except BrokerError` would miss the error.
    """
    package = None if _IS_BUNDLED else _package_folder("barnabas")
    if package is None or not (package / "testing").is_dir():
        return False
    ours, theirs = _own_version(), import_module("barnabas").__version__
    if _release(ours) != _release(theirs):
        message = f"{DISTRIBUTION} {ours} is installed beside barnabas {theirs}, whose own fixtures are used"
        warnings.warn(message, stacklevel=3)
    return True


def node_command() -> list[str]:
    """Returns the program and first arguments with which to run Barnabas for a test node.

    Raises BrokerError if no `barnabas` command of the same release is found.
    """
    if _IS_BUNDLED:
        return [sys.executable, "-P", str(Path(__file__).parents[1] / "__main__.py")]
    command = _find_command()
    _check_version(command)
    return [command]


def node_environment() -> dict[str, str]:
    """Returns the environment variables for a node's process. The node's Python path contains only the Barnabas
    installation.
    """
    environment = {name: value for name, value in os.environ.items() if not name.startswith(_FOREIGN)}
    if not _IS_BUNDLED:
        environment.pop("PYTHONHOME", None)  # The command may have another Python.
        return environment
    needed = {str(folder.parent) for name in ("barnabas", "msgspec") if (folder := _package_folder(name))}
    path = sorted(needed - {*site.getsitepackages(), site.getusersitepackages()})
    return {**environment, "PYTHONPATH": os.pathsep.join(path)} if path else environment


def _find_command() -> str:
    """Finds the `barnabas` command, or raises BrokerError. The path is absolute, because a node runs in a folder of its
    own.
    """
    if chosen := os.environ.get(VARIABLE):
        found = shutil.which(os.path.expanduser(chosen))
        problem = f"{VARIABLE} is {chosen!r}, which is not an executable file"
    else:
        # pipx and uv install there, and an IDE or a new account may not have it on PATH.
        found = shutil.which("barnabas") or shutil.which(os.path.expanduser("~/.local/bin/barnabas"))
        problem = f"{DISTRIBUTION} needs the command `barnabas`, which is neither on PATH nor in ~/.local/bin"
    if found is None:
        raise BrokerError(f"{problem}. {_installation_advice()}")
    return os.path.abspath(found)


@functools.cache
def _check_version(command: str) -> None:
    try:
        done = subprocess.run(
            [command, "version"],
            stdin=subprocess.DEVNULL,
            capture_output=True,
            env=node_environment(),
            timeout=scale_timeout(VERSION_TIMEOUT_S),
            check=False,
        )
    except (OSError, subprocess.TimeoutExpired) as error:
        raise BrokerError(f"{command} does not run: {error}. {_installation_advice()}") from None
    words = done.stdout.decode(errors="replace").split()
    if done.returncode != 0 or len(words) < 2 or words[0] != "barnabas":
        output = (done.stdout + done.stderr).decode(errors="replace").strip()[-2000:]
        raise BrokerError(f"`{command} version` printed no version of Barnabas. {_installation_advice()}\n{output}")
    if _release(words[1]) != _release(_own_version()):
        raise BrokerError(
            f"{DISTRIBUTION} is version {_own_version()}, but {command} is version {words[1]}; they must be of the "
            f"same release. {_installation_advice()}"
        )


def _installation_advice() -> str:
    return (
        f"Install Barnabas {_release(_own_version())} in an environment of its own, with `pipx install --force "
        f"git+URL` or `uv tool install --force git+URL` (URL is the repository that {DISTRIBUTION} came from), or set "
        f"{VARIABLE} to the path of the command."
    )


def _own_version() -> str:
    from importlib.metadata import version  # It is slow to import, and the bundled copy never needs it.

    return version(DISTRIBUTION)


def _release(version: str) -> str:
    """Removes the commit hash from a version such as 0.2.0+g1a2b3c4d."""
    return version.partition("+")[0]


def _package_folder(name: str) -> Path | None:
    spec = find_spec(name)
    return Path(spec.origin).parent if spec and spec.origin and spec.submodule_search_locations else None
