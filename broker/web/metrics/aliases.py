"""Alternative metric names, as produced by other common JMX exporter rules and other reporters.

An alias is another name for the same Kafka MBean, so it has the same samples. There are five naming styles. The USUAL
style is always on the `/metrics` page. The other styles would double the page's size, so they need `metrics.names=all`.

    USUAL      The MBean's name in lower case (`bytesinpersec`). Used by Confluent's jmx-monitoring-stacks, Grafana's
               mixin, and the rules that the JMX exporter added in its example file kafka-kraft-3_0_0.
    reporter   Meters keep PerSec and are counters (`bytesinpersec_total`). Used by Strimzi's metrics reporter.
    bitnami    The MBean's attribute comes last (`activecontrollercount_value`). Used by Bitnami's chart.
    oldest     A log's metrics lack the MBean's type (`kafka_log_size`). Used by the exporter's example for Kafka 0.8.2.
    cased      The names from `table.py` and USUAL, with their capitals kept (`BrokerTopicMetrics_BytesInPerSec`).
               The exporter produces these names if lowercaseOutputName is off.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping, Sequence
from typing import Final, NamedTuple

from broker.web.metrics.table import METRICS, Metric

PER_SECOND: Final = "PerSec"
PERCENT: Final = "Percent"
IDLE_METER: Final = "RequestHandlerAvgIdlePercent"
"""The only percentage that Kafka reports as a meter's rate. Kafka's other percentages are gauges."""
OF_SENSORS: Final = frozenset({"Produce", "Fetch", "Request", "ControllerMutation", "plugins"}) | {
    f"{copied}Replication" for copied in ("Leader", "Follower", "AlterLogDirs")
}
"""The MBean types that hold Kafka sensors, although their names have no hyphen.

Kafka has two kinds of metrics: Yammer metrics, and sensors from its own metrics library. An MBean type with sensors is
normally recognized by a hyphen in its name, as in `socket-server-metrics`. These types are the exceptions.
"""
ALL, USUAL = "all", "usual"
"""The values of metrics.names."""


class Alias(NamedTuple):
    name: str
    type: str
    of_all_topics: bool = True
    """Whether this alternative metric name is also used for the metric's unlabelled series, which is the total over all
    topics.
    """
    of_topics: bool = True
    """Whether this alternative metric name is used for the metric's labelled series, such as the per-topic series."""


class _Bean(NamedTuple):
    """A Kafka MBean: `kafka.GROUP:type=TYPE,name=NAME`.

    Kafka's sensor metrics have no MBean of their own. All sensor metrics of one type, such as `socket-server-metrics`,
    are attributes of a single MBean.
    """

    group: str
    type: str
    name: str
    part: str
    """The suffix of the metric's name: `_count` for a histogram's count, and otherwise empty."""

    @property
    def is_sensor(self) -> bool:
        return "-" in self.type

    @property
    def whole_name(self) -> str:
        return f"{self.group}_{self.type}_{self.name}{self.part}".replace("-", "_")


def _bean_of(metric: Metric) -> _Bean | None:
    """Returns the Kafka MBean that corresponds to a metric, or None if Apache Kafka has no such metric."""
    type_name, _, name = metric.origin.partition(" ")
    flat = type_name.lower()
    attribute = f"_{flat}_{name.replace('-', '_')}"
    if "-" in name and metric.name.endswith(attribute):
        return _Bean(metric.name.removesuffix(attribute), type_name, name, "")
    for written in (flat.replace("-", "_"), flat.replace("-", "")):
        group, found, _ = metric.name.rpartition(f"_{written}_")
        if name and found:
            is_histogram = metric.type == "untyped" and not name.endswith("count")
            part = "_count" if is_histogram and metric.name.endswith("_count") else ""
            return _Bean(group, type_name, name, part)
    return None


def _usual(metric: Metric, bean: _Bean) -> Iterator[Alias]:
    if bean.name == IDLE_METER:
        # A meter's own name has its count, in nanoseconds. These two names have its rate, like the table's metric.
        yield Alias(f"{bean.whole_name}_total".lower(), metric.type)
        yield Alias(f"{bean.whole_name}_oneminuterate".lower(), metric.type)
    elif bean.name == "current-state":
        yield Alias(f"{bean.whole_name}_info", metric.type)
    else:
        name = bean.whole_name.lower()
        yield Alias(name, "untyped" if metric.type == "counter" and not name.endswith("_total") else metric.type)


def _reporter(metric: Metric, bean: _Bean) -> Iterator[Alias]:
    name = bean.whole_name.lower()
    if bean.name.endswith(PER_SECOND):
        yield Alias(f"{name}_total", "counter")
    elif bean.is_sensor and metric.type == "counter":
        yield Alias(name.removesuffix("_total"), "gauge")


def _bitnami(metric: Metric, bean: _Bean) -> Iterator[Alias]:
    if bean.is_sensor or bean.type in OF_SENSORS or bean.part or "quantile" in metric.labels:
        return
    attribute, kind = ("count", "untyped") if metric.type == "counter" else ("value", metric.type)
    if bean.name == IDLE_METER:
        attribute = "oneminuterate"
    name = f"{bean.whole_name}_{attribute}".lower()
    if bean.group != "kafka_server":
        if bean.group in ("kafka_controller", "kafka_network") and not metric.labels:
            yield Alias(name, kind)
        return
    if metric.all_topics:
        yield Alias(name, kind, of_all_topics=False)
    if metric.all_topics or not metric.labels:
        name = name.replace(f"_{bean.type}_".lower(), f"_{bean.type}_total_".lower(), 1)
        yield Alias(name, kind, of_topics=False)


def _oldest(metric: Metric, bean: _Bean) -> Iterator[Alias]:
    if bean.type == "Log":
        yield Alias(f"{bean.group}_{bean.name}".lower(), metric.type)


def _case_variants(metric: Metric, bean: _Bean) -> Iterator[Alias]:
    if bean.is_sensor:
        return
    name = bean.whole_name
    if bean.name == IDLE_METER:
        yield Alias(f"{name.removesuffix(PERCENT)}_percent", metric.type)
    elif bean.name.endswith(PER_SECOND):
        yield Alias(f"{name.removesuffix(PER_SECOND)}_total", "counter")
        yield Alias(name, "untyped")
    else:
        if bean.name.endswith(PERCENT):
            yield Alias(f"{name.removesuffix(PERCENT)}_percent", metric.type)
        yield Alias(name, metric.type)


_Rules = Callable[[Metric, _Bean], Iterator[Alias]]
_RULES: Final[Mapping[str, Sequence[_Rules]]] = {
    USUAL: (_usual,),
    ALL: (_usual, _reporter, _bitnami, _oldest, _case_variants),
}


def metric_aliases(which: str) -> dict[str, list[Alias]]:
    """Returns the aliases of each metric, keyed by the metric's name in `table.py`.

    `which` is the value of the setting `metrics.names`, and selects the naming styles.
    """
    taken = set(METRICS)
    found: dict[str, list[Alias]] = {}
    beans = [(metric, bean) for metric in METRICS.values() if (bean := _bean_of(metric)) is not None]
    for rules in _RULES[which]:
        for metric, bean in beans:
            for each in rules(metric, bean):
                if each.name not in taken:
                    taken.add(each.name)
                    found.setdefault(metric.name, []).append(each)
    return found
