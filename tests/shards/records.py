"""The commit on which each shard has last passed.

The records are files in the repository, so that they do not depend on one machine. Each shard has its own file, so
that the results of several machines merge without conflicts.
"""

import json
import subprocess
from dataclasses import asdict, dataclass

FOLDER = "tests/shards/passed"


@dataclass(frozen=True)
class Record:
    commit: str
    minutes: float
    cores: int


class Records:
    """The records of the clone at `root`."""

    def __init__(self, root):
        self._root = root

    def read(self, name):
        path = self._locate(name)
        return Record(**json.loads(path.read_text())) if path.exists() else None

    def write(self, name, record):
        (self._root / FOLDER).mkdir(parents=True, exist_ok=True)
        self._locate(name).write_text(json.dumps(asdict(record)) + "\n")

    def remove(self, name):
        self._locate(name).unlink(missing_ok=True)

    def find_clean_commit(self):
        """Returns the commit that is checked out, or None if git fails or a file other than a record is modified."""
        changes = self._git("--no-optional-locks", "status", "--porcelain", "--untracked-files=no", f":!{FOLDER}")
        return self._git("rev-parse", "HEAD") if changes == "" else None

    def describe_problem(self, name, release):
        """Returns why a shard does not count as passed since the commit `release`, or None if it does."""
        record = self.read(name)
        if record is None:
            return "has no record"
        if not self._is_ancestor(record.commit, "HEAD"):
            return f"passed on {record.commit[:8]}, which is not in this checkout's history"
        if not self._is_ancestor(release, record.commit) or self._is_ancestor(record.commit, release):
            return f"passed on {record.commit[:8]}, which is not after the previous release"
        return None

    def count_later_commits(self, record):
        return int(self._git("rev-list", "--count", f"{record.commit}..HEAD"))

    def _locate(self, name):
        return self._root / FOLDER / f"{name}.json"

    def _is_ancestor(self, older, newer):
        return self._git("merge-base", "--is-ancestor", older, newer) is not None

    def _git(self, *arguments):
        """Returns git's output, or None if it fails or is not installed."""
        try:
            done = subprocess.run(["git", *arguments], cwd=self._root, capture_output=True, text=True)
        except FileNotFoundError:
            return None
        return done.stdout.strip() if done.returncode == 0 else None
