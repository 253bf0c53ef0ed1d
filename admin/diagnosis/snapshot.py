"""The state of a cluster as `barnabas doctor` sees it, serializable as JSON.

Parts that could not be collected are absent, and the reason is in `Snapshot.unknown` or `Broker.unknown`. Times are
milliseconds since 1970 by the collecting machine's clock, unless a field says otherwise.
"""

from __future__ import annotations

from enum import Enum
from typing import Any, Final

import msgspec

from protocol.extensions import node_status
from protocol.extensions.apply_status import ApplyStatus
from protocol.extensions.forecast_status import EXPIRES_SOON_MS, CertificateExpiry, ForecastStatus
from protocol.extensions.group_backlog import Backlog
from protocol.extensions.group_lag import GroupLag
from protocol.extensions.log_recovery import RecoveryStatus
from protocol.extensions.node_health import HealthStatus
from protocol.extensions.node_status import Status
from protocol.extensions.refusals import Refusal
from protocol.extensions.safeguards import Safeguard
from protocol.extensions.saturation_status import SaturationStatus
from protocol.extensions.scrub_status import ScrubStatus
from protocol.extensions.tiering_status import TieredPartition
from protocol.extensions.unowned_partitions import UnownedPartitions

FORMAT: Final = 1
_STATUS_FIELDS: Final[dict[Status[Any], str]] = {
    node_status.SAFEGUARDS: "safeguards",
    node_status.RECOVERY: "recovery",
    node_status.SCRUB: "scrub",
    node_status.FORECAST: "forecast",
    node_status.SATURATION: "saturation",
    node_status.HEALTH: "health",
    node_status.REFUSALS: "refusals",
    node_status.CLUSTER_FILE: "cluster_file",
}
"""Maps each kind of broker status report to the `Broker` field that stores it.

All other statuses are stored in `Broker.statuses`, where a new one belongs too.
"""


class Struct(msgspec.Struct, kw_only=True, omit_defaults=True):
    """The base class of all parts of a snapshot."""


class Outcome(Enum):
    """The result of connecting to an address as a client."""

    ANSWERS = "answers"
    UNKNOWN_NAME = "unknown-name"
    REFUSED = "refused"
    NO_ROUTE = "no-route"
    TIMEOUT = "timeout"
    SILENT = "silent"
    """The address accepts connections, but never responds."""
    WANTS_TLS = "wants-tls"
    NO_TLS = "no-tls"
    TLS_FAILS = "tls-fails"
    """Both sides use TLS, but one rejects the other."""
    WANTS_LOGIN = "wants-login"
    NO_LOGIN = "no-login"
    LOGIN_FAILS = "login-fails"
    CONTROLLER = "controller"
    """The address is a controller's listener, which is not for clients."""
    HTTP = "http"
    NOT_KAFKA = "not-kafka"
    OTHER_CLUSTER = "other-cluster"
    """An advertised address leads to a broker of another cluster."""


class Probe(Struct):
    host: str
    port: int
    outcome: Outcome
    said: str = ""
    """The error text from the peer or the operating system."""
    ips: list[str] = []
    """The IP addresses to which `host` resolves on this machine."""
    certificate_ends_ms: int | None = None
    """When the TLS certificate at this address expires."""
    cluster_id: str | None = None
    certificate_warning_ms: int = EXPIRES_SOON_MS
    """`doctor` warns about the TLS certificate at this address if the certificate expires within this time."""


class AccessOutcome(Enum):
    """The result of an attempt to use a client listener or a schema registry the way an application would."""

    WORKS = "works"
    PASSWORD_REFUSED = "password-refused"
    NO_PASSWORD = "no-password"
    SKIPPED = "skipped"
    UNREACHABLE = "unreachable"
    INVALID_CERTIFICATE = "invalid-certificate"
    NO_RESPONSE = "no-response"
    """A schema registry's port accepts connections, but TLS or HTTP fails."""
    FAILS = "fails"


_FAILURES: Final = (
    AccessOutcome.UNREACHABLE,
    AccessOutcome.INVALID_CERTIFICATE,
    AccessOutcome.NO_RESPONSE,
    AccessOutcome.FAILS,
)


class AccessProbe(Struct):
    host: str
    port: int
    outcome: AccessOutcome
    error: str = ""
    is_conclusive: bool = True
    """Whether a failed probe proves that there is a problem.

    False if the address may be intentionally unreachable from this machine.
    """

    @property
    def has_failed(self) -> bool:
        return self.outcome in _FAILURES

    @property
    def is_problem(self) -> bool:
        return self.has_failed and self.is_conclusive


class Listeners(Struct):
    """The listeners of a broker."""

    name: str
    """The name of the listener that this client uses."""
    bound: str
    """The value of the broker's `listeners` setting."""
    other_advertised: list[str] = []
    """The other entries of `advertised.listeners`."""
    alternatives: list[Probe] = []
    """The addresses in `other_advertised` that work for this client."""


class LogDir(Struct):
    path: str
    error: str = ""
    """Why the log directory is offline; empty if it is online."""
    total_bytes: int = -1
    usable_bytes: int = -1
    is_cordoned: bool = False


class Descriptors(Struct):
    """The file descriptors of a node's process."""

    of: str
    used: int
    limit: int


class UnusableLog(Struct):
    """A partition that clients cannot read or write, because the leader cannot open the partition's log."""

    leader: int
    partition: str


class Uncleanable(Struct):
    """A log that the log cleaner failed to compact."""

    of: str
    partition: str
    why: str


class OpenAccess(Enum):
    WITHOUT_ACL = "without-acl"
    NO_AUTHORIZER = "no-authorizer"
    ANONYMOUS_SUPER_USER = "anonymous-super-user"


class UnknownProblem(Struct):
    """A problem report that this release cannot fully read, because a newer broker sent it.

    The report is about either refused requests or a group's backlog.
    """

    kind: str
    data: str
    """The broker's report of the problem, as JSON."""
    is_backlog: bool = False
    subject: str = ""
    group: str | None = None
    user: str | None = None


class Broker(Struct):
    id: int
    host: str
    port: int
    rack: str | None = None
    inter_broker_host: str | None = None
    is_fenced: bool = False
    probe: Probe | None = None
    listeners: Listeners | None = None
    """The broker's listeners. They are collected only if an advertised address is wrong, and only for the broker that
    responds at the bootstrap address.
    """
    client_listener: AccessProbe | None = None
    registry: AccessProbe | None = None
    open_access: list[OpenAccess] = []
    """The ways in which the broker's settings give everyone access.

    This field, `client_listener` and `registry` are filled only if `barnabas init` set up the cluster.
    """
    supported: dict[str, int] = {}
    """The highest level of each feature that the broker supports."""
    configs: dict[str, str] = {}
    """The broker's values for the settings that `doctor` checks."""
    default_keys: list[str] = []
    """The keys in `configs` that have their default value."""
    log_dirs: list[LogDir] = []
    tiered_with_lag: list[TieredPartition] = []
    """The tiered partitions that the broker leads and that still have segments to upload."""
    tiered_with_read_errors: list[TieredPartition] = []
    safeguards: list[Safeguard] = []
    recovery: RecoveryStatus = RecoveryStatus()
    scrub: ScrubStatus | None = None
    forecast: ForecastStatus = ForecastStatus()
    saturation: SaturationStatus = SaturationStatus()
    health: HealthStatus = HealthStatus()
    refusals: list[Refusal] | None = []
    """The requests and records that the broker has refused. None if the user who runs `doctor` may not see them."""
    cluster_file: ApplyStatus | None = None
    statuses: dict[str, Any] = {}
    """The broker's unparsed status reports, by `Status.key`, except those that have their own field in this class. Use
    `read_status` to parse a report."""
    unknown: dict[str, str] = {}
    """For each part that could not be collected from this broker, the reason."""
    unknown_problems: list[UnknownProblem] = []
    unknown_values: dict[str, str] = {}
    """The values in the broker's reports that this release does not understand. A newer broker may send such values.

    The dict maps each value's location in a report to the value as JSON text.
    """

    @property
    def is_cordoned(self) -> bool:
        return bool(self.log_dirs) and all(each.is_cordoned for each in self.log_dirs)

    def read_status[T](self, status: Status[T]) -> T | None:
        """Returns one of the statuses that the broker reported, such as its disk forecast.

        If the broker did not report the status, the result is normally None. The exception is a status that has its own
        field in this class (`_STATUS_FIELDS`). The result is then that field's default value.
        """
        if status in _STATUS_FIELDS:
            value: T | None = getattr(self, _STATUS_FIELDS[status])
            return value
        stored = self.statuses.get(status.key)
        return None if stored is None else msgspec.convert(stored, status.type, str_keys=True)

    def store_status[T](self, status: Status[T], value: T | None) -> None:
        if status in _STATUS_FIELDS:
            setattr(self, _STATUS_FIELDS[status], value)
        else:
            self.statuses[status.key] = msgspec.to_builtins(value, str_keys=True)


class Partition(Struct, gc=False):
    number: int
    leader: int | None
    replicas: list[int]
    isr: list[int]
    heirs: list[int] = []
    """The eligible leader replicas (ELR). Collected only if the partition has no leader and an empty ISR."""
    size_bytes: int = 0
    """The size of the partition's largest replica, among the replicas that brokers have reported."""
    target_replicas: list[int] = []
    """The replicas that the partition will have after its current reassignment. Empty if the replicas stay the same.

    This is collected only if some partition of the topic has several replicas on one machine.
    """


class Topic(Struct):
    name: str
    partitions: list[Partition]
    min_isr: int | None = None
    """The topic's min.insync.replicas, or None if it was not fetched.

    It is fetched only for internal topics, and for topics whose replicas lag or share a machine.
    """
    is_tiered: bool = False
    """Whether the topic has remote.storage.enable set.

    The setting is fetched only if no broker has tiered storage. `doctor` then reports the topics that have enabled the
    setting anyway.
    """
    durability: dict[str, str] = {}
    """The topic's own settings that affect durability. Collected only if `barnabas init` set up the cluster."""
    expiry: dict[str, str] = {}
    """The cleanup policy that applies, and the topic's own retention limits. Collected only for an internal topic."""
    retention_ms: int | None = None
    """The topic's retention.ms. Collected only for a large topic whose retention alone decides what its disks keep."""
    read_bytes: dict[int, int] = {}
    """What `topic trim --read` would free at least on each broker. Collected like `retention_ms`, if space is short."""


class Voter(Struct):
    id: int
    log_end_offset: int
    last_fetch_ms: int = -1
    """When the node last fetched metadata. This time and `caught_up_ms` come from the active controller's clock."""
    caught_up_ms: int = -1
    is_disk_full: bool = False
    """Whether the disk of the voter's metadata log is full. Only Barnabas reports this."""
    is_certificate_expired: bool = False
    """Whether the certificate of the voter's controller listener has expired. Only Barnabas reports this."""
    is_certificate_expiring: bool = False
    host: str | None = None
    """The host of the voter's controller listener."""


class Quorum(Struct):
    leader: int
    voters: list[Voter]
    observers: list[Voter] = []


class Clock(Struct):
    """How far another machine's clock is ahead of this machine's clock. The value is negative if it is behind."""

    of: str
    ahead_ms: int
    precision_ms: int = 0
    """The maximum measurement error."""
    is_least: bool = False
    """Whether `ahead_ms` is only a lower bound, derived from record timestamps."""


class OpenTransaction(Struct):
    """A transaction that holds back a partition's last stable offset. Includes what the transaction coordinator reports
    about the transaction."""

    topic: str
    partition: int
    producer_id: int
    start_offset: int
    last_write_ms: int
    transactional_id: str | None = None
    """The producer's transactional id. None if no coordinator knows the producer."""
    state: str = ""
    started_ms: int = -1
    timeout_ms: int = -1
    is_part: bool = False
    """Whether the coordinator lists this partition as part of the transaction.

    Only then will the coordinator write the commit or abort marker to this partition.
    """
    is_confirmed: bool = False
    """Whether the transaction was still open when its partition was checked a second time.

    `doctor` first asks each partition for its open transactions, and then looks them up at their coordinators. A
    transaction may end between these two steps. So each partition is checked again afterwards.
    """


class Group(Struct):
    """A group that has rebalanced recently or is rebalancing."""

    id: str
    generations: int = 0
    """The number of the group's recent rebalances. The field `minutes` says over how many minutes they were counted."""
    minutes: float = 0.0
    quiet_s: float = 0.0
    """The time since the group's last rebalance ended."""
    rebalancing_s: float | None = None
    """The time since the group's last rebalance began, if the coordinator reports it."""
    states: list[str] = []
    """The group's states in several consecutive polls. The field `seconds` says how long the polling took."""
    seconds: float = 0.0
    why: str = ""
    """The reason for the last rebalance, if the coordinator reports it."""
    not_ready: str = ""
    """Why a streams group is not ready. Set only if the group was still in the NotReady state at the last poll."""


class FailedTask(Struct):
    """A failed task of Kafka Connect, whose worker is a member of `group`."""

    group: str
    connector: str
    task: int
    exception: str = ""
    """The exception's class. Its message is never stored, because it can contain passwords."""


class UnreadDeadLetters(Struct):
    """A dead letter topic that no running group reads."""

    topic: str
    records: int
    """The records that it has received within a day, including transaction markers and aborted records."""
    is_partial: bool = False
    """Whether some records may not have been counted."""
    may_hide_groups: bool = False
    """Whether the login may lack the permission to see a group that reads it."""


class Snapshot(Struct):
    taken_ms: int
    format: int = FORMAT
    cluster_id: str | None = None
    security_protocol: str = "PLAINTEXT"
    bootstrap: list[Probe] = []
    is_bootstrap_generated: bool = False
    """Whether the bootstrap addresses come from `barnabas init` or `barnabas join`."""
    brokers: list[Broker] = []
    topics: list[Topic] = []
    protected_topics: list[str] = []
    """Collected only if a remedy could delete records: for a large topic, or an active safeguard."""
    finalized: dict[str, int] = {}
    quorum: Quorum | None = None
    controllers: list[int] = []
    """The registered controllers. Only Barnabas reports them."""
    no_quorum: str = ""
    """The error message of DescribeQuorum, if the request failed because the quorum has no leader."""
    clocks: list[Clock] = []
    descriptors: list[Descriptors] = []
    unusable_logs: list[UnusableLog] = []
    uncleanable: list[Uncleanable] = []
    transactions: list[OpenTransaction] = []
    groups: list[Group] = []
    lags: list[GroupLag] = []
    backlogs: list[Backlog] = []
    unowned: list[UnownedPartitions] = []
    own_certificates: list[CertificateExpiry] = []
    """The expiry dates of the certificates used by the client that collected the snapshot."""
    connect_groups: list[str] = []
    """The groups of Kafka Connect that have workers."""
    failed_tasks: list[FailedTask] = []
    connect_unchecked: str = ""
    """Why tasks may be missing from `failed_tasks`, if the cause is a lasting one, such as a missing permission."""
    has_share_groups: bool = False
    dead_letter_problems: dict[str, str] = {}
    """For each share group that loses dead letters, the reason."""
    dead_letter_topics: dict[str, str] = {}
    """The dead letter topic of each share group that has one."""
    unread_dead_letters: list[UnreadDeadLetters] = []
    unknown: dict[str, str] = {}
    """For each part of the snapshot that could not be collected, the reason."""

    @property
    def gaps(self) -> set[str]:
        """The names of the snapshot's parts that could not be collected, including the parts for individual brokers."""
        return {*self.unknown, *(f"{part} of broker {each.id}" for each in self.brokers for part in each.unknown)}
