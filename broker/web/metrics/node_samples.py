"""Collects the samples of a scrape from a running node's counters and state.

This module defines the order of collection; the other `*_samples.py` have the larger groups of metrics. A
controller-only node reports just its process, the quorum, the cluster and its requests. Counterpart: Apache Kafka's
MBeans; kafka_exporter.
"""

from __future__ import annotations

import asyncio
import math
import platform
from collections import defaultdict
from collections.abc import Iterable, Mapping
from typing import TYPE_CHECKING, Final

from prometheus_client.process_collector import ProcessCollector

from broker.environment.environment import Environment, Executor, disk_bytes, thread_cpu_s
from broker.security.quotas.client_quotas import Quota
from broker.web.http import HttpServer
from broker.web.metrics.aliases import USUAL, metric_aliases
from broker.web.metrics.backup_samples import backup_samples
from broker.web.metrics.coordinator_samples import group_samples, transaction_samples
from broker.web.metrics.end_offsets import OffsetCache
from broker.web.metrics.finding_samples import finding_samples
from broker.web.metrics.page import Samples, Slices, add_histogram, labels_text, text_of
from broker.web.metrics.partition_samples import FETCHER_CLIENT_ID, cluster_samples, replica_samples, topic_samples
from broker.web.metrics.recent import ScrapeHistory
from broker.web.metrics.request_samples import connection_samples, request_samples
from broker.web.metrics.tiering_samples import tiering_samples
from common.version import KAFKA_VERSION, __version__
from config.authorizer import CLASS, STANDARD
from protocol.constants import EARLIEST
from protocol.extensions.apply_status import ApplyState
from protocol.extensions.refusals import RefusalKind
from protocol.extensions.safeguards import ROUTINE_REASONS, Reason
from storage.directory import LogDirectories

if TYPE_CHECKING:
    from broker.node.node import Node
    from broker.replication.compaction.log_cleaner import LogCleaner
    from broker.telemetry.pushed_metrics import PushedMetrics

_RATES: Final = (("produce", "byte_rate"), ("fetch", "byte_rate"), ("request", "request_time"))

PATIENCE_S: Final = 1.0

Space = tuple[int, int]
"""The total and the usable space of a disk, in bytes."""


class DiskSpace:
    """The free space of the log directories, queried off the event loop so that a hung disk blocks nothing."""

    def __init__(self, directories: LogDirectories, executor: Executor) -> None:
        self._directories = directories
        self._executor = executor
        self._pending: dict[str, asyncio.Future[Space]] = {}

    async def of(self, paths: Iterable[str]) -> dict[str, Space]:
        """Returns the total and usable bytes of each log directory, by path.

        A directory whose disk does not respond in time is left out. It is not queried again until the pending query has
        returned.
        """
        for path in paths:
            requested = self._pending.get(path)
            if requested is None or requested.done():
                lane = self._executor.lane(f"{path}:space")
                self._pending[path] = lane.run(self._directories.disk_usage, path)
        if self._pending:
            await asyncio.wait(self._pending.values(), timeout=PATIENCE_S)
        completed = {
            path: requested
            for path, requested in self._pending.items()
            if requested.done() and not requested.cancelled()
        }
        return {path: requested.result() for path, requested in completed.items() if requested.exception() is None}


class NodeSamples:
    def __init__(
        self, node: Node, environment: Environment, names: str = USUAL, http: HttpServer | None = None
    ) -> None:
        """Prepares the collection of metrics.

        `names` is the value of metrics.names. `http` is the HTTP server that serves `/metrics`.
        """
        self._node = node
        self._http = http
        self._aliases = metric_aliases(names)
        self._clock = environment.clock
        self._process = ProcessCollector(registry=None)
        self._disk_space = DiskSpace(node.directories, environment.executor)
        self._earlier = ScrapeHistory()
        self._end_offsets = OffsetCache(node.broker.replicas, environment.clock) if node.is_broker else None
        self._start_offsets = OffsetCache(node.broker.replicas, environment.clock, EARLIEST) if node.is_broker else None

    def close(self) -> None:
        for offsets in (self._end_offsets, self._start_offsets):
            if offsets is not None:
                offsets.close()

    async def page(self) -> tuple[list[bytes], float]:
        """Builds the metrics page. Returns (body as a list of chunks, seconds of event loop time spent)."""
        spaces = await self._disk_space.of(self._node.directories.directories)
        samples, slices = Samples(aliases=self._aliases), Slices(self._clock, thread_cpu_s)
        await self._gather(samples, slices, spaces)
        blocks = samples.blocks()
        telemetry = self._node.broker.telemetry if self._node.is_broker else None
        if telemetry is not None:
            blocks += await pushed_blocks(telemetry.metrics, slices)
        slices.end()
        return blocks, slices.worked_s

    async def _gather(self, samples: Samples, slices: Slices, spaces: Mapping[str, Space]) -> None:
        """Adds the samples of all metrics to `samples`.

        The `/metrics` page has a size limit, and samples beyond it are dropped. So the metrics whose number grows with
        the cluster, such as per-partition metrics, are added last. They are then the only ones that can be dropped.
        """
        node, earlier = self._node, self._earlier
        earlier.now_s = self._clock.monotonic()
        self._process_samples(samples)
        await slices.pause()
        if node.is_broker:
            self._broker_samples(samples)
            if node.broker.backup is not None and node.broker.backup.is_started:
                backup_samples(node.broker.backup, samples)
            if node.broker.tiering is not None:
                await tiering_samples(node.broker.tiering, samples, slices)
            await slices.pause()
        quorum_samples(node, samples, earlier, self._clock.wall_ms())
        await slices.pause()
        for path, (size_bytes, available_bytes) in spaces.items():
            samples.add("barnabas_log_directory_size_bytes", size_bytes, path)
            samples.add("barnabas_log_directory_available_bytes", available_bytes, path)
        forecast_samples(node, samples)
        if node.is_broker:
            health_samples(node, samples)
            finding_samples(node, samples)
        await connection_samples(node, samples, slices, earlier, self._http)
        await request_samples(node, samples, slices, earlier)
        authorizer_samples(node, samples, earlier)
        await quota_samples(node, samples, slices)
        if node.is_broker:
            await topic_samples(node, samples, slices)
            await replica_samples(node, samples, slices, self._clock.wall_ms())
        await cluster_samples(samples, slices, node.quorum.cache.image, is_broker=node.is_broker)
        if self._end_offsets is not None and self._start_offsets is not None:
            await group_samples(node, samples, slices, earlier, self._end_offsets, self._start_offsets)
            await transaction_samples(node, samples, slices)
        samples.add("barnabas_metrics_dropped_samples", samples.dropped)

    # The process and its loop.

    def _process_samples(self, samples: Samples) -> None:
        node = self._node
        for family in self._process.collect():
            for sample in family.samples:
                samples.add(sample.name, sample.value)
        samples.add("barnabas_build_info", 1, __version__, KAFKA_VERSION, platform.python_version())
        add_histogram(samples, "barnabas_event_loop_lag_seconds", node.loop_monitor.lag)
        idle = node.loop_monitor.idle
        samples.add("kafka_network_socketserver_networkprocessoravgidle_percent", idle)
        samples.add("kafka_server_kafkarequesthandlerpool_requesthandleravgidle_percent", idle)
        for name, count in disk_bytes().items():
            samples.add(f"kafka_server_kafkaserver_linux_disk_{name}", count)

    # The broker, its directories, its metadata.

    def _broker_samples(self, samples: Samples) -> None:
        node = self._node
        offline = node.directories.offline
        for reason in (each for each in Reason if each not in ROUTINE_REASONS):  # Any active one raises an alert.
            samples.add("barnabas_safeguards_active", node.broker.replicas.safeguards.count(reason), reason.value)
        problems = [each.key.kind for each in node.broker.refusal_monitor.find_unsolved() if each.is_problem]
        for kind in RefusalKind:
            samples.add("barnabas_refusal_problems", problems.count(kind), kind.value)
        scrub = node.broker.scrubber.status()
        samples.add("barnabas_log_holes", scrub.log_holes)
        samples.add("barnabas_log_repairs_total", scrub.repairs)
        samples.add("barnabas_scrub_age_seconds", math.nan if scrub.age_s is None else scrub.age_s)
        if (status := node.cluster_file.status()) is not None:
            for state in ApplyState:
                samples.add("barnabas_cluster_file_state", state is status.state, state.value)
        samples.add("kafka_server_kafkaserver_brokerstate", node.broker.lifecycle.state.value)
        samples.add("kafka_log_logmanager_offlinelogdirectorycount", len(offline))
        for path, directory in node.directories.directories.items():
            samples.add("kafka_log_logmanager_logdirectoryoffline", directory in offline, path)
        flushes = node.broker.replicas.flush_durations
        self._earlier.add_quantiles(samples, "kafka_log_logflushstats_logflushrateandtimems", flushes, flushes.count)
        journals = node.broker.replicas.journals.stats
        samples.add("barnabas_journal_writes_total", journals.rounds)
        samples.add("barnabas_journal_entries_total", journals.entries)
        samples.add("barnabas_journal_written_bytes_total", journals.written_bytes)
        samples.add("barnabas_journal_checkpoints_total", journals.checkpoints)
        cleaner_samples(node.broker.log_cleaner, node.directories.directories, samples, self._clock.wall_ms())
        if node.broker.telemetry is not None:
            subscriptions, pushed = node.broker.telemetry
            samples.add("kafka_server_client_metrics_instance_count", len(subscriptions))
            samples.add("barnabas_client_metrics_dropped_total", pushed.dropped)
        fetchers = node.broker.replicas.fetchers.fetch_counts
        rates = [self._earlier.rate(name, count) for name, count in fetchers.items()]
        client_id = (FETCHER_CLIENT_ID, FETCHER_CLIENT_ID)
        samples.add("kafka_server_replicafetchermanager_minfetchrate", min(rates, default=0), *client_id)
        provenance = node.quorum.cache.image.provenance
        prefix = "kafka_server_brokermetadatametrics_"
        samples.add(f"{prefix}last_applied_record_offset", provenance.offset)
        samples.add(f"{prefix}last_applied_record_timestamp", provenance.append_timestamp_ms)
        samples.add(
            f"{prefix}last_applied_record_lag_ms", max(0, self._clock.wall_ms() - provenance.append_timestamp_ms)
        )
        samples.add(f"{prefix}metadata_apply_error_count", node.has_fault)


def health_samples(node: Node, samples: Samples) -> None:
    status = node.health.status()
    for disk in status.report.disks:
        samples.add("barnabas_log_directory_pending_io_seconds", disk.pending_ms / 1000, disk.path)
        samples.add("barnabas_log_directory_sync_seconds", disk.median_sync_ms / 1000, disk.path)
        samples.add("barnabas_log_directory_sync_wait_seconds", disk.lasting_wait_ms / 1000, disk.path)
    for each in status.report.listeners:
        if each.should_be_reachable:
            samples.add("barnabas_peer_unreachable_seconds", (each.failing_ms or 0) / 1000, str(each.node), each.name)
    samples.add("barnabas_broker_impaired", node.health.is_impaired)


def forecast_samples(node: Node, samples: Samples) -> None:
    forecast = node.forecast()
    for path in dict.fromkeys([*node.directories.directories, *forecast.full_in_s]):
        left_s = forecast.full_in_s.get(path, math.nan)
        samples.add("barnabas_log_directory_full_in_seconds", math.inf if left_s is None else left_s, path)
    for each in forecast.certificates:
        owner = "ca" if each.is_authority else "node"
        samples.add("barnabas_certificate_expiry_timestamp_seconds", each.expires_ms // 1000, each.listener, owner)
        samples.add("barnabas_certificate_warning_timestamp_seconds", each.overdue_ms // 1000, each.listener, owner)


def cleaner_samples(cleaner: LogCleaner, directories: Iterable[str], samples: Samples, now_ms: int) -> None:
    """Adds the metrics of log compaction. Counterpart: the MBeans of LogCleaner and LogCleanerManager."""
    if not cleaner.is_running:
        return
    counts = dict.fromkeys(directories, 0)
    sizes = dict(counts)
    for replica, cleanable in cleaner.uncleanable.items():
        path = replica.log.log_dir
        counts[path] += 1
        sizes[path] += 0 if cleanable is None else cleanable.dirty_bytes
    stats = cleaner.stats
    manager, threads = "kafka_log_logcleanermanager_", "kafka_log_logcleaner_"
    for path, count in counts.items():
        samples.add(f"{manager}uncleanable_partitions_count", count, path)
        samples.add(f"{manager}uncleanable_bytes", sizes[path], path)
    samples.add(f"{manager}max_dirty_percent", int(100 * stats.dirty_ratio))
    samples.add(f"{manager}time_since_last_run_ms", max(0, now_ms - stats.last_inspection_ms))
    samples.add(f"{threads}max_clean_time_secs", int(stats.longest_s))
    samples.add(f"{threads}max_compaction_delay_secs", stats.delay_ms // 1000)
    samples.add(f"{threads}cleaner_recopy_percent", int(100 * stats.recopied_ratio))
    samples.add(f"{threads}max_buffer_utilization_percent", int(100 * stats.map_utilization))
    samples.add(f"{threads}deadthreadcount", cleaner.dead_compactors)


def authorizer_samples(node: Node, samples: Samples, earlier: ScrapeHistory) -> None:
    """Adds the authorizer's metrics. Each metric has the node's role as a label, to match Apache Kafka, which has one
    authorizer per role.
    """
    authorizer = node.quorum.authorizer
    if authorizer is None:
        return
    labels = CLASS, STANDARD.rpartition(".")[2], "broker" if node.is_broker else "controller"
    counts = {"allowed": authorizer.allowed, "denied": authorizer.denied}
    counts["request"] = sum(counts.values())
    for name, count in counts.items():
        rate = earlier.rate(f"authorization {name}", count) * 60
        samples.add(f"kafka_server_plugins_authorization_{name}_rate_per_minute", rate, *labels)
    samples.add("kafka_server_plugins_acls_total_count", authorizer.acl_count, *labels)


async def quota_samples(node: Node, samples: Samples, slices: Slices) -> None:
    quotas = node.quorum.quotas
    for name, rate in _RATES:
        await _usages(getattr(quotas, name), f"kafka_server_{name}", rate, samples, slices)
    if quotas.request.is_active:
        exempt = quotas.exempt.of(quotas.request.now_ms)
        samples.add("kafka_server_request_exempt_request_time", exempt)
    prefix = "kafka_server_controllermutation"
    await _usages(quotas.mutations, prefix, "mutation_rate", samples, slices)
    now_ms = quotas.mutations.now_ms
    for share, usage in quotas.mutations.usages():
        if usage.bucket is not None and usage.limit is not None:
            samples.add(f"{prefix}_tokens", usage.bucket.tokens(usage.limit, now_ms), *share)


async def _usages(quota: Quota, prefix: str, rate: str, samples: Samples, slices: Slices) -> None:
    now_ms = quota.now_ms
    for share, usage in quota.usages():
        samples.add(f"{prefix}_{rate}", usage.rate.of(now_ms), *share)
        if usage.throttled is not None:
            samples.add(f"{prefix}_throttle_time", usage.throttled.of(now_ms), *share)
        await slices.pause()


async def pushed_blocks(metrics: PushedMetrics, slices: Slices) -> list[bytes]:
    """Renders the metrics that Kafka clients have pushed to the broker, under the names that the clients chose.

    Returns one chunk of Prometheus text for each metric.
    """
    lines: defaultdict[str, list[str]] = defaultdict(list)
    counters: dict[str, bool] = {}
    for series, value, is_counter in metrics:
        names, values = zip(*series.labels, strict=True)
        lines[series.name].append(f"{series.name}{labels_text(names, values)} {text_of(value)}\n")
        counters[series.name] = counters.get(series.name, True) and is_counter
        await slices.pause()
    return [
        f"# TYPE {name} {'counter' if counters[name] else 'gauge'}\n{''.join(each)}".encode("utf-8", "replace")
        for name, each in lines.items()
    ]


def quorum_samples(node: Node, samples: Samples, earlier: ScrapeHistory, now_ms: int) -> None:
    """Adds the metrics of the metadata quorum and the controller, as seen by this node."""
    raft = node.quorum.raft
    leader_id = raft.responsive_leader_id
    high_watermark = raft.high_watermark
    prefix = "kafka_server_raftmetrics_"
    samples.add(f"{prefix}current_state", 1, raft.state_name)
    samples.add(f"{prefix}current_leader", -1 if leader_id is None else leader_id)
    samples.add(f"{prefix}current_vote", raft.voted_id)
    samples.add(f"{prefix}current_epoch", raft.leader_and_epoch.epoch)
    samples.add(f"{prefix}high_watermark", -1 if high_watermark is None else high_watermark)
    samples.add(f"{prefix}log_end_offset", raft.log_end_offset)
    samples.add(f"{prefix}number_of_voters", len(raft.voters.ids))
    samples.add(f"{prefix}append_records_rate", earlier.rate("records", raft.appended_records))
    samples.add(f"{prefix}fetch_records_rate", earlier.rate("fetched records", raft.fetched_records))
    commits, latency_s = earlier.rate("commits", raft.commits), earlier.rate("latency", raft.commit_latency_s)
    samples.add(f"{prefix}commit_latency_avg", latency_s / commits * 1000 if commits else float("nan"))
    latency_max_s = earlier.maximum("latency", raft.commit_latency_max_s)
    raft.commit_latency_max_s = 0.0
    samples.add(f"{prefix}commit_latency_max", latency_max_s * 1000 if latency_max_s else float("nan"))
    traffic, prefix = node.quorum.traffic, "kafka_server_raftchannelmetrics_"
    samples.add(f"{prefix}incoming_byte_total", traffic.incoming_bytes)
    samples.add(f"{prefix}outgoing_byte_total", traffic.outgoing_bytes)
    samples.add(f"{prefix}request_total", traffic.requests)
    samples.add(f"{prefix}response_total", traffic.responses)
    prefix = "kafka_controller_kafkacontroller_"
    samples.add(f"{prefix}activecontrollercount", node.quorum.is_active_controller)
    samples.add(f"{prefix}metadataerrorcount", node.has_fault)
    provenance = node.quorum.cache.image.provenance
    samples.add(f"{prefix}lastappliedrecordoffset", provenance.offset)
    samples.add(f"{prefix}lastappliedrecordlagms", max(0, now_ms - provenance.append_timestamp_ms))
    samples.add(f"{prefix}lastcommittedrecordoffset", -1 if high_watermark is None else high_watermark - 1)
    unclean = node.election_counts.unclean_elections
    samples.add("kafka_controller_controllerstats_uncleanleaderelections_total", unclean)
