"""Kafka's own command-line tools by their names, of the version asked for; each version has one JVM for all of them."""

from __future__ import annotations

from collections.abc import Mapping

from tests.support.kafka_peer import java_command
from tests.support.kafka_tools import ANEW, Printed, shared_tools

VERSIONS = ("4.4.0", "3.6.2")

# Kafka 3.6 still had some tools in Scala.
_CLASSES = {
    "3.6.2": {
        "topics": "kafka.admin.TopicCommand",
        "groups": "kafka.admin.ConsumerGroupCommand",
        "configs": "kafka.admin.ConfigCommand",
        "console-producer": "kafka.tools.ConsoleProducer",
        "console-consumer": "kafka.tools.ConsoleConsumer",
        "get-offsets": "kafka.tools.GetOffsetShell",
        "verifiable-producer": "org.apache.kafka.tools.VerifiableProducer",
        "verifiable-consumer": "org.apache.kafka.tools.VerifiableConsumer",
    },
    "4.4.0": {
        "topics": "org.apache.kafka.tools.TopicCommand",
        "groups": "org.apache.kafka.tools.consumer.group.ConsumerGroupCommand",
        "configs": "org.apache.kafka.tools.ConfigCommand",
        "console-producer": "org.apache.kafka.tools.ConsoleProducer",
        "console-consumer": "org.apache.kafka.tools.consumer.ConsoleConsumer",
        "get-offsets": "org.apache.kafka.tools.GetOffsetShell",
        "verifiable-producer": "org.apache.kafka.tools.VerifiableProducer",
        "verifiable-consumer": "org.apache.kafka.tools.VerifiableConsumer",
        "dump-log": "org.apache.kafka.tools.DumpLogSegments",
        "metadata-quorum": "org.apache.kafka.tools.MetadataQuorumCommand",
        "api-versions": "org.apache.kafka.tools.BrokerApiVersionsCommand",
        "acls": "org.apache.kafka.tools.AclCommand",
        "client-metrics": "org.apache.kafka.tools.ClientMetricsCommand",
        "cluster": "org.apache.kafka.tools.ClusterTool",
        "delegation-tokens": "org.apache.kafka.tools.DelegationTokenCommand",
        "delete-records": "org.apache.kafka.tools.DeleteRecordsCommand",
        "features": "org.apache.kafka.tools.FeatureCommand",
        "leader-election": "org.apache.kafka.tools.LeaderElectionCommand",
        "log-dirs": "org.apache.kafka.tools.LogDirsCommand",
        "reassign": "org.apache.kafka.tools.reassign.ReassignPartitionsCommand",
        "transactions": "org.apache.kafka.tools.TransactionsCommand",
    },
}


# Tools that keep their state in static fields.
_ANEW = {"console-producer", "console-consumer"}


def command(version: str, tool: str, *arguments: str) -> list[str]:
    """Returns the command line for a separate process, for tools with much input or output, or that must be stopped."""
    return java_command(_CLASSES[version][tool], arguments, version=version, with_programs=False)


def run(version: str, tool: str, *arguments: str, stdin: bytes = b"") -> str:
    """The tool's standard output; an exit code other than 0 fails the test with all that it printed."""
    printed = attempt(version, tool, *arguments, stdin=stdin)
    assert printed.code == 0, f"{tool} {arguments}: {printed.code}\n{printed.text}"
    return printed.out


def attempt(version: str, tool: str, *arguments: str, stdin: bytes = b"") -> Printed:
    mode = ANEW if tool in _ANEW else ""
    return shared_tools(version).run(_CLASSES[version][tool], arguments, stdin, mode=mode)


def properties(values: Mapping[str, str], flag: str = "--command-property") -> list[str]:
    return [part for key, value in values.items() for part in (flag, f"{key}={value}")]
