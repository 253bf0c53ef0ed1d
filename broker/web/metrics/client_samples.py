"""Client metrics: authorization denials, quota usage, and the metrics that clients push."""

from __future__ import annotations

from collections import defaultdict
from typing import TYPE_CHECKING, Final

from broker.security.quotas.client_quotas import Quota
from broker.web.metrics.page import Samples, Slices, labels_text, text_of
from broker.web.metrics.recent import ScrapeHistory
from config.authorizer import CLASS, STANDARD

if TYPE_CHECKING:
    from broker.node.node import Node
    from broker.telemetry.pushed_metrics import PushedMetrics

_RATES: Final = (("produce", "byte_rate"), ("fetch", "byte_rate"), ("request", "request_time"))


def authorizer_samples(node: Node, samples: Samples, earlier: ScrapeHistory) -> None:
    """Apache Kafka has one authorizer for each role of a node."""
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
    """Renders the pushed metrics in blocks, under the names that the clients chose."""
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
