"""DescribeLogDirs (API key 35), versions 1-5: this broker's log directories, with the sizes of their partitions.

A null topic list requests all partitions. Every directory is listed, and an offline directory has the error
KAFKA_STORAGE_ERROR. Version 4 adds the volume's total and usable bytes (KIP-827), and version 5 marks cordoned
directories (KIP-1066). Counterpart: ReplicaManager.describeLogDirs (KIP-113).
"""

from __future__ import annotations

import asyncio
from collections import defaultdict
from typing import Final

from broker.api.handlers.context import RequestContext
from broker.environment.time_slicing import TimeSlicer, slices
from broker.replication.replica_manager import ReplicaManager
from protocol.errors import ErrorCode
from protocol.messages.describe_log_dirs import DescribeLogDirsRequest, DescribeLogDirsResponse
from storage.directory import LogDirectory
from storage.log import Log

Result = DescribeLogDirsResponse.DescribeLogDirsResult
Topic = DescribeLogDirsResponse.DescribeLogDirsTopic
Partition = DescribeLogDirsResponse.DescribeLogDirsPartition
Requested = set[tuple[str, int]] | None
"""The requested partitions, or None for all."""

LAG_UNKNOWN: Final = -1
USAGE_VERSION: Final = 4
CORDONED_VERSION: Final = 5
LOGS_BETWEEN_PAUSES: Final = 32


async def handle(request: DescribeLogDirsRequest, context: RequestContext) -> DescribeLogDirsResponse:
    replicas, version = context.node.replicas, context.api_version
    requested, turns = _requested_partitions(request), TimeSlicer(context.node.clock)
    results: dict[str, Result] = {}
    for path, directory in replicas.directories.directories.items():
        results[path] = await _result(directory, replicas, requested, turns)
        if version >= CORDONED_VERSION:
            results[path].is_cordoned = _is_cordoned(path, context)
    if version >= USAGE_VERSION:
        online = [path for path, result in results.items() if result.error_code == ErrorCode.NONE]
        usages = [
            context.node.executor.lane(f"{path}:read").run(replicas.directories.disk_usage, path) for path in online
        ]
        for path, usage in zip(online, await asyncio.gather(*usages, return_exceptions=True), strict=True):
            if isinstance(usage, BaseException):
                results[path].error_code = ErrorCode.KAFKA_STORAGE_ERROR
                results[path].topics = []
            else:
                results[path].total_bytes, results[path].usable_bytes = usage
    return DescribeLogDirsResponse(results=list(results.values()))


def _requested_partitions(request: DescribeLogDirsRequest) -> Requested:
    if request.topics is None:
        return None
    return {(topic.topic, partition) for topic in request.topics for partition in topic.partitions}


async def _result(directory: LogDirectory, replicas: ReplicaManager, requested: Requested, turns: TimeSlicer) -> Result:
    path = directory.path
    if not directory.is_online:
        return Result(log_dir=path, error_code=ErrorCode.KAFKA_STORAGE_ERROR)
    topics: defaultdict[str, list[Partition]] = defaultdict(list)
    for logs, is_future in ((replicas.directories.logs, False), (replicas.directories.future_logs, True)):
        for some in slices(list(logs.values()), LOGS_BETWEEN_PAUSES):  # Logs may be added or removed meanwhile.
            await turns.pause()
            for log in some:
                if log.log_dir == path and (requested is None or log.topic_partition in requested):
                    name, index = log.topic_partition
                    topics[name].append(
                        Partition(
                            partition_index=index,
                            partition_size=log.size_bytes,
                            offset_lag=_lag(log, replicas, is_future),
                            is_future_key=is_future,
                        )
                    )
    return Result(log_dir=path, topics=[Topic(name=name, partitions=partitions) for name, partitions in topics.items()])


def _lag(log: Log, replicas: ReplicaManager, is_future: bool) -> int:
    """Returns a log's offset lag for DescribeLogDirs.

    Normally this is how far the log end is behind the high watermark. A future log is the new copy of a partition that
    is moving to another directory. The lag of a future log is how far it is behind the original log.
    """
    replica = replicas.by_name.get(log.topic_partition)
    if replica is None:
        return LAG_UNKNOWN
    if is_future:
        return replica.log.log_end_offset - log.log_end_offset
    return max(replica.log.high_watermark - log.log_end_offset, 0)


def _is_cordoned(path: str, context: RequestContext) -> bool:
    metadata_version = context.node.metadata.image.features.metadata_version
    return metadata_version.is_cordoned_log_dirs_supported and path in context.node.config.cordoned_log_dirs
