"""Runs the controller's real functions on the metadata of one partition, in a form that can be hashed and compared.

Epochs and ids are left out of that form, so that histories which end alike are one state. Brokers count from 0.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from enum import IntEnum
from functools import cache
from typing import Any, NamedTuple

from broker.controller import brokers, eligibility, features, leadership
from broker.controller.alter_partition import alter_partition, assign_replicas_to_directories
from broker.controller.configs import ConfigOperation, incremental_alter_configs
from broker.controller.heartbeats import BrokerControlState
from broker.controller.reassignment import alter_partition_reassignments
from broker.controller.view import UNCLEAN_LEADER_ELECTION, ControllerResult, ControllerSettings, ControllerView
from broker.environment.time_slicing import run_to_completion
from broker.metadata.image import ConfigResourceType
from broker.metadata.image_records import VersionedRecord
from broker.metadata.partitions import RECOVERING, PartitionRegistration
from broker.metadata.registrations import LOST_DIRECTORY, UNASSIGNED_DIRECTORY
from protocol.features import ELIGIBLE_LEADER_REPLICAS_VERSION
from protocol.ids import Uuid
from protocol.messages.alter_partition import AlterPartitionRequest
from protocol.messages.alter_partition_reassignments import AlterPartitionReassignmentsRequest as ReassignRequest
from protocol.messages.assign_replicas_to_dirs import AssignReplicasToDirsRequest as AssignRequest
from protocol.messages.broker_heartbeat import BrokerHeartbeatRequest
from protocol.messages.broker_registration import BrokerRegistrationRequest
from protocol.messages.elect_leaders import ElectLeadersRequest
from protocol.messages.unregister_broker import UnregisterBrokerRequest
from protocol.messages.update_features import UpdateFeaturesRequest
from tests.support.config_requests import alteration, altering
from tests.support.controller import (
    ALL_FEATURES,
    CLUSTER_ID,
    broker_record,
    config_record,
    image_of,
    level_record,
    partition_record,
    replayed,
    rules,
    topic_records,
    uuid,
)

TOPIC, TOPIC_ID, BROKER_EPOCH = "t", uuid(1), 10
MIN_ISR = "min.insync.replicas"
RULES, SETTINGS = rules(), ControllerSettings(99, CLUSTER_ID)
FEATURES = [
    BrokerRegistrationRequest.Feature(name=name, min_supported_version=levels.min, max_supported_version=levels.max)
    for name, levels in ALL_FEATURES.items()
]


class Status(IntEnum):
    ACTIVE = 0
    FENCED = 1
    UNREGISTERED = 2


class Directory(IntEnum):
    """The log directory that the metadata names for a replica."""

    HOME = 1
    """Online. The log is there, or will be created there."""
    OTHER = 2
    """Online, but the log has moved."""
    MISSING = 3
    UNASSIGNED = 4
    LOST = 5
    NEW = 6
    """Only in a registration: an empty disk."""

    def id_on(self, broker: int) -> Uuid:
        return _RESERVED.get(self) or uuid(100 * self + broker)


_RESERVED = {Directory.UNASSIGNED: UNASSIGNED_DIRECTORY, Directory.LOST: LOST_DIRECTORY}
_DIRECTORIES = {directory.id_on(broker): directory for directory in Directory for broker in range(10)}


class Metadata(NamedTuple):
    replicas: tuple[int, ...]
    directories: tuple[Directory, ...]
    leader: int
    isr: tuple[int, ...]
    elr: tuple[int, ...]
    last_known: tuple[int, ...]
    adding: tuple[int, ...]
    removing: tuple[int, ...]
    statuses: tuple[Status, ...]
    min_isr: int
    has_elr: bool

    def directory(self, broker: int) -> Directory | None:
        return self.directories[self.replicas.index(broker)] if broker in self.replicas else None

    def relabel(self, broker: int, labels: Mapping[Directory, Directory]) -> Metadata:
        """Returns the same metadata after the directories of a broker have changed their roles."""
        pairs = zip(self.replicas, self.directories, strict=True)
        return self._replace(directories=tuple(labels.get(old, old) if each == broker else old for each, old in pairs))

    def to_registration(self) -> PartitionRegistration:
        return PartitionRegistration(
            replicas=self.replicas,
            directories=tuple(map(Directory.id_on, self.directories, self.replicas, strict=False)),
            leader=self.leader,
            isr=self.isr,
            elr=self.elr,
            last_known_elr=self.last_known,
            adding_replicas=self.adding,
            removing_replicas=self.removing,
        )


class Decision(NamedTuple):
    metadata: Metadata
    is_unclean_election: bool = False
    has_new_partition_epoch: bool = False


Request = Callable[..., Sequence[VersionedRecord]]
"""Takes a view and further arguments, and returns the records that the controller writes."""


class Controller:
    def __init__(self, directory_count: int) -> None:
        self.directories = (Directory.HOME, Directory.OTHER)[:directory_count]
        self.decide = cache(self._decide)
        self._view = cache(self._build_view)

    def _decide(self, metadata: Metadata, request: Request, *arguments: Any) -> Decision:
        view = self._view(metadata)
        records = request(view, *arguments)
        if not records:
            return Decision(metadata)
        image = replayed(view.image, records)
        partition, registered = image.topics.by_name[TOPIC].partitions[0], image.cluster.brokers
        after = Metadata(
            partition.replicas,
            tuple(_DIRECTORIES[each] for each in partition.directories),
            partition.leader,
            partition.isr,
            partition.elr,
            partition.last_known_elr,
            partition.adding_replicas,
            partition.removing_replicas,
            tuple(
                Status(not registered[broker].is_active) if broker in registered else Status.UNREGISTERED
                for broker in range(len(metadata.statuses))
            ),
            int(image.configs.of_topic(TOPIC)[MIN_ISR]),
            image.features.is_elr_enabled,
        )
        return Decision(after, partition.leader_recovery_state == RECOVERING, partition.partition_epoch > 0)

    def _build_view(self, metadata: Metadata) -> ControllerView:
        partition = partition_record(
            metadata.replicas,
            isr=metadata.isr,
            leader=metadata.leader,
            adding=metadata.adding,
            removing=metadata.removing,
            elr=metadata.elr,
            last_known_elr=metadata.last_known,
        )
        partition.directories = list(map(Directory.id_on, metadata.directories, metadata.replicas, strict=False))
        registrations = (
            broker_record(broker, fenced=status is Status.FENCED, directories=_ids(self.directories, broker))
            for broker, status in enumerate(metadata.statuses)
            if status is not Status.UNREGISTERED
        )
        image = image_of(
            level_record(ELIGIBLE_LEADER_REPLICAS_VERSION, int(metadata.has_elr)),
            *registrations,
            *topic_records(TOPIC, 1, [partition]),
            config_record(ConfigResourceType.TOPIC, TOPIC, MIN_ISR, str(metadata.min_isr)),
        )
        return ControllerView(image, RULES, SETTINGS)


def _ids(directories: Sequence[Directory], broker: int) -> list[Uuid]:
    return [directory.id_on(broker) for directory in directories]


def register(
    view: ControllerView, broker: int, is_clean: bool, directories: tuple[Directory, ...]
) -> Sequence[VersionedRecord]:
    return submit_registration(view, registration(broker, is_clean, directories))


def registration(broker: int, is_clean: bool, directories: tuple[Directory, ...]) -> BrokerRegistrationRequest:
    return BrokerRegistrationRequest(
        broker_id=broker,
        cluster_id=CLUSTER_ID,
        incarnation_id=uuid(2),
        features=FEATURES,
        log_dirs=_ids(directories, broker),
        previous_broker_epoch=BROKER_EPOCH if is_clean else -1,
    )


def submit_registration(view: ControllerView, request: BrokerRegistrationRequest) -> Sequence[VersionedRecord]:
    return run_to_completion(
        brokers.register_broker(view, request, brokers.RegistrationContext(4, BROKER_EPOCH, 1, False))
    ).records


def heartbeat(
    view: ControllerView, broker: int, following: BrokerControlState, failed: tuple[Directory, ...] = ()
) -> Sequence[VersionedRecord]:
    current = BrokerControlState.FENCED if view.image.cluster.brokers[broker].fenced else BrokerControlState.UNFENCED
    request = BrokerHeartbeatRequest(broker_id=broker, broker_epoch=BROKER_EPOCH, offline_log_dirs=_ids(failed, broker))
    return run_to_completion(brokers.heartbeat_records(view, request, current, following))


def unregister(view: ControllerView, broker: int) -> Sequence[VersionedRecord]:
    return run_to_completion(brokers.unregister_broker(view, UnregisterBrokerRequest(broker_id=broker))).records


def report_directory(view: ControllerView, broker: int) -> Sequence[VersionedRecord]:
    topic = AssignRequest.TopicData(topic_id=TOPIC_ID, partitions=[AssignRequest.PartitionData(partition_index=0)])
    directory = AssignRequest.DirectoryData(id=Directory.HOME.id_on(broker), topics=[topic])
    request = AssignRequest(broker_id=broker, broker_epoch=BROKER_EPOCH, directories=[directory])
    return run_to_completion(assign_replicas_to_directories(view, request)).records


def alter_isr(view: ControllerView, leader: int, isr: tuple[int, ...]) -> Sequence[VersionedRecord]:
    leader_epoch = view.image.topics.by_id[TOPIC_ID].partitions[0].leader_epoch
    partition = AlterPartitionRequest.PartitionData(partition_index=0, leader_epoch=leader_epoch, new_isr=list(isr))
    topic = AlterPartitionRequest.TopicData(topic_id=TOPIC_ID, partitions=[partition])
    request = AlterPartitionRequest(broker_id=leader, broker_epoch=BROKER_EPOCH, topics=[topic])
    return run_to_completion(alter_partition(view, request)).records


def reassign(
    view: ControllerView, target: tuple[int, ...] | None, allows_unclean: bool = False
) -> Sequence[VersionedRecord]:
    if allows_unclean:
        setting = config_record(ConfigResourceType.TOPIC, TOPIC, UNCLEAN_LEADER_ELECTION, "true")
        view = view._replace(image=replayed(view.image, [setting]))
    replicas = None if target is None else list(target)
    partition = ReassignRequest.ReassignablePartition(partition_index=0, replicas=replicas)
    request = ReassignRequest(topics=[ReassignRequest.ReassignableTopic(name=TOPIC, partitions=[partition])])
    return run_to_completion(alter_partition_reassignments(view, request)).records


def elect(view: ControllerView, election_type: int) -> Sequence[VersionedRecord]:
    request = ElectLeadersRequest(election_type=election_type, topic_partitions=None)
    return run_to_completion(leadership.elect_leaders(view, request)).records


def set_min_isr(view: ControllerView, value: int) -> Sequence[VersionedRecord]:
    request = altering(alteration(ConfigResourceType.TOPIC, TOPIC, (MIN_ISR, ConfigOperation.SET, str(value))))
    return run_to_completion(incremental_alter_configs(view, request)).records


def set_elr(view: ControllerView, is_enabled: bool) -> Sequence[VersionedRecord]:
    update = UpdateFeaturesRequest.FeatureUpdateKey(
        feature=ELIGIBLE_LEADER_REPLICAS_VERSION,
        max_version_level=int(is_enabled),
        upgrade_type=features.UpgradeType.UPGRADE if is_enabled else features.UpgradeType.SAFE_DOWNGRADE,
    )
    context = features.FeatureContext(ALL_FEATURES, 1, 2)
    result = features.update_features(view, UpdateFeaturesRequest(feature_updates=[update]), context)
    assert result.records, result.response
    return run_to_completion(eligibility.add_min_isr_changes(view, ControllerResult(result.records, None))).records


def activate(view: ControllerView) -> Sequence[VersionedRecord]:
    return run_to_completion(eligibility.remove_stale_replicas(view))
