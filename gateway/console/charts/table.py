"""The table of all charts."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from typing import Final, Literal, NamedTuple

from admin.series import ClusterSeries, Series
from gateway.console.charts.drawing import (
    byte_rate_of,
    ceiling,
    count_of,
    duration_ceiling,
    number_of,
    rate_of,
    size_of,
    wait_of,
)
from protocol.extensions.series_call import NodeValues


class Metric(NamedTuple):
    title: str
    style: str
    source: Literal["topics", "groups", "node"]
    read: Callable[[ClusterSeries], Mapping[str, Series]]
    """A function that computes the chart's lines from the cluster's time series. It returns {label: line}."""
    as_text: Callable[[float], str]
    find_top: Callable[[float], float] = ceiling


def _of_nodes(
    title: str, read: Callable[[NodeValues], float | None], as_text: Callable[[float], str], *, is_rate: bool = False
) -> Metric:
    def read_lines(series: ClusterSeries) -> Mapping[str, Series]:
        # A broker that is down keeps its line, so that the others keep their colours.
        brokers = sorted(series.find_registered_brokers().union(series.replies))
        return {f"Broker {each}": series.read_node(each, read, is_rate=is_rate) for each in brokers}

    return Metric(title, "node", "node", read_lines, as_text)


RECORDS: Final = Metric(
    "Records written",
    "rate",
    "topics",
    lambda series: {"": series.sum_rates(lambda each: each.records_written)},
    rate_of,
)
BYTES_WRITTEN: Final = Metric(
    "Bytes written",
    "rate",
    "topics",
    lambda series: {"": series.sum_rates(lambda each: each.bytes_written)},
    byte_rate_of,
)
BYTES_READ: Final = Metric(
    "Bytes read", "read", "topics", lambda series: {"": series.sum_rates(lambda each: each.bytes_read)}, byte_rate_of
)
SIZE: Final = Metric("Size without replicas", "size", "topics", lambda series: {"": series.sum_sizes()}, size_of)
LAG: Final = Metric("Lag", "lag", "groups", lambda series: {"": series.sum_lags()}, count_of)
TOTAL_LAG: Final = LAG._replace(title="Lag of all groups")
WAIT: Final = Metric(
    "Age of the oldest unread record",
    "read",
    "groups",
    lambda series: {"": series.find_longest_waits()},
    wait_of,
    duration_ceiling,
)
OF_TOPICS: Final = (RECORDS, BYTES_WRITTEN, BYTES_READ, SIZE)
OF_NODES: Final = (
    _of_nodes(
        "CPU, in percent of one core", lambda each: 100 * each.cpu_s, lambda each: f"{number_of(each)}%", is_rate=True
    ),
    _of_nodes("Memory", lambda each: each.memory_bytes, size_of),
    _of_nodes("Free disk space", lambda each: each.free_disk_bytes, size_of),
    _of_nodes("Connections", lambda each: each.connections, count_of),
    _of_nodes(
        "Failed requests", lambda each: 60 * each.failed_requests, lambda each: f"{number_of(each)}/min", is_rate=True
    ),
    _of_nodes("Out-of-sync replicas, by leader", lambda each: each.replicas_out_of_sync, count_of),
)
