"""Judges the samples of a run: which alarms were false, and which resources kept growing."""

from __future__ import annotations

import re
import time
from collections import defaultdict
from collections.abc import Iterable, Iterator, Sequence
from statistics import median
from typing import NamedTuple

from tests.faults.soak.ledger import Row

GRACE_S = 45
"""How long an alarm may last after its fault is over: clients reconnect and catch up, and Prometheus scrapes again."""
TOLERANCES = {"memory_mb": 2, "descriptors": 8, "threads": 2, "series": 40}
"""By how much the median of the last quarter of a steady run may exceed those of the earlier quarters."""
NEVER_JUSTIFIED = {"traceback", "denied", "impaired", "RequestExceptions", "check-failed", "group-without-commit"}
NOTIFYING_SOURCES = {"watcher", "alert"}
"""These reach a person, so a rolling restart does not justify them."""
MUST_BE_REPORTED = {"maintenance": "broker-fenced", "store_away": "backup-failing"}
MAY_BE_REPORTED = {"more_partitions": "cluster-file-withheld"}
"""The file is edited before it is applied, and the nodes compare it in the background."""
LOG_ENTRY = re.compile(r"^(\d{4}-\S+ \S{8})(\.\d+) (\w+) +(.*(?:\n(?!\d{4}-).*)*)", re.M)


def log_alarms(name: str, log: str) -> Iterator[Row]:
    for stamp, fraction, level, text in LOG_ENTRY.findall(log):
        if "Traceback (most recent call last)" in text:
            kind = "traceback"
        elif " is Denied " in text:
            kind = "denied"
        elif " is impaired" in text:  # No event lets only one node's disk hang, or closes a port.
            kind = "impaired"
        elif level in ("ERROR", "CRITICAL"):
            kind = re.sub(r"\S*\d\S*", "N", text.strip())[:60]
        else:
            continue
        at = time.mktime(time.strptime(stamp, "%Y-%m-%d %H:%M:%S")) + float(fraction)
        yield {"at": at, "source": "log", "kind": kind, "text": f"{name}: {text.strip()}"}


def watcher_alarms(messages: Iterable[Row]) -> Iterator[Row]:
    for message in messages:
        for each in message["findings"]:
            yield {"at": message["at"], "source": "watcher", "kind": each["kind"], "text": each["text"]}


def missing_messages(messages: Sequence[Row], events: Sequence[Row]) -> Iterator[str]:
    """A watcher that says nothing must not pass."""
    for event in events:
        kind = MUST_BE_REPORTED.get(event["name"])
        if kind and not any(each["kind"] == kind and _justifies(event, each) for each in watcher_alarms(messages)):
            yield f"the watcher has not reported {kind} during {event['name']}"
    if not messages or messages[-1]["findings"] or messages[-1]["unchecked"]:
        yield "the watcher's last message is not an all-clear"


def false_alarms(alarms: Iterable[Row], events: Sequence[Row]) -> list[str]:
    """Returns one line for each kind. The time before an upgrade has ended belongs to another release."""
    upgraded = max((event["at"] for event in events if event["name"] == "upgrade"), default=0)
    by_kind = defaultdict(list)
    for alarm in sorted(alarms, key=lambda alarm: alarm["at"]):
        if alarm["at"] > upgraded and not any(_justifies(event, alarm) for event in events):
            by_kind[alarm["source"], alarm["kind"]].append(alarm)
    return [
        f"false alarm of {source}, {len(found)} times from {_clock(found[0])} to {_clock(found[-1])}: "
        f"{kind}: {found[0]['text'][:600]}"
        for (source, kind), found in by_kind.items()
    ]


def _justifies(event: Row, alarm: Row) -> bool:
    if event["name"] == "rolling_restart" and alarm["source"] in NOTIFYING_SOURCES:
        return False
    overlaps = event["begun"] <= alarm["at"] and alarm.get("begun", alarm["at"]) <= event["at"] + GRACE_S
    is_cause = event["is_fault"] or MAY_BE_REPORTED.get(event["name"]) == alarm["kind"]
    return bool(is_cause and overlaps and alarm["kind"] not in NEVER_JUSTIFIED)


def _clock(row: Row) -> str:
    return time.strftime("%H:%M:%S", time.localtime(row["at"]))


class Trend(NamedTuple):
    process: str
    resource: str
    quarters: list[float]
    """The median of each."""

    @property
    def is_growing(self) -> bool:
        return self.quarters[3] - max(self.quarters[:3]) > TOLERANCES[self.resource]

    def __str__(self) -> str:
        return f"{self.resource} of {self.process}: {', '.join(f'{each:g}' for each in self.quarters)}"


def trends(samples: Sequence[Row]) -> Iterator[Trend]:
    """Covers the processes that have samples in each quarter of the run."""
    first, length = samples[0]["at"], samples[-1]["at"] - samples[0]["at"] + 1
    values: dict[tuple[str, str], list[list[float]]] = defaultdict(lambda: [[], [], [], []])
    for row in samples:
        for resource in TOLERANCES.keys() & row.keys():
            values[row["name"], resource][int(4 * (row["at"] - first) / length)].append(row[resource])
    for (process, resource), quarters in sorted(values.items()):
        if all(quarters):
            yield Trend(process, resource, [median(each) for each in quarters])
