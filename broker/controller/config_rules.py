"""The controller's rules for configuration keys, derived from the tables in config/.

As in Apache Kafka, the controller decides for the whole cluster but takes static values from its own node's properties
file. This module maps the exceptions from `config/` to protocol error codes. Counterpart: `KafkaConfigSchema`,
`ControllerConfigurationValidator`.
"""

from __future__ import annotations

from collections.abc import Mapping

from broker.controller.view import EffectiveConfig
from broker.metadata.image import ConfigResource, ConfigResourceType
from common.digits import is_digits
from config import dead_letters
from config.broker_changes import DYNAMIC_ONLY_BROKER_KEYS, check_key
from config.client_metrics import IntervalError, check_client_metrics
from config.definition import ConfigError, ConfigKey, ConfigValue, Type, UnknownKeyError, format_value
from config.durability_keys import MIN_REPLICAS
from config.dynamic import TOPIC_SYNONYMS, ConfigLayers, ConfigSource
from config.keys import BROKER_KEYS, CLIENT_METRICS_KEYS, GROUP_KEYS, TOPIC_KEYS
from config.node_config import NodeConfig
from protocol.errors import ApiError, ErrorCode
from protocol.topic_names import topic_name_problem

EFFECTIVE_CONFIGS_MAX = 100
"""The maximum number of cached effective topic configurations. Many topics share their settings, so few are needed."""

_KEYS: dict[int, dict[str, ConfigKey]] = {
    ConfigResourceType.TOPIC: TOPIC_KEYS,
    ConfigResourceType.BROKER: {**BROKER_KEYS, **DYNAMIC_ONLY_BROKER_KEYS},
    ConfigResourceType.GROUP: GROUP_KEYS,
}

_BROKER_KEYS_OF_TOPICS = {MIN_REPLICAS, *(each.name for synonyms in TOPIC_SYNONYMS.values() for each in synonyms)}


class NodeConfigRules:
    """Implements `broker.controller.view.ConfigRules`."""

    def __init__(self, config: NodeConfig) -> None:
        self._layers = ConfigLayers(config)
        self._asked: tuple[Mapping[str, str], Mapping[str, str]] = ({}, {})
        self._effective: dict[tuple[tuple[str, str], ...], list[EffectiveConfig]] = {}
        """A cache of effective topic configurations, keyed by the topic's own settings. The cache is cleared when the
        cluster-wide or per-broker settings change."""

    def validate(
        self,
        resource: ConfigResource,
        config: Mapping[str, str],
        old_config: Mapping[str, str],
        broker: Mapping[str, str],
        cluster: Mapping[str, str],
    ) -> None:
        try:
            _validate(self._layers_with(cluster, broker), resource, config, old_config)
        except ConfigError as error:
            raise ApiError(ErrorCode.INVALID_CONFIG, error.for_clients) from error

    @staticmethod
    def is_known(resource_type: int, key: str) -> bool:
        """Whether this release knows a configuration key that is stored in the metadata log. The result is always True
        if the resource is a broker.

        Another release may have left unknown keys on a topic or group. Validation skips these keys. Otherwise every
        later change to the settings of that topic or group would be rejected. Counterpart: KafkaConfigSchema.
        """
        if resource_type == ConfigResourceType.BROKER:
            return True
        if resource_type == ConfigResourceType.CLIENT_METRICS:
            return key in CLIENT_METRICS_KEYS
        return key in _KEYS.get(resource_type, {})

    @staticmethod
    def is_list(resource_type: int, key: str) -> bool:
        """Whether the key's value is a list, and so supports the APPEND and SUBTRACT operations. As in Kafka, the
        result is always False for client metrics configs and group configs.
        """
        found = _KEYS.get(resource_type, {}).get(key)
        return found is not None and found.type is Type.LIST and resource_type != ConfigResourceType.GROUP

    @staticmethod
    def default_value(resource_type: int, key: str) -> str | None:
        found = _KEYS.get(resource_type, {}).get(key)
        return format_value(found.default) if found is not None else None

    def inherited_value(
        self, resource: ConfigResource, key: str, broker: Mapping[str, str], cluster: Mapping[str, str]
    ) -> str | None:
        """Returns the value that a topic or broker inherits if it does not set `key` itself. Returns None if only the
        built-in default applies.

        The controller can read only its own node's properties file, so this method misses a value in another broker's
        file. That matters for an APPEND or SUBTRACT request, which edits the current value of a list setting. If the
        list comes from a broker's file, that broker computes the edited list and forwards the request as a SET
        (`broker/api/handlers/incremental_alter_configs.py`).
        """
        if resource.type == ConfigResourceType.TOPIC:
            return self.topic_value(key, {}, broker, cluster)
        static = self._layers.static
        own_file = static.original if resource.name in ("", str(static.node_id)) else {}
        return cluster.get(key, own_file.get(key))

    def topic_value(
        self, key: str, topic: Mapping[str, str], broker: Mapping[str, str], cluster: Mapping[str, str]
    ) -> str:
        text = topic.get(key)
        if text is None:
            text = format_value(self.topic_values({}, broker, cluster)[key])
        return text or ""

    def topic_values(
        self, topic: Mapping[str, str], broker: Mapping[str, str], cluster: Mapping[str, str]
    ) -> Mapping[str, ConfigValue]:
        return self._layers_with(cluster, broker).topic_values(topic)

    def min_replicas(self, broker: Mapping[str, str], cluster: Mapping[str, str]) -> int:
        return self._layers_with(cluster, broker).effective.barnabas_topic_min_replicas

    def effective_topic_config(
        self, topic: Mapping[str, str], broker: Mapping[str, str], cluster: Mapping[str, str]
    ) -> list[EffectiveConfig]:
        """Returns every topic setting with its effective value and its source.

        The source says where the value was set, for example on the topic or as a cluster default. The value may have
        been set under a synonym, such as log.retention.ms for retention.ms. DescribeConfigs may report a different
        source for the same setting.
        """
        config_layers = self._layers_with(cluster, broker)
        key = tuple(sorted(topic.items()))
        configs = self._effective.get(key)
        if configs is None:
            if len(self._effective) == EFFECTIVE_CONFIGS_MAX:
                self._effective.clear()
            configs = self._effective[key] = self._make_effective(config_layers, topic, broker, cluster)
        return configs

    def _make_effective(
        self,
        config_layers: ConfigLayers,
        topic: Mapping[str, str],
        broker: Mapping[str, str],
        cluster: Mapping[str, str],
    ) -> list[EffectiveConfig]:
        layers = (
            (broker, ConfigSource.DYNAMIC_BROKER),
            (cluster, ConfigSource.DYNAMIC_DEFAULT_BROKER),
            (self._layers.static.original, ConfigSource.STATIC_BROKER),
        )
        configs = []
        for entry in config_layers.describe_topic(topic):
            name, source = entry.key.name, ConfigSource.DYNAMIC_TOPIC
            if name not in topic:
                names = [synonym.name for synonym in TOPIC_SYNONYMS.get(name, ())]
                found = (source for layer, source in layers if any(each in layer for each in names))
                source = next(found, ConfigSource.DEFAULT)
            configs.append(EffectiveConfig(name, entry.value, source, entry.key.is_sensitive))
        return configs

    def _layers_with(self, cluster: Mapping[str, str], broker: Mapping[str, str]) -> ConfigLayers:
        """Returns this node's configuration with the dynamic `cluster` and `broker` settings applied on top.

        Only the settings that affect topics are applied. `broker` may hold another broker's settings, and the rest of
        those settings could conflict with this node's properties file.
        """
        # This is called for each partition and rarely changes, so the last result is cached.
        if self._asked != (cluster, broker):
            self._asked = (cluster, broker)
            self._effective = {}
            self._layers = self._layers.with_dynamic(_of_topics(cluster), _of_topics(broker))
        return self._layers


def _validate(
    layers: ConfigLayers, resource: ConfigResource, config: Mapping[str, str], old_config: Mapping[str, str]
) -> None:
    match resource.type:
        case ConfigResourceType.TOPIC:
            layers.check_topic(config, old_config)
        case ConfigResourceType.BROKER:
            if resource.name and not is_digits(resource.name):
                raise ApiError(ErrorCode.INVALID_REQUEST, f"'{resource.name}' is not a node id.")
            _check_broker(config, old_config, is_cluster_default=not resource.name)
        case ConfigResourceType.GROUP:
            if not resource.name:
                raise ApiError(ErrorCode.INVALID_REQUEST, "The group has no name.")
            layers.check_group(config)
            _check_dead_letter_topic(config, old_config)
        case ConfigResourceType.CLIENT_METRICS:
            _check_client_metrics(resource.name, config)
        case _:
            raise ApiError(ErrorCode.INVALID_REQUEST, f"Configuration of resource type {resource.type} is unknown.")


def _of_topics(settings: Mapping[str, str]) -> dict[str, str]:
    return {name: text for name, text in settings.items() if name in _BROKER_KEYS_OF_TOPICS}


def _check_broker(config: Mapping[str, str], old_config: Mapping[str, str], *, is_cluster_default: bool) -> None:
    """Validates the changed keys of a broker's configuration, one key at a time. Conflicts between keys are not checked
    here, because only that broker can detect them.

    Unchanged keys are skipped. Otherwise a key that was stored by another Barnabas release could make every later
    change fail.
    """
    for name, text in config.items():
        if text != old_config.get(name):
            check_key(name, text, is_cluster_default=is_cluster_default)


def _check_client_metrics(name: str, config: Mapping[str, str]) -> None:
    if not name:
        raise ApiError(ErrorCode.INVALID_REQUEST, "The subscription has no name.")
    try:
        check_client_metrics(config)
    except (UnknownKeyError, IntervalError) as error:
        raise ApiError(ErrorCode.INVALID_REQUEST, error.for_clients) from error


def _check_dead_letter_topic(config: Mapping[str, str], old_config: Mapping[str, str]) -> None:
    """Rejects a new name that no topic can have. A stored name does not prevent changes of other settings."""
    text = config.get(dead_letters.TOPIC_NAME, "")
    if text.strip() and text != old_config.get(dead_letters.TOPIC_NAME):
        problem = topic_name_problem(text.strip())
        if problem is not None:
            raise ApiError(ErrorCode.INVALID_CONFIG, f"Invalid value for {dead_letters.TOPIC_NAME}: {problem}")
