"""Each new kind of finding has a Prometheus alert, or a reason why it has none."""

import re

from admin.diagnosis.snapshot import Outcome
from broker.web.metrics.table import METRICS
from protocol.extensions.group_backlog import BacklogKind
from protocol.extensions.refusals import RefusalKind
from tests.support.finding_kinds import find_kinds_in_source
from tests.support.launcher import ROOT

ALERTS = {
    "DiskHangs": "disk-hangs",
    "DiskSlow": "disk-slow",
    "ListenerUnreachable": "listener-unreachable",
    "ListenerCertificateInvalid": "listener-certificate-invalid",
    "SchemaRegistryFailing": "registry-failing",
    "BrokerSaturated": "cpu-saturated memory-saturated request-memory-saturated short-lived-producers",
    "RecordsWaitTooLong": "group-stopped group-too-slow group-blocked group-without-commit queue-stopped "
    "queue-too-slow",
    "BackupOnDataDisk": "backup-on-data-disk",
    "RetentionHeld": "retention-held",
    "BrokerSettingsDiffer": "retention-differs durability-differs",
    "NodeKeepsCrashing": "node-crashes",
    "RefusedOrDropped": "login-refused access-denied records-too-large jobs-dropped jobs-failing transactions-time-out "
    "records-expired requests-invalid",
}
WITHOUT_ALERT = {
    "denied-recently": "It is no problem yet.",
    "refusals-hidden": "It is about the user who checks.",
    "access-not-checked": "It is about the machine that checks.",
    "listener-login-fails": "Only a client sees it.",
    "listener-never-reached": "It is often intended.",
    "min-replicas-unset": "It depends on the defaults in the files of all nodes.",
    "topic-durability": "It depends on the defaults in the files of all nodes.",
}
OF_RELEASE_0_4 = """
advertised-localhost advertised-twice backup-behind backup-not-proven backup-urls-differ broker-cordoned broker-fenced
brokers-of-two-releases certificate-expired certificate-expires clocks-differ cluster-unbalanced controller-without-vote
dead-letter-topic-unusable descriptors-nearly-used disk-filling disk-nearly-full gateway-service-missing
group-near-retention group-not-ready group-rebalances group-stuck internal-topic-impossible internal-topic-replicas
log-dir-offline log-not-compacted log-unusable min-isr-one min-isr-without-reserve no-metadata partition-offline
quorum-without-leader records-may-be-lost repair-running scrub-overdue segments-repaired tiered-copy-stalled
tiered-reads-fail tiered-storage-on-no-broker tiered-storage-on-some-brokers tiered-store-unusable topic-replicas
transaction-hangs transaction-overdue under-min-isr under-replicated upgrade-not-finalized voter-lags voter-lost-disk
voter-silent
"""


def find_kinds():
    """In these modules, nearly every text of hyphenated words is a kind."""
    of_addresses = {f"{place}-{each.value}" for place in ("bootstrap", "advertised") for each in Outcome}
    of_nodes = {each.value for each in (*BacklogKind, *RefusalKind) if each is not BacklogKind.UNDECIDED}
    return (find_kinds_in_source() | of_nodes) - of_addresses


def test_each_new_kind_has_an_alert_or_a_reason():
    assert find_kinds() - set(OF_RELEASE_0_4.split()) == {*" ".join(ALERTS.values()).split(), *WITHOUT_ALERT}


def test_those_alerts_exist_and_use_metrics_of_the_node():
    rules = dict(re.findall(r"- alert: (\w+)(.*?)labels:", (ROOT / "ops/prometheus/alerts.yml").read_text(), re.DOTALL))
    for alert in ALERTS:
        used = set(re.findall(r"barnabas_\w+", rules[alert]))
        assert used and used <= set(METRICS), alert
