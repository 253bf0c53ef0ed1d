"""Describes log directories, and moves replicas between them. Counterparts: `Admin.describeLogDirs`,
`alterReplicaLogDirs`.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable, Mapping
from typing import NamedTuple

from client.client import Client
from client.errors import ClientError, RefusedError, check
from protocol.ids import TopicPartition, by_topic
from protocol.messages.describe_log_dirs import DescribeLogDirsRequest, DescribeLogDirsResponse


class Directory(NamedTuple):
    broker: int
    path: str
    error: int
    """The error code of a directory that is offline, or 0."""
    total_bytes: int | None
    """The capacity of the directory's disk; None if not reported."""
    usable_bytes: int | None
    sizes: dict[TopicPartition, int]
    """The size in bytes of each replica in the directory."""
    future_sizes: Mapping[TopicPartition, int] = {}
    """The replicas that are being moved to this directory from another one on the same broker.

    Each replica maps to the number of bytes copied so far.
    """
    is_cordoned: bool = False

    @property
    def is_full(self) -> bool:
        return bool(self.total_bytes) and self.usable_bytes == 0


def describe_log_dirs(
    client: Client, brokers: Iterable[int], partitions: Collection[TopicPartition] | None = None
) -> tuple[list[Directory], dict[int, ClientError]]:
    """Describes the brokers' log directories, without retries.

    Returns the directories, and the error of each broker that failed. If `partitions` is given, the directories list
    only these partitions.
    """
    wanted = [
        DescribeLogDirsRequest.DescribableLogDirTopic(topic=topic, partitions=numbers)
        for topic, numbers in by_topic(partitions or ()).items()
    ]
    request = DescribeLogDirsRequest(topics=None if partitions is None else wanted)
    failures: dict[int, ClientError] = {}

    def describe(broker: int) -> list[Directory]:
        try:
            return list(read_directories(broker, client.ask(request, DescribeLogDirsResponse, broker)))
        except ClientError as error:
            failures[broker] = error
            return []

    return [each for found in client.map(describe, brokers) for each in found], failures


def leader_sizes(
    client: Client, leaders: Mapping[TopicPartition, int | None], *, asks_for_all: bool = False
) -> dict[TopicPartition, int]:
    """Returns the size in bytes of each partition on its leader. Partitions whose size is not reported are left out.

    By default, each request lists the wanted partitions. With `asks_for_all`, the requests omit that list to save
    space, and each broker reports all its partitions. Either way, the result has only the partitions in `leaders`.
    """
    brokers = sorted({leader for leader in leaders.values() if leader is not None})
    found, _ = describe_log_dirs(client, brokers, None if asks_for_all else leaders.keys())
    return {
        partition: size
        for directory in found
        for partition, size in directory.sizes.items()
        if leaders.get(partition) == directory.broker
    }


def move_to_directories(
    client: Client, broker: int, paths: Mapping[TopicPartition, str]
) -> dict[TopicPartition, RefusedError]:
    """Starts to move a broker's replicas to the log directories in `paths`. Returns the errors of the rejected moves.

    The error REPLICA_NOT_AVAILABLE is not a failure. The broker does not have the replica yet, but remembers the
    requested directory, and uses it when the replica is created.
    """
    from protocol.messages.alter_replica_log_dirs import AlterReplicaLogDirsRequest, AlterReplicaLogDirsResponse

    request = AlterReplicaLogDirsRequest(
        dirs=[
            AlterReplicaLogDirsRequest.AlterReplicaLogDir(
                path=path,
                topics=[
                    AlterReplicaLogDirsRequest.AlterReplicaLogDirTopic(name=topic, partitions=numbers)
                    for topic, numbers in by_topic(each for each in paths if paths[each] == path).items()
                ],
            )
            for path in sorted(set(paths.values()))
        ]
    )
    response = client.retry(lambda: client.ask(request, AlterReplicaLogDirsResponse, broker))
    return {
        TopicPartition(topic.topic_name, part.partition_index): RefusedError(part.error_code, operation="alter")
        for topic in response.results
        for part in topic.partitions
        if part.error_code
    }


def read_directories(broker: int, response: DescribeLogDirsResponse) -> list[Directory]:
    """Converts a broker's DescribeLogDirs response into its directories.

    Raises RefusedError if the response has an error.
    """
    check(response.error_code, operation="describe")
    return [
        Directory(
            broker,
            each.log_dir,
            each.error_code,
            each.total_bytes if each.total_bytes >= 0 else None,
            each.usable_bytes if each.usable_bytes >= 0 else None,
            _sizes(each, is_future=False),
            _sizes(each, is_future=True),
            each.is_cordoned,
        )
        for each in response.results
    ]


def _sizes(directory: DescribeLogDirsResponse.DescribeLogDirsResult, *, is_future: bool) -> dict[TopicPartition, int]:
    return {
        TopicPartition(topic.name, part.partition_index): part.partition_size
        for topic in directory.topics
        for part in topic.partitions
        if part.is_future_key == is_future
    }
