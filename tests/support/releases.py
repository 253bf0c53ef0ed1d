"""Names the previous release, and gives tests the code of earlier commits from this clone's history.

A shallow clone or an unpacked archive lacks those commits. A test that needs one is skipped there, and fails in CI.
"""

import fcntl
import os
import shutil
import subprocess
import sys
from pathlib import Path

from tests.support.archives import unpack
from tests.support.launcher import ROOT
from tests.support.needs import needs_tool

PREVIOUS_RELEASE = "70ab6ff4180908aeb217a7f8b75091a738b27e3b"
"""The commit of 0.10.0. The first change after a release sets this to the commit of that release."""
OLDEST_PREVIOUS_PYTHON = "3.14"
"""The oldest Python that the previous release runs on."""


def resolve_commit(name):
    """Returns the full hash of a commit or tag."""
    needs_tool(shutil.which("git") is not None, "git")
    line = ["git", "rev-parse", "--verify", "--quiet", f"{name}^{{commit}}"]
    done = subprocess.run(line, cwd=ROOT, capture_output=True, text=True)
    needs_tool(done.returncode == 0, f"a clone with the commit {name}; in a shallow one, run `git fetch --unshallow`")
    return done.stdout.strip()


def write_source_archive(commit, path):
    """Writes the files of a commit into an archive that pip can install."""
    subprocess.run(["git", "archive", "--prefix=source/", "-o", path, resolve_commit(commit)], cwd=ROOT, check=True)


def read_files(commit, *patterns):
    """Returns the text of the files of a commit that match git's patterns, one after the other."""
    line = ["git", "grep", "-h", "--no-color", "--no-line-number", "--no-column", "", resolve_commit(commit), "--"]
    return subprocess.check_output([*line, *patterns], cwd=ROOT, encoding="utf-8")


def build_checkout(commit):
    """Returns a cached folder with the files of a commit and its C extension, for `ServerProcess.checkout`.

    Its nodes run with the libraries of this environment, so nothing is downloaded.
    """
    cache = Path(os.environ.get("XDG_CACHE_HOME") or Path.home() / ".cache")
    folder = cache / "barnabas/releases" / f"{resolve_commit(commit)}-{sys.implementation.cache_tag}"
    archive, checkout = folder / "source.tar", folder / "source"
    folder.mkdir(parents=True, exist_ok=True)
    with (folder / "lock").open("w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        if not (folder / "done").exists():
            write_source_archive(commit, archive)
            unpack(archive, folder)
            archive.unlink()
            built = subprocess.run([sys.executable, checkout / "ops/build_native.py"])
            needs_tool(built.returncode == 0, "a C compiler and Python's headers")
            (folder / "done").touch()
    return checkout


def choose_current_checkout():
    """Returns the checkout to test: this one, unless the variable NODE_CHECKOUT names another."""
    return Path(os.environ.get("NODE_CHECKOUT", ROOT))


def choose_previous_checkout():
    """Returns the checkout to compare with: the previous release, unless the variable PREVIOUS_COMMIT names another."""
    return build_checkout(os.environ.get("PREVIOUS_COMMIT", PREVIOUS_RELEASE))
