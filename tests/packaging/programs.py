"""Runs installers and installed programs outside the checkout."""

import os
import subprocess
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
DEADLINE_S = 600


def run(*command, cwd="/", **variables):
    """Returns the standard output of a command that must succeed."""
    environment = {name: value for name, value in os.environ.items() if not name.startswith(("PYTEST_", "PYTHONPATH"))}
    environment.update({name: str(value) for name, value in variables.items()})
    line = [*map(str, command)]
    done = subprocess.run(line, cwd=cwd, env=environment, capture_output=True, text=True, timeout=DEADLINE_S)
    assert done.returncode == 0, f"{command}\n{done.stdout}\n{done.stderr}"
    return done.stdout


def commit_all(folder):
    run("git", "init", "--quiet", cwd=folder)
    run("git", "add", "--all", cwd=folder)
    author = ("-c", "user.name=Test", "-c", "user.email=test@example.com", "-c", "commit.gpgsign=false")
    run("git", *author, "commit", "--quiet", "--message=Test", cwd=folder)
    return run("git", "rev-parse", "HEAD", cwd=folder).strip()
