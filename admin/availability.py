"""Collects the inputs of `client/availability.py` from any cluster, through Kafka's admin API."""

from __future__ import annotations

import time
from collections.abc import Collection, Set
from typing import Final

from admin.cluster_info import brokers
from admin.name_matching import unknown_name_error
from client.availability import (
    POLL_S,
    QUORUM,
    UNKNOWN,
    Liveness,
    LivenessMonitor,
    Obstacle,
    PartitionState,
    find_obstacles,
)
from client.client import Client
from client.cluster import describe_quorum
from client.configs import TOPIC, Resource, describe_configs
from client.errors import UnreachableError, UnsupportedApiError
from client.log_dirs import Directory, describe_log_dirs
from client.reassignments import reassignments
from client.topics import all_topics
from protocol.ids import TopicPartition

MIN_ISR: Final = "min.insync.replicas"
QUORUM_TIMEOUT_S: Final = 10.0
"""Long enough for an election."""
OBSERVATION_MAX_S: Final = 30.0
BROKER_TIMEOUT_S: Final = 5.0


def needed_in_sync(client: Client, topics: Collection[str]) -> dict[str, int]:
    """Returns the ISR size that each topic needs to accept records with acks=all."""
    found = describe_configs(client, [Resource(TOPIC, topic) for topic in topics], keys=[MIN_ISR])
    return {resource.name: int(entries[0].value or 1) for resource, entries in found.items() if entries}


def observe_liveness(client: Client, expected: Collection[int] = ()) -> Liveness | None:
    """Returns the nodes that are running now, or None for a cluster with ZooKeeper.

    Takes about a second, or five if a voter or an `expected` broker is down. Raises UnreachableError if the quorum has
    no leader.
    """
    monitor = LivenessMonitor()
    deadline = time.monotonic() + OBSERVATION_MAX_S
    while time.monotonic() < deadline:
        try:
            with client.timeout(QUORUM_TIMEOUT_S):
                quorum, _ = describe_quorum(client, of_controllers=client.of_controllers)
        except UnsupportedApiError:
            return None
        if (liveness := monitor.observe(quorum, expected)) is not None:
            return liveness
        time.sleep(POLL_S)
    raise UnreachableError("The leader of the quorum keeps changing")


def check_stop(client: Client, stopping: Set[int], *, allows_single_replica: bool = False) -> list[Obstacle]:
    """Returns the obstacles to stopping the nodes. Raises ClientError, also for an unknown node or a missing ACL."""
    registered = brokers(client)
    serving = {each.broker_id for each in registered if not each.is_fenced}
    try:
        liveness = observe_liveness(client, serving - stopping)
    except UnreachableError as error:
        return [Obstacle(QUORUM, f"the quorum has no leader, or it cannot be reached ({error})")]
    running = serving if liveness is None else serving & (liveness.running | stopping)
    directories, responding = _probe(client, running)
    partitions = _partitions(client, directories)

    known = {each.broker_id for each in registered}.union(*(each.replicas for each in partitions))
    if liveness is not None:
        known |= liveness.voters | liveness.observers
    for node in sorted(stopping - known):
        raise unknown_name_error(str(node), map(str, sorted(known)), "node")

    found = find_obstacles(
        stopping, partitions, known - responding, liveness, allows_single_replica=allows_single_replica
    )
    # Metadata responses leave out the topics that a user may not describe.
    hidden = {each.topic for directory in directories for each in directory.sizes} - {each.topic for each in partitions}
    if hidden:
        reason = f"{len(hidden)} of the topics cannot be checked: this user lacks Describe, or they were just deleted"
        found.append(Obstacle(UNKNOWN, reason))
    return found


def _probe(client: Client, nodes: Set[int]) -> tuple[list[Directory], set[int]]:
    """Returns the log directories of the brokers, and the brokers that responded."""
    client.retry(client.fresh_view)
    with client.timeout(BROKER_TIMEOUT_S):
        directories, failures = describe_log_dirs(client, sorted(nodes))
    for error in failures.values():
        if not isinstance(error, UnreachableError):
            raise error
    return directories, set(nodes) - failures.keys()


def _partitions(client: Client, directories: Collection[Directory]) -> list[PartitionState]:
    """A replica on a full disk does not count as in sync, because it cannot take another record."""
    full = {(each.broker, partition) for each in directories if each.is_full for partition in each.sizes}
    try:
        moving = reassignments(client)
    except UnsupportedApiError:
        moving = {}

    def attempt() -> list[PartitionState]:  # It is repeated if a topic is deleted between its requests.
        topics = all_topics(client)
        min_isr = needed_in_sync(client, [topic.name for topic in topics])
        found = []
        for topic in topics:
            for each in topic.partitions:
                partition = TopicPartition(topic.name, each.number)
                isr = [] if each.leader is None else [node for node in each.isr if (node, partition) not in full]
                state = PartitionState(topic.name, each.number, each.replicas, isr, min_isr[topic.name])
                move = moving.get(partition)
                if move is not None and set(move.replicas) == set(each.replicas):
                    state = state._replace(adding=move.adding, removing=move.removing)
                found.append(state)
        return found

    return client.retry(attempt)
