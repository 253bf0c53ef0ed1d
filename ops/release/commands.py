"""Runs the programs that a release needs."""

from __future__ import annotations

import shlex
import subprocess
from pathlib import Path

from ops.release import ROOT, ReleaseError

TIMEOUT_S = 1800


def run(*words: str | Path, cwd: Path = ROOT, stdin: str = "") -> str:
    """Returns the standard output. Raises ReleaseError with all output if the program is missing or fails."""
    command = [str(word) for word in words]
    try:
        done = subprocess.run(command, cwd=cwd, input=stdin, capture_output=True, text=True, timeout=TIMEOUT_S)
    except (OSError, subprocess.TimeoutExpired) as error:
        raise ReleaseError(f"`{shlex.join(command)}` does not run: {error}") from None
    if done.returncode != 0:
        raise ReleaseError(f"`{shlex.join(command)}` exits with {done.returncode}:\n{done.stdout}{done.stderr}".strip())
    return done.stdout


def require(purpose: str, *words: str) -> None:
    """Runs a command that shows whether a tool works, so that a long task does not fail at its end."""
    try:
        run(*words)
    except ReleaseError as error:
        raise ReleaseError(f"{purpose}: {error}") from None
