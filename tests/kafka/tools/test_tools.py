"""A few of the commands of `node.md`, some of each kind; `make tools-table` runs all."""

from __future__ import annotations

from pathlib import Path

import pytest

from tests.kafka.tools.cluster_commands import CLUSTER_DIFFERENCES
from tests.kafka.tools.commands import DIFFERENCES
from tests.kafka.tools.running import CLUSTER_ROWS, ROWS, results
from tests.kafka.tools.table import DIFFERS, DOCUMENT, DOCUMENT_OF_CLUSTER, reason, verdict
from tests.support.kafka_peer import kafka_libs

pytestmark = pytest.mark.extended

SOME = (
    "kafka-cluster",
    "kafka-features",
    "kafka-metadata-quorum",
    "kafka-topics $B --create --topic orders --partitions 3",
    "kafka-topics $B --create --topic letters",
    "kafka-topics $B --describe --topic orders",
    "kafka-console-producer $B --topic letters",
    "kafka-console-consumer $B --topic letters --group readers",
    "kafka-consumer-groups $B --describe --group readers",
    "kafka-consumer-groups $B --reset-offsets --group readers --topic letters --to-earliest",
    "kafka-delete-records $B --offset-json-file $files/delete-t",  # with an unknown topic it asks for a minute
    "kafka-log-dirs",
    "kafka-leader-election",
    "kafka-reassign-partitions",
    "kafka-dump-log --files $data/letters-0/00000000000000000000.log",
    "kafka-transactions $B describe-producers --topic transactions",
    "kafka-acls $B --list",
    "kafka-client-metrics $B --list",
)


def test_every_command_is_in_the_document() -> None:
    text = DOCUMENT.read_text()
    assert [row.line for row in ROWS if f"| `{row.shown}` |" not in text] == [], "make tools-table"
    assert DIFFERS not in text


def test_every_command_of_a_cluster_is_in_its_document() -> None:
    text = DOCUMENT_OF_CLUSTER.read_text()
    assert [row.line for row in CLUSTER_ROWS if f"| `{row.shown}` |" not in text] == [], "make tools-table"
    assert DIFFERS not in text


def test_every_difference_is_of_a_command() -> None:
    reasons = {reason(row) for row in (*ROWS, *CLUSTER_ROWS)}
    differences = (*DIFFERENCES.values(), *CLUSTER_DIFFERENCES.values())
    assert [why for why in differences if why not in reasons] == []


def test_some_commands_print_the_same(tmp_path: Path) -> None:
    kafka_libs()
    rows = [row for row in ROWS if row.line.startswith(SOME)]
    assert len(rows) >= len(SOME)
    different = [
        f"{row.line}\n  Apache Kafka: {theirs}\n  here:         {ours}"
        for row, (theirs, ours) in results(tmp_path, rows)
        if verdict(row, (theirs, ours)) == DIFFERS
    ]
    assert not different, "\n".join(different)
