"""Adds the default cluster's connection options to a Kafka tool's command line, if the user gave no such options. The
default cluster is the one that other `barnabas` commands would use.

Scripts written for Apache Kafka are not affected. They already pass connection options, because Kafka's tools require
them.
"""

from __future__ import annotations

import re
from collections.abc import Sequence
from typing import Final

from commands.connecting.target import Target, resolve_target
from commands.kafka.names import TOOL_NAMES

_WITHOUT_DEFAULT: Final = ("cub", "ub", "kafka-dump-log", "kafka-run-class", "kafka-storage")
_CONNECTION_OR_HELP: Final = re.compile(
    r"--?(b|C|c|h|help|version|bootstrap[\w-]*|broker-list|zookeeper|authorizer[\w-]*"
    r"|(command|consumer|producer|admin)[.-]config)(=.*)?|.*bootstrap\.servers.*",
    re.DOTALL,
)
_ABBREVIATED: Final = ("-b", "-C", "-c", "--b", "--co")
"""The prefixes by which an abbreviated connection option, such as `-bHOST:PORT`, is recognized.

Only `kafka-cluster` and `kafka-metadata-quorum` accept abbreviations.
"""


def with_default_cluster(name: str, arguments: Sequence[str]) -> tuple[Sequence[str], Target]:
    """Adds the default cluster's connection options to a Kafka tool's arguments, unless they already name a cluster.

    Returns the new arguments, and the cluster that they connect to. Raises ClientError if the profile or
    admin.properties that defines the default cluster is unusable.
    """
    if name not in TOOL_NAMES or name in _WITHOUT_DEFAULT or any(_names_connection(name, word) for word in arguments):
        return arguments, Target()
    if not arguments and name != "kafka-broker-api-versions":
        return arguments, Target()  # The tool prints its help.
    target = resolve_target()
    if target.servers is None and target.config is None:
        return arguments, target
    added = ["--bootstrap-server", target.bootstrap()]
    if target.config is not None:
        added += ["--command-config", target.config]
    # Only kafka-cluster takes these options after its subcommand.
    return ([*arguments, *added] if name == "kafka-cluster" else [*added, *arguments]), target


def _names_connection(name: str, word: str) -> bool:
    if name in ("kafka-cluster", "kafka-metadata-quorum") and word.startswith(_ABBREVIATED):
        return not word.startswith("--controller-")
    if name in ("kafka-log-dirs", "kafka-reassign-partitions") and "broker-list" in word:
        return False  # Here the option has ids, not addresses.
    return _CONNECTION_OR_HELP.fullmatch(word) is not None
