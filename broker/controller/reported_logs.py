"""Keeps the log end offsets that brokers report in heartbeats. The controller uses them to elect the replica with the
longest log.

The offsets are kept only in memory, because each heartbeat repeats them.
"""

from __future__ import annotations

from broker.environment.environment import Clock
from protocol.extensions.log_recovery import LogReport, LogReports
from protocol.ids import Uuid

_Key = tuple[Uuid, int, int]
"""Topic id, partition and leader epoch."""


class ReportedLogs:
    def __init__(self, clock: Clock) -> None:
        self._clock = clock
        self._by_broker: dict[int, dict[_Key, tuple[LogReport, float]]] = {}
        """The reports of each broker, by broker id and then by (topic id, partition, leader epoch). Each report is
        stored with the time when it first arrived."""
        self._time_ms = 0

    def update(self, broker_id: int, reports: LogReports | None) -> None:
        known = self._by_broker.pop(broker_id, {})
        if reports is None:
            return
        self._time_ms = max(self._time_ms, reports.time_ms)
        now_s = self._clock.monotonic()
        current = self._by_broker[broker_id] = {}
        for report in reports.logs:
            key = report.topic_id, report.partition, report.leader_epoch
            current[key] = report, known[key][1] if key in known else now_s

    def find(self, key: _Key) -> tuple[dict[int, LogReport], float]:
        """Returns two things for a partition: each broker's report of where its log ends, by broker id, and the seconds
        since the first of these reports arrived."""
        found = {broker_id: logs[key] for broker_id, logs in self._by_broker.items() if key in logs}
        now_s = self._clock.monotonic()
        first_s = min((since_s for _, since_s in found.values()), default=now_s)
        return {broker_id: report for broker_id, (report, _) in found.items()}, now_s - first_s

    @property
    def time_ms(self) -> int:
        return max(self._time_ms, self._clock.wall_ms())
