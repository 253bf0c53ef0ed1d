"""Reads the history of administrative changes from all nodes, merges it, and says how complete it is.

Each node has only the changes that it has made itself (`broker/security/audit.py`). So the cluster's history is
complete only if every broker and every voter replies, and only since the latest gap of any of them.
"""

from __future__ import annotations

import heapq
from collections.abc import Mapping
from itertools import chain
from typing import Any, Final, NamedTuple

from msgspec.structs import replace

from admin.audit_filter import AuditFilter
from admin.broker_calls import call_brokers
from client.client import Client
from client.errors import RefusedError
from common.quantities import pluralize
from common.times import time_text
from protocol.errors import ErrorCode
from protocol.extensions.audit_call import COUNT_MAX, AuditEntry, AuditReply, Completeness, ReadAudit

_OLD: Final = "old:"


class ClusterChange(NamedTuple):
    node: int
    entry: AuditEntry

    def to_row(self) -> dict[str, Any]:
        entry = self.entry
        return {
            "time": time_text(entry.time_ms),
            "time_ms": entry.time_ms,
            "node": self.node,
            "principal": entry.principal,
            "claimed_name": entry.claimed_name or None,
            "address": entry.address,
            "client_id": entry.client_id,
            "action": entry.action,
            "fields": dict(entry.fields),
            "is_routine": entry.is_routine,
        }


class ClusterAudit(NamedTuple):
    changes: list[ClusterChange]
    """Oldest first."""
    has_more: bool
    hidden_routine: int
    complete: dict[int, Completeness]
    """For each node that has replied."""
    missing: list[str]
    """A sentence for each other node, without a final period."""

    @property
    def gaps(self) -> list[str]:
        return [f"{each}, so its changes are missing" for each in self.missing]

    @property
    def last_gap(self) -> tuple[int, str] | None:
        """The time since which the nodes that have replied lack no change, and a clause about what happened then."""
        if not self.complete:
            return None
        node = max(self.complete, key=self.complete.__getitem__)
        return self.complete[node].since_ms, f"node {node} {self.complete[node].reason}"

    @property
    def scope(self) -> str:
        """The subject of the sentence about `last_gap`."""
        return "The history of the other nodes" if self.missing else "The history"

    def describe_routine(self) -> str:
        return f"Not shown: {pluralize(self.hidden_routine, 'routine change')}, such as the purges of Kafka Streams"


def read_audit(client: Client, wanted: AuditFilter, count: int) -> ClusterAudit:
    """Returns the cluster's newest changes that match. Raises RefusedError without Alter on the cluster."""
    if wanted.is_applied_by_nodes:
        return merge_replies(*_ask_nodes(client, wanted.make_call(count)), count)
    call = wanted.make_call(COUNT_MAX)
    replies, missing = _ask_nodes(client, call)
    for reply in replies.values():
        reply.entries = [each for each in reply.entries if wanted.matches(each)]
    found = merge_replies(replies, missing, count)
    if found.hidden_routine:  # The nodes have also counted those that do not match.
        replies, _ = _ask_nodes(client, replace(call, with_routine=True))
        entries = chain.from_iterable(reply.entries for reply in replies.values())
        return found._replace(hidden_routine=sum(each.is_routine and wanted.matches(each) for each in entries))
    return found


def _ask_nodes(client: Client, call: ReadAudit) -> tuple[dict[int, AuditReply], list[str]]:
    """Returns the replies by node id, and a sentence for each node without one."""
    brokers = call_brokers(client, call, AuditReply)
    replies, missing = dict(brokers.replies), brokers.missing
    voters = {voter for reply in replies.values() for voter in reply.voters}
    for controller in sorted(voters - replies.keys() - brokers.errors.keys()):
        broker = min(brokers.replies, key=lambda each: controller not in brokers.replies[each].voters)
        passed_on = call_brokers(client, replace(call, controller=controller), AuditReply, only=broker)
        if passed_on.replies:
            replies[controller] = passed_on.replies[broker]
        else:
            missing.append(f"Controller {controller} {_describe_failure(passed_on.errors.get(broker))}")
    return replies, missing


def merge_replies(replies: Mapping[int, AuditReply], missing: list[str], count: int) -> ClusterAudit:
    by_node = [[ClusterChange(node, entry) for entry in reply.entries] for node, reply in replies.items()]
    changes = list(heapq.merge(*by_node, key=lambda each: each.entry.order))
    return ClusterAudit(
        changes[max(len(changes) - count, 0) :],
        len(changes) > count or any(reply.has_more for reply in replies.values()),
        sum(reply.hidden_routine for reply in replies.values()),
        {node: reply.complete for node, reply in replies.items()},
        missing,
    )


def _describe_failure(error: Exception | None) -> str:
    # Apache Kafka lacks the private API, and a controller of 0.9.0 finds the call invalid.
    if isinstance(error, RefusedError) and error.code in (ErrorCode.UNSUPPORTED_VERSION, ErrorCode.INVALID_REQUEST):
        return "runs Apache Kafka or an older release of Barnabas"
    return "is down or unreachable"


def describe_fields(fields: Mapping[str, str]) -> list[str]:
    """Returns a short text for each field of a change. A setting and its old value share one."""
    texts, old = [], {name.removeprefix(_OLD): value for name, value in fields.items() if name.startswith(_OLD)}
    for name, value in fields.items():
        operation, _, key = name.partition(":")
        if not key:
            texts.append(f"{name}={value}")
        elif not name.startswith(_OLD):
            text = {"set": f"{key}={value}", "unset": f"unset {key}"}.get(operation, f"{operation} {key}={value}")
            texts.append(f"{text} (was {old.pop(key)})" if key in old else text)
    return texts + [f"unset {key} (was {value})" for key, value in old.items()]
