"""The settings of the group coordinator, taken from the node's configuration."""

from __future__ import annotations

from collections.abc import Callable
from typing import Final, NamedTuple

import msgspec

from config.assignors import SERVED_ASSIGNORS, served_assignors
from config.node_config import NodeConfig

_MS_PER_MINUTE: Final = 60 * 1000
_NEWEST_GROUP_VALUE: Final = 3
_OLD_GROUP_VALUES: Final = {"2.1": 2, "2.2": 2}
"""Maps an old Apache Kafka release to the version of GroupMetadataValue to write so that this release can read it.

Releases before 2.3 need an older version, because they do not know group.instance.id.
"""


class Timings(NamedTuple):
    """The timeouts and intervals of a consumer, share or streams group."""

    session_timeout_ms: int = 45_000
    heartbeat_interval_ms: int = 5_000
    assignment_interval_ms: int = 1_000
    """The minimum time between two computations of the group's target assignment."""


class StreamsSettings(NamedTuple):
    timings: Timings = Timings()
    initial_rebalance_delay_ms: int = 3_000
    standby_replicas: int = 0
    rack_aware_tags: tuple[str, ...] = ()
    task_offset_interval_ms: int = 60_000
    acceptable_recovery_lag: int = 10_000


def default_streams(group_id: str) -> StreamsSettings:
    return StreamsSettings()


def default_timings(group_id: str) -> Timings:
    return Timings()


def _none() -> None:
    """The default for `GroupSettings.compatible_release`. Returns None: no older Kafka release has to read
    `__consumer_offsets`.
    """


class GroupSettings(msgspec.Struct, frozen=True, kw_only=True):
    min_session_timeout_ms: int = 6_000
    max_session_timeout_ms: int = 1_800_000
    initial_rebalance_delay_ms: int = 3_000
    group_size_max: int = 2**31 - 1
    consumer_group_size_max: int = 2**31 - 1
    consumer_assignors: tuple[str, ...] = SERVED_ASSIGNORS
    """The names of the server-side assignors. The first is used for groups whose members ask for no particular
    assignor.
    """
    may_upgrade: bool = True
    """Whether classic groups become consumer groups when a member of the new protocol joins."""
    may_downgrade: bool = True
    """Whether consumer groups become classic ones when the last member of the new protocol has left."""
    pattern_refresh_interval_ms: int = 10 * _MS_PER_MINUTE
    """The interval at which subscription patterns are matched against the topic names again. The patterns are also
    matched after a topic is created.
    """
    timings: Callable[[str], Timings] = default_timings
    """A function that returns a consumer group's timeouts and intervals, given the group id."""
    serves_consumer_protocol: Callable[[], bool] = lambda: True
    """Whether the consumer protocol (KIP-848) is enabled for the cluster and this node."""
    share_timings: Callable[[str], Timings] = default_timings
    serves_share_protocol: Callable[[], bool] = lambda: True
    share_group_size_max: int = 200
    streams: Callable[[str], StreamsSettings] = default_streams
    """A function that returns a streams group's settings, given the group id."""
    serves_streams_protocol: Callable[[], bool] = lambda: True
    streams_group_size_max: int = 2**31 - 1
    new_member_join_timeout_ms: int = 5 * _MS_PER_MINUTE  # Kafka has no key for this either.
    commits_new_partitions: Callable[[], bool] = lambda: True
    """Whether running groups automatically get a committed offset of 0 in each partition that is added to their topics.

    Without that offset, consumers may skip the new partition's first records (new_partitions.py).
    """
    offset_metadata_length_max: int = 4096
    offsets_retention_ms: int = 7 * 24 * 60 * _MS_PER_MINUTE
    offsets_retention_check_interval_ms: int = 600_000
    offsets_commit_timeout_ms: int = 5_000
    offsets_load_buffer_bytes: int = 5 * 1024 * 1024
    offsets_compression: int = 0
    compatible_release: Callable[[], str | None] = _none
    """A function that returns the old Apache Kafka release that must be able to read `__consumer_offsets`, such as
    "2.2". It returns None if there is no such requirement.
    """

    @property
    def group_value_version(self) -> int:
        """The version of GroupMetadataValue in which classic groups are stored."""
        return _OLD_GROUP_VALUES.get(self.compatible_release() or "", _NEWEST_GROUP_VALUE)

    @classmethod
    def of_node(
        cls,
        config: NodeConfig,
        compatible_release: Callable[[], str | None] = _none,
        timings: Callable[[str], Timings] = default_timings,
        group_version: Callable[[], int] = lambda: 1,
        streams: Callable[[str], StreamsSettings] = default_streams,
        streams_version: Callable[[], int] = lambda: 1,
        share_timings: Callable[[str], Timings] = default_timings,
        share_version: Callable[[], int] = lambda: 1,
        commits_new_partitions: Callable[[], bool] = lambda: True,
    ) -> GroupSettings:
        policy = config.group_consumer_migration_policy.lower()
        return cls(
            may_upgrade=policy in ("upgrade", "bidirectional"),
            may_downgrade=policy in ("downgrade", "bidirectional"),
            compatible_release=compatible_release,
            timings=timings,
            serves_consumer_protocol=lambda: (
                "consumer" in config.group_coordinator_rebalance_protocols and group_version() > 0
            ),
            min_session_timeout_ms=config.group_min_session_timeout_ms,
            max_session_timeout_ms=config.group_max_session_timeout_ms,
            initial_rebalance_delay_ms=config.group_initial_rebalance_delay_ms,
            group_size_max=config.group_max_size,
            consumer_group_size_max=config.group_consumer_max_size,
            pattern_refresh_interval_ms=config.group_consumer_regex_refresh_interval_ms,
            consumer_assignors=served_assignors(config.group_consumer_assignors),
            share_timings=share_timings,
            serves_share_protocol=lambda: share_version() > 0,
            share_group_size_max=config.group_share_max_size,
            streams=streams,
            serves_streams_protocol=lambda: (
                "streams" in config.group_coordinator_rebalance_protocols and streams_version() > 0
            ),
            streams_group_size_max=config.group_streams_max_size,
            commits_new_partitions=commits_new_partitions,
            offset_metadata_length_max=config.offset_metadata_max_bytes,
            offsets_retention_ms=config.offsets_retention_minutes * _MS_PER_MINUTE,
            offsets_retention_check_interval_ms=config.offsets_retention_check_interval_ms,
            offsets_commit_timeout_ms=config.offsets_commit_timeout_ms,
            offsets_load_buffer_bytes=config.offsets_load_buffer_size,
            offsets_compression=config.offsets_topic_compression_codec,
        )
