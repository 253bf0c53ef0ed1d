"""The state of a broker's scrubber, which checks the logs for damage.

A broker returns this status only if a DescribeConfigs request asks for the key `SCRUB_STATUS_KEY`, or for a key that
starts a scrub.
"""

from __future__ import annotations

from typing import Final

import msgspec

SCRUB_STATUS_KEY: Final = "barnabas.scrub.status"
"""The DescribeConfigs key whose value is a `ScrubStatus` in JSON."""
SCRUB_START_KEY: Final = "barnabas.scrub.start."
"""The prefix of the DescribeConfigs key that starts a scrub and returns its `ScrubStatus`.

The rest of the key is the scrub's rate limit in bytes per second, or 0 for no limit. The client needs the Alter
permission on the cluster.
"""
DEBUGGING_REPLICA_ID: Final = -2
"""The replica id with which brokers fetch records for a repair.

Barnabas requires only the ClusterAction permission for such a fetch. Apache Kafka requires Read on the topic.
"""


class ScrubStatus(msgspec.Struct, frozen=True, kw_only=True):
    started_ms: int = 0
    """The start time of the running scrub pass. If no pass is running, the start time of the last one."""
    finished_ms: int | None = None
    """When the last complete scrub pass ended."""
    age_s: float | None = None
    """The seconds since the last complete scrub pass ended, by the broker's clock."""
    is_running: bool = False
    is_overdue: bool = False
    read_bytes: int = 0
    total_bytes: int = 0
    repairs: int = 0
    """The number of segments and indexes repaired since the broker started."""
    recent_repairs: int = 0
    """The number of segments and indexes that were repaired in the last day."""
    holes: int = 0
    """The sum of two counts:

    - The holes (ranges of lost offsets) in the logs.
    - The partitions whose replicas differ (`differences`).

    The two are added because the tools of 0.10.0 subtract the differences again, as `log_holes` does.
    """
    unchecked: int = 0
    """The number of replicas that the scrub pass could not read."""
    differences: int = 0
    """The number of partitions in which this broker has found replicas with different records (the safeguard
    `replicas-differ`).
    """
    compared_bytes: int = 0
    """How many bytes of this broker's logs the scrub has compared with all other replicas and found equal."""
    uncompared_bytes: int = 0
    uncompared_reasons: tuple[str, ...] = ()

    @property
    def log_holes(self) -> int:
        """The number of holes (ranges of lost offsets) in the logs, excluding differences between replicas.

        Show this count to users instead of the field `holes`, which includes the differences. The remedies for holes
        discard records, and must not be applied to replicas that merely differ.
        """
        return self.holes - self.differences
