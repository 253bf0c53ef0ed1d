"""Sets up the recording of the console's time series.

It connects the recorder to the node's counters, and gives the recorder a file on the node's disk.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Mapping
from typing import Final

from broker.environment.environment import Environment, process_cpu_s, resident_bytes
from broker.metadata.out_of_sync import OutOfSyncReplicas
from broker.node.broker_role import BrokerRole
from broker.series.history import SeriesHistory
from broker.series.persister import SeriesPersister
from broker.series.recorder import SeriesRecorder
from broker.series.sampler import SeriesSampler
from broker.series.series_file import SeriesFile
from protocol.apis import (
    API_VERSIONS,
    CONSUMER_GROUP_DESCRIBE,
    DESCRIBE_GROUPS,
    SASL_HANDSHAKE,
    SHARE_GROUP_DESCRIBE,
    STREAMS_GROUP_DESCRIBE,
)
from protocol.errors import ErrorCode
from protocol.extensions.files import TIME_SERIES
from protocol.extensions.series_call import NodeValues
from storage.disk_space import DiskSpace

_ROUTINE_CODES: Final = frozenset(
    {ErrorCode.NONE, ErrorCode.MEMBER_ID_REQUIRED, ErrorCode.REBALANCE_IN_PROGRESS, ErrorCode.CONCURRENT_TRANSACTIONS}
)
"""The error codes that are normal protocol steps, and so do not count as failed requests."""
_NEGOTIATIONS: Final = (API_VERSIONS, SASL_HANDSHAKE)
"""The APIs whose errors do not count as failed requests, because clients learn the supported versions and SASL
mechanisms from these errors.
"""
_GROUP_DESCRIPTIONS: Final = (CONSUMER_GROUP_DESCRIBE, DESCRIBE_GROUPS, SHARE_GROUP_DESCRIBE, STREAMS_GROUP_DESCRIBE)
"""The APIs that clients try in turn to learn a group's type. GROUP_ID_NOT_FOUND is a normal response to them."""


def start_series(
    broker: BrokerRole,
    environment: Environment,
    spaces: Mapping[str, DiskSpace],
    out_of_sync: OutOfSyncReplicas,
    is_ready: Callable[[], bool],
) -> SeriesRecorder:
    """Starts recording the node's time series, and returns the recorder.

    Pass the plain `environment`, not `NodeLogs.environment`. The writes of the time series must not use the disk's
    reserved space, and the detection of slow disks must ignore these writes.
    """
    services = broker.services
    config = services.config
    history = services.series = SeriesHistory(config.barnabas_series_interval_ms)
    sampler = SeriesSampler(
        config.node_id,
        broker.replicas,
        broker.lag,
        lambda: services.metadata.image,
        lambda: _read_node(broker, spaces.values(), out_of_sync),
        is_ready,
    )
    persister = None
    if environment.new_detached_executor is not None:
        space, owner = spaces[config.metadata_log_dir], f"{services.cluster_id} {config.node_id}"
        file = SeriesFile(environment.files, f"{space.path}/{TIME_SERIES}", owner, history.interval_ms)
        persister = SeriesPersister(history, file, environment.new_detached_executor(), lambda: not space.is_low)
    return SeriesRecorder(history, sampler, persister, environment.clock)


def _read_node(broker: BrokerRole, spaces: Collection[DiskSpace], out_of_sync: OutOfSyncReplicas) -> NodeValues:
    return NodeValues(
        cpu_s=process_cpu_s(),
        failed_requests=sum(
            count
            for api, served in broker.dispatcher.served.items()
            for code, count in served.stats.errors.items()
            if not _is_routine(api, code)
        ),
        memory_bytes=resident_bytes() or None,
        free_disk_bytes=min((each.free_bytes for each in spaces if each.free_bytes is not None), default=None),
        connections=len(list(broker.server.connections)),
        replicas_out_of_sync=out_of_sync.take_peak(),
    )


def _is_routine(api: int, code: int) -> bool:
    is_other_type = api in _GROUP_DESCRIPTIONS and code == ErrorCode.GROUP_ID_NOT_FOUND
    return code in _ROUTINE_CODES or api in _NEGOTIATIONS or is_other_type
