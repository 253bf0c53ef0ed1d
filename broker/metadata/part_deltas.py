"""The deltas (pending changes) for four parts of a metadata image: features, brokers and controllers, configurations,
and client quotas."""

from __future__ import annotations

from collections.abc import Generator, Mapping

from broker.metadata.image import (
    ClientQuotasImage,
    ClusterImage,
    ConfigResource,
    ConfigResourceType,
    ConfigsImage,
    FeaturesImage,
    QuotaEntity,
)
from broker.metadata.registrations import BrokerRegistration, ControllerRegistration
from protocol.features import KRAFT_VERSION, METADATA_VERSION
from protocol.ids import Uuid


class MapDelta[Key, Value]:
    """Changes to an immutable mapping. `changes` has the new value of each key that was set, and None for each key that
    was removed."""

    __slots__ = ("base", "changes")

    def __init__(self, base: Mapping[Key, Value]) -> None:
        self.base = base
        self.changes: dict[Key, Value | None] = {}

    def put(self, key: Key, value: Value | None) -> None:
        self.changes[key] = value

    def get(self, key: Key) -> Value | None:
        """Returns the key's value with the changes applied, or None if the key is absent or removed."""
        return self.changes[key] if key in self.changes else self.base.get(key)

    def remove_all(self) -> None:
        self.changes = dict.fromkeys(self.base)

    def finish_snapshot(self) -> None:
        for key in self.base:
            self.changes.setdefault(key, None)

    def apply(self) -> Mapping[Key, Value]:
        """Returns a new mapping with the changes applied. If there are no changes, it returns the original mapping."""
        if not self.changes:
            return self.base
        result = dict(self.base)
        for key, value in self.changes.items():
            if value is None:
                result.pop(key, None)
            else:
                result[key] = value
        return result


class FeaturesDelta:
    __slots__ = ("changes", "image", "metadata_version_change")

    def __init__(self, image: FeaturesImage) -> None:
        self.image = image
        self.changes: MapDelta[str, int] = MapDelta(image.finalized)
        self.metadata_version_change: int | None = None

    def replay(self, name: str, level: int) -> None:
        if name == METADATA_VERSION:
            self.metadata_version_change = level
        elif name != KRAFT_VERSION:  # Early releases wrote this record. Raft's own control records decide the level.
            self.changes.put(name, level if level > 0 else None)

    def apply(self) -> FeaturesImage:
        level = self.metadata_version_change
        return FeaturesImage(self.image.metadata_version_level if level is None else level, self.changes.apply())


class ClusterDelta:
    __slots__ = ("brokers", "controllers", "image")

    def __init__(self, image: ClusterImage) -> None:
        self.image = image
        self.brokers: MapDelta[int, BrokerRegistration] = MapDelta(image.brokers)
        self.controllers: MapDelta[int, ControllerRegistration] = MapDelta(image.controllers)

    def change_broker(
        self,
        broker_id: int,
        epoch: int,
        *,
        fenced: bool | None,
        in_controlled_shutdown: bool | None = None,
        directories: list[Uuid] | None = None,
        cordoned_directories: list[Uuid] | None = None,
    ) -> None:
        broker = self.brokers.get(broker_id)
        if broker is None or broker.epoch != epoch:
            found = "is not registered" if broker is None else f"has epoch {broker.epoch}"
            raise ValueError(f"change of broker {broker_id} with epoch {epoch}, which {found}")
        changed = broker.changed(
            fenced=fenced,
            in_controlled_shutdown=in_controlled_shutdown,
            directories=directories or None,
            cordoned_directories=cordoned_directories,
        )
        if changed is not broker:
            self.brokers.put(broker_id, changed)

    def apply(self) -> ClusterImage:
        return ClusterImage(self.brokers.apply(), self.controllers.apply())


class ConfigsDelta:
    """The changes to the configurations in an image. `changes` has an entry for each resource that has changed."""

    __slots__ = ("changes", "image")

    def __init__(self, image: ConfigsImage) -> None:
        self.image = image
        self.changes: dict[ConfigResource, MapDelta[str, str]] = {}

    def replay(self, resource: ConfigResource, name: str, value: str | None) -> None:
        self._resource(resource).put(name, value)

    def remove_topic(self, name: str) -> None:
        resource = ConfigResource(ConfigResourceType.TOPIC, name)
        if resource in self.changes or resource in self.image.resources:
            self._resource(resource).remove_all()

    def finish_snapshot(self) -> None:
        for resource in self.image.resources:
            self._resource(resource).finish_snapshot()

    def apply(self) -> Generator[None, None, ConfigsImage]:
        """Returns a new image of the configurations, with the changes applied. Yields after each resource, so that the
        caller can pause."""
        resources = dict(self.image.resources)
        for resource, delta in self.changes.items():
            config = delta.apply()
            if config:
                resources[resource] = config
            else:
                resources.pop(resource, None)
            yield
        return ConfigsImage(resources)

    def _resource(self, resource: ConfigResource) -> MapDelta[str, str]:
        delta = self.changes.get(resource)
        if delta is None:
            delta = self.changes[resource] = MapDelta(self.image.of(resource))
        return delta


class ClientQuotasDelta:
    __slots__ = ("changes", "image")

    def __init__(self, image: ClientQuotasImage) -> None:
        self.image = image
        self.changes: dict[QuotaEntity, MapDelta[str, float]] = {}

    def replay(self, entity: QuotaEntity, key: str, value: float | None) -> None:
        self._entity(entity).put(key, value)

    def finish_snapshot(self) -> None:
        for entity in self.image.entities:
            self._entity(entity).finish_snapshot()

    def apply(self) -> Generator[None, None, ClientQuotasImage]:
        """Returns a new image of the client quotas, with the changes applied. Yields after each quota entity, so that
        the caller can pause."""
        entities = dict(self.image.entities)
        for entity, delta in self.changes.items():
            quotas = delta.apply()
            if quotas:
                entities[entity] = quotas
            else:
                entities.pop(entity, None)
            yield
        return ClientQuotasImage(entities)

    def _entity(self, entity: QuotaEntity) -> MapDelta[str, float]:
        delta = self.changes.get(entity)
        if delta is None:
            delta = self.changes[entity] = MapDelta(self.image.entities.get(entity, {}))
        return delta
