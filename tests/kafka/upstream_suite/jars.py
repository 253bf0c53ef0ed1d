"""Kafka's test jars, all that they need, and our replacement of their cluster compiled against them.

They are stored in `$KAFKA_PEER/VERSION-tests` (by default under `~/.cache/kafka-peer`), fetched from Maven Central
once.
"""

from __future__ import annotations

import os
import shutil
import subprocess
from pathlib import Path

VERSION = "4.3.1"
SHIM = Path(__file__).with_name("shim")
STREAMS_SHIM = SHIM.with_name("streams_shim")

_TESTS = "test"
_ARTIFACTS = (
    ("kafka-clients-integration-tests", _TESTS),
    ("kafka-streams-integration-tests", _TESTS),
    ("kafka-test-common-runtime", ""),
    ("kafka-test-common-internal-api", ""),
    ("kafka-test-common-util", ""),
    ("kafka_2.13", ""),
    ("kafka_2.13", _TESTS),
    ("kafka-clients", ""),
    ("kafka-clients", _TESTS),
    ("kafka-server", _TESTS),
    ("kafka-server-common", ""),
    ("kafka-server-common", _TESTS),
    ("kafka-group-coordinator", ""),
    ("kafka-group-coordinator", _TESTS),
    ("kafka-metadata", _TESTS),
    ("kafka-storage", _TESTS),
    ("kafka-tools", ""),
    ("kafka-tools", _TESTS),
    ("kafka-streams", ""),
    ("kafka-streams", _TESTS),
    ("kafka-streams-test-utils", ""),
    ("kafka-streams-scala_2.13", ""),
)
_LIBRARIES = (
    ("org.apache.logging.log4j", "log4j-slf4j-impl", "2.25.4"),
    ("org.junit.platform", "junit-platform-console-standalone", "1.13.1"),
    ("org.bouncycastle", "bcpkix-jdk18on", "1.80"),
    ("org.hamcrest", "hamcrest", "3.0"),
    ("org.mockito", "mockito-junit-jupiter", "5.20.0"),
    ("commons-io", "commons-io", "2.18.0"),
    ("org.scala-lang", "scala-compiler", "2.13.18"),
)
# The standalone console holds its own copy of these.
_DOUBLES = (
    "junit-jupiter*.jar",
    "junit-platform-[el]*.jar",
    "junit-platform-commons*.jar",
    "opentest4j*",
    "apiguardian*",
)

_PROJECT = """\
<project xmlns="http://maven.apache.org/POM/4.0.0">
<modelVersion>4.0.0</modelVersion>
<groupId>peer</groupId><artifactId>tests</artifactId><version>1</version><packaging>pom</packaging>
<dependencies>
{}
</dependencies>
</project>
"""
_DEPENDENCY = """\
<dependency>
<groupId>{}</groupId><artifactId>{}</artifactId><version>{}</version><classifier>{}</classifier>
</dependency>"""


def home() -> Path:
    return Path(os.environ.get("KAFKA_PEER") or Path.home() / ".cache" / "kafka-peer") / f"{VERSION}-tests"


def suite_libs() -> Path:
    libs, done = home() / "libs", home() / "done"
    wanted = [_DEPENDENCY.format("org.apache.kafka", name, VERSION, kind) for name, kind in _ARTIFACTS]
    wanted += [_DEPENDENCY.format(*library, "") for library in _LIBRARIES]
    project = _PROJECT.format("\n".join(wanted)).replace("<classifier></classifier>", "")
    if not done.exists() or done.read_text() != project:
        shutil.rmtree(libs, ignore_errors=True)
        libs.mkdir(parents=True)
        (home() / "pom.xml").write_text(project)
        _run(["mvn", "-q", "-B", "dependency:copy-dependencies", f"-DoutputDirectory={libs}"], home())
        for jar in [jar for pattern in _DOUBLES for jar in libs.glob(pattern)]:
            jar.unlink()
        done.write_text(project)
    return libs


def compiled_shim(into: Path) -> Path:
    """The replacement classes, which precede the jars on the class path."""
    done, sources = into / "done", [path for path in SHIM.rglob("*") if path.is_file()]
    if done.exists() and done.stat().st_mtime > max(path.stat().st_mtime for path in sources):
        return into
    shutil.rmtree(into, ignore_errors=True)
    into.mkdir(parents=True)
    libs = suite_libs()
    java, scala = ([str(path) for path in sorted(sources) if path.suffix == kind] for kind in (".java", ".scala"))
    _run(["javac", "-nowarn", "-cp", f"{libs}/*", "-d", str(into), *java], into)
    path = ":".join([str(into), *map(str, sorted(libs.glob("*.jar")))])
    _run(["java", "-cp", f"{libs}/*", "scala.tools.nsc.Main", "-nowarn", "-cp", path, "-d", str(into), *scala], into)
    done.touch()
    return into


def compiled_streams_shim(into: Path, shim: Path) -> Path:
    """The classes that only the tests of Kafka Streams get. They build on the compiled `shim`."""
    shutil.copytree(STREAMS_SHIM, into, dirs_exist_ok=True)
    sources = [str(path) for path in sorted(into.rglob("*.java"))]
    _run(["javac", "-nowarn", "-cp", f"{shim}:{suite_libs()}/*", "-d", str(into), *sources], into)
    return into


def _run(command: list[str], directory: Path) -> None:
    done = subprocess.run(command, cwd=directory, capture_output=True, text=True, check=False)
    if done.returncode:
        raise SystemExit(f"{command[0]} failed: {(done.stdout + done.stderr)[-2000:]}")
