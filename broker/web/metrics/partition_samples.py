"""Collects the metrics of topics, replicas and the cluster's partitions.

A large cluster has many of these metrics, so the collection pauses regularly to let the event loop run. It iterates
over copied lists, because topics and replicas may change during a pause. A partition's labels are formatted once for
all its metrics.
"""

from __future__ import annotations

from collections.abc import Callable
from functools import cache
from typing import TYPE_CHECKING, Final

from broker.environment.counters import TopicStats
from broker.metadata.image import MetadataImage
from broker.metadata.partitions import PartitionRegistration
from broker.replication.replica import Replica
from broker.web.metrics.page import Columns, Samples, Slices, labels_text, partition_labels
from storage.validation import InvalidRecords

if TYPE_CHECKING:
    from broker.node.node import Node

FETCHER_CLIENT_ID: Final = "Replica"

_TOPIC: Final = "kafka_server_brokertopicmetrics_"
_TOPIC_METRICS: Final = {
    f"{_TOPIC}messagesin_total": "messages_in",
    f"{_TOPIC}bytesin_total": "bytes_in",
    f"{_TOPIC}bytesout_total": "bytes_out",
    f"{_TOPIC}bytesrejected_total": "bytes_rejected",
    f"{_TOPIC}totalproducerequests_total": "total_produce_requests",
    f"{_TOPIC}failedproducerequests_total": "failed_produce_requests",
    f"{_TOPIC}totalfetchrequests_total": "total_fetch_requests",
    f"{_TOPIC}failedfetchrequests_total": "failed_fetch_requests",
    f"{_TOPIC}producemessageconversions_total": "converted",
}
_INVALID_RECORDS: Final = (
    (f"{_TOPIC}invalidmagicnumberrecords_total", InvalidRecords.MAGIC),
    (f"{_TOPIC}invalidmessagecrcrecords_total", InvalidRecords.CHECKSUM),
    (f"{_TOPIC}invalidoffsetorsequencerecords_total", InvalidRecords.OFFSET_OR_SEQUENCE),
    (f"{_TOPIC}nokeycompactedtopicrecords_total", InvalidRecords.NO_KEY_ON_COMPACTED_TOPIC),
)
_REPLICA_METRICS: Final = (
    "kafka_cluster_partition_replicascount",
    "kafka_cluster_partition_insyncreplicascount",
    "kafka_cluster_partition_underreplicated",
    "kafka_cluster_partition_underminisr",
    "kafka_cluster_partition_atminisr",
    "kafka_cluster_partition_laststableoffsetlag",
    "kafka_log_log_size",
    "kafka_log_log_numlogsegments",
    "kafka_log_log_logstartoffset",
    "kafka_log_log_logendoffset",
)
_LEADER_METRICS: Final = ("kafka_topic_partition_current_offset", "kafka_topic_partition_oldest_offset")
_REGISTRATION_METRICS: Final = (
    "kafka_topic_partition_leader",
    "kafka_topic_partition_replicas",
    "kafka_topic_partition_in_sync_replica",
    "kafka_topic_partition_leader_is_preferred",
    "kafka_topic_partition_under_replicated_partition",
)
_REPLICA_COUNTS: Final = (
    "leadercount",
    "underreplicatedpartitions",
    "underminisrpartitioncount",
    "atminisrpartitioncount",
    "reassigningpartitions",
    "produceridcount",
    "partitionswithlatetransactionscount",
)


# Topics.


async def topic_samples(node: Node, samples: Samples, slices: Slices) -> None:
    for replica in [each for each in node.broker.replicas if each.idle_followers or each.idle_consumers]:
        replica.note_fetches()
        await slices.pause()
    topics_stats = node.broker.replicas.topics_stats
    total = topics_stats.total()
    columns = samples.columns(_TOPIC_METRICS)
    _topic(columns, "", total)
    for topic, stats in list(topics_stats.by_name.items()):
        _topic(columns, labels_text(("topic",), (topic,)), stats)
        await slices.pause()
    samples.add(f"{_TOPIC}replicationbytesin_total", total.replication_bytes_in)
    samples.add(f"{_TOPIC}replicationbytesout_total", total.replication_bytes_out)
    samples.add(f"{_TOPIC}fetchmessageconversions_total", 0)
    for name, meter in _INVALID_RECORDS:
        samples.add(name, total.invalid_records.get(meter, 0))


def _topic(columns: Columns, labels: str, stats: TopicStats) -> None:
    columns.add(labels, [getattr(stats, attribute) for attribute in _TOPIC_METRICS.values()])


# Replicas.


async def replica_samples(node: Node, samples: Samples, slices: Slices, wall_ms: int) -> None:
    manager = node.broker.replicas
    image = node.quorum.cache.image
    counts = dict.fromkeys(_REPLICA_COUNTS, 0)
    columns, leader_columns = samples.columns(_REPLICA_METRICS), samples.columns(_LEADER_METRICS)
    labels_of = cache(_labels_of)
    for replica in list(manager):
        name = replica.topic_partition
        labels = labels_of(name.topic)(name.partition)
        columns.add(labels, _replica(replica, counts))
        log = replica.log
        counts["produceridcount"] += len(log.producer_state.producers)
        if replica.state.is_leader:
            leader_columns.add(labels, (log.high_watermark, log.log_start_offset))
            topic = image.topics.by_name.get(name.topic)
            counts["reassigningpartitions"] += topic is not None and _moves(topic.partitions.get(name.partition))
            counts["partitionswithlatetransactionscount"] += log.producer_state.has_late_transaction(wall_ms)
        await slices.pause()
    prefix = "kafka_server_replicamanager_"
    samples.add(f"{prefix}partitioncount", len(manager))
    samples.add(f"{prefix}offlinereplicacount", manager.offline_count)
    for counted in _REPLICA_COUNTS:
        samples.add(prefix + counted, counts[counted])
    elections = node.election_counts
    samples.add(f"{prefix}isrshrinks_total", elections.isr_shrinks)
    samples.add(f"{prefix}isrexpands_total", elections.isr_expands)
    prefix = "kafka_server_replicafetchermanager_"
    client_id = (FETCHER_CLIENT_ID, FETCHER_CLIENT_ID)  # as rules with and without lowercaseOutputLabelNames name it
    samples.add(f"{prefix}maxlag", manager.fetchers.lag_max, *client_id)
    samples.add(f"{prefix}failedpartitionscount", manager.fetchers.failed_count, *client_id)
    quotas = manager.quotas
    samples.add("kafka_server_leaderreplication_byte_rate", quotas.leader.byte_rate)
    samples.add("kafka_server_followerreplication_byte_rate", quotas.follower.byte_rate)
    samples.add("kafka_server_alterlogdirsreplication_byte_rate", quotas.moves.byte_rate)


def _labels_of(topic: str) -> Callable[[int], str]:
    return partition_labels(("topic",), (topic,))


def _replica(replica: Replica, counts: dict[str, int]) -> tuple[int, ...]:
    """Returns the metric values of a replica, in the order of _REPLICA_METRICS.

    It also adds the replica to the broker-wide totals in `counts`, such as the number of leaders.
    """
    state, log = replica.state, replica.log
    leads = state.is_leader
    in_sync, replicas = (len(state.isr), len(state.replicas)) if leads else (0, 0)
    under = in_sync < replicas
    under_min = state.is_under_min_isr
    at_min = leads and in_sync == state.effective_min_insync_replicas
    counts["leadercount"] += leads
    counts["underreplicatedpartitions"] += under
    counts["underminisrpartitioncount"] += under_min
    counts["atminisrpartitioncount"] += at_min
    return (
        replicas,
        in_sync,
        under,
        under_min,
        at_min,
        log.high_watermark - log.last_stable_offset,
        log.size_bytes,
        len(log.segments),
        log.log_start_offset,
        log.log_end_offset,
    )


def _moves(registration: PartitionRegistration | None) -> bool:
    return registration is not None and bool(registration.adding_replicas or registration.removing_replicas)


# The cluster, as the metadata has it.


async def cluster_samples(samples: Samples, slices: Slices, image: MetadataImage, *, is_broker: bool) -> None:
    """Adds the cluster-wide metrics, such as the broker count and the number of offline partitions.

    With `is_broker`, it also adds kafka_exporter's per-topic and per-partition metrics.
    """
    brokers = image.cluster.brokers.values()
    fenced = sum(broker.fenced for broker in brokers)
    columns = samples.columns(_REGISTRATION_METRICS)
    partitions, offline, imbalanced = 0, 0, 0
    for name, topic in image.topics.by_name.items():
        partitions += len(topic.partitions)
        if is_broker:
            samples.add("kafka_topic_partitions", len(topic.partitions), name)
        labels = _labels_of(name)
        for index, partition in topic.partitions.items():
            leader, replicas, in_sync = partition.leader, len(partition.replicas), len(partition.isr)
            is_preferred = leader == partition.replicas[0]
            offline += leader < 0
            imbalanced += not is_preferred
            if is_broker:
                columns.add(labels(index), (leader, replicas, in_sync, is_preferred, in_sync < replicas))
            await slices.pause()
    prefix = "kafka_controller_kafkacontroller_"
    samples.add(f"{prefix}activebrokercount", len(brokers) - fenced)
    samples.add(f"{prefix}fencedbrokercount", fenced)
    samples.add(f"{prefix}globaltopiccount", len(image.topics.by_name))
    samples.add(f"{prefix}globalpartitioncount", partitions)
    samples.add(f"{prefix}offlinepartitionscount", offline)
    samples.add(f"{prefix}preferredreplicaimbalancecount", imbalanced)
    if is_broker:
        samples.add("kafka_brokers", len(brokers) - fenced)
        for broker in brokers:
            for endpoint in list(broker.listeners.values())[:1]:
                samples.add("kafka_broker_info", 1, str(broker.id), f"{endpoint.host}:{endpoint.port}")
