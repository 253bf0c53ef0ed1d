"""Saves and builds the programs of docs/develop/clients.md."""

import re
import shutil
from pathlib import Path

import pytest

from tests.faults.client_events.libraries import BUILD_DEADLINE_S, GO_FLAGS, kafkajs_folder
from tests.support import maven
from tests.support.kafka_peer import VERSION, java_available, kafka_libs, logger_jar
from tests.support.manual import blocks, section
from tests.support.needs import needs_tool

GO = ("franz-go", "Sarama", "kafka-go")
_LONG = ("kafka-python", "aiokafka", "Java", *GO, "KafkaJS", "Spring Boot")
LIBRARIES = ("confluent-kafka", *(pytest.param(title, marks=pytest.mark.long) for title in _LONG))
RECEIVED = "received one book"


def install(shell, title):
    """Returns the section's two commands: without a password, and with one."""
    text = section("develop/clients", title)
    shell.save_files(text)
    if title in GO:
        needs_tool(shutil.which("go") is not None, "go")
        shell.save_files(section("develop/clients", "Go"))
        # In place of `go mod tidy`, which would choose the newest versions.
        shutil.copytree(Path(__file__).parent / "go", shell.folder, dirs_exist_ok=True)
        shell.environment["GOFLAGS"] = " ".join(f"'{flag}'" for flag in GO_FLAGS)
    elif title == "KafkaJS":
        (shell.folder / "node_modules").symlink_to(kafkajs_folder() / "node_modules")
    elif title == "kcat":
        needs_tool(shutil.which("kcat") is not None, "kcat")
    elif "```java" in text:
        needs_tool(java_available(), "java")
        (shell.folder / "libs").mkdir()
        for jar in _jars(re.search(r"Add `(\S+)`", text)[1]):
            (shell.folder / "libs" / jar.name).symlink_to(jar)
    *build, without_password, with_password = blocks("develop/clients", "Go" if title in GO else title, "sh")[
        0
    ].splitlines()
    shell.run("\n".join(build), deadline_s=BUILD_DEADLINE_S)
    return without_password, with_password


def quoted_errors(symptom, title):
    """Returns the error texts of a library in a section of the troubleshooting page."""
    names = {"confluent-kafka": "librdkafka", "Spring Boot": "Java"}.get(title, title) + "|all Go" * (title in GO)
    rows = re.findall(rf"^\|[^|\n]*(?:{names})[^|\n]*\|(.*)", section("fix/troubleshooting", symptom), re.M)
    return re.findall("`(.+?)`", "".join(rows))


def _jars(artifact):
    group, _, version = artifact.split(":")
    if group == "org.springframework.boot":
        return maven.libraries(f"spring-boot-{version}", [artifact]).iterdir()
    assert version == VERSION
    needed = ("kafka-clients", "kafka-streams", "rocksdb", "jackson", "slf4j-api", "zstd", "lz4", "snappy")
    return [logger_jar(), *(jar for jar in kafka_libs().iterdir() if jar.name.startswith(needed))]
