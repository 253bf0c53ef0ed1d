"""Reports the information that `doctor` could not collect.

A broker of a later release may send status values that this release does not know. This module reports those too.
"""

from __future__ import annotations

import re
from collections.abc import Iterator
from typing import Final

from admin.diagnosis import kinds
from admin.diagnosis.down_nodes import find_host
from admin.diagnosis.finding import Finding, Severity, some
from admin.diagnosis.findings.node_remedies import advise_doctor_on_node
from admin.diagnosis.findings.quorum import METADATA
from admin.diagnosis.remedy import Advice
from admin.diagnosis.snapshot import Broker, Snapshot, UnknownProblem

_ASK_AGAIN: Final = (
    "check again once the other problems are solved, or as a user who may describe the cluster (--command-config)"
)


def find(snapshot: Snapshot) -> Iterator[Finding]:
    # Several brokers may report the same problem of an application.
    problems = (
        _describe_problem(broker, each, snapshot) for broker in snapshot.brokers for each in broker.unknown_problems
    )
    yield from {each.key: each for each in problems}.values()
    for name, why in snapshot.unknown.items():
        if name != METADATA:
            yield Finding(kinds.NOT_LOOKED_AT, Severity.NOTE, f"{name} could not be checked: {why}", _ASK_AGAIN, name)
    for broker in snapshot.brokers:
        if broker.unknown:
            yield _describe_gaps(broker, snapshot)
        if broker.unknown_values:
            values = "; ".join(f"{place} = {text}" for place, text in broker.unknown_values.items())
            text = f"broker {broker.id} reports values that this release does not know: {values}"
            yield Finding(
                kinds.UNKNOWN_STATUS, Severity.NOTE, text, _suggest_newer_release(broker, snapshot), str(broker.id)
            )


def _describe_gaps(broker: Broker, snapshot: Snapshot) -> Finding:
    """Returns one finding that lists everything that could not be collected from a broker.

    Separate findings would be repetitive, because most requests to a hung broker fail.
    """
    text = f"broker {broker.id} on {find_host(snapshot, broker.id)} could not be checked ({', '.join(broker.unknown)})"
    if snapshot.no_quorum:  # Requests then time out on a healthy broker too.
        remedy: Advice = "check again once the controllers have a leader"
    else:
        text += f": {some(dict.fromkeys(broker.unknown.values()))}"
        remedy = advise_doctor_on_node(
            snapshot, broker.id, f"check the log of broker {broker.id}, and run doctor there"
        )
    return Finding(kinds.NOT_LOOKED_AT, Severity.NOTE, text, remedy, f"broker {broker.id}", nodes=(broker.id,))


def _describe_problem(broker: Broker, problem: UnknownProblem, snapshot: Snapshot) -> Finding:
    has_name = re.fullmatch(r"[a-z][a-z0-9-]{0,63}", problem.kind)  # Messages show a kind without escaping.
    return Finding(
        kinds.find_kind(problem.kind, like=kinds.UNKNOWN_PROBLEM) if has_name else kinds.UNKNOWN_PROBLEM,
        Severity.NOTE,
        f"broker {broker.id} reports a problem that this release cannot describe: {problem.data}",
        _suggest_newer_release(broker, snapshot),
        problem.subject,
        group=problem.group,
        tracked_as=kinds.GROUP_STUCK if problem.is_backlog else None,
        user=problem.user,
    )


def _suggest_newer_release(broker: Broker, snapshot: Snapshot) -> Advice:
    text = f"upgrade this machine, or run doctor on {find_host(snapshot, broker.id)}, which has the broker's release"
    return advise_doctor_on_node(snapshot, broker.id, text)
