"""The bridge's main loop: it polls the cluster and ZooKeeper, and synchronizes them.

The cluster is polled every second, or less often if polling is slow. A change in ZooKeeper triggers a poll at once. The
bridge compares only the topics and settings that have changed since the last successful poll.
"""

from __future__ import annotations

import time
from collections.abc import Callable, Mapping, Sequence
from threading import Event
from typing import Final

from client.client import Client
from client.configs import BROKER, TOPIC, Resource, alter_configs
from client.elections import elect_leaders
from client.errors import ClientError, RefusedError, UnreachableError, UnsupportedApiError
from client.quotas import alter_quotas
from client.reassignments import reassign
from client.topics import NewTopic, add_partitions, create_topic, delete_topic_with_id
from common.listing import some_of
from common.times import now_ms
from config.broker_changes import find_broker_key
from protocol.errors import ErrorCode
from protocol.sasl.scram import MECHANISMS
from zookeeper.bridge.brokers import plan_brokers
from zookeeper.bridge.cluster_reader import ClusterReader
from zookeeper.bridge.configs import QUOTA_TYPES, plan_configs, quota_entity
from zookeeper.bridge.connecting import SESSION_S
from zookeeper.bridge.elections import plan_elections, plan_reassignments
from zookeeper.bridge.errors import BridgeError, DisconnectedError, VersionConflictError
from zookeeper.bridge.plan import (
    AddPartitions,
    AdminRequest,
    Alter,
    CreateTopic,
    DeleteTopic,
    Elect,
    Operation,
    Reassign,
    Snapshot,
)
from zookeeper.bridge.session import Session
from zookeeper.bridge.topics import plan_topics
from zookeeper.bridge.znode_watcher import ChangedZnodes, ZnodeWatcher
from zookeeper.migration.znodes.configs import BROKER_CONFIGS, TOPIC_CONFIGS
from zookeeper.migration.znodes.content import DEFAULT

PAUSE_S: Final = 1.0
SHARE_OF_TIME: Final = 10
"""The pause between polls, as a multiple of the time that the last poll of the cluster took.

This limits the load on a slow cluster.
"""

_PASSWORDS: Final = "SCRAM passwords cannot be set through ZooKeeper; use kafka-configs --bootstrap-server"


class Bridge:
    def __init__(
        self,
        session: Session,
        client: Client,
        wake: Event,
        protocol: str,
        echo: Callable[[str], None] = lambda text: None,
        clock: Callable[[], float] = time.monotonic,
    ) -> None:
        """Creates a bridge between a ZooKeeper session and a cluster.

        `protocol` is the security protocol of `client`. The caller must set the event `wake` whenever a watched znode
        changes.
        """
        self._session = session
        self._client = client
        self._wake = wake
        self._protocol = protocol
        self._clock = clock
        self._echo = echo
        self._watcher = ZnodeWatcher(session)
        self._reader = ClusterReader(client)
        self._cluster_id: str | None = None
        self._last: Snapshot | None = None
        """The cluster's state when it was last mirrored into ZooKeeper. If None, the next poll compares all znodes."""
        self._last_line = ""
        self._seen_s = clock()
        self._took_s = 0.0

    def run(self, stop: Event) -> None:
        """Runs the bridge until `stop` is set. To stop it at once, also set the constructor's `wake` event.

        Raises BridgeError if this ZooKeeper path is unusable for a bridge, for example because Apache Kafka owns it.
        """
        while True:
            self._wake.clear()
            if stop.is_set():
                return
            self._wake.wait(self.step())

    def step(self) -> float:
        """Runs one iteration of the bridge's loop, and returns how many seconds to wait until the next.

        Raises BridgeError.
        """
        try:
            if self.sync():
                return max(PAUSE_S, self._took_s * SHARE_OF_TIME)
        except VersionConflictError as error:
            self._report(f"znodes changed concurrently, so polling again: {error}")
        except DisconnectedError:
            self._last = None
            self._report("ZooKeeper is not responding; waiting")
            return PAUSE_S
        except ClientError as error:
            self._report(f"the cluster is not responding; waiting: {error}")
            self._without_cluster()
            return PAUSE_S
        return PAUSE_S / SHARE_OF_TIME

    def sync(self) -> bool:
        """Synchronizes ZooKeeper and the cluster once.

        Returns whether the bridge may pause before the next poll. The result is False if this call has found admin
        requests from old Kafka tools in ZooKeeper.
        """
        if self._cluster_id is None:
            self._cluster_id = self._client.retry(self._client.view).cluster_id or ""
        if not self._session.is_active:
            self._last = None
            if not self._session.take_over(self._cluster_id):
                self._report("another bridge is active; waiting for it to stop")
                return True
        last, self._last = self._last, None
        changed = self._watcher.poll()
        self._session.check(self._cluster_id, self._watcher.tree)
        began_s = self._clock()
        cluster = self._reader.poll()
        self._seen_s = self._clock()
        self._took_s = self._seen_s - began_s
        if cluster.cluster_id != self._cluster_id:
            raise BridgeError(
                f"the brokers now belong to another cluster: {cluster.cluster_id}, not {self._cluster_id}"
            )
        requests = self._mirror(cluster, last, changed)
        are_done = [self._execute(admin_request) for admin_request in requests]
        self._last = cluster if all(are_done) else None
        if not requests:
            self._report(
                f"ZooKeeper shows the cluster (brokers: {len(cluster.brokers)}, topics: {len(cluster.topics)})",
                is_news=last is None,
            )
        return not requests

    def _mirror(self, cluster: Snapshot, last: Snapshot | None, changed: ChangedZnodes) -> Sequence[AdminRequest]:
        """Updates the znodes to match the cluster. Returns the requests that old tools have made through ZooKeeper."""
        tree = self._watcher.tree
        if last is None:  # The changes that a failed poll saw are not reported again.
            topics = self._watcher.topics() | {*cluster.topics}
            configs = self._watcher.configs() | {*cluster.configs}
        else:
            topics = changed.topics | _changed_topics(cluster, last)
            configs = changed.configs | self._reader.recent | _different(cluster.configs, last.configs)
        plans = [
            plan_topics(topics, cluster, tree, self._session.epoch),
            plan_configs(configs, cluster, tree),
            plan_reassignments(cluster, tree),
            plan_elections(cluster, tree),
        ]
        changes = [*plan_brokers(cluster, tree, self._protocol, now_ms())]
        changes += (change for plan in plans for change in plan.changes)
        self._session.apply([*changes, *changed.notes], tree)
        return [admin_request for plan in plans for admin_request in plan.requests]

    def _execute(self, admin_request: AdminRequest) -> bool:
        """Sends an old tool's admin request to the cluster, and records the outcome in ZooKeeper.

        Returns True if the cluster executed or rejected the request, and False if the request must be retried.
        """
        what = describe_request(admin_request.request)
        try:
            refused = execute(admin_request.request, self._client)
        except (RefusedError, InvalidRequestError, UnsupportedApiError) as error:
            if isinstance(error, RefusedError) and error.code == ErrorCode.REQUEST_TIMED_OUT:
                self._report(f"not done yet: {what}")
                return False
            self._echo(f"refused: {what}: {error}")
            self._session.apply(admin_request.if_refused, self._watcher.tree)
        except UnreachableError:
            if not isinstance(admin_request.request, Alter) or not admin_request.request.path.startswith(
                BROKER_CONFIGS
            ):
                raise
            self._report(f"not done yet, because the broker is not responding: {what}")
            return False
        else:
            self._echo(f"done: {what}")
            for each in refused:
                self._echo(f"refused: {each}")
            self._session.apply(admin_request.if_done, self._watcher.tree)
        if isinstance(admin_request.request, Alter):
            self._reader.altered(admin_request.request.path)
        return True

    def _without_cluster(self) -> None:
        """Removes the brokers' znodes if the cluster has been unreachable for one ZooKeeper session timeout."""
        if self._clock() - self._seen_s < SESSION_S or not self._session.is_active or self._cluster_id is None:
            return
        nobody = Snapshot(self._cluster_id, {}, None, {})
        try:
            self._watcher.poll()
            self._session.apply([*plan_brokers(nobody, self._watcher.tree, self._protocol, 0)], self._watcher.tree)
        except DisconnectedError, VersionConflictError:
            return

    def _report(self, text: str, *, is_news: bool = True) -> None:
        """Prints a status line, unless it repeats the previous line or `is_news` is False."""
        if is_news and text != self._last_line:
            self._last_line = text
            self._echo(text)


def _changed_topics(cluster: Snapshot, last: Snapshot) -> set[str]:
    return _different(cluster.topics, last.topics) | {
        partition.topic for partition in _different(cluster.reassignments, last.reassignments)
    }


def _different[T](now: Mapping[T, object], before: Mapping[T, object]) -> set[T]:
    return {name for name in now.keys() | before.keys() if now.get(name) != before.get(name)}


class InvalidRequestError(ClientError):
    """Raised when an old tool's admin request is invalid regardless of the cluster's state. The error message says
    why.
    """


def execute(request: Operation, client: Client) -> list[str]:
    """Executes a tool's admin request. Returns an error text for each rejected item, such as a partition.

    Raises ClientError if the whole request failed.
    """
    match request:
        case CreateTopic():
            if not request.assignment:
                raise InvalidRequestError("its znode has no valid replica assignment, with partitions numbered from 0")
            try:
                create_topic(client, NewTopic(request.name, assignment=request.assignment, configs=request.config))
            except RefusedError as error:
                # Then it was created before the bridge could record that.
                if error.code != ErrorCode.TOPIC_ALREADY_EXISTS:
                    raise
        case AddPartitions():
            add_partitions(client, {request.name: request.total}, request.assignment)
        case DeleteTopic():
            try:
                delete_topic_with_id(client, request.id)
            except RefusedError as error:
                if error.code != ErrorCode.UNKNOWN_TOPIC_ID:
                    raise
        case Reassign():
            return [f"{partition}: {error}" for partition, error in reassign(client, request.replicas).items()]
        case Elect():
            refused = elect_leaders(client, request.partitions)[1]
            return [f"{partition}: {error}" for partition, error in refused.items()]
        case Alter():
            return _alter(request, client)
    return []


def _alter(request: Alter, client: Client) -> list[str]:
    folder, _, name = request.path.rpartition("/")
    if request.path.removeprefix("/config/").partition("/")[0] in QUOTA_TYPES:
        return _alter_quotas(request, client)
    if folder == BROKER_CONFIGS:
        for key in request.changes:
            found = find_broker_key(key)
            if found is not None and found.is_sensitive:
                raise InvalidRequestError(
                    f"{key} is a password, which cannot be set through ZooKeeper; use kafka-configs --bootstrap-server"
                )
    type_ = TOPIC if folder == TOPIC_CONFIGS else BROKER
    alter_configs(client, Resource(type_, "" if name == DEFAULT else name), request.changes, request.deletions)
    return []


def _alter_quotas(request: Alter, client: Client) -> list[str]:
    refused = [f"{key}: {_PASSWORDS}" for key in (*request.changes, *request.deletions) if key in MECHANISMS]
    changes = {}
    for key, text in request.changes.items():
        if key not in MECHANISMS:
            try:
                changes[key] = float(text)
            except ValueError:
                raise InvalidRequestError(f"{key}={text} is not a number") from None
    deletions = [key for key in request.deletions if key not in MECHANISMS]
    if not changes and not deletions:
        raise InvalidRequestError(refused[0])
    alter_quotas(client, quota_entity(request.path), changes, deletions)
    return refused


def describe_request(request: Operation) -> str:
    """Returns a readable description of a request."""
    match request:
        case CreateTopic():
            return f"create topic {request.name} (partitions: {len(request.assignment)})"
        case AddPartitions():
            return f"add partitions to topic {request.name} (now: {request.total})"
        case DeleteTopic():
            return f"delete topic {request.name}"
        case Reassign():
            return f"reassign {some_of(request.replicas)}"
        case Elect():
            return f"elect the preferred leaders of {some_of(request.partitions)}"
        case Alter():
            changes = [
                *(f"{key}=..." if key in MECHANISMS else f"{key}={value}" for key, value in request.changes.items())
            ]
            return f"set {', '.join([*changes, *(f'no {key}' for key in request.deletions)])} for {request.path[8:]}"
