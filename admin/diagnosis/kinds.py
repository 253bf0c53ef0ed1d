"""The kinds of findings.

Each is declared once, and `make docs` writes docs/reference/findings.md from these declarations.

An alert from `doctor --watch` lists findings in the order in which their kinds are declared here. So declare a cause
before its symptoms. Kinds without a headline come last, wherever they are declared.
"""

from __future__ import annotations

from enum import Enum, auto
from typing import Final

from admin.diagnosis.snapshot import Outcome
from protocol.extensions.safeguards import ROUTINE_REASONS, Reason


class Area(Enum):
    """The section of the findings reference in which a kind is listed."""

    ADDRESSES = "Addresses"
    CONNECTIONS = "Connections"
    NODES = "Nodes"
    CONTROLLERS = "Controllers"
    DISKS = "Disks"
    PARTITIONS = "Partitions"
    SETTINGS = "Settings"
    APPLICATIONS = "Applications"
    REFUSALS = "Refusals"
    BACKUP = "Backup"
    TIERED_STORAGE = "Tiered storage"
    CHECKS = "Checks"
    SAFEGUARDS = "Safeguards"


class Urgency(Enum):
    """The severity of a kind of finding, and whether `doctor --watch` sends an alert for it.

    `NOTE` is the only urgency that never causes an alert.
    """

    CRITICAL = "critical"
    WARNING = "warning"
    VARIES = "varies"
    SENT_NOTE = "note, sent"
    """A finding of severity "note" for which `doctor --watch` sends an alert.

    The severity "warning" would cause an alert too. But it would also change the exit code of `doctor`, on which
    scripts rely.
    """
    NOTE_SENT_AFTER_INIT = "note, sent after `init`"
    """A finding of severity "note" that causes a `doctor --watch` alert only in a cluster set up by `barnabas init`.

    Such a note causes an alert if its `Finding.topic` is set. The checks leave that field unset if `init` did not set
    up the cluster.
    """
    NOTE = "note"


class Impact(Enum):
    NODE_UNUSABLE = auto()
    """A node is unusable.

    If the finding is critical, applications cannot write to the partitions that the node leads.
    """
    NODE_DEGRADED = auto()
    APPLICATION = auto()
    """Some application does not work."""
    RISK = auto()
    """A risk that applications do not notice yet."""
    UNKNOWN = auto()


class Kind(str):
    """A kind of finding: a stable name for programs, with descriptive attributes.

    It is not an enum, because newer nodes can report kinds that this release does not know.
    """

    area: Area
    urgency: Urgency
    meaning: str
    """The kind's description in the findings reference, in Markdown with links relative to docs/reference/."""
    impact: Impact
    headline: str
    """A short phrase for the problem's cause, used in the title of a `doctor --watch` alert.

    It never includes names that applications choose, such as topic names or group ids. It may contain the placeholder
    `{host}`, which is filled in from `Finding.subject`. The subject must then be `NODE_ID`, `NODE_ID:ANYTHING` or
    `HOST:PORT`.
    """
    alerts: tuple[str, ...]
    """The Prometheus alerts for the same problem."""
    why_no_alert: str
    rank: int
    """The sort key for findings of this kind in a `doctor --watch` alert."""

    @property
    def is_of_node(self) -> bool:
        return self.impact in (Impact.NODE_UNUSABLE, Impact.NODE_DEGRADED)


KINDS: Final[dict[str, Kind]] = {}
_LAST_RANK: Final = 1_000_000


def find_kind(name: str, like: Kind) -> Kind:
    """Returns the kind of finding for a name that a node has reported.

    If this release does not know the name, the result is a new kind with the attributes of `like`.
    """
    if name in KINDS:
        return KINDS[name]
    kind = Kind(name)
    vars(kind).update(vars(like))
    return kind


def _declare(
    name: str,
    area: Area,
    urgency: Urgency,
    meaning: str,
    *,
    impact: Impact = Impact.UNKNOWN,
    headline: str = "",
    alerts: str = "",
    why_no_alert: str = "",
) -> Kind:
    assert name not in KINDS, name
    kind = Kind(name)
    kind.area, kind.urgency, kind.meaning, kind.impact, kind.headline = area, urgency, meaning, impact, headline
    kind.alerts, kind.why_no_alert = tuple(alerts.split()), why_no_alert
    kind.rank = len(KINDS) if headline else _LAST_RANK
    KINDS[name] = kind
    return kind


OUTCOME_TEXTS: Final = {
    Outcome.UNKNOWN_NAME: "the host name does not resolve on this machine",
    Outcome.REFUSED: "nothing is listening on that port",
    Outcome.NO_ROUTE: "there is no route to it from this machine",
    Outcome.TIMEOUT: "the connection timed out, so the host is down or a firewall blocks the port",
    Outcome.SILENT: "it accepts connections but never responds",
    Outcome.WANTS_TLS: "it requires TLS, but this client does not use it",
    Outcome.NO_TLS: "it does not use TLS, but this client does",
    Outcome.TLS_FAILS: "the TLS handshake failed",
    Outcome.WANTS_LOGIN: "it requires SASL, but this client has no credentials",
    Outcome.NO_LOGIN: "it does not use SASL, but this client does",
    Outcome.LOGIN_FAILS: "it rejects the credentials",
    Outcome.CONTROLLER: "it is a controller listener, which is not for clients",
    Outcome.HTTP: "it is an HTTP server, not a Kafka listener",
    Outcome.NOT_KAFKA: "the program on that port is not a Kafka broker",
    Outcome.OTHER_CLUSTER: "the broker on that port belongs to another cluster",
}


def _declare_bootstrap(outcome: Outcome, impact: Impact, headline: str) -> Kind:
    name, meaning = f"bootstrap-{outcome.value}", OUTCOME_TEXTS[outcome]
    return _declare(name, Area.ADDRESSES, Urgency.VARIES, meaning, impact=impact, headline=headline)


def _declare_safeguard(reason: Reason) -> Kind:
    """Declares the kind of finding for a safeguard. A broker activates a safeguard to protect against data loss.

    The causes are described in docs/fix/safeguards.md. The severities and remedies are in `findings/safeguards.py`.
    """
    is_of_backup = reason in (Reason.BACKUP_EXPIRY_STOPPED, Reason.BACKUP_STORE_REPLACED)
    impact, headline = (Impact.RISK, "the backup is at risk") if is_of_backup else (Impact.UNKNOWN, "")
    if reason is Reason.REPLICAS_DIFFER:
        impact, headline = Impact.RISK, "replicas have different records"
    return _declare(
        reason.value,
        Area.SAFEGUARDS,
        Urgency.VARIES,
        "",
        impact=impact,
        headline=headline,
        alerts="" if reason in ROUTINE_REASONS else "DataSafeguardActive",
        why_no_alert="It occurs when nothing is wrong, and ends by itself." if reason in ROUTINE_REASONS else "",
    )


# Faults of a node.

DISK_HANGS: Final = _declare(
    "disk-hangs",
    Area.DISKS,
    Urgency.CRITICAL,
    "A write or sync [does not complete](../internals/failover.md).",
    impact=Impact.NODE_UNUSABLE,
    headline="the disk of {host} hangs",
    alerts="DiskHangs BrokerImpaired",
)
LOG_DIR_OFFLINE: Final = _declare(
    "log-dir-offline",
    Area.DISKS,
    Urgency.CRITICAL,
    "A broker has taken a log directory offline.",
    impact=Impact.NODE_DEGRADED,
    headline="a disk of {host} has failed",
    alerts="OfflineLogDirectoryCount",
)
BROKER_FENCED: Final = _declare(
    "broker-fenced",
    Area.NODES,
    Urgency.WARNING,
    "A registered broker is down, starting, or cannot reach the controller.",
    impact=Impact.NODE_UNUSABLE,
    headline="{host} is down",
    alerts="ScrapeProblem BrokerNotRunning",
)
BOOTSTRAP_REFUSED: Final = _declare_bootstrap(Outcome.REFUSED, Impact.NODE_UNUSABLE, "{host} is down")
BOOTSTRAP_SILENT: Final = _declare_bootstrap(Outcome.SILENT, Impact.NODE_UNUSABLE, "{host} does not respond")
BOOTSTRAP_TIMEOUT: Final = _declare_bootstrap(Outcome.TIMEOUT, Impact.NODE_UNUSABLE, "{host} does not respond")
LISTENER_UNREACHABLE: Final = _declare(
    "listener-unreachable",
    Area.CONNECTIONS,
    Urgency.VARIES,
    "A port of a node [is closed](../internals/failover.md). The alerts need several nodes.",
    impact=Impact.NODE_UNUSABLE,
    headline="a port of {host} is closed",
    alerts="ListenerUnreachable BrokerImpaired",
)
LISTENER_CERTIFICATE_INVALID: Final = _declare(
    "listener-certificate-invalid",
    Area.CONNECTIONS,
    Urgency.CRITICAL,
    "The certificate of a client listener has the wrong name, has expired, or is not from a CA in the node's trust "
    "stores.",
    impact=Impact.NODE_UNUSABLE,
    headline="the certificate of {host} is invalid",
    alerts="ListenerCertificateInvalid CertificateExpiresSoon",
)
LISTENER_LOGIN_FAILS: Final = _declare(
    "listener-login-fails",
    Area.CONNECTIONS,
    Urgency.CRITICAL,
    "A client listener accepts connections, but logins are interrupted or hang.",
    impact=Impact.NODE_UNUSABLE,
    headline="logins at {host} fail",
    why_no_alert="Only a client sees it.",
)
ADVERTISED_TWICE: Final = _declare(
    "advertised-twice",
    Area.CONNECTIONS,
    Urgency.CRITICAL,
    "Several brokers advertise one address.",
    impact=Impact.APPLICATION,
    headline="brokers have the same address",
)
ADVERTISED_LOCALHOST: Final = _declare(
    "advertised-localhost",
    Area.CONNECTIONS,
    Urgency.CRITICAL,
    "A broker tells its clients to connect to localhost, which fails on every other machine.",
    impact=Impact.NODE_UNUSABLE,
    headline="{host} cannot be reached",
)
ADVERTISED: Final = {
    outcome: _declare(
        f"advertised-{outcome.value}",
        Area.ADDRESSES,
        Urgency.CRITICAL,
        meaning,
        impact=Impact.NODE_UNUSABLE,
        headline="{host} cannot be reached",
    )
    for outcome, meaning in OUTCOME_TEXTS.items()
}
DISK_SLOW: Final = _declare(
    "disk-slow",
    Area.DISKS,
    Urgency.WARNING,
    "Syncs take long, or there are more than the disk can do, and synced writes wait for them.",
    impact=Impact.NODE_DEGRADED,
    headline="the disk of {host} is slow",
    alerts="DiskSlow",
)
DISK_NEARLY_FULL: Final = _declare(
    "disk-nearly-full",
    Area.DISKS,
    Urgency.VARIES,
    "A disk is nearly or [entirely full](../run/operate.md#a-full-disk).",
    impact=Impact.NODE_DEGRADED,
    headline="the disk of {host} is running out of space",
    alerts="KafkaRunningOutOfSpace",
)
LOG_UNUSABLE: Final = _declare(
    "log-unusable",
    Area.DISKS,
    Urgency.CRITICAL,
    "A broker cannot open a partition's log.",
    impact=Impact.NODE_DEGRADED,
    headline="{host} cannot open a log",
)
NODE_CRASHES: Final = _declare(
    "node-crashes",
    Area.NODES,
    Urgency.SENT_NOTE,
    "A broker has crashed three times within an hour.",
    impact=Impact.NODE_DEGRADED,
    headline="{host} keeps crashing",
    alerts="NodeKeepsCrashing",
)

# Faults of the cluster.

CERTIFICATE_EXPIRED: Final = _declare(
    "certificate-expired",
    Area.CONNECTIONS,
    Urgency.CRITICAL,
    "The certificate of a node, its CA or the caller has expired.",
    impact=Impact.APPLICATION,
    headline="a certificate has expired",
    alerts="CertificateExpiresSoon",
)
BOOTSTRAP: Final = {
    outcome: KINDS.get(f"bootstrap-{outcome.value}")
    or _declare_bootstrap(outcome, Impact.UNKNOWN, "the watcher cannot connect to {host}")
    for outcome in OUTCOME_TEXTS
}
QUORUM_WITHOUT_LEADER: Final = _declare(
    "quorum-without-leader",
    Area.CONTROLLERS,
    Urgency.CRITICAL,
    "The controllers have no leader, or it cannot be reached.",
    headline="the controllers have no leader",
    alerts="AbnormalControllerState",
)
NO_METADATA: Final = _declare(
    "no-metadata",
    Area.CONTROLLERS,
    Urgency.CRITICAL,
    "The cluster does not list its brokers.",
    headline="the cluster does not respond",
)
REGISTRY_FAILING: Final = _declare(
    "registry-failing",
    Area.CONNECTIONS,
    Urgency.WARNING,
    "A node's schema registry is unreachable, or cannot start, log in, read its topic or elect a leader. The alert "
    "does not cover an unreachable one.",
    impact=Impact.APPLICATION,
    headline="the schema registry of {host} is failing",
    alerts="SchemaRegistryFailing",
)
GATEWAY_SERVICE_MISSING: Final = _declare(
    "gateway-service-missing",
    Area.NODES,
    Urgency.WARNING,
    "A node's console, schema registry or REST proxy is not running.",
    impact=Impact.APPLICATION,
    headline="an HTTP service is not running",
)

# Problems of applications.

LOGIN_REFUSED: Final = _declare(
    "login-refused",
    Area.REFUSALS,
    Urgency.SENT_NOTE,
    "An application [keeps failing](../fix/refusals.md) to log in. A warning if its user was deleted.",
    impact=Impact.APPLICATION,
    headline="an application cannot log in",
    alerts="RefusedOrDropped",
)
ACCESS_DENIED: Final = _declare(
    "access-denied",
    Area.REFUSALS,
    Urgency.SENT_NOTE,
    "An application keeps lacking a permission.",
    impact=Impact.APPLICATION,
    headline="an application lacks a permission",
    alerts="RefusedOrDropped",
)
RECORDS_TOO_LARGE: Final = _declare(
    "records-too-large",
    Area.REFUSALS,
    Urgency.SENT_NOTE,
    "A producer's records are too large for their topic.",
    impact=Impact.APPLICATION,
    headline="a producer's records are too large",
    alerts="RefusedOrDropped",
)
REQUESTS_INVALID: Final = _declare(
    "requests-invalid",
    Area.REFUSALS,
    Urgency.SENT_NOTE,
    "A client's records or settings are not accepted.",
    impact=Impact.APPLICATION,
    headline="an application's requests are refused",
    alerts="RefusedOrDropped",
)
MEMBER_REJECTED: Final = _declare(
    "member-rejected",
    Area.REFUSALS,
    Urgency.SENT_NOTE,
    "A group keeps rejecting a member because of its settings.",
    impact=Impact.APPLICATION,
    headline="a consumer cannot join its group",
    alerts="RefusedOrDropped",
)
TRANSACTIONS_TIME_OUT: Final = _declare(
    "transactions-time-out",
    Area.REFUSALS,
    Urgency.SENT_NOTE,
    "A producer loses transactions to its timeout.",
    impact=Impact.APPLICATION,
    headline="a producer's transactions time out",
    alerts="RefusedOrDropped",
)
JOBS_DROPPED: Final = _declare(
    "jobs-dropped",
    Area.REFUSALS,
    Urgency.SENT_NOTE,
    "A queue has dropped jobs that failed in every delivery.",
    impact=Impact.APPLICATION,
    headline="a queue drops jobs",
    alerts="RefusedOrDropped",
)
JOBS_FAILING: Final = _declare(
    "jobs-failing",
    Area.REFUSALS,
    Urgency.SENT_NOTE,
    "Several jobs of a queue have failed in a row.",
    impact=Impact.APPLICATION,
    headline="the jobs of a queue fail",
    alerts="RefusedOrDropped",
)
TRANSACTION_HANGS: Final = _declare(
    "transaction-hangs",
    Area.APPLICATIONS,
    Urgency.CRITICAL,
    "A transaction is open, and its coordinator will never complete it.",
    impact=Impact.APPLICATION,
    headline="a transaction blocks consumers",
)
TRANSACTION_OVERDUE: Final = _declare(
    "transaction-overdue",
    Area.APPLICATIONS,
    Urgency.CRITICAL,
    "A transaction has exceeded its timeout.",
    impact=Impact.APPLICATION,
    headline="a transaction blocks consumers",
)
DEAD_LETTER_TOPIC_UNUSABLE: Final = _declare(
    "dead-letter-topic-unusable",
    Area.APPLICATIONS,
    Urgency.WARNING,
    "A queue loses dead letters.",
    impact=Impact.APPLICATION,
    headline="a queue loses dead letters",
)
CONNECT_TASK_FAILED: Final = _declare(
    "connect-task-failed",
    Area.APPLICATIONS,
    Urgency.SENT_NOTE,
    "A [task of Kafka Connect](../develop/client-frameworks.md#failed-tasks) has failed, and needs a restart.",
    impact=Impact.APPLICATION,
    headline="a connector's task has failed",
    why_no_alert="Nodes do not read Connect's topics. Its workers have a metric for failed tasks.",
)
DEAD_LETTERS_UNREAD: Final = _declare(
    "dead-letters-unread",
    Area.APPLICATIONS,
    Urgency.SENT_NOTE,
    "A [dead letter topic](../fix/lag.md#dead-letters-that-nobody-reads) has received records within a day, and no "
    "running group reads it.",
    impact=Impact.APPLICATION,
    headline="nobody reads an application's dead letters",
    alerts="DeadLettersUnread",
)
GROUP_BLOCKED: Final = _declare(
    "group-blocked",
    Area.APPLICATIONS,
    Urgency.SENT_NOTE,
    "A group's next records are behind an open transaction.",
    impact=Impact.APPLICATION,
    headline="a transaction blocks consumers",
    alerts="RecordsWaitTooLong",
)
GROUP_NOT_READY: Final = _declare(
    "group-not-ready",
    Area.APPLICATIONS,
    Urgency.WARNING,
    "A streams group is not ready, so none of its tasks run.",
    impact=Impact.APPLICATION,
    headline="a streams application is not running",
)
GROUP_STOPPED: Final = _declare(
    "group-stopped",
    Area.APPLICATIONS,
    Urgency.SENT_NOTE,
    "A group has no members, and its records wait too long.",
    impact=Impact.APPLICATION,
    headline="a consumer has stopped",
    alerts="RecordsWaitTooLong",
)
GROUP_STUCK: Final = _declare(
    "group-stuck",
    Area.APPLICATIONS,
    Urgency.SENT_NOTE,
    "A group has members, and its offset [does not move](../fix/lag.md).",
    impact=Impact.APPLICATION,
    headline="a consumer is stuck",
    alerts="ConsumerGroupStuck",
)
GROUP_WITHOUT_COMMIT: Final = _declare(
    "group-without-commit",
    Area.APPLICATIONS,
    Urgency.SENT_NOTE,
    "A group has never committed in a partition that gets records.",
    impact=Impact.APPLICATION,
    headline="a consumer commits nothing",
    alerts="RecordsWaitTooLong",
)
GROUP_TOO_SLOW: Final = _declare(
    "group-too-slow",
    Area.APPLICATIONS,
    Urgency.SENT_NOTE,
    "A group's offset moves, but it does not catch up.",
    impact=Impact.APPLICATION,
    headline="a consumer is too slow",
    alerts="RecordsWaitTooLong",
)
QUEUE_STOPPED: Final = _declare(
    "queue-stopped",
    Area.APPLICATIONS,
    Urgency.SENT_NOTE,
    "A queue makes no progress.",
    impact=Impact.APPLICATION,
    headline="a queue has stopped",
    alerts="RecordsWaitTooLong",
)
QUEUE_TOO_SLOW: Final = _declare(
    "queue-too-slow",
    Area.APPLICATIONS,
    Urgency.SENT_NOTE,
    "A queue's workers do not catch up.",
    impact=Impact.APPLICATION,
    headline="a queue is too slow",
    alerts="RecordsWaitTooLong",
)
RECORDS_EXPIRED: Final = _declare(
    "records-expired",
    Area.REFUSALS,
    Urgency.SENT_NOTE,
    "Records [were deleted](../fix/lag.md#losses) before a group had committed them, so it may not have read them.",
    impact=Impact.APPLICATION,
    headline="records were deleted before a consumer had committed them",
    alerts="RefusedOrDropped",
)
OFFSETS_EXPIRED: Final = _declare(
    "offsets-expired",
    Area.REFUSALS,
    Urgency.SENT_NOTE,
    "The offsets of a stopped group [have expired](../fix/lag.md#losses) while its records wait.",
    impact=Impact.APPLICATION,
    headline="a stopped consumer has lost its position",
    alerts="RefusedOrDropped",
)
GROUP_NEAR_RETENTION: Final = _declare(
    "group-near-retention",
    Area.APPLICATIONS,
    Urgency.SENT_NOTE,
    "An active group's unread records have used 80 % of their [retention](../fix/lag.md#retention).",
    impact=Impact.APPLICATION,
    headline="unread records will soon be deleted",
    alerts="UnreadRecordsNearRetention",
)
GROUP_REBALANCES: Final = _declare(
    "group-rebalances",
    Area.APPLICATIONS,
    Urgency.VARIES,
    "A group keeps rebalancing.",
    headline="consumers keep rebalancing",
)

# Risks.

UNDER_REPLICATED: Final = _declare(
    "under-replicated",
    Area.PARTITIONS,
    Urgency.WARNING,
    "A broker's replicas are offline or out of sync.",
    impact=Impact.RISK,
    headline="replicas on {host} are behind",
    alerts="UnderReplicatedPartitions",
)
VOTER_SILENT: Final = _declare(
    "voter-silent",
    Area.CONTROLLERS,
    Urgency.WARNING,
    "A controller no longer fetches metadata.",
    impact=Impact.RISK,
    headline="the controller on {host} is behind",
)
VOTER_LAGS: Final = _declare(
    "voter-lags",
    Area.CONTROLLERS,
    Urgency.WARNING,
    "A controller's metadata is behind.",
    impact=Impact.RISK,
    headline="the controller on {host} is behind",
)
VOTER_LOST_DISK: Final = _declare(
    "voter-lost-disk",
    Area.CONTROLLERS,
    Urgency.WARNING,
    "A controller's vote still belongs to its lost disk.",
    impact=Impact.RISK,
    headline="the controller on {host} is behind",
)
BACKUP_BEHIND: Final = _declare(
    "backup-behind",
    Area.BACKUP,
    Urgency.WARNING,
    "The [backup](../run/backup.md#monitoring) is more than a minute behind.",
    impact=Impact.RISK,
    headline="the backup is at risk",
    alerts="BackupTooOld",
)
BACKUP_FAILING: Final = _declare(
    "backup-failing",
    Area.BACKUP,
    Urgency.VARIES,
    "The store cannot be written or checked.",
    impact=Impact.RISK,
    headline="the backup is at risk",
    alerts="BackupTooOld",
)
BACKUP_INCOMPLETE: Final = _declare(
    "backup-incomplete",
    Area.BACKUP,
    Urgency.VARIES,
    "Some partitions have no leader, or the chosen side of different replicas is not uploaded yet.",
    impact=Impact.RISK,
    headline="the backup is at risk",
    alerts="BackupTooOld",
)
BACKUP_DAMAGED: Final = _declare(
    "backup-damaged",
    Area.BACKUP,
    Urgency.CRITICAL,
    "The newest point cannot be restored whole.",
    impact=Impact.RISK,
    headline="the backup is at risk",
    alerts="BackupDamaged",
)
BACKUP_FENCED: Final = _declare(
    "backup-fenced",
    Area.BACKUP,
    Urgency.CRITICAL,
    "Another cluster may own the backup's URL.",
    impact=Impact.RISK,
    headline="the backup is at risk",
    alerts="BackupRefused",
)
BACKUP_UNSUPPORTED: Final = _declare(
    "backup-unsupported",
    Area.BACKUP,
    Urgency.VARIES,
    "A broker is Apache Kafka, or the store ignores conditional writes.",
    impact=Impact.RISK,
    headline="the backup is at risk",
    alerts="BackupRefused",
)
BACKUP_NOT_PROVEN: Final = _declare(
    "backup-not-proven",
    Area.BACKUP,
    Urgency.WARNING,
    "No recent check has found the backup restorable.",
    impact=Impact.RISK,
    headline="the backup is at risk",
    alerts="BackupNotProven",
)
BACKUP_URLS_DIFFER: Final = _declare(
    "backup-urls-differ",
    Area.BACKUP,
    Urgency.WARNING,
    "The nodes have different backups.",
    impact=Impact.RISK,
    headline="the backup is at risk",
)
BACKUP_ON_DATA_DISK: Final = _declare(
    "backup-on-data-disk",
    Area.BACKUP,
    Urgency.NOTE,
    "The backup is on the same disk as the data.",
    impact=Impact.RISK,
    headline="the backup is at risk",
    alerts="BackupOnDataDisk",
)
SAFEGUARDS: Final = {reason: _declare_safeguard(reason) for reason in Reason}
DISK_FILLING: Final = _declare(
    "disk-filling",
    Area.DISKS,
    Urgency.SENT_NOTE,
    "At the rate of the last day, the disk will be full within three days, and retention will not prevent that. A "
    "node says nothing in the first day after its start.",
    impact=Impact.RISK,
    headline="the disk of {host} is filling up",
    alerts="DiskFillingUp",
)
CERTIFICATE_EXPIRES: Final = _declare(
    "certificate-expires",
    Area.CONNECTIONS,
    Urgency.WARNING,
    "The certificate of a node, its CA or the caller expires within 30 days. Except for a CA, it must also be in "
    "the last fifth of its lifetime, so that certbot renews it first. The alert does not cover the caller's.",
    impact=Impact.RISK,
    headline="a certificate expires soon",
    alerts="CertificateExpiresSoon",
)
QUORUM_NEEDS_MACHINE: Final = _declare(
    "quorum-needs-machine",
    Area.CONTROLLERS,
    Urgency.VARIES,
    "The quorum has no majority without [one machine](../internals/failover.md#nodes-that-share-a-machine).",
    impact=Impact.RISK,
    headline="the loss of one machine would stop the cluster",
    why_no_alert="the metrics do not say which nodes share a machine",
)
REPLICAS_SHARE_MACHINE: Final = _declare(
    "replicas-share-machine",
    Area.PARTITIONS,
    Urgency.VARIES,
    "Partitions have so many replicas on [one machine](../internals/failover.md#nodes-that-share-a-machine) that "
    "they stop without it.",
    impact=Impact.RISK,
    headline="the loss of one machine would stop partitions",
    why_no_alert="the metrics do not say which nodes share a machine",
)
TOPIC_REPLICAS: Final = _declare(
    "topic-replicas",
    Area.SETTINGS,
    Urgency.NOTE_SENT_AFTER_INIT,
    "A topic has fewer replicas than the cluster's default.",
    impact=Impact.RISK,
    headline="a topic could lose records",
)
TOPIC_DURABILITY: Final = _declare(
    "topic-durability",
    Area.SETTINGS,
    Urgency.NOTE_SENT_AFTER_INIT,
    "A topic's settings are [weaker](../run/watch.md#weak-topics) than the cluster's.",
    impact=Impact.RISK,
    headline="a topic could lose records",
    why_no_alert="It depends on the defaults in the files of all nodes.",
)
CHECK_FAILED: Final = _declare(
    "check-failed",
    Area.CHECKS,
    Urgency.CRITICAL,
    "The watcher could not check the cluster at all.",
    headline="the cluster cannot be checked",
)

# Kinds without a headline.

LISTENER_NEVER_REACHED: Final = _declare(
    "listener-never-reached",
    Area.CONNECTIONS,
    Urgency.NOTE,
    "Other nodes have never reached a port of a node.",
    why_no_alert="It is often intended.",
)
COPY_UNFINISHED: Final = _declare(
    "copy-unfinished",
    Area.PARTITIONS,
    Urgency.NOTE,
    "A [copied topic](../start/migrate-topics.md) is still read-only.",
    why_no_alert="It is intended.",
)
BROKER_CORDONED: Final = _declare(
    "broker-cordoned", Area.NODES, Urgency.NOTE, "A broker is cordoned and has no replicas, as after a decommission."
)
CLUSTER_UNBALANCED: Final = _declare(
    "cluster-unbalanced", Area.NODES, Urgency.NOTE, "[Rebalancing](../run/rebalancing.md) would even out the brokers."
)
BROKERS_OF_TWO_RELEASES: Final = _declare(
    "brokers-of-two-releases", Area.NODES, Urgency.WARNING, "Only some brokers are [upgraded](../run/upgrade.md)."
)
UPGRADE_NOT_FINALIZED: Final = _declare(
    "upgrade-not-finalized", Area.NODES, Urgency.WARNING, "All brokers are upgraded, but `cluster upgrade` has not run."
)
CLOCKS_DIFFER: Final = _declare(
    "clocks-differ", Area.NODES, Urgency.WARNING, "A node's clock differs from that of the caller's machine."
)
DESCRIPTORS_NEARLY_USED: Final = _declare(
    "descriptors-nearly-used",
    Area.NODES,
    Urgency.WARNING,
    "A node is near its limit of open files and connections.",
    alerts="OpenFilesNearLimit",
)
CPU_SATURATED: Final = _declare(
    "cpu-saturated",
    Area.NODES,
    Urgency.NOTE,
    "A node has been short of CPU time for minutes.",
    alerts="BrokerSaturated",
)
MEMORY_SATURATED: Final = _declare(
    "memory-saturated",
    Area.NODES,
    Urgency.NOTE,
    "A node uses most of the memory of its machine or container.",
    alerts="BrokerSaturated",
)
REQUEST_MEMORY_SATURATED: Final = _declare(
    "request-memory-saturated",
    Area.NODES,
    Urgency.NOTE,
    "Large requests arrive faster than a node can write them.",
    alerts="BrokerSaturated",
)
CONTROLLER_WITHOUT_VOTE: Final = _declare(
    "controller-without-vote", Area.CONTROLLERS, Urgency.VARIES, "A controller is running, but is not a voter."
)
LOG_NOT_COMPACTED: Final = _declare(
    "log-not-compacted", Area.DISKS, Urgency.WARNING, "A broker cannot compact a log.", alerts="UncleanablePartitions"
)
REPAIR_RUNNING: Final = _declare(
    "repair-running", Area.DISKS, Urgency.WARNING, "A broker is [repairing](../fix/repair.md) holes in its logs."
)
SEGMENTS_REPAIRED: Final = _declare(
    "segments-repaired", Area.DISKS, Urgency.NOTE, "A broker has repaired segments in the last day."
)
SCRUB_OVERDUE: Final = _declare(
    "scrub-overdue", Area.DISKS, Urgency.WARNING, "The scrubber needs more than twice its interval for a pass."
)
PARTITION_OFFLINE: Final = _declare(
    "partition-offline", Area.PARTITIONS, Urgency.CRITICAL, "A partition has no leader.", alerts="OfflinePartitions"
)
UNDER_MIN_ISR: Final = _declare(
    "under-min-isr",
    Area.PARTITIONS,
    Urgency.CRITICAL,
    "Too few replicas are in sync for writes with `acks=all`.",
    alerts="UnderMinIsrPartitionCount",
)
RECORDS_MAY_BE_LOST: Final = _declare(
    "records-may-be-lost",
    Area.PARTITIONS,
    Urgency.NOTE,
    "A broker has recovered from a power failure or an unclean election.",
)
INTERNAL_TOPIC_IMPOSSIBLE: Final = _declare(
    "internal-topic-impossible",
    Area.PARTITIONS,
    Urgency.VARIES,
    "An internal topic would need more replicas than there are brokers.",
)
INTERNAL_TOPIC_REPLICAS: Final = _declare(
    "internal-topic-replicas", Area.PARTITIONS, Urgency.WARNING, "An internal topic has too few replicas."
)
INTERNAL_TOPIC_EXPIRES: Final = _declare(
    "internal-topic-expires",
    Area.SETTINGS,
    Urgency.CRITICAL,
    "The settings of an [internal topic](deletions.md#internal-topics) let it lose current entries, such as schemas.",
    impact=Impact.RISK,
    why_no_alert="No metric has the settings of topics.",
)
MIN_ISR_ONE: Final = _declare("min-isr-one", Area.SETTINGS, Urgency.NOTE, "The default of `min.insync.replicas` is 1.")
MIN_ISR_WITHOUT_RESERVE: Final = _declare(
    "min-isr-without-reserve", Area.SETTINGS, Urgency.WARNING, "A topic needs all its replicas for a write."
)
MIN_REPLICAS_UNSET: Final = _declare(
    "min-replicas-unset",
    Area.SETTINGS,
    Urgency.NOTE,
    "Applications can create topics with a single replica.",
    why_no_alert="It depends on the defaults in the files of all nodes.",
)
ACCESS_OPEN: Final = _declare(
    "access-open",
    Area.SETTINGS,
    Urgency.SENT_NOTE,
    "A node of `init` lets everyone in, as with `allow.everyone.if.no.acl.found=true`.",
    impact=Impact.RISK,
    why_no_alert="Only an administrator may see the authorizer's settings.",
)
RETENTION_HELD: Final = _declare(
    "retention-held",
    Area.SETTINGS,
    Urgency.SENT_NOTE,
    "After a restore or an adoption, you have not [chosen a retention](../fix/recovery.md#the-retention-hold) yet.",
    alerts="RetentionHeld",
)
RETENTION_DIFFERS: Final = _declare(
    "retention-differs",
    Area.SETTINGS,
    Urgency.WARNING,
    "The nodes differ in a setting such as `log.retention.hours`.",
    alerts="BrokerSettingsDiffer",
)
DURABILITY_DIFFERS: Final = _declare(
    "durability-differs",
    Area.SETTINGS,
    Urgency.WARNING,
    "The nodes differ in a setting such as `log.flush.interval.messages`.",
    alerts="BrokerSettingsDiffer",
)
CLUSTER_FILE_APPLIED: Final = _declare(
    "cluster-file-applied",
    Area.SETTINGS,
    Urgency.NOTE,
    "The [cluster file](../develop/apply.md) is applied, except for ACLs, which need an authorizer.",
)
CLUSTER_FILE_PENDING: Final = _declare(
    "cluster-file-pending",
    Area.SETTINGS,
    Urgency.VARIES,
    "The cluster file is not applied yet.",
    alerts="ClusterFileNotApplied",
)
CLUSTER_FILE_WITHHELD: Final = _declare(
    "cluster-file-withheld",
    Area.SETTINGS,
    Urgency.VARIES,
    "A part of the cluster file is withheld.",
    alerts="ClusterFileNotApplied",
)
CLUSTER_FILE_FAILED: Final = _declare(
    "cluster-file-failed",
    Area.SETTINGS,
    Urgency.VARIES,
    "Applying the cluster file has failed.",
    alerts="ClusterFileNotApplied",
)
SHORT_LIVED_PRODUCERS: Final = _declare(
    "short-lived-producers",
    Area.APPLICATIONS,
    Urgency.NOTE,
    "Applications create many idempotent producers, and each stays in memory.",
    alerts="BrokerSaturated",
)
PARTITION_WITHOUT_OWNER: Final = _declare(
    "partition-without-owner",
    Area.APPLICATIONS,
    Urgency.NOTE,
    "A stable group has assigned a subscribed partition to no member for ten minutes.",
    why_no_alert="It may be intended.",
)
# It is no problem, but helps someone whose application has just failed to start.
DENIED_RECENTLY: Final = _declare(
    "denied-recently",
    Area.REFUSALS,
    Urgency.NOTE,
    "A request was denied in the last ten minutes.",
    why_no_alert="It is no problem yet.",
)
LOGIN_REFUSED_RECENTLY: Final = _declare(
    "login-refused-recently",
    Area.REFUSALS,
    Urgency.NOTE,
    "A deleted user failed to log in during the last 24 hours.",
    why_no_alert="The application may have been stopped since.",
)
MEMBER_REJECTED_RECENTLY: Final = _declare(
    "member-rejected-recently",
    Area.REFUSALS,
    Urgency.NOTE,
    "A group rejected a member in the last ten minutes.",
    why_no_alert="It is no problem yet.",
)
TIERED_STORE_UNUSABLE: Final = _declare(
    "tiered-store-unusable",
    Area.TIERED_STORAGE,
    Urgency.CRITICAL,
    "A broker cannot use the [store](../run/tiering.md#when-the-store-fails).",
)
TIERED_READS_FAIL: Final = _declare(
    "tiered-reads-fail",
    Area.TIERED_STORAGE,
    Urgency.CRITICAL,
    "Reads from the store have failed within the last minute.",
    alerts="TieredReadErrors",
)
TIERED_COPY_STALLED: Final = _declare(
    "tiered-copy-stalled",
    Area.TIERED_STORAGE,
    Urgency.WARNING,
    "Partitions copy nothing to the store.",
    alerts="TieredCopyStalled",
)
TIERED_STORAGE_ON_SOME_BROKERS: Final = _declare(
    "tiered-storage-on-some-brokers",
    Area.TIERED_STORAGE,
    Urgency.WARNING,
    "A broker lacks the tiered storage that others have.",
)
TIERED_STORAGE_ON_NO_BROKER: Final = _declare(
    "tiered-storage-on-no-broker",
    Area.TIERED_STORAGE,
    Urgency.CRITICAL,
    "There are tiered topics, and no broker has tiered storage.",
)
NOT_LOOKED_AT: Final = _declare(
    "not-looked-at", Area.CHECKS, Urgency.SENT_NOTE, "A check could not run, for example without a permission."
)
CONNECT_NOT_CHECKED: Final = _declare(
    "connect-not-checked",
    Area.CHECKS,
    Urgency.NOTE,
    "Kafka Connect is running, but its [status topic](../develop/client-frameworks.md#failed-tasks) cannot be read.",
    why_no_alert="It is about the login that checks.",
)
UNKNOWN_PROBLEM: Final = _declare(
    "unknown-problem",
    Area.CHECKS,
    Urgency.SENT_NOTE,
    "A [newer broker](../internals/watch.md#brokers-that-hang-or-are-newer) reports a problem that this release cannot "
    "describe. It has the broker's name for its kind, if there is one.",
    impact=Impact.APPLICATION,
    headline="a newer broker reports a problem",
    why_no_alert="It is about the release that checks.",
)
UNKNOWN_STATUS: Final = _declare(
    "unknown-status",
    Area.CHECKS,
    Urgency.NOTE,
    "A [newer broker](../internals/watch.md#brokers-that-hang-or-are-newer) reports other values that this release "
    "does not know.",
    why_no_alert="It is about the release that checks.",
)
# Unlike `not-looked-at`, this is not sent: its causes can be intended, and last forever.
ACCESS_NOT_CHECKED: Final = _declare(
    "access-not-checked",
    Area.CHECKS,
    Urgency.NOTE,
    "A [client listener or registry](../internals/watch.md#listeners-and-the-registry) was not checked.",
    why_no_alert="It is about the machine that checks.",
)
REFUSALS_HIDDEN: Final = _declare(
    "refusals-hidden",
    Area.CHECKS,
    Urgency.NOTE,
    "Refusals were not checked, because only administrators may see them.",
    why_no_alert="It is about the user who checks.",
)
