"""Collects the samples of a scrape from a running node's counters and state.

This module defines the order of collection and has the process and broker metrics; the other `*_samples.py` have the
rest. A controller-only node reports just its process, the quorum, the cluster and its requests. Counterpart: Apache
Kafka's MBeans; kafka_exporter.
"""

from __future__ import annotations

import platform
from collections.abc import Mapping
from typing import TYPE_CHECKING

from prometheus_client.process_collector import ProcessCollector

from barnabas import KAFKA_VERSION, __version__
from broker.api.handlers.list_offsets import EARLIEST
from broker.environment.environment import Environment, disk_bytes, thread_cpu_s
from broker.web.http import HttpServer
from broker.web.metrics.aliases import USUAL, metric_aliases
from broker.web.metrics.cleaner_samples import cleaner_samples
from broker.web.metrics.client_samples import authorizer_samples, pushed_blocks, quota_samples
from broker.web.metrics.coordinator_samples import group_samples, transaction_samples
from broker.web.metrics.disk_space import DiskSpace, Space
from broker.web.metrics.end_offsets import EndOffsets
from broker.web.metrics.page import Samples, Slices, add_histogram
from broker.web.metrics.partition_samples import FETCHER_CLIENT_ID, cluster_samples, replica_samples, topic_samples
from broker.web.metrics.quorum_samples import quorum_samples
from broker.web.metrics.recent import ScrapeHistory
from broker.web.metrics.request_samples import connection_samples, request_samples

if TYPE_CHECKING:
    from broker.node.node import Node


class NodeSamples:
    def __init__(
        self, node: Node, environment: Environment, names: str = USUAL, http: HttpServer | None = None
    ) -> None:
        """`names` is the value of metrics.names. `http` is the server of the page."""
        self._node = node
        self._http = http
        self._aliases = metric_aliases(names)
        self._clock = environment.clock
        self._process = ProcessCollector(registry=None)
        self._disk_space = DiskSpace(node.directories, environment.executor)
        self._earlier = ScrapeHistory()
        self._end_offsets = EndOffsets(node.broker.replicas, environment.clock) if node.is_broker else None
        self._start_offsets = EndOffsets(node.broker.replicas, environment.clock, EARLIEST) if node.is_broker else None

    def close(self) -> None:
        for offsets in (self._end_offsets, self._start_offsets):
            if offsets is not None:
                offsets.close()

    async def page(self) -> tuple[list[bytes], float]:
        """Returns the page in blocks, and the event loop time spent on it."""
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
        """Fills the page. Metrics that grow with the cluster come last, so that only they can be dropped at the size
        limit."""
        node, earlier = self._node, self._earlier
        earlier.now_s = self._clock.monotonic()
        self._process_samples(samples)
        await slices.pause()
        if node.is_broker:
            self._broker_samples(samples)
            await slices.pause()
        quorum_samples(node, samples, earlier, self._clock.wall_ms())
        await slices.pause()
        for path, (size_bytes, available_bytes) in spaces.items():
            samples.add("barnabas_log_directory_size_bytes", size_bytes, path)
            samples.add("barnabas_log_directory_available_bytes", available_bytes, path)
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
        add_histogram(samples, "barnabas_event_loop_lag_seconds", node.loop_watch.lag)
        idle = node.loop_watch.idle
        samples.add("kafka_network_socketserver_networkprocessoravgidle_percent", idle)
        samples.add("kafka_server_kafkarequesthandlerpool_requesthandleravgidle_percent", idle)
        for name, count in disk_bytes().items():
            samples.add(f"kafka_server_kafkaserver_linux_disk_{name}", count)

    # The broker, its directories, its metadata.

    def _broker_samples(self, samples: Samples) -> None:
        node = self._node
        offline = node.directories.offline
        samples.add("kafka_server_kafkaserver_brokerstate", node.broker.lifecycle.state.value)
        samples.add("kafka_log_logmanager_offlinelogdirectorycount", len(offline))
        for path, directory in node.directories.directories.items():
            samples.add("kafka_log_logmanager_logdirectoryoffline", directory in offline, path)
        flushes = node.broker.replicas.flush_durations
        self._earlier.add_quantiles(samples, "kafka_log_logflushstats_logflushrateandtimems", flushes, flushes.count)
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
