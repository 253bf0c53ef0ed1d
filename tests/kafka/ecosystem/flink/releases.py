"""Releases of Flink with the connector for Kafka that belongs to each, and the clients of Kafka in it."""

from __future__ import annotations

from functools import cache
from pathlib import Path
from typing import NamedTuple

from tests.support.kafka_peer import java_available
from tests.support.maven import libraries
from tests.support.needs import needs_tool

LOGGER = "org.slf4j:slf4j-simple:1.7.36"


class Release(NamedTuple):
    flink: str
    connector: str

    @property
    def name(self) -> str:
        return f"flink-{self.flink}"

    @property
    def artifacts(self) -> list[str]:
        of_flink = ("flink-clients", "flink-streaming-java", "flink-connector-base")
        return [
            *(f"org.apache.flink:{each}:{self.flink}" for each in of_flink),
            f"org.apache.flink:flink-connector-kafka:{self.connector}",
            LOGGER,
        ]


FLINK_1_18 = Release("1.18.1", "3.2.0-1.18")
FLINK_2_2 = Release("2.2.1", "5.0.0-2.2")


@cache
def jars(release: Release) -> Path:
    needs_tool(java_available(), "java and javac")
    return libraries(release.name, release.artifacts)
