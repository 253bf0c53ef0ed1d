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
    WITHHELD,
    ByServer,
    Comparison,
    Ratio,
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
        found = compare(self.cpu_us, KAFKA)
        # The published means of rows without a control are those of the printed ratios.
        return found if found.control else Comparison(Ratio(round(found.ratio.value, 2)), None)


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


def describe_earlier_method(results: Iterable[RowResult]) -> str:
    """Returns a sentence, with a space before it, if these stored rows have no control."""
    if all(CONTROL in result.series for result in results):
        return ""
    return " That run had no control, the brokers alternated in whole rounds, and its ratios are those of the medians."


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
        Section(PERFORMANCE, "slower", _slower_table(results)),
        Section(PAGE, "rows", f"{table}\n\n{wrap(_summary_line(results))}\n\n{_conditions(results)}"),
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
    if _mean(warm.values()) == UNKNOWN:
        text = "The last measurement was too noisy for a mean of all kinds of request."
    if left_out := len(results) - len(warm):
        text += f" The mean and this table leave out {left_out} more, for which Kafka's warm-up was cut short."
    return text


def _compare_rows(results: Results) -> dict[str, Comparison]:
    """Returns the rows whose ratios may be published."""
    return {name: each.over_kafka for name, each in results.items() if each.over_kafka.is_publishable}


def _slower_table(results: Results) -> str:
    rows = _compare_rows(results)
    slower = [name for name in sorted(rows, key=lambda name: -rows[name].ratio.value) if rows[name].ratio.value > 1]
    lines = ["| request | CPU time, Barnabas over Apache Kafka |", "|---|---:|"]
    text = "\n".join(lines + [f"| {name} | {rows[name].format()} |" for name in slower])
    if not slower:
        text = "Apache Kafka needs less CPU time in no published row of the capacity benchmark."
    if noisy := [name for name in results if name not in rows]:
        text += "\n\n" + wrap(f"These rows were too noisy for a ratio, and may be slower too: {'; '.join(noisy)}.")
    return text


def _group_table(results: Results) -> str:
    rows, groups = _compare_rows(results), dict[str, list[Comparison]]()
    for row in ROWS:
        if row.name in rows:
            groups.setdefault(row.group, []).append(rows[row.name])
    lines = ["| requests | rows | CPU time, Barnabas over Apache Kafka |", "|---|---:|---:|"]
    for group, members in groups.items():
        members.sort(key=lambda each: each.ratio.value)
        ends = dict.fromkeys(each.format() for each in (members[0], members[-1]))
        lines.append(f"| {group} | {len(members)} | {' to '.join(ends)} |")
    return "\n".join(lines)


def _row_table(results: Results) -> str:
    lines = [
        f"| request | Barnabas, µs | {kafka_title(results)}, µs | ratio | control's spread | floor, µs "
        "| Barnabas, per second | Kafka, per second | Kafka's warm-up, s | load |",
        "|---|" + "---:|" * 9,
    ]
    for name, result in results.items():
        ours, theirs = result.series[BARNABAS], result.series[KAFKA]
        cells = [
            name,
            median_and_spread(ours.cpu_us),
            median_and_spread(theirs.cpu_us),
            result.over_kafka.format(),
            format_percent(result.over_kafka.spread) if CONTROL in result.series else WITHHELD,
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
            f"The load average before the run was {run.load}.{describe_earlier_method(results[name] for name in names)}"
            + ("" if names is largest else f" That run measured these rows: {'; '.join(names)}.")
        )
        for run, names in sorted(runs.items(), key=lambda item: -len(item[1]))
    )
