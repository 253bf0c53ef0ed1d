"""Stores the rounds in bench/capacity.json, and generates bench/CAPACITY.md and the figures of other pages from it."""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path
from statistics import median
from typing import Final

import msgspec

from bench.capacity.measure import FLOOR, Series
from bench.capacity.rows import ROWS
from bench.comparison import (
    BARNABAS,
    CONTROL,
    KAFKA,
    ByServer,
    Comparison,
    compare,
    format_percent,
    format_report,
    geometric_mean,
)
from bench.pages import PERFORMANCE, ROOT, Section, wrap
from bench.results import Conditions, median_and_spread, three_digits

DATA: Final = Path("bench/capacity.json")
PAGE: Final = Path("bench/CAPACITY.md")
UNKNOWN: Final = "unknown"
DEFAULTS: Final = "defaults"
"""The name of the server that runs this checkout with its default syncs."""
OTHER_PYTHON: Final = "Python "
"""With a version after it, the name of the server that runs this checkout on another Python."""


@dataclass(frozen=True)
class RowResult:
    conditions: Conditions
    """At the start of the run. Its scale is the length of a round in seconds."""
    load: float
    """The load average at the end of the row."""
    series: dict[str, Series]

    @property
    def cpu_us(self) -> ByServer:
        return {server: each.cpu_us for server, each in self.series.items() if server != FLOOR}

    @property
    def per_second(self) -> ByServer:
        return {server: each.per_second for server, each in self.series.items() if server != FLOOR}

    @property
    def over_kafka(self) -> Comparison:
        return compare(self.cpu_us, KAFKA)

    @property
    def defaults_over_kafka(self) -> Comparison:
        return compare(self.cpu_us, KAFKA, DEFAULTS)

    @property
    def other_python(self) -> str:
        return next(server for server in self.series if server.startswith(OTHER_PYTHON))

    @property
    def other_python_over_this(self) -> Comparison:
        return compare(self.cpu_us, BARNABAS, self.other_python)


Results = Mapping[str, RowResult]


def progress_line(name: str, result: RowResult) -> str:
    parts = []
    for server, series in result.series.items():
        part = f"{server} {median_and_spread(series.cpu_us)} µs"
        if server != FLOOR:
            part += f", {three_digits(median(series.per_second))}/s"
        if series.warm_up_s:
            part += f", {'stable' if series.is_stable else 'NOT stable'} after {series.warm_up_s} s"
        parts.append(part)
    if CONTROL in result.series:
        parts.append(f"control's spread {format_percent(compare(result.cpu_us, CONTROL).spread)}")
    return f"{name}: {'; '.join(parts)}"


def warmed_up(results: Results) -> Results:
    """A JVM whose warm-up was cut short may still get faster, so its row would flatter Barnabas."""
    return {name: each for name, each in results.items() if all(series.is_stable for series in each.series.values())}


def format_results(results: Results, *, as_rates: bool = False) -> str:
    """Returns the table that ends a run."""
    rows = {name: each.per_second if as_rates else each.cpu_us for name, each in warmed_up(results).items()}
    if not rows:
        return "Kafka's warm-up was cut short in every row."
    title = "Requests per second" if as_rates else "CPU time per request, in µs"
    return f"{title}:\n\n{format_report(rows, f'geometric mean of {len(rows)} warmed-up rows')}"


def format_mean(comparisons: Sequence[Comparison]) -> str:
    mean = geometric_mean(comparisons) if comparisons else None
    return mean.format() if mean is not None and mean.is_publishable else UNKNOWN


def _mean(results: Iterable[RowResult]) -> str:
    return format_mean([result.over_kafka for result in results])


def _summary_line(results: Results) -> str:
    results = warmed_up(results)
    text = f"The geometric mean of the ratios is {_mean(results.values())} for the {len(results)} warmed-up rows"
    basic = [results[row.name] for row in ROWS if row.is_basic and row.name in results]
    if 0 < len(basic) < len(results):
        text += f", and {_mean(basic)} for the {len(basic)} that repeat one request on one node without TLS"
    return text + "."


def load(root: Path = ROOT, data: Path = DATA) -> dict[str, RowResult]:
    path = root / data
    return msgspec.json.decode(path.read_bytes(), type=dict[str, RowResult]) if path.exists() else {}


def store(measured: Results, root: Path, data: Path) -> Results:
    """Stores the measured rows, keeps the others, and returns them all."""
    known = {**load(root, data), **measured}
    results = {row.name: known[row.name] for row in ROWS if row.name in known}
    lines = (f" {msgspec.json.encode({name: result}).decode()[1:-1]}" for name, result in results.items())
    (root / data).write_text("{\n" + ",\n".join(lines) + "\n}\n")
    return results


def publish(measured: Results, root: Path = ROOT) -> None:
    for section in sections(store(measured, root, DATA)):
        section.write(root)


def sections(results: Results) -> list[Section]:
    table = _row_table(warmed_up(results))
    return [
        Section(PERFORMANCE, "capacity", f"{wrap(_headline(results))}\n\n{_group_table(warmed_up(results))}"),
        Section(PERFORMANCE, "slower", _slower_table(warmed_up(results))),
        Section(PERFORMANCE, "pythons", _python_comparison(results)),
        Section(PAGE, "rows", f"{table}\n\n{wrap(_summary_line(results))}\n\n{_conditions(results)}"),
    ]


def kafka_title(results: Results) -> str:
    return "Apache Kafka " + " and ".join(sorted({result.conditions.kafka for result in results.values()}))


def _python(results: Results) -> str:
    return "Python " + " and ".join(sorted({result.conditions.python for result in results.values()}))


def _headline(results: Results) -> str:
    warm = warmed_up(results)
    synced, unsynced = format_mean([each.defaults_over_kafka for each in warm.values()]), _mean(warm.values())
    text = (
        f"With its defaults, Barnabas takes {synced} times the CPU time per request of a warmed-up "
        f"{kafka_title(results)}, which does not sync. Without syncs, it takes {unsynced} times as much. These are "
        f"geometric means of {len(warm)} kinds of request, with {_python(warm)}."
    )
    if UNKNOWN in (synced, unsynced):
        text = "The last measurement was too noisy for a mean of all kinds of request."
    if left_out := len(results) - len(warm):
        text += f" The means and this table leave out {left_out} more, for which Kafka's warm-up was cut short."
    return text


def _slower_table(results: Results) -> str:
    steady = {name: each for name, each in results.items() if each.over_kafka.is_publishable}
    slower = [
        f"| {name} | {each.defaults_over_kafka.format()} | {each.over_kafka.format()} |"
        for name, each in sorted(steady.items(), key=lambda item: -item[1].defaults_over_kafka.ratio.value)
        if max(each.defaults_over_kafka.ratio.value, each.over_kafka.ratio.value) > 1
    ]
    header = ["| CPU time, Barnabas over Apache Kafka | with the defaults | without syncs |", "|---|---:|---:|"]
    text = "\n".join(header + slower)
    if not slower:
        text = "Apache Kafka needs less CPU time in no published row of the capacity benchmark."
    if noisy := [name for name in results if name not in steady]:
        text += "\n\n" + wrap(f"These rows were too noisy for a ratio, and may be slower too: {'; '.join(noisy)}.")
    return text


def _format_range(comparisons: Iterable[Comparison]) -> str:
    ordered = sorted(comparisons, key=lambda each: each.ratio.value)
    return " to ".join(dict.fromkeys(each.format() for each in (ordered[0], ordered[-1])))


def _group_table(results: Results) -> str:
    groups: dict[str, list[RowResult]] = {}
    for row in ROWS:
        if row.name in results and results[row.name].over_kafka.is_publishable:
            groups.setdefault(row.group, []).append(results[row.name])
    lines = ["| requests | rows | with the defaults | without syncs |", "|---|---:|---:|---:|"]
    for group, members in groups.items():
        synced = _format_range(each.defaults_over_kafka for each in members)
        lines.append(f"| {group} | {len(members)} | {synced} | {_format_range(each.over_kafka for each in members)} |")
    return "\n".join(lines)


def _python_comparison(results: Results) -> str:
    compared = {name: each.other_python_over_this for name, each in results.items()}
    steady = sorted((name for name in compared if compared[name].is_publishable), key=lambda name: compared[name].ratio)
    mean = format_mean(list(compared.values()))
    if mean == UNKNOWN or not steady:
        return "The last measurement was too noisy to compare them."
    other = " and ".join(sorted({each.other_python for each in results.values()}))
    return wrap(
        f"On {other}, a node takes {mean} times as much CPU time per request as on {_python(results)} (geometric mean "
        f"of {len(results)} kinds of request, without syncs). The ratios range from {compared[steady[0]].format()} "
        f"({steady[0]}) to {compared[steady[-1]].format()} ({steady[-1]})."
    )


def _row_table(results: Results) -> str:
    lines = [
        f"| request | Barnabas, µs | {kafka_title(results)}, µs | ratio | ratio with the defaults | control's spread "
        "| floor, µs | Barnabas, per second | Kafka, per second | Kafka's warm-up, s | load |",
        "|---|" + "---:|" * 10,
    ]
    for name, result in results.items():
        ours, theirs = result.series[BARNABAS], result.series[KAFKA]
        cells = [
            name,
            median_and_spread(ours.cpu_us),
            median_and_spread(theirs.cpu_us),
            result.over_kafka.format(),
            result.defaults_over_kafka.format(),
            format_percent(result.over_kafka.spread),
            three_digits(median(result.series[FLOOR].cpu_us)) if FLOOR in result.series else "–",
            *(three_digits(median(series.per_second)) for series in (ours, theirs)),
            str(theirs.warm_up_s),
            str(result.load),
        ]
        lines.append(f"| {' | '.join(cells)} |")
    return "\n".join(lines)


def _conditions(results: Results) -> str:
    runs: dict[Conditions, list[str]] = {}
    for name, result in results.items():
        runs.setdefault(result.conditions, []).append(name)
    largest = max(runs.values(), key=len)
    return "\n\n".join(
        wrap(
            f"Measured on {run.date} UTC at commit {run.commit}, "
            f"with Python {run.python} on {run.cores} cores: {run.rounds} rounds of {run.scale} s. "
            f"The load average before the run was {run.load}."
            + ("" if names is largest else f" That run measured these rows: {'; '.join(names)}.")
        )
        for run, names in sorted(runs.items(), key=lambda item: -len(item[1]))
    )
