"""Checks for disks that will soon be full."""

from __future__ import annotations

from collections.abc import Iterator

from admin.diagnosis import kinds
from admin.diagnosis.finding import Finding, FindingKey, Severity
from admin.diagnosis.findings.disk_space import DAY_MS, SOON_S, advise_freeing
from admin.diagnosis.snapshot import Broker, Snapshot
from common.quantities import duration_text


def find(snapshot: Snapshot) -> Iterator[Finding]:
    for broker in snapshot.brokers:
        for path, left_s in broker.forecast.full_in_s.items():
            if left_s is not None and left_s < SOON_S:
                yield Finding(
                    kinds.DISK_FILLING,
                    Severity.NOTE,
                    f"the disk of {path} on broker {broker.id} will be full in {duration_text(round(left_s))}, at "
                    "the rate of the last day",
                    advise_freeing(snapshot, broker, DAY_MS),
                    _subject(broker, path),
                )


def find_undecided(snapshot: Snapshot) -> Iterator[FindingKey]:
    """Yields the keys of the DISK_FILLING findings that can be neither confirmed nor ruled out yet.

    After a restart, a broker needs up to a day to forecast its disk usage. This function yields one key for each log
    directory without a forecast. `doctor --watch` must not treat an earlier alert with such a key as resolved.
    """
    for broker in snapshot.brokers:
        for each in broker.log_dirs:
            if each.path not in broker.forecast.full_in_s:
                yield kinds.DISK_FILLING, _subject(broker, each.path), None


def _subject(broker: Broker, path: str) -> str:
    return f"{broker.id}:{path}"
