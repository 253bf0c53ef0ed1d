"""The metadata image: the state of the committed metadata log as one immutable value.

Applying a delta produces a new image, and leaves the old one unchanged. So an image is a consistent view for as long as
it is held. Only the dictionaries that contain a change are copied; the two images share everything else, including
unchanged topics and registrations.

A snapshot is an image written as records (image_records.py), from which an equal image can be rebuilt.

Counterpart: MetadataImage and its parts.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping
from typing import NamedTuple

import msgspec

from broker.metadata.partitions import PartitionRegistration
from broker.metadata.registrations import BrokerRegistration, ControllerRegistration
from config.protection import is_tiered
from protocol.features import (
    DISABLED,
    ELIGIBLE_LEADER_REPLICAS_VERSION,
    MINIMUM_METADATA_VERSION,
    MetadataVersion,
)
from protocol.ids import OffsetAndEpoch, Uuid
from protocol.records.batch import NO_PRODUCER_ID


class ConfigResourceType:
    """Kafka's ids for the kinds of resources that have a configuration."""

    TOPIC = 2
    BROKER = 4
    BROKER_LOGGER = 8
    CLIENT_METRICS = 16
    GROUP = 32

    ALL = frozenset({TOPIC, BROKER, BROKER_LOGGER, CLIENT_METRICS, GROUP})


class ConfigResource(NamedTuple):
    """A resource that has a configuration. `name` is empty for the cluster-wide broker defaults."""

    type: int
    name: str


CLUSTER_DEFAULT = ConfigResource(ConfigResourceType.BROKER, "")


class MetadataProvenance(msgspec.Struct, frozen=True):
    """The position in the metadata log of the last record that an image includes.

    `is_batch_aligned` says whether that record is the last of its batch. Only then can the image be written as a
    snapshot.
    """

    offset: int = -1
    epoch: int = -1
    append_timestamp_ms: int = -1
    is_batch_aligned: bool = False

    @property
    def snapshot_id(self) -> OffsetAndEpoch:
        return OffsetAndEpoch(self.offset + 1, self.epoch)


class FeaturesImage(msgspec.Struct, frozen=True):
    """The cluster's finalized feature levels.

    `finalized` maps feature names to levels, and omits features at level 0. It also omits metadata.version, which has
    its own field, and kraft.version, which the Raft layer stores.
    """

    metadata_version_level: int | None = None
    finalized: Mapping[str, int] = {}

    @property
    def metadata_version(self) -> MetadataVersion:
        """The cluster's metadata.version. Before the bootstrap records are replayed, it is the oldest supported
        version.
        """
        if self.metadata_version_level is None:
            return MINIMUM_METADATA_VERSION
        return MetadataVersion(self.metadata_version_level)

    def level(self, name: str) -> int:
        return self.finalized.get(name, 0)

    @property
    def is_elr_enabled(self) -> bool:
        return self.level(ELIGIBLE_LEADER_REPLICAS_VERSION) >= 1


class ClusterImage(msgspec.Struct, frozen=True):
    brokers: Mapping[int, BrokerRegistration] = {}
    controllers: Mapping[int, ControllerRegistration] = {}

    def broker_epoch(self, broker_id: int) -> int:
        broker = self.brokers.get(broker_id)
        return -1 if broker is None else broker.epoch

    def is_active(self, broker_id: int) -> bool:
        broker = self.brokers.get(broker_id)
        return broker is not None and broker.is_active

    def list_levels(self, feature: str, voter_ids: Iterable[int]) -> dict[int, int]:
        """Returns each node's highest level of a feature, whether it is running or not.

        A voter that has not registered has level 0.
        """
        features = {
            **{each: {} for each in voter_ids},
            **{each.id: each.supported_features for each in self.controllers.values()},
            # An old metadata.version has no registrations of controllers, and a node's two roles share one release.
            **{each.id: each.supported_features for each in self.brokers.values()},
        }
        return {node_id: each.get(feature, DISABLED).max for node_id, each in features.items()}


class TopicImage(msgspec.Struct, frozen=True, gc=False):
    """A topic and its partitions.

    The garbage collector does not track these objects or the partition objects (`gc=False`), so that many topics do not
    slow it down.
    """

    name: str
    id: Uuid
    partitions: Mapping[int, PartitionRegistration] = {}


class TopicsImage(msgspec.Struct, frozen=True):
    by_name: Mapping[str, TopicImage] = {}
    by_id: Mapping[Uuid, TopicImage] = {}
    deleted_epochs: Mapping[str, int] = {}
    """The highest leader epoch of each recently deleted topic, by topic name. The oldest deletion comes first."""

    def first_leader_epoch(self, name: str) -> int:
        """Returns the initial leader epoch for a new partition of the topic `name`. This is normally 0. If a topic with
        that name was deleted, the result is above all epochs of the deleted topic.

        Running clients remember leader epochs by topic name, even if the topic is deleted and recreated. In Apache
        Kafka, the new topic starts at epoch 0 again, and librdkafka then ignores its metadata as outdated. A higher
        epoch avoids that. It also makes consumers validate their old positions (KIP-320), which moves them to the start
        of the new log.
        """
        return self.deleted_epochs.get(name, -1) + 1

    def list_raised_epochs(self, name: str, index: int) -> range:
        """Returns the leader epochs that a partition of a recreated topic has had, and its predecessors cannot have.

        There may be none, since Apache Kafka's controller starts at 0 again.
        """
        topic, first = self.by_name.get(name), self.first_leader_epoch(name)
        partition = topic.partitions.get(index) if topic is not None and first else None
        return range(first, first if partition is None else partition.leader_epoch + 1)

    def partition(self, topic_id: Uuid, partition_id: int) -> PartitionRegistration | None:
        topic = self.by_id.get(topic_id)
        return None if topic is None else topic.partitions.get(partition_id)

    def partitions(self) -> Iterator[tuple[TopicImage, int, PartitionRegistration]]:
        for topic in self.by_id.values():
            for partition_id, partition in topic.partitions.items():
                yield topic, partition_id, partition


class ConfigsImage(msgspec.Struct, frozen=True):
    resources: Mapping[ConfigResource, Mapping[str, str]] = {}

    def of(self, resource: ConfigResource) -> Mapping[str, str]:
        return self.resources.get(resource, {})

    def of_topic(self, name: str) -> Mapping[str, str]:
        return self.of(ConfigResource(ConfigResourceType.TOPIC, name))

    def of_broker(self, broker_id: int) -> Mapping[str, str]:
        return self.of(ConfigResource(ConfigResourceType.BROKER, str(broker_id)))

    def of_cluster(self) -> Mapping[str, str]:
        return self.of(CLUSTER_DEFAULT)

    def find_tiered_topic(self) -> str | None:
        """Returns the name of any tiered topic. This may read the settings of all topics."""
        for resource, settings in self.resources.items():
            if resource.type == ConfigResourceType.TOPIC and is_tiered(settings):
                return resource.name
        return None


USER, CLIENT_ID, IP = "user", "client-id", "ip"
"""The entity types of quotas."""

# (entity type, entity name), sorted by type. None as a name stands for the default of the type.
QuotaEntity = tuple[tuple[str, str | None], ...]


class ClientQuotasImage(msgspec.Struct, frozen=True):
    entities: Mapping[QuotaEntity, Mapping[str, float]] = {}


class ProducerIdsImage(msgspec.Struct, frozen=True):
    """The first producer id of the next block to allocate, or -1 if no block has been allocated."""

    next_producer_id: int = NO_PRODUCER_ID


class Acl(NamedTuple):
    resource_type: int
    resource_name: str
    pattern_type: int
    principal: str
    host: str
    operation: int
    permission_type: int


class AclsImage(msgspec.Struct, frozen=True):
    acls: Mapping[Uuid, Acl] = {}


class ScramCredential(NamedTuple):
    salt: bytes
    stored_key: bytes
    server_key: bytes
    iterations: int

    def __repr__(self) -> str:
        return "ScramCredential(hidden)"


class ScramImage(msgspec.Struct, frozen=True):
    """The SCRAM credentials in the cluster's metadata, by (mechanism, user name)."""

    credentials: Mapping[tuple[int, str], ScramCredential] = {}


class DelegationToken(NamedTuple):
    owner: str
    requester: str
    renewers: tuple[str, ...]
    issue_timestamp_ms: int
    max_timestamp_ms: int
    expiration_timestamp_ms: int


class DelegationTokenImage(msgspec.Struct, frozen=True):
    tokens: Mapping[str, DelegationToken] = {}


class MetadataImage(msgspec.Struct, frozen=True, kw_only=True):
    provenance: MetadataProvenance = MetadataProvenance()
    features: FeaturesImage = FeaturesImage()
    cluster: ClusterImage = ClusterImage()
    topics: TopicsImage = TopicsImage()
    configs: ConfigsImage = ConfigsImage()
    client_quotas: ClientQuotasImage = ClientQuotasImage()
    producer_ids: ProducerIdsImage = ProducerIdsImage()
    acls: AclsImage = AclsImage()
    scram: ScramImage = ScramImage()
    delegation_tokens: DelegationTokenImage = DelegationTokenImage()

    @property
    def offset(self) -> int:
        return self.provenance.offset

    @property
    def epoch(self) -> int:
        return self.provenance.epoch

    @property
    def is_empty(self) -> bool:
        """Whether the image holds no metadata yet, because not even the bootstrap records have been replayed."""
        return self == MetadataImage(provenance=self.provenance)


EMPTY_IMAGE = MetadataImage()
