"""The effective configuration: the node's configuration file, overridden by dynamic cluster-wide and per-broker
settings.

The file and the two kinds of dynamic settings are called layers. `DynamicConfig` receives each new metadata image, and
updates the layers if a dynamic setting has changed. After an update, the callbacks from `add_listener` run in the order
in which they were added. Topic settings are not kept here. Callers apply a topic's own settings on top of the layers.

Counterpart: DynamicBrokerConfig (KIP-226), DynamicConfigPublisher.
"""

from __future__ import annotations

import logging
from collections.abc import Awaitable, Callable, Mapping
from typing import Final

from broker.environment.safeguards import Safeguards
from broker.metadata.delta import MetadataDelta
from broker.metadata.image import CLUSTER_DEFAULT, ConfigResource, ConfigResourceType, MetadataImage
from broker.metadata.publishers import LoaderManifest
from config.broker_changes import find_broker_key
from config.dynamic import ConfigLayers
from config.mistakes import similar_key
from config.node_config import NodeConfig
from config.stored_settings import KEEPING_VALUES, topic_problems
from config.tiered_topics import ENABLE, is_tiered_and_compacted
from protocol.extensions.gateway_status import NORMALIZED_KEYS_KEY
from protocol.extensions.safeguards import Reason

logger = logging.getLogger(__name__)

MIN_INSYNC_REPLICAS: Final = "min.insync.replicas"

Listener = Callable[[ConfigLayers], None]
CheckStores = Callable[[NodeConfig], Awaitable[None]]


class DynamicConfig:
    def __init__(self, static: NodeConfig, check_stores: CheckStores | None = None) -> None:
        """Starts from the node's static configuration. `check_stores` raises ConfigError if this node cannot use the
        TLS keys and certificates that a configuration names.
        """
        self._check_stores = check_stores
        self.layers = ConfigLayers(static)
        self.safeguards = Safeguards()
        """The node's list of active safeguards, such as paused retention (`broker/environment/safeguards.py`).

        The list is created here because, during startup, this class is the first that can activate a safeguard. It
        activates one when a dynamic setting is unusable.
        """
        self._own = ConfigResource(ConfigResourceType.BROKER, str(static.node_id))
        self._listeners: list[Listener] = []
        self._unknown: set[str] = set()
        self._unusable: dict[str, dict[str, str]] = {}
        """The unusable settings that have already been reported, by topic name. Cluster-wide settings and this broker's
        settings are stored under the empty string.
        """
        self._warned_min_isr: int | None = None
        self._report_pause()

    @property
    def config(self) -> NodeConfig:
        return self.layers.effective

    def add_listener(self, listener: Listener) -> None:
        self._listeners.append(listener)

    async def check_stores(self, config: NodeConfig) -> None:
        """Raises ConfigError if a configuration names TLS keys or certificates that cannot be used."""
        if self._check_stores is not None:
            await self._check_stores(config)

    def on_metadata(self, delta: MetadataDelta, image: MetadataImage, manifest: LoaderManifest) -> None:
        changed = delta.configs_delta
        if changed is None:
            return
        if CLUSTER_DEFAULT in changed.changes or self._own in changed.changes:
            self.take(image)
        for resource in changed.changes:
            if resource.type == ConfigResourceType.GROUP:
                self._warn_of_bounds(resource.name, image.configs.of(resource))
            elif resource.type == ConfigResourceType.TOPIC:
                self._check_topic(resource.name, image.configs.of(resource))

    def take(self, image: MetadataImage) -> None:
        # The choice of a new cluster is no setting of a broker, so tools that list the settings do not see it.
        stored = {name: text for name, text in image.configs.of_cluster().items() if name != NORMALIZED_KEYS_KEY}
        own = image.configs.of(self._own)
        policy = self.config.log_cleanup_policy
        self.layers = self.layers.with_dynamic(stored, own)
        if self.config.log_cleanup_policy != policy:
            for topic in image.topics.by_name:
                self._check_topic(topic, image.configs.of_topic(topic))
        self._report_ignored()
        self._report_pause()
        self._warn_of_unknown({name for name in (*stored, *own) if find_broker_key(name) is None})
        if image.features.is_elr_enabled:
            self._warn_of_min_isr()
        for listener in self._listeners:
            listener(self.layers)

    def _report_ignored(self) -> None:
        details = {}
        for key, problem in self.layers.ignored.items():
            owner = "cluster" if key.is_cluster_default else f"broker {self._own.name}"
            details[f"{owner} {key.name}"] = _consequence(problem, self.layers.replaced_topic_key(key))
        self._report("", details)

    def _report_pause(self) -> None:
        detail = "no record expires or is compacted, and the remote segments of deleted topics stay"
        is_paused = self.config.barnabas_retention_paused
        self.safeguards.update(Reason.RETENTION_PAUSED, "barnabas.retention.paused", detail if is_paused else None)

    def _check_topic(self, topic: str, overrides: Mapping[str, str]) -> None:
        details = {
            f"topic {topic} {name}": _consequence(problem, name if name in KEEPING_VALUES else None)
            for name, problem in topic_problems(overrides).items()
        }
        if ENABLE in overrides and is_tiered_and_compacted(self.layers.topic_values(overrides)):
            details[f"topic {topic} log.cleanup.policy"] = "`compact` is ignored, because the topic is tiered"
        self._report(topic, details)

    def _report(self, topic: str, details: dict[str, str]) -> None:
        for subject in self._unusable.pop(topic, {}).keys() - details.keys():
            self.safeguards.update(Reason.SETTING_UNUSABLE, subject, None)
        for subject, detail in details.items():
            self.safeguards.update(Reason.SETTING_UNUSABLE, subject, detail)
        if details:
            self._unusable[topic] = details

    def _warn_of_bounds(self, group_id: str, overrides: Mapping[str, str]) -> None:
        """Warns about a group's settings that are outside the minimum and maximum that this node allows.

        That happens if the allowed range was narrowed after the settings were stored. DescribeConfigs still shows the
        stored values.
        """
        for name, value in self.layers.capped_in_group(overrides).items():
            logger.warning(
                "group %s: %s=%s is beyond this node's bounds, so %d applies", group_id, name, overrides[name], value
            )

    def _warn_of_min_isr(self) -> None:
        """Warns if min.insync.replicas in this node's configuration file has no effect. With eligible leader replicas
        enabled, the cluster has its own value, which overrides the file.
        """
        static, said = self.layers.static, self.config.min_insync_replicas
        wanted = static.min_insync_replicas
        is_overridden = MIN_INSYNC_REPLICAS in static.original and wanted != said
        if is_overridden and said != self._warned_min_isr:
            logger.warning(
                "min.insync.replicas=%d%s has no effect: the cluster has kept %d since its eligible leader replicas "
                "are on. `barnabas config set cluster min.insync.replicas=%d` changes it",
                wanted,
                static.describe_source(MIN_INSYNC_REPLICAS),
                said,
                wanted,
            )
        self._warned_min_isr = said

    def _warn_of_unknown(self, names: set[str]) -> None:
        """Logs one warning for each unknown key in the dynamic configuration. Such keys are accepted, because a plug-in
        may read them.
        """
        for name in sorted(names - self._unknown):
            similar = similar_key(name)
            meant = f"; did you mean {similar}?" if similar else ""
            logger.warning("unknown key %s in the dynamic configuration%s", name, meant)
        self._unknown = names


def _consequence(problem: str, replaced_topic_key: str | None) -> str:
    if replaced_topic_key is None:
        return f"this setting is ignored, and all others apply: {problem}"
    return f"this setting cannot be used, so {replaced_topic_key} deletes no records: {problem}"
