"""On nodes with the same history, our commands have the same output, byte for byte, and exit codes as Kafka's.

Left out are standard error, where scripts do not look, and the words of errors.
"""

from __future__ import annotations

from collections.abc import Sequence
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest

from tests.kafka.tools.own_commands import COMMAND_ROWS, ExactTarget, OutputOnly, OwnCommands
from tests.kafka.tools.running import PROPERTIES, Row, Target, says_the_same, target_of
from tests.support.kafka_peer import kafka_libs
from tests.support.kafka_tools import Printed
from tests.support.node import running_node

OF_GROUPS = ("kafka-console-producer", "kafka-console-consumer", "kafka-get-offsets", "kafka-consumer-groups")
OF_PARTITIONS = (
    "kafka-console-producer",
    "kafka-delete-records",
    "kafka-leader-election",
    "kafka-log-dirs",
    "kafka-producer-perf-test",
    "kafka-reassign-partitions",
)
MAKING_TOPICS = ("$B --create", "$B --alter --topic orders --partitions 5", "$B --alter --topic assigned")


def printed(target: Target, tools: OutputOnly | OwnCommands, rows: Sequence[Row]) -> list[Printed]:
    try:
        return [target.run(tools, row) for row in rows]
    finally:
        tools.kill()


def with_our_exit_code(row: Row, kafkas: Printed) -> Printed:
    """Kafka's kafka-delete-records exits with 0 although a partition has failed."""
    has_failed = row.tool.name == "kafka-delete-records" and "\terror: " in kafkas.text
    return kafkas._replace(code=1) if has_failed else kafkas


@pytest.mark.long
@pytest.mark.parametrize("tools", [None, OF_GROUPS, OF_PARTITIONS], ids=["topics", "groups", "partitions"])
def test_our_commands_print_the_same_as_kafkas(tools: Sequence[str] | None, tmp_path: Path) -> None:
    kafka_libs()
    if tools is None:
        rows = [row for row in COMMAND_ROWS if row.tool.name not in (*OF_GROUPS, *OF_PARTITIONS)]
    else:
        rows = [row for row in COMMAND_ROWS if row.tool.name in tools or row.command.startswith(MAKING_TOPICS)]
    assert len(rows) > 20
    with running_node(tmp_path / "a", PROPERTIES) as a, running_node(tmp_path / "b", PROPERTIES) as b:
        targets = [ExactTarget(**vars(target_of(node.port, node.data, node.directory / "files"))) for node in (a, b)]
        with ThreadPoolExecutor(2) as threads:
            theirs, ours = threads.map(printed, targets, (OutputOnly(), OwnCommands()), (rows, rows))
    different = [
        f"{row.line}\n  Apache Kafka: {expected}\n  here:         {actual}"
        for row, expected, actual in zip(rows, theirs, ours, strict=True)
        if not says_the_same(with_our_exit_code(row, expected), actual)
    ]
    assert not different, "\n".join(different)
