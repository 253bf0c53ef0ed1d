"""Renders the Prometheus page in time slices, without ever copying it as a whole.

With 10,000 partitions, the page has several hundred thousand samples. The cost of rendering is limited in these ways:

- Samples are formatted as text right away. Aliases (`aliases.py`) reuse the same lines.
- A metric's lines are joined into blocks of a few hundred, and the blocks are written to the socket as they are.
- The rendering works for a few milliseconds at a time, and then yields to the event loop for the same length of time.
- Samples beyond the page's size limit are dropped and counted.
"""

from __future__ import annotations

import asyncio
import math
from collections.abc import Awaitable, Callable, Iterable, Mapping, Sequence
from itertools import accumulate
from operator import add
from typing import Final

from broker.environment.counters import BOUNDS_S, DurationHistogram
from broker.environment.environment import Clock
from broker.web.metrics.aliases import Alias
from broker.web.metrics.table import METRICS, Metric

SLICE_S: Final = 0.003
PAGE_BYTES_MAX: Final = 32 * 1024 * 1024
LINES_PER_BLOCK: Final = 500
ROWS_PER_BLOCK: Final = 250

ALL_TOPICS: Final = ""
"""The value of the `topic` label that stands for the total over all topics."""

_HISTOGRAM_STEP: Final = 8
"""Only every eighth bucket of the node's internal histograms is exported to Prometheus.

The first exported bucket has an upper bound of 10 us. Each further bound is 4.3 times the previous one.
"""
_HISTOGRAM_BUCKETS: Final = tuple(range(0, len(BOUNDS_S), _HISTOGRAM_STEP))
_BOUND_TEXTS: Final = tuple(f"{BOUNDS_S[index]:.3g}" for index in _HISTOGRAM_BUCKETS)

Aliases = Mapping[str, Sequence[Alias]]
"""The aliases of each metric, keyed by the metric's name in `table.py`."""


class Slices:
    """Splits the building of an HTTP page into short time slices, and yields to the event loop between them.

    It also adds up the time spent in the slices.
    """

    def __init__(self, clock: Clock, cpu_s: Callable[[], float]) -> None:
        """Begins the first time slice.

        `cpu_s` returns this thread's CPU time. It is used to measure how much work the page takes. Elapsed time would
        overstate the work on a busy host, where the thread also waits for a CPU.
        """
        self._clock = clock
        self._cpu_s = cpu_s
        self.worked_s = 0.0
        self._begin()

    def _begin(self) -> None:
        self._begun_s, self._begun_cpu_s = self._clock.monotonic(), self._cpu_s()

    async def pause(self) -> None:
        """Yields to the event loop if the current time slice is used up. Call this between small steps of work."""
        if self._clock.monotonic() - self._begun_s >= SLICE_S:
            await self.wait_for(asyncio.sleep(SLICE_S))

    async def wait_for[T](self, others: Awaitable[T]) -> T:
        """Ends the current time slice, awaits `others`, and begins a new slice. Returns the result of `others`.

        The CPU time that other tasks use during the wait is not added to `worked_s`.
        """
        self.end()
        result = await others
        self._begin()
        return result

    def end(self) -> None:
        self.worked_s += self._cpu_s() - self._begun_cpu_s


class Samples:
    """The samples for one `/metrics` page, by metric. Only metrics that are listed in `table.py` can be added."""

    def __init__(self, free_bytes: int = PAGE_BYTES_MAX, aliases: Aliases | None = None) -> None:
        aliases = aliases or {}
        self._families = {name: _Family(metric, aliases.get(name, ())) for name, metric in METRICS.items()}
        self._free_bytes = free_bytes
        self._tables: list[Columns] = []
        self.dropped = 0

    def add(self, name: str, value: float, *labels: str) -> None:
        """Adds a sample.

        `labels` are the label values, in the order in which `table.py` lists the metric's labels. For a histogram, the
        last value identifies the sample: a bucket's upper bound, `_count` or `_sum`.
        """
        family = self._families[name]
        self._add(family, f"{family.head(labels)} {text_of(value)}\n", is_bounded=bool(labels))

    def columns(self, names: Iterable[str]) -> Columns:
        """Returns a `Columns` for adding samples to several metrics at once. This is faster than `add` for metrics with
        many label sets, such as one per partition.
        """
        return Columns(self, [self._families[name] for name in names])

    def _add(self, family: _Family, line: str, *, is_bounded: bool) -> None:
        """Adds a sample's line to a metric, unless the page would exceed its size limit.

        With `is_bounded=False`, the line is added regardless of the limit. Callers use that for samples without labels.
        """
        if is_bounded:
            size = (len(line) + family.name_size) * family.name_count
            if size > self._free_bytes:
                self.dropped += family.name_count
                return
            self._free_bytes -= size
        family.add(line)

    def blocks(self) -> list[bytes]:
        """Returns the text of the `/metrics` page in chunks, with the metrics in the order of `table.py`.

        Call this only once.
        """
        while self._tables:
            self._tables.pop().fold()
        return [block for family in self._families.values() for block in family.text()]


class Columns:
    """A buffer for the samples of several metrics that have the same labels.

    Each metric is a column. Each row has one set of label values, and one number for each metric.
    """

    def __init__(self, samples: Samples, families: Sequence[_Family]) -> None:
        self._samples = samples
        self._families = families
        self._names_size = sum(family.name_size * family.name_count for family in families)
        self._name_count = sum(family.name_count for family in families)
        self._labels: list[str] = []
        self._rows: list[Sequence[int]] = []
        samples._tables.append(self)

    def add(self, labels: str, values: Sequence[int]) -> None:
        """Adds one sample to each metric.

        All these samples get the same `labels`, which must be formatted with `labels_text`.
        """
        samples = self._samples
        # Estimate each value and its separators at the length of a large offset.
        size = self._names_size + (len(labels) + 8) * self._name_count
        if size > samples._free_bytes:
            samples.dropped += self._name_count
            return
        samples._free_bytes -= size
        self._labels.append(labels)
        self._rows.append(values)
        if len(self._rows) >= ROWS_PER_BLOCK:
            self.fold()

    def fold(self) -> None:
        """Formats the buffered rows as text lines, and adds each line to its metric.

        It works column by column, because most columns have few distinct values, and each distinct value is then
        formatted only once.
        """
        if not self._rows:
            return
        for family, column in zip(self._families, zip(*self._rows, strict=True), strict=True):
            texts = {value: f" {value:d}\n" for value in set(column)}
            family.lines += map(add, self._labels, map(texts.__getitem__, column), strict=False)
            family.fold()
        self._labels.clear()
        self._rows.clear()


class _Family:
    """The sample lines of one metric. They are stored without the metric's name, so that they can be reused for each
    alias.
    """

    __slots__ = ("_blocks", "_metric", "_names", "lines", "name_count", "name_size")

    def __init__(self, metric: Metric, aliases: Sequence[Alias]) -> None:
        self._metric = metric
        self._names = (Alias(metric.name, metric.type), *aliases)
        self._blocks: list[list[bytes]] = [[] for _ in self._names]
        self.lines: list[str] = []
        self.name_count = len(self._names)
        self.name_size = sum(len(each.name) for each in self._names) // self.name_count

    def head(self, labels: Sequence[str]) -> str:
        """Returns the part of a sample's line between the metric name and the value: its labels and any histogram
        suffix.
        """
        metric = self._metric
        if metric.type == "histogram":
            *labels, part = labels
            if part.startswith("_"):
                return part + labels_text(metric.labels, labels)
            return "_bucket" + labels_text((*metric.labels, "le"), (*labels, part))
        if metric.all_topics and labels[0] == ALL_TOPICS:
            return ""
        return labels_text(metric.labels, labels)

    def add(self, line: str) -> None:
        self.lines.append(line)
        if len(self.lines) >= LINES_PER_BLOCK:
            self.fold()

    def fold(self) -> None:
        for each, blocks in zip(self._names, self._blocks, strict=True):
            lines = self.lines
            if not (each.of_topics and each.of_all_topics):
                lines = [line for line in lines if line.startswith("{") is each.of_topics]
            if lines:
                # A label may not be valid Unicode, such as a path with a truncated character. The rest of it is kept.
                blocks.append((each.name + each.name.join(lines)).encode("utf-8", "replace"))
        self.lines.clear()

    def text(self) -> Iterable[bytes]:
        self.fold()
        for each, blocks in zip(self._names, self._blocks, strict=True):
            if blocks:
                name, documentation = each.name, self._metric.help
                if name != self._metric.name:
                    documentation = f"As {self._metric.name}."
                yield f"# HELP {name} {_escape(documentation)}\n# TYPE {name} {each.type}\n".encode()
                yield from blocks


def labels_text(names: Sequence[str], values: Sequence[str]) -> str:
    if not names:
        return ""
    return "{" + ",".join([f'{name}="{_label_value(value)}"' for name, value in zip(names, values, strict=True)]) + "}"


def partition_labels(names: Sequence[str], values: Sequence[str]) -> Callable[[int], str]:
    """Returns a function that formats a sample's labels for a partition number: the given labels, followed by
    `partition`.
    """
    return (labels_text(names, values)[:-1].replace("%", "%%") + ',partition="%d"}').__mod__


def _label_value(text: str) -> str:
    """Escapes a label value, so that a user-chosen name cannot inject labels or lines."""
    if '"' in text or "\\" in text or "\n" in text:
        return _escape(text).replace('"', '\\"')
    return text


def _escape(text: str) -> str:
    return text.replace("\\", "\\\\").replace("\n", "\\n")


def text_of(value: float) -> str:
    if isinstance(value, int):
        return str(int(value))  # a bool becomes 1 or 0
    if math.isfinite(value):
        return repr(value)
    return "NaN" if value != value else "+Inf" if value > 0 else "-Inf"


def add_histogram(samples: Samples, name: str, durations: DurationHistogram, *labels: str) -> None:
    """Adds a Prometheus histogram of all durations since the node started."""
    cumulative = list(accumulate(durations.counts))
    for index, text in zip(_HISTOGRAM_BUCKETS, _BOUND_TEXTS, strict=True):
        samples.add(name, cumulative[index], *labels, text)
    samples.add(name, cumulative[-1], *labels, "+Inf")
    samples.add(name, cumulative[-1], *labels, "_count")
    samples.add(name, durations.sum_s, *labels, "_sum")
