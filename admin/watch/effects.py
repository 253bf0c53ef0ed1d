"""Summarizes a cluster's problems: what they mean for applications, and which machines cause them. Pure."""

from __future__ import annotations

import re
from collections.abc import Mapping, Sequence
from enum import StrEnum
from typing import Final, NamedTuple

from admin.diagnosis.finding import Finding, Severity
from admin.diagnosis.kinds import Impact
from admin.diagnosis.snapshot import Outcome, Partition, Snapshot, Topic

HEADLINES_MAX: Final = 2
_NO_RESPONSE: Final = (Outcome.REFUSED, Outcome.TIMEOUT, Outcome.NO_ROUTE, Outcome.SILENT)


class Effect(StrEnum):
    UNKNOWN = ""
    NONE = "applications continue"
    SOME_WRITES_FAIL = "some writes fail"
    ALL_WRITES_FAIL = "writes have stopped"


class Situation(NamedTuple):
    effect: Effect = Effect.UNKNOWN
    hosts: Mapping[int, str] = {}
    down: frozenset[int] = frozenset()
    """The nodes that do not respond. This is filled in only if the controller quorum has no leader.

    Normally the active controller fences a node that is down, and the findings report the fenced node. Without a leader
    there is no active controller, so a missing response is the only sign that a node is down.
    """

    def summarize(self, findings: Sequence[Finding]) -> str:
        """Returns a headline that names the causes of the findings, and their effect on applications.

        `findings` must be sorted by importance. If several findings concern the same machine, the headline names only
        the first finding.
        """
        has_faulty_node = any(each.kind.is_of_node for each in findings)
        headlines: dict[int | str, str] = {}
        for each in findings:
            kind = each.kind
            is_symptom = has_faulty_node and kind.impact in (Impact.RISK, Impact.UNKNOWN)
            if kind.headline and not is_symptom:
                node = _find_node(each) if "{host}" in kind.headline else None
                template = "{host} is down" if node in self.down else kind.headline
                headline = template.format(host=self._name_host(each))
                headlines.setdefault(headline if node is None else node, headline)
        causes = " and ".join(list(dict.fromkeys(headlines.values()))[:HEADLINES_MAX])
        if self.effect is not Effect.NONE:
            return ": ".join(filter(None, (self.effect, causes)))
        is_known = has_faulty_node or all(each.kind.impact is Impact.RISK for each in findings)
        return f"{causes}; {self.effect}" if causes and is_known else causes

    def _name_host(self, finding: Finding) -> str:
        node = _find_node(finding)
        if node is None:
            host = finding.subject.rpartition(":")[0]
        elif node not in self.hosts:
            host = f"node {node}"
        elif list(self.hosts.values()).count(self.hosts[node]) > 1:
            host = f"node {node} on {self.hosts[node]}"
        else:
            host = self.hosts[node]
        return re.sub(r"[^\w.: -]", "", host)[:100]  # Chats read markup in a title.


def assess(snapshot: Snapshot, findings: Sequence[Finding]) -> Situation:
    silent = [each.id for each in snapshot.brokers if each.probe and each.probe.outcome in _NO_RESPONSE]
    down = frozenset(silent if snapshot.no_quorum else ())
    return Situation(_find_effect(snapshot, findings, down), {each.id: each.host for each in snapshot.brokers}, down)


def _find_effect(snapshot: Snapshot, findings: Sequence[Finding], down: frozenset[int]) -> Effect:
    if not snapshot.brokers:
        # Addresses that the user has chosen may be only a part of the cluster.
        is_dead = snapshot.is_bootstrap_generated and all(each.outcome in _NO_RESPONSE for each in snapshot.bootstrap)
        return Effect.ALL_WRITES_FAIL if is_dead else Effect.UNKNOWN
    unusable = {_find_node(each) for each in findings if _stops_writes(each)}
    for broker in snapshot.brokers:
        if broker.log_dirs and all(each.usable_bytes == 0 for each in broker.log_dirs):
            unusable.add(broker.id)

    def is_writable(topic: Topic, partition: Partition) -> bool:
        if partition.leader is None or partition.leader in unusable or (down and down.intersection(partition.isr)):
            return False
        in_sync = len(partition.isr)
        return in_sync >= (topic.min_isr or 1) or in_sync >= len(partition.replicas)

    writable = [is_writable(topic, each) for topic in snapshot.topics for each in topic.partitions]
    if not any(writable or [each.id not in unusable and not down for each in snapshot.brokers]):
        return Effect.ALL_WRITES_FAIL
    if not all(writable) or snapshot.unusable_logs:
        return Effect.SOME_WRITES_FAIL
    has_full_disk = any(each.usable_bytes == 0 for broker in snapshot.brokers for each in broker.log_dirs)
    is_doubtful = snapshot.no_quorum or has_full_disk or any(each.is_application_problem for each in findings)
    return Effect.UNKNOWN if is_doubtful else Effect.NONE


def _stops_writes(finding: Finding) -> bool:
    """Whether a finding means that a node's partitions reject writes.

    The result can be True only for a critical finding. A warning, such as one about an unreachable controller port,
    never stops writes.
    """
    return finding.kind.impact is Impact.NODE_UNUSABLE and finding.severity is Severity.CRITICAL


def _find_node(finding: Finding) -> int | None:
    first = finding.subject.partition(":")[0]
    return int(first) if first.isdecimal() else None
