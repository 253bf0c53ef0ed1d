"""Apache Kafka's jars, and Java programs that run with them.

A test that needs unavailable jars (`maven.py`) or a missing Java is skipped with the reason, and fails in CI.

Our own programs are compiled next to the jars: all together, since javac takes as long for one, and again only when
they change.
"""

from __future__ import annotations

import fcntl
import hashlib
import shutil
import subprocess
from collections.abc import Sequence
from functools import cache
from pathlib import Path

from tests.support.maven import jar, libraries
from tests.support.needs import needs_tool

VERSION = "4.4.0"
ARTIFACTS = (
    "kafka-clients",
    "kafka_2.13",
    "kafka-tools",
    "kafka-shell",
    "kafka-streams",
    "connect-runtime",
    "connect-file",
    "connect-mirror",
)
OLDEST = {"2.2.2": ("org.apache.kafka:kafka_2.12:2.2.2", "org.apache.zookeeper:zookeeper:3.5.9")}
"""Releases with fewer artifacts. The ZooKeeper client that came with this one finds no server on newer Java."""
LACKING = {VERSION: ("connect-file", "connect-mirror")}
"""The artifacts of a release that Maven Central lacks."""
EARLIER = "4.3.1"
"""The newest release with connectors."""
COMPILE_DEADLINE_S = 300

ROOT = Path(__file__).resolve().parents[2]
PROGRAMS = {
    VERSION: (
        "tests/support/*.java",
        "tests/kafka/oracle/[!s]*/*.java",
        "tests/kafka/oracle/security/*.java",
        "tests/faults/client_events/programs/*.java",
        "tests/features/cluster/**/*.java",
        "tests/kafka/ecosystem/*.java",
        "bench/*.java",
    ),
    EARLIER: ("tests/kafka/ecosystem/*.java", "tests/kafka/oracle/storage/*.java"),
    "3.6.2": ("tests/kafka/ecosystem/WordsAndPairs.java",),
}
"""Patterns of the sources that are compiled with each version."""

QUICK = ("-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1", "-Xshare:auto")
"""For a JVM that lives for seconds: it starts in half the time, and is slower once it is warm."""
UNVERIFIED = ("-XX:+UnlockDiagnosticVMOptions", "-XX:-BytecodeVerificationRemote")
"""Skips the verification of bytecode, which takes a fifth of the start of a JVM without `class_archive`."""


def java_available() -> bool:
    return shutil.which("java") is not None and shutil.which("javac") is not None


@cache
def kafka_libs(version: str = VERSION) -> Path:
    """Returns the directory with Kafka's jars and their dependencies; skips the test if they are unavailable."""
    needs_tool(java_available(), "java and javac")
    there_are = [artifact for artifact in ARTIFACTS if artifact not in LACKING.get(version, ())]
    artifacts = OLDEST.get(version) or [f"org.apache.kafka:{artifact}:{version}" for artifact in there_are]
    return libraries(version, [*artifacts, "org.slf4j:slf4j-nop:1.7.36"])


@cache
def logger_jar() -> Path:
    """Returns a logger that writes Kafka's log to standard error. It must precede `kafka_libs`, whose logger is
    silent."""
    return jar("org.slf4j:slf4j-simple:1.7.36")


@cache
def programs(version: str = VERSION) -> Path:
    """The directory with our own programs as classes."""
    libs = kafka_libs(version)
    sources = sorted(path for pattern in PROGRAMS[version] for path in ROOT.glob(pattern))
    digest = hashlib.sha256(b"".join(path.read_bytes() for path in sources)).hexdigest()[:16]
    classes = libs.parent / f"programs-{digest}"
    if classes.exists():
        return classes  # not waiting for other checkouts that compile theirs
    with (libs.parent / "lock").open("w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        if not classes.exists():
            unfinished = classes.with_suffix(".unfinished")
            options = [*(f"-J{option}" for option in QUICK), "-proc:none", "-nowarn"]
            line = ["javac", *options, "-cp", f"{libs}/*", "-d", str(unfinished), *map(str, sources)]
            done = subprocess.run(line, capture_output=True, text=True, timeout=COMPILE_DEADLINE_S, check=False)
            assert done.returncode == 0, done.stderr
            unfinished.rename(classes)
    return classes


def class_archive() -> Path:
    """Returns the file with the classes of a broker, parsed and verified. `apache_kafka.py` creates it."""
    return kafka_libs().parent / "classes.jsa"


def use_class_archive() -> list[str]:
    """Returns the options for that archive, if it exists. A JVM silently ignores it if another version of Java made it,
    or unless the class path begins with `logger_jar` and `kafka_libs`."""
    archive = class_archive()
    return [f"-XX:SharedArchiveFile={archive}", "-Xlog:disable"] if archive.exists() else []


def java_command(
    main_class: str,
    arguments: Sequence[str] = (),
    *,
    version: str = VERSION,
    heap: str = "256m",
    options: Sequence[str] = (),
    first: Sequence[Path] = (),
    with_programs: bool = True,
) -> list[str]:
    """The command line of a program in Kafka's jars, or of one of ours, which are there `with_programs`.
    `options` are the JVM's; `first` comes before all else on the class path."""
    path = ":".join(map(str, [*first, kafka_libs(version) / "*", *([programs(version)] if with_programs else [])]))
    archive = use_class_archive() if version == VERSION and first else []
    return ["java", f"-Xmx{heap}", *QUICK, *UNVERIFIED, *archive, *options, "-cp", path, main_class, *arguments]
