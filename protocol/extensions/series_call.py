"""The call of the private API that reads a broker's time series. The reply has only what the caller may describe."""

from __future__ import annotations

from typing import Final, NamedTuple

import msgspec

MINUTES: Final = 1
QUARTERS: Final = 15
"""The resolutions, in samples per point."""
POINTS_KEPT: Final = {MINUTES: 24 * 60, QUARTERS: 7 * 24 * 4}
TOPICS_MAX: Final = 400
GROUPS_MAX: Final = 250
"""A broker keeps only the sum of any further ones."""


class ReadSeries(msgspec.Struct, frozen=True, kw_only=True, tag=True):
    resolution: int
    count: int
    """The number of points, up to the newest."""
    with_topics: bool = False
    with_groups: bool = False
    with_node: bool = False
    name: str | None = None
    """One topic or group instead of all."""


class NodeValues(msgspec.Struct, frozen=True, array_like=True, gc=False):
    """The first two are sums over the point's time, and the others its worst value. None is unknown."""

    cpu_s: float
    failed_requests: int
    memory_bytes: int | None
    free_disk_bytes: int | None
    connections: int | None
    replicas_out_of_sync: int | None


class TopicValues(NamedTuple):
    records_written: float
    bytes_written: float
    bytes_read: float
    size_bytes: float
    """That of the partitions which the broker leads. NaN if leaders have just moved, or a partition has none."""


class GroupValues(msgspec.Struct, frozen=True, array_like=True, gc=False):
    """The highest samples in the point's time. Each lag is separate, because two coordinators may report one group."""

    indexes: bytes
    """The groups that have a lag, as 16-bit indexes into `SeriesReply.groups`. Numbers are little-endian."""
    lags: bytes
    """Their lags, as 32-bit floats."""
    lower_bounds: bytes
    """The indexes of the groups whose lag is unknown in some partition."""
    other_lag: float
    """The sum of the groups without their own series."""
    waited_s: float
    is_lag_lower_bound: bool
    is_wait_lower_bound: bool


class SeriesPoint(msgspec.Struct, kw_only=True, array_like=True, gc=False):
    number: int
    """Its start, in steps since 1970."""
    duration_s: float
    """The time over which its sums are spread."""
    is_complete: bool
    """Whether the broker has counted for all of that time."""
    has_sizes: bool
    """Whether the broker has measured the sizes at its end. Earlier ones may also be in another broker's point."""
    brokers: tuple[int, ...]
    """The brokers that were registered then."""
    topics: TopicValues | None = None
    groups: GroupValues | None = None
    node: NodeValues | None = None
    lacks_topics: bool = False
    lacks_groups: bool = False
    """Whether topics or groups that the call asks for may be missing from the values."""
    fenced_brokers: tuple[int, ...] = ()
    """Those of `brokers` that were fenced at a sample. Barnabas 0.7.0 does not report them."""


class SeriesReply(msgspec.Struct, kw_only=True):
    step_ms: int
    newest: int
    """The number of the point that has, or would have, the last sample."""
    next_sample_in_ms: int
    recorded_samples: int
    """The age of the oldest point of any resolution, in samples."""
    intact_since_ms: int = 0
    """From then on, a gap means that the broker was down. Earlier points may be lost."""
    is_loading: bool = False
    """Whether the points from before the broker's start are still missing."""
    has_reached_limit: bool = False
    """Whether some of the topics or groups that the call asks for may have no series of their own."""
    is_denied: bool = False
    """Whether the caller may not describe the cluster for `with_node`, or all that `name` needs."""
    withholds_groups: bool = False
    """Whether a group that the caller may describe is left out, because of its topics."""
    starts_ms: list[int] = []
    groups: list[str] = []
    partly_withheld_groups: list[str] = []
    """Those of `groups` that are left out of some points, because of topics that they read at that time."""
    points: list[SeriesPoint] = []
