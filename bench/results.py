"""Stores benchmark results by row: results.json holds every round, and RESULTS.md is generated from it.

Rows may be measured at different times; each keeps its date and its conditions. A row measured again replaces the old.
"""

from __future__ import annotations

import json
import os
import platform
import statistics
import subprocess
import sys
import time
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import asdict, dataclass
from pathlib import Path

from bench.row import Figure, Row
from tests.support.kafka_peer import VERSION

DATA = Path(__file__).with_name("results.json")
PAGE = Path(__file__).with_name("RESULTS.md")


@dataclass(frozen=True)
class Conditions:
    date: str
    commit: str
    rounds: int
    scale: float
    python: str
    kafka: str
    cores: int
    load: float
    """The machine's load average in the minute before the row."""

    @classmethod
    def now(cls, rounds: int, scale: float) -> Conditions:
        return cls(
            date=time.strftime("%Y-%m-%d %H:%M", time.gmtime()),
            commit=commit(),
            rounds=rounds,
            scale=scale,
            python=python_build(),
            kafka=VERSION,
            cores=os.cpu_count() or 1,
            load=round(os.getloadavg()[0], 1),
        )


def server_title(server: str, measured: Iterable[Mapping[str, object]]) -> str:
    """Names a server. Apache Kafka gets the versions with which these were measured."""
    if server == "barnabas":
        return "Barnabas"
    return f"Apache Kafka {' and '.join(sorted({str(each['kafka']) for each in measured}))}"


def python_build() -> str:
    """Distributions build theirs with profile-guided optimization, which takes a sixth off the CPU time. Builds from
    source mostly lack it."""
    version = platform.python_version()
    if sys.base_prefix != "/usr":
        return version
    return f"{version} of {platform.freedesktop_os_release()['ID']}"


def commit() -> str:
    """Adds -dirty if any file other than the generated results differs from the commit."""

    def git(*words: str) -> str:
        done = subprocess.run(["git", *words], capture_output=True, text=True, cwd=DATA.parent, check=False)
        return done.stdout.strip()

    written = ("bench/*.json", "bench/*.md", "README.md", "docs/performance.md")
    changed = git("status", "--porcelain", "--untracked-files=no", *(f":!/{pattern}" for pattern in written))
    return (git("describe", "--always") or "unknown") + ("-dirty" if changed else "")


Rounds = Mapping[str, Sequence[float]]
"""Figure to its values, round by round."""


class Results:
    """By row: its conditions, and server to figure to values."""

    def __init__(self, path: Path = DATA) -> None:
        self._path = path
        self._rows = json.loads(path.read_text()) if path.exists() else {}

    def has(self, row: Row, rounds: int, scale: float) -> bool:
        """Whether the row was measured at this commit, with so many rounds of so much data."""
        known = self._rows.get(row.name)
        return (
            known is not None and known["commit"] == commit() and known["rounds"] >= rounds and known["scale"] >= scale
        )

    def conditions(self, row: str) -> Conditions:
        return Conditions(**{key: value for key, value in self._rows[row].items() if key != "measured"})

    def median(self, row: str, server: str, figure: str) -> float:
        return float(statistics.median(self._rows[row]["measured"][server][figure]))

    def put(self, row: Row, conditions: Conditions, measured: Mapping[str, Rounds]) -> None:
        self._rows[row.name] = {**asdict(conditions), "measured": measured}
        self._path.write_text(json.dumps(self._rows, indent=1, ensure_ascii=False) + "\n")

    def page(self, rows: Iterable[Row]) -> str:
        """The table, with the rows in their order."""
        lines = ["| benchmark | unit | Barnabas | Apache Kafka | ratio | better | measured |"]
        lines.append("|---|---|---:|---:|---:|---|---|")
        conditions: dict[tuple[object, ...], int] = {}
        for row in rows:
            known = self._rows.get(row.name)
            if known is None:
                continue
            note = conditions.setdefault(_conditions(known), len(conditions) + 1)
            for name, figure in row.figures.items():
                lines.append(_line(f"{row.name}: {name}", figure, known, name, note))
        notes = [f"[{note}] {_sentence(known)}" for known, note in conditions.items()]
        return HEADER + "\n".join(lines) + "\n\nConditions:\n\n" + "\n\n".join(notes) + "\n"


def _conditions(known: Mapping[str, object]) -> tuple[object, ...]:
    date = str(known["date"])[:10]
    return (date, known["commit"], known["rounds"], known["scale"], known["python"], known["kafka"], known["cores"])


def _sentence(known: tuple[object, ...]) -> str:
    date, at, rounds, scale, python, kafka, cores = known
    servers = f"commit {at} on Python {python}, beside Apache Kafka {kafka}"
    return f"{date}, {servers}: {rounds} round{'' if rounds == 1 else 's'}, scale {scale}, {cores} cores."


def _line(what: str, figure: Figure, known: Mapping[str, object], name: str, note: int) -> str:
    measured = known["measured"]
    assert isinstance(measured, dict)
    ours, theirs = measured["barnabas"][name], measured["kafka"][name]
    ratio = statistics.median(ours) / statistics.median(theirs)
    better = "higher" if figure.higher_is_better else "lower"
    columns = [what, figure.unit, median_and_spread(ours), median_and_spread(theirs), f"{ratio:.2f}", better]
    return "| " + " | ".join([*columns, f"[{note}], load {known['load']}"]) + " |"


def median_and_spread(values: Sequence[float]) -> str:
    return f"{three_digits(statistics.median(values))} ({three_digits(min(values))}–{three_digits(max(values))})"


def three_digits(value: float) -> str:
    """Returns three significant digits, without an exponent for large values."""
    text = f"{value:.3g}"
    return f"{float(text):,.0f}" if "e+" in text else text


HEADER = """# Benchmarks against Apache Kafka

Generated by `make bench` from `results.json`, which holds every round. Both servers run on the same machine at the same
time, warmed up, in alternating rounds. The clients are Apache Kafka's Java clients, in one JVM for all rounds
(`BenchClient.java`). CPU is the CPU time of the server's process tree; s/GB refers to the records' values.

Figures are medians, with the lowest and highest round in parentheses. The ratio is Barnabas over Apache Kafka. `load`
is the machine's load average when the row began: the benchmark itself causes about 2, and other programs the rest.

"""
