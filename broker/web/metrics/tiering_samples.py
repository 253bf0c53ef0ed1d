"""Metrics of tiered storage, for a broker that has an object store.

Sizes and lags cover the partitions that the broker leads.
"""

from __future__ import annotations

from collections import Counter, defaultdict
from typing import TYPE_CHECKING, Final

from broker.web.metrics.page import ALL_TOPICS, Samples, Slices, add_histogram

if TYPE_CHECKING:
    from broker.replication.replica import Replica
    from broker.tiering.manager import RemoteLogManager

_TOPICS: Final = "kafka_server_brokertopicmetrics_"
_READERS: Final = "kafka_log_remote_remotestoragethreadpool_"
_COUNTERS: Final = {
    "remotecopyrequests_total": "copy_requests",
    "remotecopyerrors_total": "copy_errors",
    "remotecopybytes_total": "copy_bytes",
    "remotefetchrequests_total": "fetch_requests",
    "remotefetcherrors_total": "fetch_errors",
    "remotefetchbytes_total": "fetch_bytes",
    "remotedeleterequests_total": "delete_requests",
    "remotedeleteerrors_total": "delete_errors",
    "buildremotelogauxstaterequests_total": "follower_start_requests",
    "buildremotelogauxstateerrors_total": "follower_start_errors",
}
_GAUGES: Final = (
    "remotecopylagbytes",
    "remotecopylagsegments",
    "remotedeletelagbytes",
    "remotedeletelagsegments",
    "remotelogsizebytes",
    "remotelogsizecomputationtime",
    "remotelogmetadatacount",
)


async def tiering_samples(tiering: RemoteLogManager, samples: Samples, slices: Slices) -> None:
    totals: defaultdict[str, Counter[str]] = defaultdict(Counter, {ALL_TOPICS: Counter()})
    stalled_s = {ALL_TOPICS: 0.0}
    for topic, counters in list(tiering.context.counters.items()):
        values = {name: getattr(counters, attribute) for name, attribute in _COUNTERS.items()}
        totals[ALL_TOPICS].update(values)
        if topic != ALL_TOPICS:
            totals[topic].update(values)
    for replica in [each for each in tiering.context.replicas if each.log.config.is_tiered and each.state.is_leader]:
        topic, values = replica.topic_partition.topic, _leader_gauges(tiering, replica)
        for each in (ALL_TOPICS, topic):
            totals[each].update(values)
            stalled_s[each] = max(stalled_s.get(each, 0.0), tiering.copier.stalled_s(replica))
        _retention_samples(replica, values["remotelogsizebytes"] + values["remotecopylagbytes"], samples)
        await slices.pause()
    for topic, values in totals.items():
        for name in (*_COUNTERS, *_GAUGES):
            samples.add(_TOPICS + name, values[name], topic)
        samples.add("barnabas_tiered_copy_stalled_seconds", stalled_s.get(topic, 0.0), topic)
        await slices.pause()
    _node_samples(tiering, samples)


def _leader_gauges(tiering: RemoteLogManager, replica: Replica) -> dict[str, int]:
    segments = tiering.metadata.state.partition(replica.topic_id, replica.topic_partition.partition)
    lag = tiering.copier.lag(replica)
    return {
        "remotecopylagbytes": lag.size,
        "remotecopylagsegments": lag.segments,
        "remotedeletelagbytes": segments.deleting_bytes,
        "remotedeletelagsegments": len(segments.deleting),
        "remotelogsizebytes": segments.finished_bytes + segments.deleting_bytes,
        "remotelogmetadatacount": len(segments.by_id),
    }


def _retention_samples(replica: Replica, closed_bytes: int, samples: Samples) -> None:
    log, labels = replica.log, (replica.topic_partition.topic, str(replica.topic_partition.partition))
    for name, size, limit in (
        ("retentionsizein", closed_bytes + log.active.size, log.config.retention_bytes),
        ("localretentionsizein", log.size_bytes, log.config.local_retention_bytes),
    ):
        samples.add(
            f"kafka_log_remote_remotelogmanager_{name}percent", size * 100 // limit if limit > 0 else 0, *labels
        )


def _node_samples(tiering: RemoteLogManager, samples: Samples) -> None:
    samples.add("barnabas_tiered_metadata_loaded", int(tiering.metadata.is_complete))
    samples.add("barnabas_tiered_store_up", int(tiering.storage.last_error is None))
    samples.add(
        "kafka_log_remote_remotelogmanager_remotelogmanagertasksavgidle_percent", tiering.copier.queue.idle_ratio
    )
    reads, threads = tiering.fetches.running, tiering.context.config.remote_log_reader_threads
    samples.add("barnabas_tiered_reads_in_progress", reads)
    samples.add(_READERS + "remotelogreadertaskqueuesize", max(reads - threads, 0))
    samples.add(_READERS + "remotelogreaderavgidle_percent", max(1 - reads / threads, 0))
    samples.add(
        "kafka_log_remote_remotelogmanager_remotelogreaderfetchrateandtimems_count", tiering.fetches.durations.count
    )
    samples.add("kafka_server_remotelogmanager_remote_copy_throttle_time_avg", tiering.copier.quota.average_throttle_ms)
    samples.add(
        "kafka_server_remotelogmanager_remote_fetch_throttle_time_avg", tiering.reader.quota.average_throttle_ms
    )
    add_histogram(samples, "barnabas_tiered_read_seconds", tiering.fetches.durations)
