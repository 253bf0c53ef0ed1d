"""The input and result types of controller functions.

A controller function is pure: it changes nothing itself. It reads a `ControllerView`, which has the metadata (including
uncommitted changes), the settings, and the rules for configuration keys. It returns a `ControllerResult`, which has the
records to append and the response to send once they are committed.

Counterpart: ControllerResult, ControllerRequestContext.
"""

from __future__ import annotations

import math
from collections.abc import Mapping, Sequence, Set
from typing import TYPE_CHECKING, Any, Generic, NamedTuple, Protocol, TypeVar

from broker.controller.event_queue import Steps
from broker.controller.reported_logs import ReportedLogs
from broker.metadata.delta import MetadataDelta
from broker.metadata.dynamic_config import MIN_INSYNC_REPLICAS
from broker.metadata.image import ConfigResource, MetadataImage
from broker.metadata.image_records import VersionedRecord
from broker.metadata.partitions import PartitionRegistration
from broker.metadata.registrations import UNASSIGNED_DIRECTORY
from config.definition import ConfigValue
from protocol.errors import ApiError, ErrorCode
from protocol.ids import Uuid
from raft.records import DataBatch
from raft.voters import VoterSet

if TYPE_CHECKING:
    from broker.security.tokens import TokenSettings

Response_co = TypeVar("Response_co", covariant=True)

# Kafka's limits for one user request.
MAX_RECORDS_PER_USER_OPERATION = 10_000
MAX_PARTITIONS_PER_REQUEST = 10_000
# The most records of one Raft batch; outcomes that need not be atomic are cut into batches of this size.
MAX_RECORDS_PER_BATCH = 10_000

UNCLEAN_LEADER_ELECTION = "unclean.leader.election.enable"


class EffectiveConfig(NamedTuple):
    """A topic setting with its effective value.

    `source` is Kafka's id for where the value comes from:

    - 1: the topic.
    - 2: the broker's dynamic settings.
    - 3: the dynamic default for all brokers.
    - 4: the properties file.
    - 5: the built-in default.
    """

    name: str
    value: str | None
    source: int
    is_sensitive: bool


class ListRules(Protocol):
    """The configuration rules that the APPEND and SUBTRACT operations need, for settings whose values are lists."""

    def is_list(self, resource_type: int, key: str) -> bool: ...

    def default_value(self, resource_type: int, key: str) -> str | None: ...


class ConfigRules(ListRules, Protocol):
    """The controller's rules for configuration keys."""

    def inherited_value(
        self, resource: ConfigResource, key: str, broker: Mapping[str, str], cluster: Mapping[str, str]
    ) -> str | None:
        """Returns the value that a topic or broker inherits if it does not set `key` itself. Returns None if only the
        built-in default applies.
        """
        ...

    def validate(
        self,
        resource: ConfigResource,
        config: Mapping[str, str],
        old_config: Mapping[str, str],
        broker: Mapping[str, str],
        cluster: Mapping[str, str],
    ) -> None:
        """Validates `config`, the complete new configuration of a resource. Raises ApiError if a key, a value or the
        resource's name is invalid.

        `broker` and `cluster` are the dynamic settings that a topic inherits.
        """
        ...

    def topic_value(
        self, key: str, topic: Mapping[str, str], broker: Mapping[str, str], cluster: Mapping[str, str]
    ) -> str:
        """Returns the effective value of a topic setting.

        In order of precedence, the value comes from the topic, the broker's dynamic settings, the cluster's dynamic
        defaults, the properties file, or the built-in default.
        """
        ...

    def topic_values(
        self, topic: Mapping[str, str], broker: Mapping[str, str], cluster: Mapping[str, str]
    ) -> Mapping[str, ConfigValue]:
        """Returns the parsed effective value of every topic setting."""
        ...

    def min_replicas(self, broker: Mapping[str, str], cluster: Mapping[str, str]) -> int:
        """Returns the effective value of barnabas.topic.min.replicas."""
        ...

    def effective_topic_config(
        self, topic: Mapping[str, str], broker: Mapping[str, str], cluster: Mapping[str, str]
    ) -> Sequence[EffectiveConfig]:
        """Returns every topic setting with its effective value and source, sorted by name."""
        ...


class ControllerSettings(NamedTuple):
    node_id: int
    cluster_id: str
    default_replication_factor: int = 1
    num_partitions: int = 1
    delete_topic_enable: bool = True
    voter_ids: tuple[int, ...] = ()
    """The node ids of the controllers in a static quorum. These nodes count as part of the cluster even if they have
    not registered."""
    tokens: TokenSettings | None = None
    """The settings of delegation tokens; None if they are disabled."""
    ignores_letter_case: bool = False
    """Whether this node's file system is case-insensitive."""
    election_wait_s: float = 30.0
    revokes_tokens: bool = False
    """Whether changing or deleting a user's password removes the user's delegation tokens."""
    super_users: Set[str] = frozenset()
    inter_broker_listener: str = "PLAINTEXT"


class ControllerView(NamedTuple):
    image: MetadataImage
    rules: ConfigRules
    settings: ControllerSettings
    full_directories: Mapping[int, Set[Uuid]] = {}
    """The log directories that each broker reported as full in its last heartbeat, by broker id. The metadata log does
    not record which directories are full."""
    silent_brokers: Set[int] = frozenset()
    """The unfenced brokers that may be dead: this controller has had no heartbeat from them, or their connection
    broke.
    """
    reported_logs: ReportedLogs | None = None
    demoted_brokers: Mapping[int, float] = {}
    """The brokers that are or recently were impaired (by a hung disk or a blocked port). Maps each broker id to the
    time when a health report last showed a sign of the fault."""

    def is_full(self, partition: PartitionRegistration, broker_id: int) -> bool:
        """Whether the broker's replica is on a full disk."""
        full = self.full_directories.get(broker_id)
        return full is not None and partition.directory(broker_id) in full

    def rank_as_leader(self, partition: PartitionRegistration, broker_id: int) -> tuple[bool, float]:
        """Returns a sort key for choosing a partition's leader; lower is better.

        Healthy replicas come first. Next are replicas on brokers that were recently impaired (by a hung disk or a
        blocked port). Among these, the broker that has been healthy for longest ranks best. Replicas on full disks come
        last.
        """
        return self.is_full(partition, broker_id), self.demoted_brokers.get(broker_id, -math.inf)

    def avoided_brokers(self) -> set[int]:
        """Returns the brokers that should not lead new partitions."""
        return self.full_brokers() | self.demoted_brokers.keys()

    def full_brokers(self) -> set[int]:
        """Returns the brokers that have no space in any log directory."""
        return {broker for broker, full in self.full_directories.items() if UNASSIGNED_DIRECTORY in full}

    def topic_value(self, topic_name: str, key: str) -> str:
        configs = self.image.configs
        return self.rules.topic_value(
            key, configs.of_topic(topic_name), configs.of_broker(self.settings.node_id), configs.of_cluster()
        )

    def after(self, records: Sequence[VersionedRecord]) -> ControllerView:
        """Returns the view as it will be once the records are appended."""
        delta = MetadataDelta(self.image)
        for record, _ in records:
            delta.replay(record)
        return self._replace(image=delta.apply(self.image.provenance))

    def min_replicas(self) -> int:
        configs = self.image.configs
        return self.rules.min_replicas(configs.of_broker(self.settings.node_id), configs.of_cluster())

    def min_insync_replicas(self, topic_name: str) -> int:
        return int(self.topic_value(topic_name, MIN_INSYNC_REPLICAS))

    def allows_unclean_election(self, topic_name: str) -> bool:
        return self.topic_value(topic_name, UNCLEAN_LEADER_ELECTION).lower() == "true"


class ControllerResult(NamedTuple, Generic[Response_co]):  # noqa: UP046 - mypy would not infer the covariance
    """The records to append, and the response to send once they are committed.

    With `is_atomic`, the records must form one Raft batch. Otherwise they may be split into several.
    """

    records: Sequence[VersionedRecord]
    response: Response_co
    is_atomic: bool = False


class ActiveController(Protocol):
    """The interface that the controller offers to its own components, such as broker sessions and periodic tasks."""

    @property
    def is_active(self) -> bool: ...

    @property
    def view(self) -> ControllerView: ...

    def resign(self) -> None: ...

    def do(self, steps: Steps[None]) -> None:
        """Queues an operation on the controller's event queue. The operation may raise ApiError. It is dropped if the
        controller stops being active.
        """
        ...

    def append(self, outcome: ControllerResult[Any], reason: str) -> Steps[int]:
        """Appends the records of `outcome` to the metadata log, and returns the offset of the last one. Call this only
        from an operation that was queued with `do`. `reason` is for logging."""
        ...


class ResultError(NamedTuple):
    """The error of one topic, partition or resource within a response."""

    code: ErrorCode
    message: str | None

    @classmethod
    def of(cls, error: ApiError) -> ResultError:
        return cls(error.code, error.message if error.message is not None else error.code.message)


NO_ERROR = ResultError(ErrorCode.NONE, None)


def check_record_count(records: Sequence[VersionedRecord]) -> None:
    if len(records) > MAX_RECORDS_PER_USER_OPERATION:
        raise ApiError(
            ErrorCode.POLICY_VIOLATION,
            f"The request needs {len(records)} metadata records; {MAX_RECORDS_PER_USER_OPERATION} are allowed.",
        )


def check_broker_epoch(image: MetadataImage, broker_id: int, broker_epoch: int) -> None:
    broker = image.cluster.brokers.get(broker_id)
    if broker is None:
        raise ApiError(ErrorCode.STALE_BROKER_EPOCH, f"Broker {broker_id} is not registered.")
    if broker.epoch != broker_epoch:
        raise ApiError(
            ErrorCode.STALE_BROKER_EPOCH, f"Broker {broker_id} has epoch {broker.epoch}, not {broker_epoch}."
        )


class MetadataQuorum(Protocol):
    """The interface of the Raft quorum that the controller uses."""

    @property
    def log_end_offset(self) -> int:
        """The offset that the next record will get.

        Records that are scheduled but not yet written are taken into account.
        """
        ...

    @property
    def kraft_version(self) -> int: ...

    @property
    def voters(self) -> VoterSet: ...

    @property
    def following_voters(self) -> Sequence[int]: ...

    def resign(self, epoch: int) -> None: ...

    def schedule_append(self, epoch: int, batch: DataBatch) -> int:
        """Schedules the batch for writing and returns the offset of its last record. Raises NotLeader."""
        ...

    def upgrade_kraft_version(self, epoch: int, kraft_version: int, validate_only: bool) -> None:
        """Upgrades the quorum's kraft.version, or only validates the upgrade. Raises ApiError if a voter does not
        support the new version."""
        ...
