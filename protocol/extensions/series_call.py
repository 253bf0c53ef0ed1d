"""The private API call that reads a broker's time series.

The reply includes only resources that the caller is authorized to describe.
"""

from __future__ import annotations

from typing import Final, NamedTuple

import msgspec

MINUTES: Final = 1
QUARTERS: Final = 15
"""The resolution of the coarse time series: 15 samples per point, which is a quarter of an hour.

`MINUTES` is the resolution of the fine time series: one sample per point.
"""
POINTS_KEPT: Final = {MINUTES: 24 * 60, QUARTERS: 7 * 24 * 4}
TOPICS_MAX: Final = 400
GROUPS_MAX: Final = 250
"""The maximum number of groups that get their own time series on a broker.

The remaining groups share one time series, which has the sum of their lags. `TOPICS_MAX` is the same kind of limit for
topics.
"""
ACTIVITY_TOPICS_MAX: Final = 200
"""The most topics in `ReadSeries.activity_of`. With the longest names, such a call still fits its size limit."""


class ReadSeries(msgspec.Struct, frozen=True, kw_only=True, tag=True):
    resolution: int
    count: int
    """The number of time series points to return, ending with the newest."""
    with_topics: bool = False
    with_groups: bool = False
    with_node: bool = False
    name: str | None = None
    """If set, only the topic or group with this name is returned. None requests all of them."""
    activity_of: tuple[str, ...] = ()
    """Topics to sum up in `SeriesReply.activity`. The reply then has no points."""


class NodeValues(msgspec.Struct, frozen=True, array_like=True, gc=False):
    """A node's resource usage during one point of a time series.

    `cpu_s` and `failed_requests` are sums over the point's interval. Each other field is the worst value in that
    interval. None means unknown.
    """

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
    """The total size of the topic, counting only the partitions that the broker leads.

    NaN if leaders have just moved, or a partition has no leader.
    """


class GroupValues(msgspec.Struct, frozen=True, array_like=True, gc=False):
    """The lag of consumer groups during the interval that one time series point covers.

    `lags` has each group's highest lag in the interval. `waited_s` is the longest time for which any group has left a
    record unread.

    Two brokers may report the same group. So the lags are listed by group, and a client that adds up the lags from all
    brokers can avoid counting a group twice.
    """

    indexes: bytes
    """The groups whose lag is not zero, as little-endian 16-bit indexes into `SeriesReply.groups`."""
    lags: bytes
    """The lag of each group in `indexes`, as little-endian 32-bit floats."""
    lower_bounds: bytes
    """The groups whose total lag is only a lower bound, because the lag in some partition is unknown. They are encoded
    as in `indexes`.
    """
    other_lag: float
    """The total lag of the groups that have no time series of their own."""
    waited_s: float
    is_lag_lower_bound: bool
    is_wait_lower_bound: bool


class SeriesPoint(msgspec.Struct, kw_only=True, array_like=True, gc=False):
    number: int
    """The start of the point's interval, in steps (`SeriesReply.step_ms`) since 1970."""
    duration_s: float
    """The length of time that the sums in this time series point cover. Divide a sum by it to get a rate."""
    is_complete: bool
    """Whether the broker was recording during the whole interval of this point."""
    has_sizes: bool
    """Whether the broker measured the topic sizes at the end of this point's interval.

    If this is False, the sizes may be outdated, and a client must leave them out of a sum over all brokers. With
    outdated sizes, the sum could count a partition twice: at its old leader and at its new leader.
    """
    brokers: tuple[int, ...]
    """The ids of the brokers that were registered during the point's interval."""
    topics: TopicValues | None = None
    groups: GroupValues | None = None
    node: NodeValues | None = None
    lacks_topics: bool = False
    lacks_groups: bool = False
    """Whether some requested groups may be missing from this point's values.

    `lacks_topics` says the same for topics.
    """
    fenced_brokers: tuple[int, ...] = ()
    """The ids of the brokers that were seen to be fenced at least once during the point's interval."""


class TopicActivity(msgspec.Struct, kw_only=True, omit_defaults=True):
    """What one broker has recorded of a topic. Each time is the end of the point that has the write or read."""

    records_written: int = 0
    last_written_ms: int | None = None
    last_read_ms: int | None = None
    is_partial: bool = False
    """Whether some of its traffic may be missing: not loaded yet, or in the total of the topics without a series."""


class ActivityReply(msgspec.Struct, kw_only=True):
    now_ms: int
    since_ms: int
    """The time from which the reply is complete: the start of the requested range, or of the broker's history."""
    topics: dict[str, TopicActivity]
    """The requested topics that the caller may describe."""
    is_loading: bool = False
    """Whether the broker is still reading the history from before its start."""


class SeriesReply(msgspec.Struct, kw_only=True):
    step_ms: int
    newest: int
    """The `SeriesPoint.number` of the newest time series point, whose interval includes the latest sample.

    It is set even if the broker has no data for that point.
    """
    next_sample_in_ms: int
    recorded_samples: int
    """How far back the broker's time series reach, as a number of sampling intervals. This is the age of the oldest
    point at any resolution.
    """
    intact_since_ms: int = 0
    """The broker still has every time series point that it has recorded since this time.

    A gap after this time means that the broker was down. A gap before this time can also mean that the points were
    lost.
    """
    is_loading: bool = False
    """Whether the broker is still loading the time series points that it recorded before its last restart. If so, the
    reply lacks those points.
    """
    has_reached_limit: bool = False
    """Whether the broker has reached its limit of time series.

    Some requested topics or groups may then have no time series of their own.
    """
    is_denied: bool = False
    """Whether the request was denied for lack of the Describe permission.

    A request that sets `with_node` needs Describe on the cluster. A request that sets `name` needs Describe on the
    named topic or group. For a group, it also needs Describe on the group's topics.
    """
    withholds_groups: bool = False
    """Whether a group was left out of the reply only because the group reads a topic that the caller may not
    describe.
    """
    starts_ms: list[int] = []
    groups: list[str] = []
    partly_withheld_groups: list[str] = []
    """The groups whose values were removed from some of the reply's points. A group is removed from a point if, during
    that point's interval, the group read a topic that the caller may not describe.
    """
    points: list[SeriesPoint] = []
    activity: ActivityReply | None = None
    """None if it was not requested. Release 0.10.0 ignores that request."""
