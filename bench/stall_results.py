"""What was measured of stalls: stalls.json holds every repeat, STALLS.md is written from it."""

from __future__ import annotations

import json
import statistics
import threading
from collections.abc import Sequence
from pathlib import Path
from typing import Any

from bench.results import median_and_spread, server_title
from bench.stall_rows import Row
from bench.stall_rows import rows as all_rows

DATA = Path(__file__).with_name("stalls.json")
PAGE = Path(__file__).with_name("STALLS.md")
FIGURES = ("java producer", "java consumer", "librdkafka producer", "librdkafka consumer")
COUNTS = ("acknowledged", "failed", "lost", "duplicated", "unseen")
SERVERS = ("barnabas", "kafka")

Repeat = dict[str, Any]
"""The figures in seconds, the counts, and when, at which commit and with which Apache Kafka it was measured."""


class StallResults:
    """`is_kept`: whether every repeat is written down as soon as it is added."""

    def __init__(self, *, is_kept: bool) -> None:
        self._is_kept = is_kept
        self._lock = threading.Lock()
        self._rows: dict[str, dict[str, list[Repeat]]] = json.loads(DATA.read_text()) if DATA.exists() else {}

    def of(self, row: str, server: str) -> list[Repeat]:
        return self._rows.get(row, {}).get(server, [])

    def drop(self, rows: Sequence[Row], servers: Sequence[str]) -> None:
        for row in rows:
            for server in servers:
                self._rows.get(row.name, {}).pop(server, None)

    def next(self, rows: Sequence[Row], server: str) -> Row | None:
        """Which has the fewest repeats, of those that have not enough."""
        missing = [row for row in rows if len(self.of(row.name, server)) < row.repeats]
        return min(missing, key=lambda row: len(self.of(row.name, server)), default=None)

    def add(self, row: str, server: str, repeat: Repeat) -> None:
        with self._lock:
            self._rows.setdefault(row, {}).setdefault(server, []).append(repeat)
            if self._is_kept:
                DATA.write_text(json.dumps(self._rows, indent=1, ensure_ascii=False) + "\n")
                PAGE.write_text(self.page(all_rows()))

    def page(self, rows: Sequence[Row]) -> str:
        kafka = server_title("kafka", (repeat for row in rows for repeat in self.of(row.name, "kafka")))
        lines = [f"| what | longest stall of a | Barnabas, s | {kafka}, s | ratio | bar | holds |"]
        lines.append("|---|---|---:|---:|---:|---:|---|")
        for row in rows:
            ours, theirs = self.of(row.name, "barnabas"), self.of(row.name, "kafka")
            if ours and theirs:
                lines += [_line(row, figure, ours, theirs) for figure in FIGURES]
        counts = ["| what | server | repeats | " + " | ".join(COUNTS) + " | measured |"]
        counts.append("|---|---|---:|" + "---:|" * len(COUNTS) + "---|")
        for row in rows:
            for server in SERVERS:
                repeats = self.of(row.name, server)
                if repeats:
                    counts.append(_counts(row.name, server_title(server, repeats), repeats))
        return HEADER + "\n".join(lines) + COUNTS_HEADER + "\n".join(counts) + "\n"


def _line(row: Row, figure: str, ours: Sequence[Repeat], theirs: Sequence[Repeat]) -> str:
    of_ours, of_theirs = ([repeat[figure] for repeat in repeats] for repeats in (ours, theirs))
    ratio = statistics.median(of_ours) / statistics.median(of_theirs)
    bar, holds = "", ""
    if row.bar is not None:
        bar, holds = f"≤ {row.bar}", "yes" if ratio <= row.bar else "**no**"
    columns = [row.name, figure, median_and_spread(of_ours), median_and_spread(of_theirs), f"{ratio:.2f}", bar, holds]
    return f"| {' | '.join(columns)} |"


def _counts(what: str, title: str, repeats: Sequence[Repeat]) -> str:
    sums = [str(sum(repeat[name] for repeat in repeats)) for name in COUNTS]
    commits = sorted({f"{repeat['date'][:10]}, commit {repeat['commit']}" for repeat in repeats})
    loads = [repeat["load"] for repeat in repeats]
    measured = f"{'; '.join(commits)}; load {min(loads)}–{max(loads)}"
    return f"| {' | '.join([what, title, str(len(repeats)), *sums, measured])} |"


HEADER = """# Stalls beside Apache Kafka

Written by `make stalls` from `stalls.json`, which holds every repeat. Two clusters, one of Barnabas and one of Apache
Kafka, live on the machine at the same time, and from repeat to repeat. Each has three nodes on hosts of their own
(network namespaces), broker and controller in one, with all settings at their defaults on both sides. Four stock
clients run throughout: producer and consumer of Apache Kafka in Java (`StallClient.java`), producer and consumer of
librdkafka (`stall_clients.py`). The producers are idempotent with acks=all and send a record every 5 ms to a topic of
one partition, three replicas and min.insync.replicas=2; the consumers are members of a group. A stall is the longest
time between two acknowledgements, or two records, in a row. Where nodes are cut off, packets vanish. Medians in
seconds, with the lowest and highest repeat in parentheses; the ratio is ours over Kafka's.

"""
COUNTS_HEADER = """

What became of the records: every one that was acknowledged is looked for in the topic after each repeat. `failed` were
given up by the producer, `lost` were acknowledged and are not there or elsewhere, `duplicated` stand twice, `unseen`
are there and were not given to the consumer within three minutes. `load` is the load average of the machine.

"""
