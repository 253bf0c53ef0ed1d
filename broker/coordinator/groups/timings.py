"""Resolves the timeouts of consumer, share and streams groups: a group's own configuration overrides the broker's."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from typing import Any, Final

from broker.coordinator.groups.settings import StreamsSettings, Timings
from broker.metadata.image import ConfigResourceType, MetadataImage
from config.dynamic import ConfigLayers

_GROUP: Final = ConfigResourceType.GROUP


class GroupTimings:
    def __init__(self, layers: Callable[[], ConfigLayers], image: Callable[[], MetadataImage]) -> None:
        self._layers = layers
        self._image = image
        self._defaults: dict[object, tuple[ConfigLayers, Any]] = {}
        """The default settings for each group type. The defaults are cached, because most groups have no configuration
        of their own.
        """

    def of_consumer_group(self, group_id: str) -> Timings:
        return self._of(group_id, _timings)

    def of_share_group(self, group_id: str) -> Timings:
        return self._of(group_id, _share)

    def of_streams_group(self, group_id: str) -> StreamsSettings:
        return self._of(group_id, _streams)

    def _of[T](self, group_id: str, make: Callable[[ConfigLayers, Mapping[str, str]], T]) -> T:
        layers = self._layers()
        # A plain tuple equals the ConfigResource, and is much cheaper to create for every heartbeat.
        overrides = self._image().configs.resources.get((_GROUP, group_id))  # type: ignore[call-overload]
        if overrides:
            return make(layers, overrides)
        known = self._defaults.get(make)
        if known is None or known[0] is not layers:
            known = self._defaults[make] = layers, make(layers, {})
        default: T = known[1]
        return default


def _timings(layers: ConfigLayers, overrides: Mapping[str, str]) -> Timings:
    return Timings(
        layers.group_number("consumer.session.timeout.ms", overrides),
        layers.group_number("consumer.heartbeat.interval.ms", overrides),
        layers.group_number("consumer.assignment.interval.ms", overrides),
    )


def _share(layers: ConfigLayers, overrides: Mapping[str, str]) -> Timings:
    return Timings(
        layers.group_number("share.session.timeout.ms", overrides),
        layers.group_number("share.heartbeat.interval.ms", overrides),
        layers.group_number("share.assignment.interval.ms", overrides),
    )


def _streams(layers: ConfigLayers, overrides: Mapping[str, str]) -> StreamsSettings:
    return StreamsSettings(
        Timings(
            layers.group_number("streams.session.timeout.ms", overrides),
            layers.group_number("streams.heartbeat.interval.ms", overrides),
            layers.group_number("streams.assignment.interval.ms", overrides),
        ),
        layers.group_number("streams.initial.rebalance.delay.ms", overrides),
        layers.group_number("streams.num.standby.replicas", overrides),
        tuple(layers.group_list("streams.rack.aware.assignment.tags", overrides)),
        layers.group_number("streams.task.offset.interval.ms", overrides),
        layers.group_number("streams.acceptable.recovery.lag", overrides),
    )
