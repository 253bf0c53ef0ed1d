"""Checks whether nodes of any Kafka cluster can stop safely, by running `stop_check.py` through Kafka's admin API."""

from __future__ import annotations

import time
from collections.abc import Collection, Coroutine, Mapping, Sequence, Set
from contextlib import suppress
from typing import Final

from client.availability import stop_check
from client.availability.rules import POLL_S, Liveness, PartitionState
from client.availability.stop_check import ClusterState, RegisteredBroker
from client.client import Client
from client.cluster import Quorum, brokers, describe_quorum
from client.configs import TOPIC, Resource, describe_configs
from client.errors import UnreachableError, UnsupportedApiError
from client.log_dirs import Directory, describe_log_dirs
from client.node_health import ask_health
from client.reassignments import reassignments
from client.topics import all_topics
from common.process_layout import is_in_same_service
from protocol.extensions.node_health import HealthReport, HealthStatus
from protocol.ids import TopicPartition

MIN_ISR: Final = "min.insync.replicas"
QUORUM_TIMEOUT_S: Final = 10.0
"""The timeout for describing the controller quorum. It is long enough for an election to finish."""
OBSERVATION_MAX_S: Final = 30.0
BROKER_TIMEOUT_S: Final = 5.0


class QuorumUnreachableError(UnreachableError):
    """The controller quorum has no leader, or its leader does not respond."""


def needed_in_sync(client: Client, topics: Collection[str]) -> dict[str, int]:
    """Returns, by topic, the number of in-sync replicas that a write with acks=all needs."""
    found = describe_configs(client, [Resource(TOPIC, topic) for topic in topics], keys=[MIN_ISR])
    return {resource.name: int(entries[0].value or 1) for resource, entries in found.items() if entries}


def observe_liveness(client: Client, expected: Collection[int] = ()) -> Liveness | None:
    """Returns the nodes that are running now. Returns None if the cluster uses ZooKeeper.

    Takes one to five seconds. Raises QuorumUnreachableError.
    """
    return _run(stop_check.observe_liveness(_AdminSource(client), expected))


def observe_for_stop(client: Client, nodes: Set[int]) -> ClusterState:
    """Collects the cluster's state, for a check of whether `nodes` can stop.

    Raises QuorumUnreachableError. Other failures, such as a missing ACL, raise another ClientError.
    """
    return _run(stop_check.collect(_AdminSource(client), nodes, is_in_same_service))


def _run[T](work: Coroutine[object, None, T]) -> T:
    """Runs a coroutine to its end without an event loop.

    This works because the async methods of `_AdminSource` make blocking calls, and never actually suspend.
    """
    try:
        work.send(None)
    except StopIteration as end:
        result: T = end.value
        return result
    raise AssertionError("a blocking source has suspended")


class _AdminSource:
    def __init__(self, client: Client) -> None:
        self._client = client
        self._deadline_s: float | None = None

    async def describe_quorum(self) -> Quorum | None:
        client = self._client
        try:
            with client.timeout(QUORUM_TIMEOUT_S):
                return describe_quorum(client, of_controllers=client.of_controllers)[0]
        except UnsupportedApiError:
            return None
        except UnreachableError as error:
            raise QuorumUnreachableError(str(error)) from error

    async def pause(self) -> None:
        self._deadline_s = self._deadline_s or time.monotonic() + OBSERVATION_MAX_S
        if time.monotonic() > self._deadline_s:
            raise QuorumUnreachableError("The leader of the quorum keeps changing")
        time.sleep(POLL_S)

    async def brokers(self) -> Mapping[int, RegisteredBroker]:
        return {each.broker_id: RegisteredBroker(each.host, not each.is_fenced) for each in brokers(self._client)}

    async def directories(self, brokers: Set[int]) -> Mapping[int, Sequence[Directory]]:
        client = self._client
        client.retry(client.fresh_view)
        with client.timeout(BROKER_TIMEOUT_S):
            found, failures = describe_log_dirs(client, sorted(brokers))
        for _, error in sorted(failures.items()):
            if not isinstance(error, UnreachableError):
                raise error
        return {
            broker: [each for each in found if each.broker == broker] for broker in sorted(brokers - failures.keys())
        }

    async def health(self, brokers: Set[int]) -> Mapping[int, HealthReport]:
        def ask(broker: int) -> HealthReport | None:
            with suppress(UnreachableError), self._client.timeout(BROKER_TIMEOUT_S):
                return (ask_health(self._client, broker) or HealthStatus()).report
            return None

        found = self._client.map_by_key(ask, sorted(brokers))
        return {broker: report for broker, report in found.items() if report is not None}

    async def partitions(self) -> Sequence[PartitionState]:
        client = self._client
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
                    isr = [] if each.leader is None else each.isr
                    state = PartitionState(topic.name, each.number, each.replicas, isr, min_isr[topic.name])
                    move = moving.get(TopicPartition(topic.name, each.number))
                    if move is not None and set(move.replicas) == set(each.replicas):
                        state = state._replace(adding=move.adding, removing=move.removing)
                    found.append(state)
            return found

        return client.retry(attempt)
