"""Builds the restored cluster's metadata from a backup point's metadata.

Topics, settings, ACLs, users and quotas stay. Brokers, controllers and replica assignments are replaced. The result
describes a cluster whose brokers have all stopped cleanly, with one replica of each partition in sync. Only that
replica is restored; the other replicas copy its records by replication.

An operator may format a broker by mistake, instead of restoring it. The partitions whose in-sync replica is on that
broker then have no leader, until the broker's directories are emptied and restored.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterator, Mapping, Sequence
from typing import Final

from msgspec.structs import replace

from broker.metadata.image import (
    CLUSTER_DEFAULT,
    ClusterImage,
    ConfigResource,
    ConfigResourceType,
    ConfigsImage,
    MetadataImage,
    MetadataProvenance,
    ProducerIdsImage,
    TopicImage,
    TopicsImage,
)
from broker.metadata.partitions import PartitionRegistration
from broker.metadata.registrations import MIGRATING_DIRECTORY, UNASSIGNED_DIRECTORY, BrokerRegistration
from client.name_matching import UnknownNameError, match_names
from config.durability_keys import MIN_REPLICAS
from config.restore_keys import GENERATION, READ_ONLY, RESTORE_EPOCH, TAKE_OVER
from protocol.constants import NO_LEADER
from protocol.features import supported_features
from protocol.ids import Uuid, derived_id
from protocol.internal_topics import REMOTE_LOG_METADATA_TOPIC
from protocol.topic_names import is_internal
from restore.errors import RestoreError
from restore.plan import Mode, RestorePlan

_OF_OLD_PLACEMENT: Final = frozenset(
    {"leader.replication.throttled.replicas", "follower.replication.throttled.replicas", "cordoned.log.dirs"}
)
_OF_TIERING: Final = frozenset(
    {"remote.storage.enable", "remote.log.copy.disable", "local.retention.ms", "local.retention.bytes"}
)


def restored_image(
    image: MetadataImage, plan: RestorePlan, *, preset_directories: Collection[int] = ()
) -> MetadataImage:
    """Returns the restored cluster's metadata, given the backup point's metadata in `image`.

    `preset_directories` lists the nodes whose directory id the operator has chosen.
    """

    def directory_of(broker_id: int) -> Uuid:
        is_known = image.features.metadata_version.is_directory_assignment_supported
        return (
            plan.directory_id(broker_id, 0) if is_known and broker_id not in preset_directories else MIGRATING_DIRECTORY
        )

    brokers = {each: _registration(each, plan, directory_of(each)) for each in plan.brokers}
    image = _with_schemas_topics(_with_selected_topics(image, plan), plan)
    topics = list(_placed_topics(image, plan, directory_of))
    return replace(
        image,
        provenance=MetadataProvenance(plan.metadata_offset - 1, plan.raft_epoch, plan.time_ms, True),
        cluster=ClusterImage(brokers),
        topics=TopicsImage({each.name: each for each in topics}, {each.id: each for each in topics}),
        configs=_configs(image, plan, {each.name: None for each in topics}),
        producer_ids=ProducerIdsImage(plan.next_producer_id),
    )


def _with_selected_topics(image: MetadataImage, plan: RestorePlan) -> MetadataImage:
    """Returns the metadata with only the topics that `--topics` selects, plus the topics that are needed to use them.

    These are the schema registry's topics, and `__remote_log_metadata` if a selected topic is tiered.
    """
    if not plan.topics:
        return image
    known = image.topics.by_name
    try:
        names = {*match_names(plan.topics, known, "topic"), *plan.highest_schema_ids}
    except UnknownNameError as error:
        raise RestoreError(
            f"--topics, at point {plan.point}: {error} (`barnabas backup list` shows when topics were deleted)"
        ) from None
    if any(_is_tiered(image.configs.of_topic(name)) for name in names):
        names.add(REMOTE_LOG_METADATA_TOPIC)
    return replace(image, topics=TopicsImage({name: topic for name, topic in known.items() if name in names}))


def _is_tiered(values: Mapping[str, str]) -> bool:
    return values.get("remote.storage.enable", "").strip().lower() == "true"


def _with_schemas_topics(image: MetadataImage, plan: RestorePlan) -> MetadataImage:
    """Returns the metadata with an empty topic added for each schema registry topic that the backup point lacks.

    A registry may have created its topic after the backup point. Clients may still cache schema ids from that registry,
    so these ids must not be assigned again. The restore therefore writes a record with the highest used ids, and needs
    the registry's topic for that record.
    """
    topics, configs = dict(image.topics.by_name), dict(image.configs.resources)
    for name in sorted(plan.highest_schema_ids.keys() - topics.keys()):
        partition = PartitionRegistration(replicas=(-1, -2, -3), directories=(), isr=(), leader=NO_LEADER)
        topics[name] = TopicImage(name, derived_id("topic", plan.generation, name), {0: partition})
        configs[ConfigResource(ConfigResourceType.TOPIC, name)] = {"cleanup.policy": "compact"}
    return replace(image, topics=TopicsImage(topics), configs=ConfigsImage(configs))


def _registration(broker_id: int, plan: RestorePlan, directory: Uuid) -> BrokerRegistration:
    """Returns the registration of a restored broker, which starts out fenced.

    The registration has no listeners. That is how the controller recognizes a registration written by a restore
    (`broker/controller/brokers.py`). When the broker starts, the controller compares the broker's directory id with
    `directory`. If the ids differ, the broker was formatted instead of restored. Its logs are then empty, so it must
    not become a leader.
    """
    return BrokerRegistration(
        id=broker_id,
        epoch=plan.broker_epoch,
        incarnation_id=derived_id("incarnation", plan.generation, broker_id),
        listeners={},
        supported_features=supported_features(),
        rack=None,
        fenced=True,
        in_controlled_shutdown=False,
        is_migrating_zk_broker=False,
        directories=() if directory == MIGRATING_DIRECTORY else (directory,),
        cordoned_directories=None,
    )


def _placed_topics(
    image: MetadataImage, plan: RestorePlan, directory_of: Callable[[int], Uuid]
) -> Iterator[TopicImage]:
    old_brokers = sorted(image.cluster.brokers)
    turn = 0
    for name, topic in sorted(image.topics.by_name.items()):
        if plan.mode is Mode.FORK and name == REMOTE_LOG_METADATA_TOPIC:
            continue
        partitions = {}
        for number, old in sorted(topic.partitions.items()):
            wanted = [each for each in old.replicas if each not in old.removing_replicas] or old.replicas
            replicas = place_replicas(wanted, old_brokers, plan.brokers, turn)
            turn += 1
            partitions[number] = PartitionRegistration(
                replicas=replicas,
                directories=(directory_of(replicas[0]), *[UNASSIGNED_DIRECTORY] * (len(replicas) - 1)),
                isr=replicas[:1],
                leader=NO_LEADER,
                leader_epoch=plan.leader_epoch,
                partition_epoch=old.partition_epoch + 1,
            )
        yield TopicImage(name, topic.id, partitions)


def place_replicas(
    replicas: Sequence[int], old_brokers: Sequence[int], brokers: Sequence[int], turn: int
) -> tuple[int, ...]:
    """Returns the replicas of a partition in the restored cluster.

    If the number of brokers is unchanged, each old broker maps to one new broker, which preserves the spread over
    racks. Otherwise the partitions are assigned round robin. `turn` is this partition's position in the round robin: 0,
    1, 2 and so on.
    """
    if len(old_brokers) == len(brokers) and set(replicas) <= set(old_brokers):
        gone = [each for each in old_brokers if each not in brokers]
        successors = dict(zip(gone, (each for each in brokers if each not in old_brokers), strict=True))
        return tuple(successors.get(each, each) for each in replicas)
    rounds, first = divmod(turn, len(brokers))
    others = [*brokers[first + 1 :], *brokers[:first]]
    # The followers change in each round, so the partitions of a failed broker move to all the others.
    shift = rounds % len(others) if others else 0
    return (brokers[first], *others[shift:], *others[:shift])[: len(replicas)]


def _configs(image: MetadataImage, plan: RestorePlan, topics: Collection[str]) -> ConfigsImage:
    dropped = {GENERATION, READ_ONLY, TAKE_OVER, *_OF_OLD_PLACEMENT, *(_OF_TIERING if plan.mode is Mode.FORK else ())}
    minimum = image.configs.of_cluster().get(MIN_REPLICAS, "").strip()
    if minimum.isdecimal() and int(minimum) > len(plan.brokers):
        dropped.add(MIN_REPLICAS)  # `barnabas cluster grow` sets it again.
    broker_names = {"", *map(str, plan.brokers)}
    resources: dict[ConfigResource, Mapping[str, str]] = {}
    for resource, values in image.configs.resources.items():
        if resource.type == ConfigResourceType.BROKER and resource.name not in broker_names:
            continue
        if resource.type == ConfigResourceType.TOPIC and resource.name not in topics:
            continue
        resources[resource] = {name: value for name, value in values.items() if name not in dropped}
    if plan.mode is Mode.READ_ONLY:
        for resource in (ConfigResource(ConfigResourceType.TOPIC, name) for name in topics if not is_internal(name)):
            resources[resource] = _without_retention(resources.get(resource, {}))
    added = {
        Mode.REPLACE: {GENERATION: plan.generation},
        Mode.READ_ONLY: {READ_ONLY: "true"},
        Mode.FORK: {GENERATION: plan.generation},
    }
    if plan.resets_sequences:
        added[plan.mode][RESTORE_EPOCH] = str(plan.leader_epoch)
    resources[CLUSTER_DEFAULT] = {**resources.get(CLUSTER_DEFAULT, {}), **added[plan.mode]}
    return ConfigsImage({resource: values for resource, values in resources.items() if values})


def _without_retention(values: Mapping[str, str]) -> dict[str, str]:
    """Returns a topic's settings with retention turned off, so that a cluster that is restored as a read-only copy
    keeps all its records.

    Uploads to tiered storage are turned off too, because the copy shares its tiered segments with the original cluster.
    Both changes use standard Kafka topic settings, so the shared segments are safe even if someone runs Apache Kafka on
    the copy.
    """
    kept = {name: value for name, value in values.items() if not name.startswith("local.retention.")}
    if _is_tiered(values):
        kept["remote.log.copy.disable"] = "true"
    return {**kept, "retention.ms": "-1", "retention.bytes": "-1"}
