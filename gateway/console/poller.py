"""Polls the cluster in a thread while a page is open.

Pages show the result of the last poll, so no page has to wait for the whole cluster. All viewers who are logged in as
the same user share one poller. The thread ends after a while without page requests, and the next request starts a new
one.
"""

from __future__ import annotations

import threading
import time
from collections.abc import Callable
from contextlib import suppress
from functools import partial
from typing import Final

from admin.diagnosis.broker_clients import led_partitions
from admin.diagnosis.rates import OffsetSample, rates
from admin.diagnosis.sampler import ClusterSampler
from admin.diagnosis.snapshot import Snapshot, Topic
from admin.protection import list_protected
from client.broker_status import ask_status
from client.client import Client
from client.errors import ClientError, RefusedError, UnreachableError
from client.log_dirs import leader_sizes
from client.offsets import offsets_from
from client.partial_reader import BROKER_TIMEOUT_S
from client.tiered_storage import tiered_partitions
from client.time_lag import ask_time_lags
from common.times import now_ms
from gateway.console.charts.live_history import Point, append_sample
from gateway.console.cluster_view import ClusterView, sum_sizes
from protocol.acls import Operation
from protocol.constants import EARLIEST
from protocol.extensions.group_lag import TimeLag
from protocol.extensions.migration_call import COPIES_STATUS_KEY
from protocol.ids import TopicPartition
from protocol.internal_topics import INTERNAL_TOPICS, REMOTE_LOG_METADATA_TOPIC
from protocol.messages.describe_cluster import DescribeClusterRequest, DescribeClusterResponse

PAUSE_S: Final = 2.0
"""The pause between polls of the cluster. After a poll that took longer than this, the pause is as long as the poll."""
FIRST_PAUSE_S: Final = 0.5
"""The pause after the first poll of the cluster. It is short, because rates can be shown only after the second poll."""
WATCHED_S: Final = 20.0
"""How long the console keeps polling the cluster after the last page request."""
FIRST_POLL_S: Final = 5 * BROKER_TIMEOUT_S
"""How long a page waits for the first poll of the cluster.

If two of three nodes hang, a request to each node times out, because the third cannot list its groups either.
"""
SECOND_POLL_S: Final = 2.0
"""How long a page that shows rates waits for the second poll."""
_ALL_OPERATIONS: Final = -1
FEW_PARTITIONS: Final = 500


class ClusterPoller:
    def __init__(self, connect: Callable[[], Client]) -> None:
        self._connect = connect
        self._changed = threading.Condition()
        self._cluster: ClusterView | None = None
        self._failure: ClientError | None = None
        self._points: tuple[Point, ...] = ()
        self._last_request_s = 0.0
        self._is_polling = False
        self._is_old = threading.Event()
        """An event that marks the last poll as outdated. Setting it starts the next poll at once."""

    def cluster(self) -> ClusterView:
        """Returns the result of the last poll of the cluster. If there is none yet, it waits for the first poll.

        Raises ClientError if the cluster does not respond.
        """
        with self._changed:
            self._last_request_s = time.monotonic()
            if not self._is_polling:
                self._is_polling, self._cluster, self._failure = True, None, None
                threading.Thread(target=self._run, name="cluster-poller", daemon=True).start()
            if not self._changed.wait_for(lambda: self._cluster or self._failure, FIRST_POLL_S):
                raise UnreachableError(f"The cluster has not responded for {FIRST_POLL_S:g} s")
            if self._failure is not None:
                raise self._failure
            assert self._cluster is not None
            return self._cluster

    def await_rates(self) -> None:
        """Waits briefly until `cluster` has rates, which takes two polls."""
        with self._changed:
            self._changed.wait_for(lambda: self._cluster is None or self._cluster.has_rates, SECOND_POLL_S)

    def recall_health_version(self) -> str | None:
        """Returns the last poll's `health_version` without waiting, or None if there is no poll."""
        with self._changed:
            if self._is_polling and self._failure is not None:
                return "unreachable"
            return None if self._cluster is None else self._cluster.health_version

    def refresh(self) -> None:
        """Discards the result of the last poll, and polls the cluster again.

        Call it after the user has made a change, so that the next page shows the change.
        """
        with self._changed:
            if self._is_polling:
                self._cluster = None
                self._is_old.set()

    def _run(self) -> None:
        try:
            with self._connect() as client:
                self._poll_until_idle(client)
        except BaseException:
            self._is_polling = False
            raise

    def _poll_until_idle(self, client: Client) -> None:
        sampler = _Sampler(client, self._points)
        pause_s = FIRST_PAUSE_S
        while True:
            begun_s = time.monotonic()
            if self._is_old.is_set():
                self._is_old.clear()
                sampler = _Sampler(client, sampler.points)
                pause_s = FIRST_PAUSE_S
            cluster, failure = None, None
            try:
                cluster = sampler.take()
            except ClientError as error:
                failure = error
            with self._changed:
                if not self._is_old.is_set():
                    self._cluster, self._failure = cluster, failure
                    self._changed.notify_all()
            self._is_old.wait(max(pause_s, time.monotonic() - begun_s))
            pause_s = PAUSE_S
            with self._changed:  # A request either arrives before this check, or starts the next thread.
                if time.monotonic() - self._last_request_s > WATCHED_S:
                    self._is_polling, self._cluster, self._points = False, None, sampler.points
                    return


class _Sampler:
    """Polls the cluster for the console's pages. Log sizes and the groups' time lags are not always fetched anew."""

    def __init__(self, client: Client, points: tuple[Point, ...]) -> None:
        self._client = client
        self._sampler = ClusterSampler(client, time.monotonic)
        self._before: OffsetSample | None = None
        self._starts: dict[TopicPartition, int] = {}
        self._sizes: dict[TopicPartition, int] = {}
        self._remote_sizes: dict[TopicPartition, int] = {}
        self._time_lags: dict[str, TimeLag] = {}
        self._topics: list[Topic] | None = None
        self._operations = _ALL_OPERATIONS
        self._copies: frozenset[str] = frozenset()
        self._protected: frozenset[str] = frozenset()
        self._asks_protected = True
        self.points = points

    def take(self) -> ClusterView:
        sample = self._sampler.sample()
        snapshot = self._sampler.snapshot
        # Sizes are refreshed with the metadata. In a small cluster they are cheap, and users expect them to move.
        if snapshot.topics is not self._topics or len(sample.ends) <= FEW_PARTITIONS:
            self._fetch_log_sizes(snapshot, sample)
            self._fetch_time_lags(snapshot, sample)
        if snapshot.topics is not self._topics:
            self._fetch_copies(snapshot, sample)
            self._fetch_protected()
        self._topics = snapshot.topics
        found = rates(self._before, sample, snapshot.topics, INTERNAL_TOPICS)
        has_rates = self._before is not None
        if has_rates:
            self.points = append_sample(
                self.points, time.time(), found, sum_sizes(self._sizes), sample, snapshot.topics
            )
        self._before = sample
        # A copy, because the sampler keeps changing its snapshot.
        kept = Snapshot(
            taken_ms=now_ms(),
            cluster_id=snapshot.cluster_id,
            brokers=snapshot.brokers,
            topics=snapshot.topics,
        )
        return ClusterView(
            kept,
            sample,
            found,
            self._starts,
            self._sizes,
            self.points,
            has_rates,
            self._remote_sizes,
            self._time_lags,
            self._copies,
            self._protected,
        )

    def _fetch_time_lags(self, snapshot: Snapshot, sample: OffsetSample) -> None:
        asked = [each.id for each in snapshot.brokers if sample.states and each.id not in sample.lacks_groups]
        # The list shows those of a broker that fails as missing.
        found = self._client.map_successes(partial(ask_time_lags, self._client), asked)
        self._time_lags = {each.group: each.total for of_broker in found.values() for each in of_broker}

    def _fetch_copies(self, snapshot: Snapshot, sample: OffsetSample) -> None:
        broker = next((each.id for each in snapshot.brokers if each.id not in sample.lacks_ends), None)
        if broker is not None and self._operations & 1 << Operation.DESCRIBE_CONFIGS:
            with suppress(ClientError):  # The brokers reject the writes in any case.
                self._copies = frozenset().union(*ask_status(self._client, broker, COPIES_STATUS_KEY, list[str]))

    def _fetch_protected(self) -> None:
        try:
            if self._asks_protected:
                self._protected = list_protected(self._client, skips_denied=False)
        except ClientError as error:  # The cluster enforces the protection in any case.
            self._asks_protected = not isinstance(error, RefusedError)  # Apache Kafka would log every denial.

    def _fetch_log_sizes(self, snapshot: Snapshot, sample: OffsetSample) -> None:
        failed = sample.lacks_ends
        wanted = {
            broker.id: dict.fromkeys(led, EARLIEST)
            for broker in snapshot.brokers
            if broker.id not in failed and (led := led_partitions(snapshot, broker.id))
        }
        # The next poll reports a broker that fails as unresponsive.
        starts = self._client.map_successes(lambda broker: offsets_from(self._client, broker, wanted[broker]), wanted)
        self._starts = {each: given.offset for of_broker in starts.values() for each, given in of_broker.items()}
        leaders = {
            TopicPartition(topic.name, each.number): each.leader
            for topic in snapshot.topics
            for each in topic.partitions
            if each.leader not in failed
        }
        if not self._sizes and snapshot.topics is not self._topics:
            self._operations = _read_cluster_operations(self._client)
        may_read_sizes = self._operations & 1 << Operation.DESCRIBE
        self._sizes = leader_sizes(self._client, leaders, asks_for_all=True) if may_read_sizes else {}
        has_tiering = any(topic.name == REMOTE_LOG_METADATA_TOPIC for topic in snapshot.topics)
        tiered = tiered_partitions(self._client, leaders.values() if has_tiering else ())
        self._remote_sizes = {key: each.remote_bytes for key, each in tiered.items() if each.remote_bytes is not None}


def _read_cluster_operations(client: Client) -> int:
    """Returns a bit for each operation that the user may do on the cluster, or all bits if that cannot be determined.

    The poller leaves out the requests that the broker would deny in every poll.
    """
    try:
        response = client.ask(
            DescribeClusterRequest(include_cluster_authorized_operations=True), DescribeClusterResponse
        )
    except ClientError:
        return _ALL_OPERATIONS
    operations = response.cluster_authorized_operations
    return _ALL_OPERATIONS if operations < 0 else operations
