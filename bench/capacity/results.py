"""Stores the rounds in bench/capacity.json, and generates bench/CAPACITY.md and the figures of other pages from it."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from dataclasses import dataclass
from pathlib import Path
from statistics import geometric_mean, median
from typing import Final

import msgspec

from bench.capacity.measure import FLOOR, Series
from bench.capacity.rows import ROWS
from bench.pages import PERFORMANCE, ROOT, Section, wrap
from bench.results import Conditions, median_and_spread, three_digits

BARNABAS: Final = "barnabas"
KAFKA: Final = "kafka"
DATA: Final = Path("bench/capacity.json")
PAGE: Final = Path("bench/CAPACITY.md")


@dataclass(frozen=True)
class RowResult:
    conditions: Conditions
    """At the start of the run. Its scale is the length of a round in seconds."""
    load: float
    """The load average at the end of the row."""
    series: dict[str, Series]

    def cpu_us(self, server: str) -> float:
        return median(self.series[server].cpu_us)

    @property
    def ratio(self) -> float:
        """Barnabas over its peer, rounded as it is printed."""
        return round(self.cpu_us(BARNABAS) / self.cpu_us(self._peer), 2)

    @property
    def rate_ratio(self) -> float:
        return median(self.series[BARNABAS].per_second) / median(self.series[self._peer].per_second)

    @property
    def _peer(self) -> str:
        (peer,) = self.series.keys() - {BARNABAS, FLOOR}
        return peer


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
    if len(result.series.keys() - {FLOOR}) > 1:
        parts.append(f"ratio {result.ratio:.2f}")
    return f"{name}: {'; '.join(parts)}"


def warmed_up(results: Results) -> Results:
    """A JVM whose warm-up was cut short may still get faster, so its row would flatter Barnabas."""
    return {name: each for name, each in results.items() if all(series.is_stable for series in each.series.values())}


def _mean(results: Iterable[RowResult]) -> str:
    ratios = [result.ratio for result in results]
    return f"{geometric_mean(ratios):.2f}" if ratios else "unknown"


def summary_line(results: Results) -> str:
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
        Section(PERFORMANCE, "slower", f"{_slower_table(results)}\n\n{_conditions(results)}"),
        Section(PAGE, "rows", f"{table}\n\n{wrap(summary_line(results))}\n\n{_conditions(results)}"),
    ]


def kafka_title(results: Results) -> str:
    return "Apache Kafka " + " and ".join(sorted({result.conditions.kafka for result in results.values()}))


def _python(results: Results) -> str:
    return "Python " + " and ".join(sorted({result.conditions.python for result in results.values()}))


def _headline(results: Results) -> str:
    warm = warmed_up(results)
    text = (
        f"On one core, with {_python(warm)}, Barnabas takes {_mean(warm.values())} times the CPU time per request "
        f"of a warmed-up {kafka_title(results)} (geometric mean of {len(warm)} kinds of request)."
    )
    if left_out := len(results) - len(warm):
        text += f" The mean and this table leave out {left_out} more, for which Kafka's warm-up was cut short."
    return text


def _slower(results: Results) -> list[tuple[str, RowResult]]:
    return sorted(((name, each) for name, each in results.items() if each.ratio > 1), key=lambda row: -row[1].ratio)


def _slower_table(results: Results) -> str:
    if not (slower := _slower(results)):
        return "Apache Kafka needs less CPU time in no row of the capacity benchmark."
    lines = ["| request | CPU time, Barnabas over Apache Kafka |", "|---|---:|"]
    return "\n".join(lines + [f"| {name} | {result.ratio:.2f} |" for name, result in slower])


def _group_table(results: Results) -> str:
    groups: dict[str, list[float]] = {}
    for row in ROWS:
        if row.name in results:
            groups.setdefault(row.group, []).append(results[row.name].ratio)
    lines = ["| requests | rows | CPU time, Barnabas over Apache Kafka |", "|---|---:|---:|"]
    for group, ratios in groups.items():
        ends = dict.fromkeys(f"{ratio:.2f}" for ratio in (min(ratios), max(ratios)))
        lines.append(f"| {group} | {len(ratios)} | {' to '.join(ends)} |")
    return "\n".join(lines)


def _row_table(results: Results) -> str:
    lines = [
        f"| request | Barnabas, µs | {kafka_title(results)}, µs | ratio | floor, µs | Barnabas, per second "
        "| Kafka, per second | Kafka's warm-up, s | load |",
        "|---|" + "---:|" * 8,
    ]
    for name, result in results.items():
        ours, theirs = result.series[BARNABAS], result.series[KAFKA]
        cells = [
            name,
            median_and_spread(ours.cpu_us),
            median_and_spread(theirs.cpu_us),
            f"{result.ratio:.2f}",
            three_digits(result.cpu_us(FLOOR)) if FLOOR in result.series else "–",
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
            f"{'Measured' if names is largest else '; '.join(names) + ': measured'} on {run.date} UTC at commit "
            f"{run.commit}, with Python {run.python} on {run.cores} cores: {run.rounds} rounds of {run.scale} s. "
            f"The load average before the run was {run.load}."
        )
        for run, names in sorted(runs.items(), key=lambda item: -len(item[1]))
    )
