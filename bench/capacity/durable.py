"""Publishes the rows of `--durable`. A broker that syncs waits for the disk, so they compare rates, not CPU time."""

from __future__ import annotations

from pathlib import Path
from statistics import geometric_mean
from typing import Final

from bench.capacity.results import BARNABAS, KAFKA, Results, kafka_title, store, warmed_up
from bench.pages import FURTHER_RESULTS, ROOT, Section, wrap
from bench.results import describe_conditions, median_and_spread

DATA: Final = Path("bench/durable.json")
ROW_NAMES: Final = (
    "produce one record of 100 B",
    "produce 16 KB to each of 6 partitions",
    "produce 128 KB",
    "produce 16 KB of 100 B, lz4",
    "produce 100 partitions of 1 KB, lz4",
    "commit 1 offset",
    "transaction of one batch, with its commit",
)


def summary_line(results: Results) -> str:
    ratios = [result.rate_ratio for result in warmed_up(results).values()]
    mean = f"{geometric_mean(ratios):.2f}" if ratios else "unknown"
    return f"The geometric mean of the ratios of the rates is {mean} for the {len(ratios)} warmed-up rows."


def section(results: Results) -> Section:
    lines = [f"| request | Barnabas | {kafka_title(results)} | ratio |", "|---|---:|---:|---:|"]
    for name, result in warmed_up(results).items():
        ours, theirs = (median_and_spread(result.series[each].per_second) for each in (BARNABAS, KAFKA))
        lines.append(f"| {name} | {ours} | {theirs} | {result.rate_ratio:.2f} |")
    conditions = describe_conditions([result.conditions for result in results.values()])
    return Section(
        FURTHER_RESULTS, "durable", "\n".join(lines) + "\n\n" + wrap(f"{summary_line(results)} {conditions}")
    )


def publish(measured: Results) -> None:
    section(store(measured, ROOT, DATA)).write()
