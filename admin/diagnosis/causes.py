"""Which kinds of findings are causes, whom they affect, and how a message's title names them. Pure."""

from __future__ import annotations

from enum import Enum, auto
from fnmatch import fnmatchcase
from functools import lru_cache
from typing import Final, NamedTuple

from admin.diagnosis.finding import Finding


class Impact(Enum):
    NODE_UNUSABLE = auto()
    """If it is critical, applications cannot write to the partitions that the node leads."""
    NODE_DEGRADED = auto()
    APPLICATION = auto()
    """Some application does not work. The watcher reports that even if it is a note."""
    RISK = auto()
    """Applications do not notice it yet."""
    UNKNOWN = auto()


class Cause(NamedTuple):
    kinds: str
    """A kind, with the wildcards of a shell."""
    impact: Impact
    headline: str
    """It has no name that an application can choose. `{host}` needs a subject that is ID, ID:ANYTHING or HOST:PORT."""

    @property
    def is_of_node(self) -> bool:
        return self.impact in (Impact.NODE_UNUSABLE, Impact.NODE_DEGRADED)


CAUSES: Final = (
    Cause("disk-hangs", Impact.NODE_UNUSABLE, "the disk of {host} hangs"),
    Cause("log-dir-offline", Impact.NODE_DEGRADED, "a disk of {host} has failed"),
    Cause("broker-fenced", Impact.NODE_UNUSABLE, "{host} is down"),
    Cause("bootstrap-refused", Impact.NODE_UNUSABLE, "{host} is down"),
    Cause("bootstrap-silent", Impact.NODE_UNUSABLE, "{host} does not respond"),
    Cause("bootstrap-timeout", Impact.NODE_UNUSABLE, "{host} does not respond"),
    Cause("listener-unreachable", Impact.NODE_UNUSABLE, "a port of {host} is closed"),
    Cause("listener-certificate-invalid", Impact.NODE_UNUSABLE, "the certificate of {host} is invalid"),
    Cause("listener-login-fails", Impact.NODE_UNUSABLE, "logins at {host} fail"),
    Cause("advertised-twice", Impact.APPLICATION, "brokers have the same address"),
    Cause("advertised-*", Impact.NODE_UNUSABLE, "{host} cannot be reached"),
    Cause("disk-slow", Impact.NODE_DEGRADED, "the disk of {host} is slow"),
    Cause("disk-nearly-full", Impact.NODE_DEGRADED, "the disk of {host} is running out of space"),
    Cause("log-unusable", Impact.NODE_DEGRADED, "{host} cannot open a log"),
    Cause("node-crashes", Impact.NODE_DEGRADED, "{host} keeps crashing"),
    Cause("certificate-expired", Impact.APPLICATION, "a certificate has expired"),
    Cause("bootstrap-*", Impact.UNKNOWN, "the watcher cannot connect to {host}"),
    Cause("quorum-without-leader", Impact.UNKNOWN, "the controllers have no leader"),
    Cause("no-metadata", Impact.UNKNOWN, "the cluster does not respond"),
    Cause("registry-failing", Impact.APPLICATION, "the schema registry of {host} fails"),
    Cause("gateway-service-missing", Impact.APPLICATION, "an HTTP service does not run"),
    Cause("login-refused", Impact.APPLICATION, "an application cannot log in"),
    Cause("access-denied", Impact.APPLICATION, "an application lacks a permission"),
    Cause("records-too-large", Impact.APPLICATION, "a producer's records are too large"),
    Cause("requests-invalid", Impact.APPLICATION, "an application's requests are refused"),
    Cause("transactions-time-out", Impact.APPLICATION, "a producer's transactions time out"),
    Cause("jobs-dropped", Impact.APPLICATION, "a queue drops jobs"),
    Cause("jobs-failing", Impact.APPLICATION, "the jobs of a queue fail"),
    Cause("transaction-hangs", Impact.APPLICATION, "a transaction blocks consumers"),
    Cause("transaction-overdue", Impact.APPLICATION, "a transaction blocks consumers"),
    Cause("dead-letter-topic-unusable", Impact.APPLICATION, "a queue loses dead letters"),
    Cause("group-blocked", Impact.APPLICATION, "a transaction blocks consumers"),
    Cause("group-not-ready", Impact.APPLICATION, "a streams application does not run"),
    Cause("group-stopped", Impact.APPLICATION, "a consumer has stopped"),
    Cause("group-stuck", Impact.APPLICATION, "a consumer is stuck"),
    Cause("group-without-commit", Impact.APPLICATION, "a consumer commits nothing"),
    Cause("group-too-slow", Impact.APPLICATION, "a consumer is too slow"),
    Cause("queue-stopped", Impact.APPLICATION, "a queue has stopped"),
    Cause("queue-too-slow", Impact.APPLICATION, "a queue is too slow"),
    Cause("records-expired", Impact.APPLICATION, "unread records were deleted"),
    Cause("group-near-retention", Impact.APPLICATION, "unread records will soon be deleted"),
    Cause("group-rebalances", Impact.UNKNOWN, "consumers keep rebalancing"),
    Cause("under-replicated", Impact.RISK, "replicas on {host} are behind"),
    Cause("voter-*", Impact.RISK, "the controller on {host} is behind"),
    Cause("backup-*", Impact.RISK, "the backup is at risk"),
    Cause("disk-filling", Impact.RISK, "the disk of {host} is filling up"),
    Cause("certificate-expires", Impact.RISK, "a certificate expires soon"),
    Cause("topic-*", Impact.RISK, "a topic could lose records"),
    Cause("check-failed", Impact.UNKNOWN, "the cluster cannot be checked"),
    Cause("*", Impact.UNKNOWN, ""),
)
"""The first row that matches counts. A row comes before those that can be its symptoms."""


@lru_cache(maxsize=256)
def rank_kind(kind: str) -> int:
    return next(rank for rank, each in enumerate(CAUSES) if fnmatchcase(kind, each.kinds))


def find_cause(finding: Finding) -> Cause:
    return CAUSES[rank_kind(finding.kind)]


def is_application_problem(finding: Finding) -> bool:
    return find_cause(finding).impact is Impact.APPLICATION
