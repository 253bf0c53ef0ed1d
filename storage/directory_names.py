"""The names of partition directories within a log directory, as Kafka gives them.

    <topic>-<partition>                         a log
    <topic>-<partition>.<unique id>-delete      a deleted log that awaits removal; the topic's name may be shortened to
                                                fit 255 bytes
    <topic>-<partition>.<unique id>-stray       a log whose partition is not assigned to this broker; it is never
                                                deleted automatically
    <topic>-<partition>.<unique id>-stray-0     also a stray log. Apache Kafka before 3.7 fails to start on `-stray`,
                                                but reads this name as partition 0 of an unknown topic
    <topic>-<partition>.<unique id>-future      a copy of a log that is being moved to this log directory (KIP-113)

Directories with other names are left alone. Kafka's counterpart: LocalLog.parseTopicPartitionName and related methods.
"""

from __future__ import annotations

import re
from enum import Enum
from typing import Final, NamedTuple

from protocol.ids import TopicPartition, Uuid

NAME_BYTES_MAX: Final = 255


class DirectoryKind(Enum):
    LOG = ""
    DELETE = "-delete"
    STRAY = "-stray"
    FUTURE = "-future"


class DirectoryName(NamedTuple):
    topic_partition: TopicPartition
    kind: DirectoryKind


_NAME: Final = re.compile(r"(?P<topic>[a-zA-Z0-9._-]+)-(?P<partition>[0-9]{1,10})")
_MARKED_NAME: Final = re.compile(_NAME.pattern + r"\.[0-9a-f]{32}(?:(?P<kind>-delete|-stray|-future)|-stray-0)")
_AS_LOG: Final = "-0"


def log_name(topic_partition: TopicPartition) -> str:
    return f"{topic_partition.topic}-{topic_partition.partition}"


def marked_name(
    topic_partition: TopicPartition, kind: DirectoryKind, unique_id: Uuid, *, are_strays_logs: bool = False
) -> str:
    """Returns the folder name for a deleted, stray or future log.

    A stray log's name normally ends with `-stray`, but Apache Kafka before 3.7 fails to start if it finds such a
    folder. If `are_strays_logs` is set, the name ends with `-stray-0` instead. Those Kafka versions read that name as
    an ordinary log: partition 0 of an unknown topic.
    """
    suffix = f"-{topic_partition.partition}.{unique_id.hex()}{kind.value}"
    if kind is DirectoryKind.STRAY and are_strays_logs:
        suffix += _AS_LOG
    if kind is DirectoryKind.FUTURE:
        return topic_partition.topic + suffix
    return topic_partition.topic[: NAME_BYTES_MAX - len(suffix)] + suffix


def parse_name(name: str) -> DirectoryName | None:
    """Parses a partition folder's name into its partition and kind. Returns None for any other name."""
    match = _MARKED_NAME.fullmatch(name)
    if match is not None:
        kind = DirectoryKind(match["kind"] or DirectoryKind.STRAY.value)
    else:
        match, kind = _NAME.fullmatch(name), DirectoryKind.LOG
        if match is None or name.endswith(("-delete", "-stray", "-future")):
            return None
    partition = int(match["partition"])
    return DirectoryName(TopicPartition(match["topic"], partition), kind) if partition < 2**31 else None


def are_of_two_topics(one: Uuid | None, other: Uuid | None) -> bool:
    """Whether two logs with the same name belong to different topics, judging by their topic ids. False if either id is
    unknown.

    Such logs appear if a topic was deleted and then created again. The node loads both logs, and later renames the
    deleted topic's log as stray.
    """
    return None not in (one, other) and one != other
