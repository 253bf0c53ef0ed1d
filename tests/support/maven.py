"""Jars from Maven Central, fetched once.

They are stored under `$KAFKA_PEER` (by default `~/.cache/kafka-peer`), which test workers and other checkouts share. If
a jar is missing and cannot be fetched, which needs `mvn`, the test is skipped with the reason, and fails in CI.
"""

from __future__ import annotations

import fcntl
import os
import shutil
import subprocess
from collections.abc import Callable, Sequence
from pathlib import Path

from tests.support.needs import needs_tool

FETCH_DEADLINE_S = 900
FETCH_JAR_DEADLINE_S = 600

_DEPENDENCY = "<dependency><groupId>{}</groupId><artifactId>{}</artifactId><version>{}</version></dependency>"
_PROJECT = """\
<project xmlns="http://maven.apache.org/POM/4.0.0">
<modelVersion>4.0.0</modelVersion>
<groupId>peer</groupId><artifactId>peer</artifactId><version>1</version>
<dependencies>
{}
</dependencies>
</project>
"""


def libraries(name: str, artifacts: Sequence[str]) -> Path:
    """The directory with the jars of the artifacts, each GROUP:ARTIFACT:VERSION, and of all that they need: NAME/libs.
    `name` stands for exactly these."""
    home = _peers() / name
    libs, done = home / "libs", home / "done"

    def fetch() -> None:
        wanted = [_DEPENDENCY.format(*artifact.split(":")) for artifact in artifacts]
        (home / "pom.xml").write_text(_PROJECT.format("\n".join(wanted)))
        goal = ("dependency:copy-dependencies", "-DincludeScope=runtime", f"-DoutputDirectory={libs}")
        _run_maven(goal, home, FETCH_DEADLINE_S, ", ".join(artifacts))
        done.touch()

    _fetch_once(home, lambda: done.exists() and all((libs / _file_name(each)).exists() for each in artifacts), fetch)
    return libs


def jar(artifact: str) -> Path:
    """Returns the artifact's jar without its dependencies."""
    home = _peers()
    path = home / _file_name(artifact)

    def fetch() -> None:
        goal = ("dependency:copy", f"-Dartifact={artifact}", f"-DoutputDirectory={home}")
        _run_maven(goal, home, FETCH_JAR_DEADLINE_S, artifact)
        needs_tool(path.exists(), f"{path}, which mvn did not write")

    _fetch_once(home, path.exists, fetch)
    return path


def _peers() -> Path:
    return Path(os.environ.get("KAFKA_PEER") or Path.home() / ".cache" / "kafka-peer")


def _file_name(artifact: str) -> str:
    _, name, version = artifact.split(":")
    return f"{name}-{version}.jar"


def _fetch_once(home: Path, is_there: Callable[[], bool], fetch: Callable[[], None]) -> None:
    if is_there():
        return
    needs_tool(shutil.which("mvn") is not None, f"what belongs in {home}, or mvn to fetch it")
    home.mkdir(parents=True, exist_ok=True)
    with (home / "lock").open("w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        if not is_there():
            fetch()


def _run_maven(goal: Sequence[str], directory: Path, deadline_s: float, what: str) -> None:
    line = ["mvn", "-q", "-B", *goal]
    done = subprocess.run(line, cwd=directory, capture_output=True, text=True, timeout=deadline_s, check=False)
    needs_tool(done.returncode == 0, f"{what}; mvn said: {done.stdout[-1000:]}")
