"""Runs our commands (`barnabas kafka-topics`, ...) in place of Kafka's tools, to compare their output."""

from __future__ import annotations

import re
import subprocess
import sys
from collections.abc import Sequence
from dataclasses import dataclass
from typing import Final

from commands.kafka.names import TOOL_NAMES
from tests.kafka.conformance.test_config_tool import COMMANDS
from tests.kafka.tools.commands import TOOLS, Tool
from tests.kafka.tools.running import ROWS, Row, Target
from tests.support.kafka_tools import BACKGROUND, KafkaTools, Printed
from tests.support.node import ROOT
from tests.support.waiting import DEADLINE_S

CONFIGS: Final = Tool("kafka-configs", "org.apache.kafka.tools.ConfigCommand")
CONFIG_ROWS: Final = tuple(Row(CONFIGS, f"$B {line.replace('tool.t', 'transactions')}") for line in COMMANDS)
NAMES: Final = {tool.main: tool.name for tool in (*TOOLS, CONFIGS) if tool.name in TOOL_NAMES}
NOT_COMPARED: Final = (
    "OffsetsMessageFormatter",  # is not supported
    "delete-unknown.json",  # Kafka's tool waits a minute for the topic, and reports a timeout.
    "--topic-list letters,pairs",  # Kafka's tool lists partitions in the order of their hashes.
)
COMPARED_ELSEWHERE: Final = ("kafka-acls", "kafka-dump-log")
# A consumer's auto-committed offsets depend on timing.
AT_REST: Final = " --consumer-property enable.auto.commit=false"
COMMAND_ROWS: Final = tuple(
    row._replace(command=row.command + AT_REST) if row.command.startswith(BACKGROUND) else row
    for row in (*ROWS, *CONFIG_ROWS)
    if row.tool.name in TOOL_NAMES
    and row.tool.name not in COMPARED_ELSEWHERE
    and not any(word in row.command for word in NOT_COMPARED)
)


@dataclass(frozen=True)
class ExactTarget(Target):
    """A target whose output is compared exactly, including whitespace and empty lines, but not Java's stack traces."""

    def normal(self, text: str) -> str:
        return self.replaced(re.sub(r"(?m)^[\w.]+Exception: .*\n(\tat .*\n)+\n", "", text))


class OwnCommands:
    """Takes the calls of KafkaTools."""

    def __init__(self) -> None:
        self._background: list[subprocess.Popen[bytes]] = []

    def run(self, main: str, arguments: Sequence[str] = (), stdin: bytes = b"", *, mode: str = "") -> Printed:
        words = [sys.executable, "-m", "barnabas", NAMES[main], *arguments]
        if mode == BACKGROUND:
            nothing = subprocess.DEVNULL
            self._background.append(subprocess.Popen(words, cwd=ROOT, stdin=nothing, stdout=nothing, stderr=nothing))
            return Printed(-1, "")
        done = subprocess.run(words, input=stdin, capture_output=True, cwd=ROOT, timeout=DEADLINE_S, check=False)
        return Printed(done.returncode, done.stdout.decode())

    def kill(self) -> None:
        for process in self._background:
            process.kill()
            process.wait()


class OutputOnly(KafkaTools):
    """Omits standard error, which scripts do not read."""

    def run(self, main: str, arguments: Sequence[str] = (), stdin: bytes = b"", *, mode: str = "") -> Printed:
        printed = super().run(main, arguments, stdin, mode=mode)
        return Printed(printed.code, printed.out)
