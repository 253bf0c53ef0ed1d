"""`kafka-run-class`: runs a Kafka tool by the name of its Java class.

Scripts use it for tools that once had no script of their own, most often `kafka.tools.GetOffsetShell`.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

from commands.examples import examples_text
from commands.kafka.names import import_tool
from commands.kafka.options import UsageError
from common.escaping import escape

COMMANDS: Final = {
    "AclCommand": "kafka-acls",
    "BrokerApiVersionsCommand": "kafka-broker-api-versions",
    "ClusterTool": "kafka-cluster",
    "ConfigCommand": "kafka-configs",
    "ConsoleConsumer": "kafka-console-consumer",
    "ConsoleProducer": "kafka-console-producer",
    "ConsoleShareConsumer": "kafka-console-share-consumer",
    "ConsumerGroupCommand": "kafka-consumer-groups",
    "DeleteRecordsCommand": "kafka-delete-records",
    "DumpLogSegments": "kafka-dump-log",
    "GetOffsetShell": "kafka-get-offsets",
    "GroupsCommand": "kafka-groups",
    "LeaderElectionCommand": "kafka-leader-election",
    "LogDirsCommand": "kafka-log-dirs",
    "MetadataQuorumCommand": "kafka-metadata-quorum",
    "ProducerPerformance": "kafka-producer-perf-test",
    "ReassignPartitionsCommand": "kafka-reassign-partitions",
    "ShareGroupCommand": "kafka-share-groups",
    "StorageTool": "kafka-storage",
    "StreamsGroupCommand": "kafka-streams-groups",
    "TopicCommand": "kafka-topics",
}


def run(arguments: Sequence[str]) -> int:
    if not arguments or arguments[0] in ("--help", "-h"):
        raise UsageError(f"Name one of {', '.join(COMMANDS)}.\n{examples_text('kafka-run-class')}".rstrip())
    name, *rest = arguments
    command = COMMANDS.get(name.rpartition(".")[2])
    if command is None:
        raise UsageError(
            f"kafka-run-class {escape(name)}: Java classes cannot be run; the supported names are {', '.join(COMMANDS)}"
        )
    code: int = import_tool(command).run(rest)
    return code
