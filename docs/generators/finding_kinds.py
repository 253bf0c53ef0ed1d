"""Describes the kinds of findings. Those of addresses and safeguards have tables of their own."""

from __future__ import annotations

from typing import Final, NamedTuple

CRITICAL: Final = "critical"
WARNING: Final = "warning"
NOTE: Final = "note"
SENT_NOTE: Final = "note, sent"
NOTE_SENT_AFTER_INIT: Final = "note, sent after `init`"
VARIES: Final = "varies"


class Kind(NamedTuple):
    name: str
    severity: str
    meaning: str
    alerts: str = ""
    """The Prometheus alerts for the same problem, with spaces between them."""


KINDS: Final = {
    "Connections": [
        Kind(
            "advertised-localhost",
            CRITICAL,
            "A broker tells its clients to connect to localhost, which fails on every other machine.",
        ),
        Kind("advertised-twice", CRITICAL, "Several brokers advertise one address."),
        Kind(
            "listener-unreachable",
            VARIES,
            "A port of a node [is closed](failover.md).",
            "ListenerUnreachable BrokerImpaired",
        ),
        Kind("listener-never-reached", NOTE, "Other nodes have never reached a port of a node."),
        Kind(
            "certificate-expires",
            WARNING,
            "The certificate of a node, its CA or the caller expires within 30 days.",
            "CertificateExpiresSoon",
        ),
        Kind("certificate-expired", CRITICAL, "Such a certificate has expired.", "CertificateExpiresSoon"),
        Kind(
            "listener-certificate-invalid",
            CRITICAL,
            "Applications refuse the certificate of a client listener.",
            "ListenerCertificateInvalid",
        ),
        Kind(
            "listener-login-fails", CRITICAL, "A client listener accepts connections, but a login breaks off or hangs."
        ),
        Kind("registry-failing", WARNING, "Applications cannot use a node's schema registry.", "SchemaRegistryFailing"),
    ],
    "Nodes": [
        Kind("node-crashes", SENT_NOTE, "A broker has crashed three times within an hour.", "NodeKeepsCrashing"),
        Kind("broker-fenced", WARNING, "A broker is registered, and does not serve.", "ScrapeProblem BrokerNotRunning"),
        Kind("broker-cordoned", NOTE, "A broker is cordoned and has no replicas, as after a decommission."),
        Kind("cluster-unbalanced", NOTE, "[Rebalancing](rebalancing.md) would even out the brokers."),
        Kind("brokers-of-two-releases", WARNING, "Only some brokers are [upgraded](upgrade.md)."),
        Kind("upgrade-not-finalized", WARNING, "All brokers are upgraded, and `cluster upgrade` has not run."),
        Kind("clocks-differ", WARNING, "A node's clock differs from that of the caller's machine."),
        Kind(
            "descriptors-nearly-used",
            WARNING,
            "A node is near its limit of open files and connections.",
            "OpenFilesNearLimit",
        ),
        Kind("cpu-saturated", NOTE, "A node has been short of CPU time for minutes.", "BrokerSaturated"),
        Kind(
            "memory-saturated", NOTE, "A node uses most of the memory of its machine or container.", "BrokerSaturated"
        ),
        Kind(
            "request-memory-saturated",
            NOTE,
            "Large requests arrive faster than a node can write them.",
            "BrokerSaturated",
        ),
        Kind("gateway-service-missing", WARNING, "A node's console, schema registry or REST proxy does not run."),
    ],
    "Controllers": [
        Kind("no-metadata", CRITICAL, "The cluster does not list its brokers."),
        Kind(
            "quorum-without-leader",
            CRITICAL,
            "The controllers have no leader, or it cannot be reached.",
            "AbnormalControllerState",
        ),
        Kind("voter-silent", WARNING, "A controller no longer fetches metadata."),
        Kind("voter-lags", WARNING, "A controller's metadata is behind."),
        Kind("voter-lost-disk", WARNING, "A controller's vote still belongs to its lost disk."),
        Kind("controller-without-vote", VARIES, "A controller runs, and has no vote."),
    ],
    "Disks": [
        Kind("disk-hangs", CRITICAL, "A write or sync [does not end](failover.md).", "DiskHangs BrokerImpaired"),
        Kind("disk-slow", WARNING, "Syncs take long, and synced writes wait for them.", "DiskSlow"),
        Kind(
            "disk-filling",
            SENT_NOTE,
            "At the rate of the last day, the disk will be full within three days.",
            "DiskFillingUp",
        ),
        Kind(
            "disk-nearly-full",
            VARIES,
            "A disk is nearly or [entirely full](operate.md#a-full-disk).",
            "KafkaRunningOutOfSpace",
        ),
        Kind("log-dir-offline", CRITICAL, "A broker has given up a log directory.", "OfflineLogDirectoryCount"),
        Kind("log-unusable", CRITICAL, "A broker cannot open a partition's log."),
        Kind("log-not-compacted", WARNING, "A broker cannot compact a log.", "UncleanablePartitions"),
        Kind("repair-running", WARNING, "A broker is [repairing](repair.md) holes in its logs."),
        Kind("segments-repaired", NOTE, "A broker has repaired segments in the last day."),
        Kind("scrub-overdue", WARNING, "The scrubber needs more than twice its interval for a pass."),
    ],
    "Partitions": [
        Kind("partition-offline", CRITICAL, "A partition has no leader.", "OfflinePartitions"),
        Kind(
            "under-min-isr",
            CRITICAL,
            "Too few replicas are in sync for writes with `acks=all`.",
            "UnderMinIsrPartitionCount",
        ),
        Kind("under-replicated", WARNING, "A broker's replicas are missing or behind.", "UnderReplicatedPartitions"),
        Kind("records-may-be-lost", NOTE, "A broker has recovered from a power failure or an unclean election."),
        Kind("internal-topic-impossible", VARIES, "An internal topic would need more replicas than there are brokers."),
        Kind("internal-topic-replicas", WARNING, "An internal topic has too few replicas."),
    ],
    "Settings": [
        Kind("min-isr-one", NOTE, "The default of `min.insync.replicas` is 1."),
        Kind("min-isr-without-reserve", WARNING, "A topic needs all its replicas for a write."),
        Kind("min-replicas-unset", NOTE, "Applications can create topics with a single replica."),
        Kind("topic-replicas", NOTE_SENT_AFTER_INIT, "A topic has fewer replicas than the cluster's default."),
        Kind(
            "topic-durability",
            NOTE_SENT_AFTER_INIT,
            "A topic's settings are [weaker](watch.md#weak-topics) than the cluster's.",
        ),
        Kind(
            "retention-held",
            SENT_NOTE,
            "You have not [chosen a retention](recovery.md#the-retention-hold) yet.",
            "RetentionHeld",
        ),
        Kind(
            "retention-differs",
            WARNING,
            "The nodes differ in a setting such as `log.retention.hours`.",
            "BrokerSettingsDiffer",
        ),
        Kind(
            "durability-differs",
            WARNING,
            "The nodes differ in a setting such as `log.flush.interval.messages`.",
            "BrokerSettingsDiffer",
        ),
        Kind(
            "cluster-file-applied",
            NOTE,
            "The [cluster file](apply.md) is applied, except for ACLs, which need an authorizer.",
        ),
        Kind("cluster-file-pending", VARIES, "The cluster file is not applied yet.", "ClusterFileNotApplied"),
        Kind("cluster-file-withheld", VARIES, "A part of the cluster file is withheld.", "ClusterFileNotApplied"),
        Kind("cluster-file-failed", VARIES, "Applying the cluster file has failed.", "ClusterFileNotApplied"),
    ],
    "Applications": [
        Kind(
            "group-stuck",
            SENT_NOTE,
            "A group has members, and its offset [does not move](lag.md).",
            "ConsumerGroupStuck",
        ),
        Kind(
            "group-stopped", SENT_NOTE, "A group has no members, and its records wait too long.", "RecordsWaitTooLong"
        ),
        Kind("group-too-slow", SENT_NOTE, "A group's offset moves, but it does not catch up.", "RecordsWaitTooLong"),
        Kind(
            "group-blocked", SENT_NOTE, "A group's next records are behind an open transaction.", "RecordsWaitTooLong"
        ),
        Kind(
            "group-without-commit",
            SENT_NOTE,
            "A group has never committed in a partition that gets records.",
            "RecordsWaitTooLong",
        ),
        Kind("queue-stopped", SENT_NOTE, "A queue makes no progress.", "RecordsWaitTooLong"),
        Kind("queue-too-slow", SENT_NOTE, "A queue's workers do not catch up.", "RecordsWaitTooLong"),
        Kind(
            "group-near-retention",
            SENT_NOTE,
            "Unread records have used 80 % of their retention.",
            "UnreadRecordsNearRetention",
        ),
        Kind("group-rebalances", VARIES, "A group keeps rebalancing."),
        Kind("group-not-ready", WARNING, "A streams group runs no task."),
        Kind("dead-letter-topic-unusable", WARNING, "A queue loses dead letters."),
        Kind("transaction-hangs", CRITICAL, "A transaction is open, and its coordinator will never end it."),
        Kind("transaction-overdue", CRITICAL, "A transaction has outlasted its timeout."),
        Kind(
            "short-lived-producers",
            NOTE,
            "Applications create many idempotent producers, and each stays in memory.",
            "BrokerSaturated",
        ),
    ],
    "Refusals": [
        Kind("login-refused", SENT_NOTE, "An application [keeps failing](refusals.md) to log in.", "RefusedOrDropped"),
        Kind("access-denied", SENT_NOTE, "An application keeps lacking a permission.", "RefusedOrDropped"),
        Kind("denied-recently", NOTE, "A request was denied in the last ten minutes."),
        Kind("records-too-large", SENT_NOTE, "A producer's records are too large for their topic.", "RefusedOrDropped"),
        Kind("requests-invalid", SENT_NOTE, "A client's records or settings are not accepted.", "RefusedOrDropped"),
        Kind("transactions-time-out", SENT_NOTE, "A producer loses transactions to its timeout.", "RefusedOrDropped"),
        Kind("jobs-dropped", SENT_NOTE, "A queue has dropped jobs that failed in every delivery.", "RefusedOrDropped"),
        Kind("jobs-failing", SENT_NOTE, "A queue has given up several jobs in a row.", "RefusedOrDropped"),
        Kind("records-expired", SENT_NOTE, "Records were deleted before a group had read them.", "RefusedOrDropped"),
    ],
    "Backup": [
        Kind(
            "backup-behind", WARNING, "The [backup](backup.md#monitoring) is more than a minute behind.", "BackupTooOld"
        ),
        Kind("backup-failing", VARIES, "The store cannot be written or checked.", "BackupTooOld"),
        Kind("backup-incomplete", VARIES, "Some partitions have no leader.", "BackupTooOld"),
        Kind("backup-damaged", CRITICAL, "The newest point cannot be restored whole.", "BackupDamaged"),
        Kind("backup-fenced", CRITICAL, "Another cluster may own the backup's URL.", "BackupRefused"),
        Kind(
            "backup-unsupported",
            VARIES,
            "A broker is Apache Kafka, or the store ignores conditional writes.",
            "BackupRefused",
        ),
        Kind("backup-not-proven", WARNING, "No recent check has found the backup restorable.", "BackupNotProven"),
        Kind("backup-urls-differ", WARNING, "The nodes have different backups."),
        Kind("backup-on-data-disk", NOTE, "The backup is on the same disk as the data.", "BackupOnDataDisk"),
    ],
    "Tiered storage": [
        Kind("tiered-store-unusable", CRITICAL, "A broker cannot use the [store](tiering.md#when-the-store-fails)."),
        Kind(
            "tiered-reads-fail",
            CRITICAL,
            "Reads from the store have failed within the last minute.",
            "TieredReadErrors",
        ),
        Kind("tiered-copy-stalled", WARNING, "Partitions copy nothing to the store.", "TieredCopyStalled"),
        Kind("tiered-storage-on-some-brokers", WARNING, "A broker lacks the tiered storage that others have."),
        Kind("tiered-storage-on-no-broker", CRITICAL, "There are tiered topics, and no broker has tiered storage."),
    ],
    "Checks": [
        Kind("not-looked-at", SENT_NOTE, "A check could not run, for example without a permission."),
        Kind("check-failed", CRITICAL, "The watcher could not check the cluster at all."),
        Kind(
            "access-not-checked",
            NOTE,
            "A [client listener or registry](watch.md#listeners-and-the-registry) was not checked.",
        ),
        Kind("refusals-hidden", NOTE, "Refusals were not checked, because only administrators may see them."),
    ],
}
