"""`barnabas cluster health`: prints a one-line summary of the cluster's health, and sets the exit code for scripts.

If the user may not describe the quorum, the disks or some topics, the command checks what it can. In the JSON output,
`hidden_topics` counts the topics that the user may not describe. The count is null if the user lacks Describe on the
cluster itself. `under_min_isr` is null if the user may not read the topics' min.insync.replicas.
"""

from __future__ import annotations

import argparse
import time
from collections import defaultdict
from collections.abc import Collection, Set
from contextlib import suppress
from typing import Any, Final

from admin.replica_sides import describe_brokers
from client.availability.admin_source import BROKER_TIMEOUT_S, MIN_ISR, needed_in_sync, observe_liveness
from client.broker_status import ask_status, describe_apply_status
from client.client import ANYONE, Client
from client.cluster import brokers
from client.errors import NodeTlsError, RefusedError, UnreachableError
from client.log_dirs import Directory, describe_log_dirs
from client.offsets import unusable_logs
from client.settings import Settings
from client.topics import Topic, all_topics, find_hidden_topics
from commands.arguments import client_of, output_format
from commands.terminal.rows import OutputMode, Row, show
from common.escaping import escape
from common.exits import FAILED, OK
from common.quantities import pluralize
from protocol.extensions.apply_status import ApplyState, ApplyStatus
from protocol.extensions.scrub_status import SCRUB_STATUS_KEY, ScrubStatus
from protocol.ids import TopicPartition

POLL_S: Final = 0.2
_VOTER_PROBLEMS: Final = ("voters_down", "voters_lagging", "voters_disk_full", "voters_certificate_expired")


def run(options: argparse.Namespace) -> int:
    if options.wait:
        with client_of(options, Settings(contact_timeout_s=options.wait, api_timeout_s=options.wait)) as client:
            row = _await_health(client, options.wait)
    else:
        with client_of(options) as client:
            row = health(client)
    form = output_format(options)
    if form is OutputMode.TABLE:
        print(sentence(row))
    else:
        show([row], (), form)
    return OK if row["is_healthy"] else FAILED


def _await_health(client: Client, wait_s: float) -> Row:
    """Checks until the cluster is healthy or the time is up, and returns the last result.

    An unreachable cluster may still be starting. Other errors, such as a wrong password, are raised at once.
    """
    deadline_s = time.monotonic() + wait_s
    while True:
        try:
            with client.timeout(max(deadline_s - time.monotonic(), BROKER_TIMEOUT_S)):
                client.retry(client.fresh_view)
                row = health(client)
            if row["is_healthy"] or time.monotonic() >= deadline_s:
                return row
        except UnreachableError:
            if time.monotonic() + POLL_S >= deadline_s:
                raise
        time.sleep(POLL_S)


def health(client: Client) -> Row:
    nodes = client.retry(client.view).nodes
    directories, failures = _directories(client, nodes)
    files = _cluster_files(client, nodes.keys() - failures)
    if any(each.is_new_cluster for each in files):
        files = _await_cluster_files(client, set(failures))
        nodes = client.retry(client.fresh_view).nodes
        directories, failures = _directories(client, nodes)
    file = max(files, key=lambda each: list(ApplyState).index(each.state), default=None)
    topics = all_topics(client)
    partitions = [each for topic in topics for each in topic.partitions]
    fenced = sorted(each.broker_id for each in brokers(client) if each.is_fenced)
    unreachable = set(failures)
    scrubs = _ask_scrubbers(client, nodes.keys() - unreachable)
    differing = sorted(broker for broker, each in scrubs.items() if each.differences)
    counts = {
        "without_leader": sum(each.leader is None for each in partitions),
        "under_min_isr": _count_under_min_isr(client, topics),
        "under_replicated": sum(len(each.isr) < len(each.replicas) for each in partitions),
        "unusable": _count_unusable(client, topics, unreachable),
        "holes": sum(each.log_holes for each in scrubs.values()) if scrubs else None,
    }
    disk_full = sorted({each.broker for each in directories if each.is_full})
    offline = [{"broker": each.broker, "directory": each.path} for each in directories if each.error]
    unlisted = {name.topic for each in directories for name in each.sizes} - {topic.name for topic in topics}
    quorum, running = _quorum(client, unreachable)
    # A broker that follows the metadata runs, even if its advertised address does not work from here. A bad
    # certificate, however, is bad for all clients.
    unresponsive = sorted(
        each for each in unreachable if each not in running or isinstance(failures[each], NodeTlsError)
    )
    is_quorum_healthy = quorum["has_quorum"] is not False and not any(quorum[key] for key in _VOTER_PROBLEMS)
    return {
        "is_healthy": is_quorum_healthy
        and not any(each.is_new_cluster for each in files)
        and not (fenced or unresponsive or disk_full or offline or differing or any(counts.values())),
        "brokers": len(nodes),
        "fenced": fenced,
        "unresponsive": unresponsive,
        "disk_full": disk_full,
        "topics": len(topics),
        "hidden_topics": len(find_hidden_topics(client, unlisted)) if directories else None,
        "partitions": len(partitions),
        **counts,
        "replicas_differ": differing,
        "offline_directories": offline,
        **quorum,
        "cluster_file": file and file.state.value,
        "cluster_file_reason": (file and file.reason) or None,
    }


def _cluster_files(client: Client, brokers: Collection[int]) -> list[ApplyStatus]:
    """Asks each broker whether the cluster file (see `barnabas apply`) is applied. If `brokers` is empty, asks the
    bootstrap server."""

    def describe(broker: int) -> ApplyStatus | None:
        with client.timeout(BROKER_TIMEOUT_S), suppress(UnreachableError):  # The other checks report that.
            return describe_apply_status(client, broker)
        return None

    return [each for each in client.map(describe, brokers or [ANYONE]) if each is not None]


def _await_cluster_files(client: Client, unreachable: Set[int]) -> list[ApplyStatus]:
    """Waits until a new cluster has applied its cluster file (see `barnabas apply`), or the API timeout passes. Returns
    the brokers' statuses.

    Scripts use `cluster health` to wait for a new cluster, and those scripts need the topics that the file declares.
    """
    client.warn(f"the cluster file is not applied yet; waiting for up to {client.api_timeout_s:g} s")
    deadline_s = time.monotonic() + client.api_timeout_s
    while True:
        time.sleep(POLL_S)
        files = _cluster_files(client, client.retry(client.fresh_view).nodes.keys() - unreachable)
        if time.monotonic() > deadline_s or not any(each.is_new_cluster for each in files):
            return files


def _directories(client: Client, nodes: Collection[int]) -> tuple[list[Directory], dict[int, UnreachableError]]:
    """Asks the brokers for their log directories. Returns the directories, and an error by broker id for each broker
    that did not respond.

    The errors reveal a hanging broker. The cluster metadata does not reveal it, because a hanging broker stays in the
    ISR until its session expires.
    """
    with client.timeout(BROKER_TIMEOUT_S):
        found, failures = describe_log_dirs(client, nodes)
    return found, {broker: each for broker, each in failures.items() if isinstance(each, UnreachableError)}


def _count_under_min_isr(client: Client, topics: Collection[Topic]) -> int | None:
    """Counts the partitions that have fewer in-sync replicas than min.insync.replicas.

    Returns None if the user may not read that setting. Even then, `cluster health` includes these partitions in its
    separate count of out-of-sync partitions.
    """
    lacking = [topic for topic in topics if any(len(each.isr) < len(each.replicas) for each in topic.partitions)]
    try:
        needed = needed_in_sync(client, [topic.name for topic in lacking])
    except RefusedError as error:
        if error.missing_permission is None:
            raise
        client.warn(f"{MIN_ISR} is not checked: {error}")
        return None
    return sum(len(each.isr) < needed[topic.name] for topic in lacking for each in topic.partitions)


def _count_unusable(client: Client, topics: Collection[Topic], unreachable: Set[int]) -> int:
    """Counts the partitions whose leader cannot open the partition's log. The cluster metadata does not show this
    failure.
    """
    led: defaultdict[int, list[TopicPartition]] = defaultdict(list)
    for topic in topics:
        for each in topic.partitions:
            if each.leader is not None and each.leader not in unreachable:
                led[each.leader].append(TopicPartition(topic.name, each.number))

    def count(leader: int) -> int:
        with suppress(UnreachableError):  # The controller is the authority on whether a broker is alive.
            return len(unusable_logs(client, leader, led[leader]))
        return 0

    return sum(client.map(count, led))


def _ask_scrubbers(client: Client, brokers: Collection[int]) -> dict[int, ScrubStatus]:
    """Returns the status of each broker's scrubber, the background check for corrupt segments, by broker id.

    A broker is left out if it runs Apache Kafka, which has no scrubber, or if the user lacks DescribeConfigs.
    """

    def ask(broker: int) -> list[ScrubStatus]:
        with client.timeout(BROKER_TIMEOUT_S), suppress(UnreachableError, RefusedError):
            return list(ask_status(client, broker, SCRUB_STATUS_KEY, ScrubStatus))
        return []

    return {broker: status for broker, found in client.map_by_key(ask, brokers).items() for status in found}


def _quorum(client: Client, expected: Set[int]) -> tuple[Row, Set[int]]:
    """Checks the controller quorum. Returns the output fields for it, and the ids of the nodes known to be running.

    The field `has_quorum` is None if the cluster has no API for describing the quorum, or if the user may not call it.
    """
    try:
        liveness = observe_liveness(client, expected)
    except UnreachableError:
        return {"has_quorum": False, **{key: [] for key in _VOTER_PROBLEMS}}, set()
    except RefusedError:
        liveness = None
    if liveness is None:
        return {"has_quorum": None, **{key: [] for key in _VOTER_PROBLEMS}}, set()
    missing = liveness.voters - liveness.current_voters
    return {
        "has_quorum": len(liveness.current_voters) > len(liveness.voters) // 2,
        "voters_down": sorted(missing - liveness.running),
        "voters_lagging": sorted(missing & liveness.running),
        "voters_disk_full": sorted(liveness.disk_full),
        "voters_certificate_expired": sorted(liveness.certificate_expired),
    }, liveness.running if liveness.is_verified else set()


def sentence(row: Row) -> str:
    there = ", ".join(pluralize(_count(row, f"{thing}s"), thing) for thing in ("broker", "topic", "partition"))
    if row["is_healthy"]:
        return "; ".join([f"healthy: {there}, every replica in sync", *_file_state(row)]) + _unchecked(row)
    problems = ["the quorum has no majority"] if row["has_quorum"] is False else []
    problems += [f"controller {node} is down" for node in _list(row, "voters_down")]
    problems += [f"controller {node} lags or has lost its vote" for node in _list(row, "voters_lagging")]
    problems += [
        f"controller {node} has a full disk"
        for node in _list(row, "voters_disk_full")
        if node not in _list(row, "disk_full")
    ]
    problems += [f"controller {node} has an expired certificate" for node in _list(row, "voters_certificate_expired")]
    problems += [f"broker {broker} is fenced" for broker in _list(row, "fenced")]
    problems += [f"broker {broker} does not respond" for broker in _list(row, "unresponsive")]
    problems += [f"broker {broker} has a full disk" for broker in _list(row, "disk_full")]
    problems += [
        f"directory {escape(each['directory'])} of broker {each['broker']} is offline"
        for each in _list(row, "offline_directories")
    ]
    problems += [
        f"{pluralize(_count(row, key), 'partition')} {text}"
        for key, text in (
            ("without_leader", "without a leader"),
            ("unusable", "whose log the leader cannot open"),
            ("under_min_isr", f"with fewer replicas in sync than {MIN_ISR}"),
            ("under_replicated", "with replicas out of sync"),
        )
        if row[key]
    ]
    problems += [f"{pluralize(_count(row, 'holes'), 'hole')} in damaged logs"] if row["holes"] else []
    if differing := _list(row, "replicas_differ"):
        problems.append(f"replicas with different records on {describe_brokers(differing)}")
    problems += [] if row["cluster_file"] == ApplyState.APPLIED else _file_state(row)
    return f"not healthy: {', '.join(problems)} ({there}){_unchecked(row)}"


def _file_state(row: Row) -> list[str]:
    if row["cluster_file"] is None:
        return []
    reason = f" ({escape(str(row['cluster_file_reason']))})" if row["cluster_file_reason"] else ""
    return [f"the cluster file {ApplyState(str(row['cluster_file'])).phrase}{reason}"]


def _unchecked(row: Row) -> str:
    if row["hidden_topics"] is None:
        return "; not checked: the disks, and any topic that this user may not describe"
    count = _count(row, "hidden_topics")
    return f"; not checked: {pluralize(count, 'topic')} that this user may not describe" if count else ""


def _list(row: Row, key: str) -> list[Any]:
    found = row[key]
    assert isinstance(found, list)
    return found


def _count(row: Row, key: str) -> int:
    count = row[key]
    assert isinstance(count, int)
    return count
