"""The state of a broker's scrubber, as entries of DescribeConfigs that are returned only if they are named."""

from __future__ import annotations

from typing import Final

import msgspec

SCRUB_STATUS_KEY: Final = "barnabas.scrub.status"
"""A `ScrubStatus` in JSON."""
SCRUB_START_KEY: Final = "barnabas.scrub.start."
"""Starts a pass, and returns the same. The bytes per second follow, 0 for no limit. It needs Alter on the cluster."""
DEBUGGING_REPLICA_ID: Final = -2
"""Brokers fetch with this id for a repair. ClusterAction allows that; Apache Kafka requires Read on the topic."""


class ScrubStatus(msgspec.Struct, frozen=True, kw_only=True):
    started_ms: int = 0
    """When the current pass began, or else the last one."""
    finished_ms: int | None = None
    """When the last complete pass ended."""
    age_s: float | None = None
    """How long ago that was, by the broker's clock."""
    is_running: bool = False
    is_overdue: bool = False
    read_bytes: int = 0
    total_bytes: int = 0
    repairs: int = 0
    """The segments and indexes repaired since the broker started."""
    recent_repairs: int = 0
    """Those of the last day."""
    holes: int = 0
    """Includes the differences, so that the command of release 0.5 does not call those ok."""
    unchecked: int = 0
    """The replicas that the pass could not read."""
    differences: int = 0
    """The partitions for which this broker reports `replicas-differ`."""
    compared_bytes: int | None = None
    """The bytes that the pass has found equal on all other replicas. None from a release that compares nothing."""
    uncompared_bytes: int = 0
    uncompared_reasons: tuple[str, ...] = ()

    @property
    def log_holes(self) -> int:
        """The count to show: the remedies for holes discard records, and do not apply to differences."""
        return self.holes - self.differences
