"""Traffic counters of outgoing connections, for metrics. Counterpart: Selector's metrics."""

from __future__ import annotations


class Traffic:
    __slots__ = ("incoming_bytes", "outgoing_bytes", "requests", "responses")

    def __init__(self) -> None:
        self.incoming_bytes = 0
        self.outgoing_bytes = 0
        self.requests = 0
        self.responses = 0
