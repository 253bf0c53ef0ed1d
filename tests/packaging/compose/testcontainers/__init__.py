"""The Testcontainers modules for Java and Python start the image in place of those that they know.

Several versions, because each puts a script of its own into the container. Their helper Ryuk is not started:
it clears up after tests that were killed, and comes from a registry.
"""

from __future__ import annotations

import os
import subprocess
import venv
from collections.abc import Iterator, Sequence
from functools import partial
from pathlib import Path
from typing import NamedTuple

from tests.packaging.compose.engine import IMAGE, ROOT, Check, CheckError, docker
from tests.packaging.compose.records import through_host
from tests.support.maven import libraries

HERE = Path(__file__).parent
SETTINGS = {
    "TESTCONTAINERS_RYUK_DISABLED": "true",
    "TESTCONTAINERS_CHECKS_DISABLE": "true",  # for which old versions fetch an image
    "TESTCONTAINERS_HOST_OVERRIDE": "localhost",
    "TESTCONTAINERS_CONNECTION_MODE": "docker_host",  # also where this runs in a container itself
}

APACHE = "org.testcontainers.kafka.KafkaContainer"
CONFLUENT = "org.testcontainers.kafka.ConfluentKafkaContainer"
OLD = "org.testcontainers.containers.KafkaContainer"


class Java(NamedTuple):
    name: str
    version: str
    kind: str
    in_place_of: str
    tag: str = "latest"  # the older class asks the tag which version of Confluent's it is
    methods: Sequence[str] = ()


# 1.16 and 1.17 change advertised.listeners of a broker that runs, which only ZooKeeper ever allowed.
JAVA = (
    Java("apache", "2.0.2", APACHE, "apache/kafka"),
    Java("apache-native", "1.21.3", APACHE, "apache/kafka-native"),
    Java("confluent", "2.0.2", CONFLUENT, "confluentinc/cp-kafka"),
    Java("zookeeper", "1.21.3", OLD, "confluentinc/cp-kafka"),
    Java("kraft", "1.21.3", OLD, "confluentinc/cp-kafka", "7.6.0", ["withKraft"]),
    Java("kraft-before-7.4", "1.21.3", OLD, "confluentinc/cp-kafka", "7.3.2", ["withKraft"]),
    Java("zookeeper-1.15", "1.15.3", OLD, "confluentinc/cp-kafka"),
)
# Each version is installed with the packages that it imports but does not declare.
PYTHON = {
    "4.15.0": ["testcontainers[kafka]==4.15.0", "packaging"],
    "3.7.1": ["testcontainers[kafka]==3.7.1", "kafka-python<2.1"],
}


def checks() -> Iterator[Check]:
    for each in JAVA:
        yield Check(f"testcontainers/java/{each.name}", partial(_java, each))
    yield Check("testcontainers/python/zookeeper", partial(_python, "4.15.0"))
    yield Check("testcontainers/python/kraft", partial(_python, "4.15.0", "with_kraft"))
    yield Check("testcontainers/python/zookeeper-3.7", partial(_python, "3.7.1"))


def _java(wanted: Java) -> str:
    artifact = "testcontainers-kafka" if wanted.version.startswith("2.") else "kafka"
    jars = libraries(f"testcontainers-{wanted.version}", [f"org.testcontainers:{artifact}:{wanted.version}"])
    image = _tagged(wanted.tag)
    # The engine may be older than the API version that the module requests by default.
    engine = docker("version", "--format", "{{.Server.APIVersion}}").strip()
    java = ["java", "-Xmx256m", "-XX:TieredStopAtLevel=1", f"-Dapi.version={engine}", "-cp", f"{jars}/*"]
    return _started([*java, str(HERE / "StartKafka.java"), wanted.kind, image, wanted.in_place_of, *wanted.methods])


def _python(version: str, *methods: str) -> str:
    home = ROOT / "build" / f"testcontainers-{version}"
    python = home / "bin" / "python"
    done = home / "done"
    if not done.exists():
        venv.create(home, clear=True, with_pip=True)
        subprocess.run([python, "-m", "pip", "install", "--quiet", *PYTHON[version]], check=True)
        done.touch()
    return _started([str(python), str(HERE / "start_kafka.py"), _tagged("7.6.0"), *methods])


def _tagged(tag: str) -> str:
    name = f"{IMAGE.partition(':')[0]}:{tag}"
    if name.removesuffix(":latest") != IMAGE:
        docker("tag", IMAGE, name)
    return name


def _started(line: Sequence[str]) -> str:
    """Checks that the container which the program started serves clients on this host."""
    environ = {**os.environ, **SETTINGS}
    with subprocess.Popen(
        line, stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, env=environ
    ) as process:
        assert process.stdin is not None
        assert process.stdout is not None
        said = []
        for text in process.stdout:
            said.append(text)
            if text.startswith("bootstrap "):
                break
        else:
            raise CheckError("".join(said))
        try:
            through_host(text.split()[1])
        finally:
            process.stdin.close()
            said += process.stdout
    if process.returncode != 0:
        raise CheckError(f"ended with {process.returncode}: {''.join(said)}")
    return f"a record in and out at {text.split()[1]}"
