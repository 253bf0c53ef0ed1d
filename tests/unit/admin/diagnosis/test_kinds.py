"""The declarations of the kinds of findings."""

import re

from admin.diagnosis import kinds
from admin.diagnosis.kinds import KINDS, Area, Impact, Urgency, find_kind
from broker.web.metrics.table import METRICS
from protocol.extensions.apply_status import ApplyState
from protocol.extensions.group_backlog import BacklogKind
from protocol.extensions.refusals import RefusalKind
from tests.support.launcher import ROOT
from tests.support.manual import section

WITHOUT_ALERT_OR_REASON = """
advertised-localhost advertised-twice backup-urls-differ broker-cordoned brokers-of-two-releases check-failed
clocks-differ cluster-file-applied cluster-unbalanced controller-without-vote dead-letter-topic-unusable
gateway-service-missing group-not-ready group-rebalances internal-topic-impossible internal-topic-replicas log-unusable
min-isr-one min-isr-without-reserve no-metadata not-looked-at records-may-be-lost repair-running scrub-overdue
segments-repaired tiered-storage-on-no-broker tiered-storage-on-some-brokers tiered-store-unusable topic-replicas
transaction-hangs transaction-overdue upgrade-not-finalized voter-lags voter-lost-disk voter-silent
"""
"""This list may only shrink."""


def test_each_new_kind_has_an_alert_or_a_reason():
    lacking = {each for each in KINDS.values() if not (each.alerts or each.why_no_alert or each.area is Area.ADDRESSES)}
    assert lacking == set(WITHOUT_ALERT_OR_REASON.split())


def test_the_alerts_exist_and_use_metrics_of_the_node():
    rules = dict(re.findall(r"- alert: (\w+)(.*?)labels:", (ROOT / "ops/prometheus/alerts.yml").read_text(), re.DOTALL))
    for alert in {alert for kind in KINDS.values() for alert in kind.alerts} - {"ScrapeProblem"}:
        used = set(re.findall(r"(?:barnabas|kafka|process)_\w+", rules[alert]))
        assert used and {each for each in used if each.startswith("barnabas_")} <= set(METRICS), alert
    assert "ScrapeProblem" in rules


def test_the_kinds_that_nodes_report_are_declared():
    backup_states = set(re.findall(r"^\| `(\w+)` \|", section("run/backup", "Monitoring"), re.M)) - {"ok", "starting"}
    reported = {
        *(each for each in BacklogKind if each is not BacklogKind.UNDECIDED),
        *(f"backup-{state}" for state in backup_states),
        *(f"cluster-file-{state}" for state in ApplyState),
        *RefusalKind,
    }
    assert reported - KINDS.keys() == set()


def test_the_watcher_sends_each_problem_of_an_application():
    assert [each for each in KINDS.values() if (each.impact, each.urgency) == (Impact.APPLICATION, Urgency.NOTE)] == []


def test_a_kind_of_a_later_release_keeps_its_name():
    assert find_kind("backup-damaged", like=kinds.BACKUP_FAILING) is kinds.BACKUP_DAMAGED
    later = find_kind("backup-paused", like=kinds.BACKUP_FAILING)
    assert (later, later.headline, later in KINDS) == ("backup-paused", "the backup is at risk", False)
