"""The directories under test."""

from __future__ import annotations

from itertools import product
from typing import Final, NamedTuple


class Case(NamedTuple):
    version: str
    """The version of Apache Kafka that wrote the directory."""
    is_clean: bool
    """Stopped, not killed."""
    has_checkpoints: bool
    """If false, it was copied without checkpoints, as many backups are."""

    def __str__(self) -> str:
        end = "stopped" if self.is_clean else "killed"
        return f"{self.version}-{end}{'' if self.has_checkpoints else '-without-checkpoints'}"


ALL: Final = [
    Case(*each) for each in product(("3.3.2", "3.6.2", "3.9.1", "4.3.1", "4.4.0"), (True, False), (True, False))
]
USUAL: Final = [Case("3.3.2", is_clean=False, has_checkpoints=False)]


class Handover(NamedTuple):
    """How a directory passes back and forth between the current Apache Kafka and a node."""

    kafka_begins: bool
    is_clean: bool

    def __str__(self) -> str:
        return f"{'apache-kafka' if self.kafka_begins else 'barnabas'}-{'stopped' if self.is_clean else 'killed'}"


ALL_HANDOVERS: Final = [Handover(*each) for each in product((False, True), (True, False))]
USUAL_HANDOVERS: Final = [Handover(kafka_begins=False, is_clean=True), Handover(kafka_begins=True, is_clean=False)]
