"""Groups findings by their cause, so that a stopped node is shown as one problem with several details. Pure.

JSON output and `doctor --watch` do not group findings, because programs and `--ignore` select them by kind.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Collection, Iterator, Sequence
from typing import Final, NamedTuple

from admin.diagnosis import kinds
from admin.diagnosis.down_nodes import describe_down_node, find_node_states, name_nodes
from admin.diagnosis.finding import Finding, Severity
from admin.diagnosis.findings.adapted_remedies import adapt_to_folders
from admin.diagnosis.findings.node_remedies import advise_down_nodes
from admin.diagnosis.remedy import Advice, RemedyLine, as_sentence, join_steps, list_display_lines
from admin.diagnosis.snapshot import Snapshot
from client.advice import command

DETAILS_PER_KIND_MAX: Final = 3
_ORDER: Final = list(Severity)
_DISK_FAULTS: Final = (kinds.LOG_DIR_OFFLINE, kinds.DISK_HANGS, kinds.DISK_NEARLY_FULL)
_UNREACHABLE: Final = (kinds.BROKER_FENCED, *kinds.BOOTSTRAP.values(), *kinds.ADVERTISED.values())
_REPLICA_SYMPTOMS: Final = (kinds.UNDER_REPLICATED, kinds.UNDER_MIN_ISR, kinds.PARTITION_OFFLINE)


class Problem(NamedTuple):
    """One entry in `doctor`'s table or in the web console's health card. Its text fields hold whole sentences."""

    severity: Severity
    text: str
    details: list[str]
    remedy: list[RemedyLine]


def group_problems(findings: Sequence[Finding], snapshot: Snapshot) -> list[Problem]:
    """Returns the problems, the most severe first. Each finding belongs to exactly one of them."""
    down = find_node_states(snapshot).down
    of_down = [each for each in findings if _is_caused_by(each, down)]
    rest = [each for each in findings if not _is_caused_by(each, down)]
    problems = [_describe_down_nodes(of_down, snapshot)] if of_down else []
    while rest:
        cause = next((each for each in rest if _is_disk_fault(each)), rest[0])
        nodes = cause.nodes if _is_disk_fault(cause) else ()
        symptoms = [each for each in rest if each.kind in _REPLICA_SYMPTOMS and _is_caused_by(each, nodes)]
        symptoms += [each for each in rest if each.caused_by == cause.kind]
        rest = [each for each in rest if each is not cause and each not in symptoms]
        remedy = join_steps(cause.advice, *_list_last_resorts(symptoms))
        problems.append(_build_problem(cause.text, [cause, *symptoms], symptoms, remedy))
    return sorted(problems, key=lambda each: _ORDER.index(each.severity))


def _is_caused_by(finding: Finding, nodes: Collection[int]) -> bool:
    return bool(finding.nodes) and all(each in nodes for each in finding.nodes)


def _is_disk_fault(finding: Finding) -> bool:
    return finding.kind in _DISK_FAULTS and bool(finding.nodes)


def _describe_down_nodes(findings: Sequence[Finding], snapshot: Snapshot) -> Problem:
    nodes = sorted({node for each in findings for node in each.nodes})
    text = describe_down_node(snapshot, nodes[0]) if len(nodes) == 1 else f"{name_nodes(nodes)} are down or unreachable"
    # The text already says what those findings say.
    details = [each for each in findings if each.kind not in _UNREACHABLE]
    remedy = advise_down_nodes(snapshot, nodes, _list_last_resorts(findings))
    return _build_problem(text, findings, details, adapt_to_folders(remedy, snapshot))


def _list_last_resorts(findings: Sequence[Finding]) -> list[Advice]:
    """Returns the findings' advice on what to do if the failed nodes never come back (`Finding.last_resort`).

    Among the findings with such advice, only the most severe are used. Advice from a less severe finding may not work.
    For example, a warning advises replacing node 2, but a critical finding reports that the partitions of node 2 are
    offline. The node cannot be replaced in that state.
    """
    found = [each for each in findings if each.last_resort]
    return list(dict.fromkeys(each.last_resort for each in found if each.severity is found[0].severity))


def _build_problem(text: str, findings: Sequence[Finding], details: Sequence[Finding], remedy: Advice) -> Problem:
    severity = min((each.severity for each in findings), key=_ORDER.index)
    sentences = list(map(as_sentence, _list_details(details)))
    return Problem(severity, as_sentence(text), sentences, list_display_lines(remedy))


def _list_details(findings: Sequence[Finding]) -> Iterator[str]:
    totals, seen = Counter(each.kind for each in findings), Counter[str]()
    for each in findings:
        seen[each.kind] += 1
        if seen[each.kind] <= DETAILS_PER_KIND_MAX:
            yield each.text
        elif seen[each.kind] == totals[each.kind]:
            more = totals[each.kind] - DETAILS_PER_KIND_MAX
            yield each.text if more == 1 else f"and {more} more like these; `{command('doctor', '--json')}` lists all"
