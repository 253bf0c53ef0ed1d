"""Converts a cluster's znodes into a KRaft metadata image.

In the image, all brokers are fenced and no partition has a leader, as if the whole cluster were down. The conversion is
deterministic. Counterpart: ZkMigrationClient.readAllMetadata, and its use in KRaftMigrationDriver.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Final, NamedTuple

from broker.metadata.image import (
    CLUSTER_DEFAULT,
    AclsImage,
    ClientQuotasImage,
    ClusterImage,
    ConfigResource,
    ConfigResourceType,
    ConfigsImage,
    DelegationTokenImage,
    FeaturesImage,
    MetadataImage,
    ProducerIdsImage,
    ScramImage,
    TopicImage,
    TopicsImage,
)
from broker.metadata.registrations import MIGRATING_DIRECTORY, BrokerRegistration, Endpoint
from broker.node.takeover import directory_id
from config.keys import TOPIC_KEYS
from config.listeners import SECURITY_PROTOCOLS
from config.zookeeper import COMPATIBLE_RELEASE
from protocol.features import LATEST_METADATA_VERSION, supported_features
from protocol.ids import Uuid, derived_id
from zookeeper.migration.properties import OldBroker, log_dirs
from zookeeper.migration.tree import Tree
from zookeeper.migration.znodes.acls import read_acls
from zookeeper.migration.znodes.cluster import read_cluster_id, read_next_producer_id
from zookeeper.migration.znodes.configs import Secrets, read_configs
from zookeeper.migration.znodes.quotas import read_quotas
from zookeeper.migration.znodes.scram import read_credentials
from zookeeper.migration.znodes.tokens import read_tokens
from zookeeper.migration.znodes.topics import TOPICS, read_assignment, read_topics

OLDEST_RELEASE: Final = "2.1"
FIRST_RELEASE_WITH_TOPIC_IDS: Final = "2.8"
PASSWORD_SECRET: Final = "password.encoder.secret"

_RENAMED_OF_TOPICS: Final[Mapping[str, Sequence[str]]] = {
    "message.timestamp.difference.max.ms": ("message.timestamp.after.max.ms", "message.timestamp.before.max.ms")
}


class OldCluster(NamedTuple):
    id: str
    release: str
    """The oldest Kafka release that the old brokers might be running.

    The migrated cluster stays compatible with that release, so that the migration can be rolled back.
    """
    image: MetadataImage
    ignored_topic_settings: Sequence[str]
    """The names of the old cluster's topic settings that the new nodes do not support."""


def read_cluster(tree: Tree, brokers: Sequence[OldBroker]) -> OldCluster:
    """Converts the znodes of a ZooKeeper-mode cluster into KRaft metadata.

    Raises MigrationError if a znode cannot be understood.
    """
    cluster_id = read_cluster_id(tree)
    release = old_release(tree, brokers)
    by_id = {broker.id: broker for broker in brokers}

    def directory_of(broker_id: int) -> Uuid:
        broker = by_id.get(broker_id)
        known = [] if broker is None else directory_ids(cluster_id, broker)
        # With several directories, the broker reports each replica's directory once it runs.
        return known[0] if len(known) == 1 else MIGRATING_DIRECTORY

    topics = {topic.name: topic for topic in read_topics(tree, cluster_id, directory_of)}
    configs, ignored = _usable(read_configs(tree, by_id.keys(), secrets_of(brokers)), topics)
    configs[CLUSTER_DEFAULT] = {**configs.get(CLUSTER_DEFAULT, {}), COMPATIBLE_RELEASE: release}
    image = MetadataImage(
        features=FeaturesImage(int(LATEST_METADATA_VERSION)),
        cluster=ClusterImage({broker.id: _registration(cluster_id, broker) for broker in brokers}),
        topics=TopicsImage(topics, {topic.id: topic for topic in topics.values()}),
        configs=ConfigsImage(configs),
        client_quotas=ClientQuotasImage(read_quotas(tree)),
        producer_ids=ProducerIdsImage(read_next_producer_id(tree)),
        acls=AclsImage({derived_id("acl", cluster_id, *acl): acl for acl in read_acls(tree)}),
        scram=ScramImage(read_credentials(tree)),
        delegation_tokens=DelegationTokenImage(read_tokens(tree)),
    )
    return OldCluster(cluster_id, release, image, ignored)


def old_release(tree: Tree, brokers: Sequence[OldBroker]) -> str:
    """Returns the oldest Kafka release that the old brokers might be running.

    The release is taken from inter.broker.protocol.version. If no broker sets that property, the release is guessed
    from the topics. If any topic has an id, the result is the first release with topic ids. Otherwise it is the oldest
    supported release. The guess may be too old, which is harmless.
    """
    named = [broker.settings.get("inter.broker.protocol.version", "") for broker in brokers]
    releases = [".".join(text.split("-")[0].split(".")[:2]) for text in named if text]
    if releases:
        oldest = min(releases, key=release_number)
        return max(oldest, OLDEST_RELEASE, key=release_number)
    has_ids = any(read_assignment(tree, name).topic_id is not None for name in tree.children(TOPICS))
    return FIRST_RELEASE_WITH_TOPIC_IDS if has_ids else OLDEST_RELEASE


def release_number(release: str) -> tuple[int, ...]:
    return tuple(int(part) if part.isdecimal() else 0 for part in release.split("."))


def secrets_of(brokers: Sequence[OldBroker]) -> Secrets:
    """Returns each broker's `password.encoder.secret`, by broker id.

    The result also maps `<default>` to the first of these secrets, which is used to decrypt the cluster-wide settings.
    """
    with_secret = [broker for broker in brokers if PASSWORD_SECRET in broker.settings]
    secrets = {str(broker.id): broker.settings[PASSWORD_SECRET] for broker in with_secret}
    return {"<default>": next(iter(secrets.values())), **secrets} if secrets else {}


def directory_ids(cluster_id: str, broker: OldBroker) -> list[Uuid]:
    return [directory_id(cluster_id, broker.id, number) for number in range(len(log_dirs(broker.settings)))]


def _registration(cluster_id: str, broker: OldBroker) -> BrokerRegistration:
    """Returns a KRaft registration for an old broker, marked as fenced. The node registers again when it starts."""
    listeners = broker.advertised or broker.listeners
    return BrokerRegistration(
        id=broker.id,
        epoch=0,
        incarnation_id=derived_id("incarnation", cluster_id, broker.id),
        listeners={
            each.listener_name: Endpoint(
                each.listener_name, each.host or "", each.port, SECURITY_PROTOCOLS.index(each.security_protocol)
            )
            for each in listeners
        },
        supported_features=supported_features(),
        rack=broker.settings.get("broker.rack") or None,
        fenced=True,
        in_controlled_shutdown=False,
        is_migrating_zk_broker=False,
        directories=tuple(sorted(directory_ids(cluster_id, broker))),
        cordoned_directories=None,
    )


def _usable(
    configs: Mapping[ConfigResource, Mapping[str, str]], topics: Mapping[str, TopicImage]
) -> tuple[dict[ConfigResource, dict[str, str]], list[str]]:
    """Selects the old cluster's dynamic settings that the new cluster can use.

    Returns (usable settings by resource, names of the topic settings that are no longer supported).
    """
    usable: dict[ConfigResource, dict[str, str]] = {}
    ignored: set[str] = set()
    for resource, config in configs.items():
        if resource.type != ConfigResourceType.TOPIC:
            usable[resource] = dict(config)
            continue
        if resource.name not in topics:
            continue  # It was deleted.
        renamed = {new: config[old] for old, names in _RENAMED_OF_TOPICS.items() if old in config for new in names}
        known = {name: value for name, value in config.items() if name in TOPIC_KEYS}
        ignored |= config.keys() - known.keys() - _RENAMED_OF_TOPICS.keys()
        if renamed or known:
            usable[resource] = {**renamed, **known}
    return usable, sorted(ignored)
