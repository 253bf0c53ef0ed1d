"""Fetches records from partition leaders without joining a consumer group.

Because there is no group, reading leaves no state in the cluster.

The reader has one connection to each leader, with one request in flight. The next request is sent before the caller
processes the last response. Retriable errors are reported and retried. After a leader change, the reader first asks the
new leader whether the log was truncated (`leader_epochs.py`). Counterparts: Fetcher, FetchRequestManager.
"""

from __future__ import annotations

import math
import select
import time
from collections.abc import Callable, Iterable, Mapping
from functools import partial
from typing import Final, NamedTuple

from client.batching import run_in_parallel
from client.client import Client
from client.connection import Connection, InFlightRequest
from client.errors import RefusedError, UnreachableError, UnsupportedApiError, with_remedy
from client.leader_epochs import LeaderEpochs
from client.offsets import UNKNOWN, offsets_from
from client.topics import ask_metadata
from protocol.constants import NO_EPOCH
from protocol.errors import DecodeError, ErrorCode
from protocol.ids import TopicPartition
from protocol.messages.fetch import FetchRequest, FetchResponse
from protocol.messages.metadata import MetadataRequest, MetadataResponse
from protocol.records.fetched import Fetched, next_position
from protocol.schema import UnsupportedVersionError

LAST_VERSION_WITH_TOPIC_NAMES: Final = 12
"""The last Fetch version that identifies topics by name."""
SILENCE_S: Final = 10.0
"""How long the reader waits for a fetch response to begin, in addition to the fetch request's maximum wait."""
RESPONSE_TIMEOUT_S: Final = 30.0
"""How long a response may stall once it has begun."""
PAUSE_S: Final = 0.2
"""The retry backoff."""
MISSING_S: Final = 5.0
"""How long a topic must stay unknown before the reader reports it as missing.

A new topic may briefly be unknown to some brokers.
"""
WAITING_S: Final = 2.0
"""How long a broker may withhold records, by sending empty fetch responses, before the reader reports the delay."""
FOLLOWER_S: Final = 300.0
"""How long the reader fetches from a follower before it goes back to the leader.

The follower may have fallen behind in that time.
"""


class FetchConfig(NamedTuple):
    """The fetch settings of Kafka's consumers."""

    max_wait_ms: int = 500
    min_bytes: int = 1
    max_bytes: int = 50 << 20
    partition_bytes: int = 1 << 20
    is_committed: bool = False
    rack: str = ""
    creates_topics: bool = False
    """Whether the cluster may auto-create a missing topic."""
    idle_wait_ms: int = 0
    """The longest wait that a fetch request asks for while no records arrive.

    Fetches start with a wait of `max_wait_ms`. Each empty response doubles the wait, up to this limit. A long wait adds
    no latency, because a broker responds as soon as a record arrives.
    """
    prefetches: bool = True
    """Whether the next fetch is sent before the caller has processed the previous response. The early fetch is wasted
    if the caller then seeks."""


def waiting_text(topic: str) -> str:
    return f"waiting for records of {topic}: the broker reads them from tiered storage, or a quota delays them"


class _BrokerConnection:
    def __init__(self, connection: Connection) -> None:
        self.connection = connection
        self.sent: InFlightRequest | None = None
        self.asked: dict[TopicPartition, int] = {}
        """The fetch offsets of the request in flight."""
        self.due = 0.0
        """The deadline for the fetch response to begin."""
        self.wait_ms = 0
        """The maximum wait of the last fetch request. It is reset to 0 when a response has records."""
        self.withholding_since_s: float | None = None
        """The time at which the broker began to withhold records, or None if it is not withholding any.

        Withholding means that fetch responses are empty, although the broker has records beyond the read position.
        """


class Reader:
    def __init__(
        self,
        client: Client,
        config: FetchConfig = FetchConfig(),  # noqa: B008
        on_error: Callable[[str], None] = lambda text: None,
        clock: Callable[[], float] = time.monotonic,
        on_wait: Callable[[str], None] | None = None,
    ) -> None:
        """Creates a reader without partitions.

        `on_error` is called with each retriable error. `on_wait` is called when a leader responds but cannot deliver
        records; it defaults to `on_error`.
        """
        self._on_wait = on_wait or on_error
        self._client = client
        self._config = config
        self._on_error = on_error
        self._clock = clock
        self._positions: dict[TopicPartition, int] = {}
        """Where to read next in each partition: an offset, EARLIEST or LATEST. The partitions that have most recently
        returned records come last."""
        self._brokers: dict[TopicPartition, int] = {}
        """The broker that each partition is read from. A partition has no entry until its broker is known."""
        self._followed: dict[TopicPartition, float] = {}
        """The partitions that are fetched from a nearby follower (KIP-392).

        Each value is the time at which the reader goes back to the partition's leader.
        """
        self._epochs = LeaderEpochs()
        self._connections: dict[int, _BrokerConnection] = {}
        self._missing: dict[str, float] = {}
        """The time since which each missing topic has been unknown."""
        self._looks_next = 0.0
        self.discarded_bytes = 0
        """The total size of the fetched records that were discarded because they arrived too late.

        They arrived after the caller had changed the partition's position, or had stopped reading the partition.
        """

    def add(self, positions: Mapping[TopicPartition, int], epochs: Mapping[TopicPartition, int] | None = None) -> None:
        """Starts reading partitions, or seeks in those that are already being read.

        Each value in `positions` is an offset, EARLIEST or LATEST. `epochs` may give, for a partition, the leader epoch
        of the record just before that offset.
        """
        self._positions |= positions
        for partition in positions:
            self._epochs.seek(partition, (epochs or {}).get(partition, NO_EPOCH))
        # Only a leader validates a position.
        self._forget_followers([each for each in self._followed if self._epochs.needs_validation(each)])

    def drop(self, partition: TopicPartition) -> None:
        self._positions.pop(partition, None)

    def partitions(self) -> list[TopicPartition]:
        """Returns all partitions of the cluster. Raises ClientError without retrying."""
        response = ask_metadata(self._client)
        return [
            TopicPartition(topic.name, each.partition_index)
            for topic in response.topics
            if topic.name is not None
            for each in topic.partitions
        ]

    def waiting_for(self) -> tuple[list[Connection], float]:
        """Returns the connections with a fetch in flight, and a timeout in seconds. Call `read` when one of the
        connections is readable or the timeout has passed."""
        links = [link for link in self._connections.values() if link.sent is not None]
        asked = {
            partition
            for link in links
            for partition, offset in link.asked.items()
            if self._positions.get(partition) == offset
        }
        wait_s = min((link.due - self._clock() for link in links), default=math.inf)
        if len(asked) < len(self._positions):
            wait_s = min(wait_s, PAUSE_S)
        return [link.connection for link in links], max(wait_s, 0.0)

    def close(self) -> None:
        for link in self._connections.values():
            link.connection.close()
        self._connections.clear()

    def read(self, timeout_s: float) -> list[Fetched]:
        """Returns the fetched data. If there is none yet, waits up to `timeout_s`.

        If a partition has a non-retriable error, the result has a `Fetched` with that error, and the reader stops
        reading the partition. A missing topic gives an error too, but the reader keeps trying, because the topic may
        still be created. Raises ClientError if authentication fails.
        """
        fetched = self._find_brokers()
        self._resolve_offsets()
        fetched += self._validate_positions()
        self._send_fetches()
        waiting = {link.connection.fileno(): id for id, link in self._connections.items() if link.sent is not None}
        if fetched:
            return fetched
        poll = select.poll()
        for descriptor in waiting:
            poll.register(descriptor, select.POLLIN)
        if not waiting or any(link.connection.throttled_s() for link in self._connections.values()):
            timeout_s = min(timeout_s, PAUSE_S)
        readable = poll.poll(timeout_s * 1000)
        polled_s = self._clock()  # Other responses may begin while a slow one is read.
        for descriptor, _ in readable:
            fetched += self._receive(waiting[descriptor])
        for id, link in list(self._connections.items()):
            if link.sent is not None and polled_s > link.due:
                self._disconnect(id, "no answer in time")
        if self._config.prefetches:
            self._send_fetches()
        return fetched

    # Brokers.

    def _find_brokers(self) -> list[Fetched]:
        """Looks up the leader of each partition whose leader is not known yet.

        Returns a `Fetched` with the error for each partition that has failed permanently.
        """
        self._forget_followers([each for each, until in self._followed.items() if until <= self._clock()])
        unknown = {each.topic for each in self._positions if each not in self._brokers}
        if not unknown or self._clock() < self._looks_next:
            return []
        self._looks_next = self._clock() + PAUSE_S
        wanted = [MetadataRequest.MetadataRequestTopic(name=name) for name in sorted(unknown)]
        request = MetadataRequest(topics=wanted, allow_auto_topic_creation=self._config.creates_topics)
        try:
            response = self._client.ask(request, MetadataResponse)
            self._client.learn(response)
        except UnreachableError as error:
            self._on_error(with_remedy(error))
            return []
        failed: list[Fetched] = []
        for topic in response.topics:
            assert topic.name is not None
            there = {
                each.partition_index: each.leader_id
                for each in topic.partitions
                if (partition := TopicPartition(topic.name, each.partition_index)) in self._positions
                and partition not in self._brokers
                and self._epochs.update_leader(partition, topic.topic_id, each.leader_epoch)
            }
            failed += self._settle(topic.name, topic.error_code, there)
        return failed

    def _settle(self, topic: str, error_code: int, leaders: Mapping[int, int]) -> list[Fetched]:
        """Applies the Metadata response for one topic. `leaders` maps each partition number to its leader's broker id.

        If the topic has a non-retriable error, or has been unknown to the cluster for MISSING_S, returns a `Fetched`
        with that error for each partition.
        """
        wanted = [each for each in self._positions if each.topic == topic and each not in self._brokers]
        if error_code == ErrorCode.UNKNOWN_TOPIC_OR_PARTITION:
            if self._clock() - self._missing.setdefault(topic, self._clock()) < MISSING_S:
                return []
            self._missing[topic] = self._clock()
            return [Fetched(each, self._positions[each], error_code=error_code) for each in wanted]
        self._missing.pop(topic, None)
        if error_code and not RefusedError(error_code).is_retriable:
            return [self._failure(each, error_code) for each in wanted]
        for each in wanted:
            leader = leaders.get(each.partition, -1)
            if leader >= 0:
                self._brokers[each] = leader
            elif not error_code:
                self._on_error(f"{each} currently has no leader")
        return []

    def _resolve_offsets(self) -> None:
        """Replaces each position that is EARLIEST or LATEST with the real offset, by asking the partition's broker."""
        places: dict[int, dict[TopicPartition, int]] = {}
        for partition, position in self._positions.items():
            if position < 0 and partition in self._brokers:
                places.setdefault(self._brokers[partition], {})[partition] = position

        def resolve(broker: int) -> None:
            wanted = places[broker]
            try:
                found = offsets_from(self._client, broker, wanted, isolation=int(self._config.is_committed))
            except UnreachableError as error:
                self._on_error(with_remedy(error))
                found = {}
            self._positions |= {partition: reported.offset for partition, reported in found.items()}
            self._forget(wanted.keys() - found.keys())

        self._client.map_by_key(resolve, places)

    def _validate_positions(self) -> list[Fetched]:
        """Checks for log truncation in the partitions that have a new leader.

        If a log was truncated below the read position, the position moves back. Returns a `Fetched` with `is_truncated`
        set for each such partition.
        """
        by_leader: dict[int, list[TopicPartition]] = {}
        for partition in self._positions:
            if partition in self._brokers and self._epochs.needs_validation(partition):
                by_leader.setdefault(self._brokers[partition], []).append(partition)
        truncated: list[Fetched] = []
        for leader, partitions in by_leader.items():
            try:
                ends = self._epochs.validate(self._client, leader, partitions)
            except UnreachableError as error:
                self._on_error(with_remedy(error))
                ends = {}
            self._forget(partitions - ends.keys())
            for partition, end in ends.items():
                if UNKNOWN < end < self._positions[partition]:
                    self._positions[partition] = end
                    truncated.append(Fetched(partition, end, is_truncated=True))
        return truncated

    def _failure(self, partition: TopicPartition, error_code: int) -> Fetched:
        return Fetched(partition, self._positions.pop(partition), error_code=error_code)

    def _disconnect(self, broker: int, why: str) -> None:
        """Closes the connection to a broker. The leaders of the partitions read from it will be looked up again."""
        self._on_error(f"broker {broker}: {why}")
        link = self._connections.pop(broker, None)
        if link is not None:
            link.connection.close()
        self._forget(each for each, leader in list(self._brokers.items()) if leader == broker)

    def _forget(self, partitions: Iterable[TopicPartition]) -> None:
        for each in partitions:
            self._brokers.pop(each, None)
            self._followed.pop(each, None)
        self._looks_next = max(self._looks_next, self._clock() + PAUSE_S)

    def _forget_followers(self, partitions: Iterable[TopicPartition]) -> None:
        for each in partitions:
            del self._brokers[each], self._followed[each]

    # Requests and responses.

    def _send_fetches(self) -> None:
        """Sends a fetch to each broker that has partitions to serve and no request in flight."""
        wanted: dict[int, dict[TopicPartition, int]] = {}
        for partition, position in self._positions.items():
            broker = self._brokers.get(partition)
            if broker is not None and position >= 0 and not self._epochs.needs_validation(partition):
                wanted.setdefault(broker, {})[partition] = position
        for broker, positions in wanted.items():
            if broker in self._connections and self._is_in_the_way(self._connections[broker], positions):
                self._connections.pop(broker).connection.close()
        if missing := [each for each in wanted if each not in self._connections]:
            self._connect(missing)
        for broker, positions in wanted.items():
            link = self._connections.get(broker)
            if link is None or link.sent is not None or link.connection.throttled_s():
                continue
            try:
                link.wait_ms = max(min(2 * link.wait_ms, self._config.idle_wait_ms), self._config.max_wait_ms)
                link.due = self._clock() + link.wait_ms / 1000 + SILENCE_S
                link.sent = link.connection.send(
                    self._request(positions, link.wait_ms), link.due, LAST_VERSION_WITH_TOPIC_NAMES
                )
                link.asked = positions
            except OSError as error:
                self._disconnect(broker, str(error))
            except UnsupportedVersionError as error:
                raise UnsupportedApiError(f"broker {broker}: {error}") from error

    def _is_in_the_way(self, link: _BrokerConnection, positions: Mapping[TopicPartition, int]) -> bool:
        """Whether a fetch request in flight would delay reading from the offsets in `positions`.

        While a broker has no new records, the reader sends long fetches, which wait longer than `max_wait_ms`. The
        caller may seek or add a partition during a long fetch. The new positions could then be fetched only after the
        long fetch has ended. If this method returns True, the reader closes the connection, because there is no other
        way to cancel a fetch.
        """
        is_long = link.sent is not None and link.wait_ms > self._config.max_wait_ms
        return is_long and not positions.items() <= link.asked.items()

    def _connect(self, brokers: list[int]) -> None:
        """Connects and logs in to these brokers in parallel."""

        def connect(broker: int) -> UnreachableError | None:
            if broker not in nodes:
                return UnreachableError("it does not currently exist")
            try:
                self._connections[broker] = _BrokerConnection(self._client.new_connection(nodes[broker].address))
            except UnreachableError as error:
                return error
            except UnsupportedVersionError as error:
                raise UnsupportedApiError(f"broker {broker}: {error}") from error
            return None

        try:
            nodes = self._client.view().nodes
            failures = run_in_parallel([partial(connect, each) for each in brokers])
        except UnreachableError as error:
            failures = [error for _ in brokers]
        for broker, failure in zip(brokers, failures, strict=True):
            if failure is not None:
                self._disconnect(broker, with_remedy(failure))

    def _request(self, positions: Mapping[TopicPartition, int], wait_ms: int) -> FetchRequest:
        config = self._config
        topics: list[FetchRequest.FetchTopic] = []
        for partition, position in positions.items():
            topic, number = partition
            if not topics or topics[-1].topic != topic:  # Brokers serve partitions in request order.
                topics.append(FetchRequest.FetchTopic(topic=topic, partitions=[]))
            topics[-1].partitions.append(
                FetchRequest.FetchPartition(
                    partition=number,
                    current_leader_epoch=self._epochs.of_leader(partition),
                    fetch_offset=position,
                    partition_max_bytes=config.partition_bytes,
                )
            )
        return FetchRequest(
            max_wait_ms=wait_ms,
            min_bytes=config.min_bytes,
            max_bytes=config.max_bytes,
            isolation_level=int(config.is_committed),
            topics=topics,
            rack_id=config.rack,
        )

    def _receive(self, broker: int) -> list[Fetched]:
        """Reads a broker's fetch response."""
        link = self._connections[broker]
        assert link.sent is not None
        try:
            response = link.connection.receive(link.sent, self._clock() + RESPONSE_TIMEOUT_S)
        except OSError as error:
            self._disconnect(broker, str(error))
            return []
        link.sent = None
        assert isinstance(response, FetchResponse)
        if response.error_code:
            self._disconnect(broker, str(RefusedError(response.error_code)))
            return []
        found: list[Fetched] = []
        withheld: TopicPartition | None = None
        for topic in response.responses:
            for each in topic.partitions:
                partition = TopicPartition(topic.topic, each.partition_index)
                start = link.asked[partition]
                # The partition may have been dropped or moved meanwhile.
                if self._positions.get(partition) == start and not self._epochs.needs_validation(partition):
                    found += self._handle_partition(partition, start, each, broker)
                    if not each.error_code and not each.records and start < self._end_of(each):
                        withheld = partition
                elif isinstance(each.records, bytes | bytearray | memoryview):
                    self.discarded_bytes += len(each.records)
        if any(each.data for each in found):
            link.wait_ms, withheld = 0, None
        self._report_wait(link, withheld)
        return found

    def _report_wait(self, link: _BrokerConnection, withheld: TopicPartition | None) -> None:
        if withheld is None:
            link.withholding_since_s = None
        elif link.withholding_since_s is None:
            link.withholding_since_s = self._clock()
        elif self._clock() - link.withholding_since_s >= WAITING_S:
            self._on_wait(waiting_text(withheld.topic))

    def _end_of(self, response: FetchResponse.PartitionData) -> int:
        return response.last_stable_offset if self._config.is_committed else response.high_watermark

    def _handle_partition(
        self, partition: TopicPartition, start: int, response: FetchResponse.PartitionData, broker: int
    ) -> list[Fetched]:
        if response.error_code:
            return self._handle_error(partition, response.error_code)
        if response.preferred_read_replica not in (-1, broker):
            self._brokers[partition] = response.preferred_read_replica
            self._followed[partition] = self._clock() + FOLLOWER_S
            return []
        if not response.records:
            if start < self._end_of(response):
                return []
            return [Fetched(partition, start, is_at_end=True, high_watermark=response.high_watermark)]
        fetched = Fetched.from_response(partition, start, response)
        try:
            position, epoch = next_position(fetched)
        except DecodeError:
            del self._positions[partition]  # The caller hits the damage too when it decodes the records.
            return [fetched]
        if position == start:
            return []  # No whole batch fitted. The next request lists this partition first.
        del self._positions[partition]
        self._positions[partition] = position
        self._epochs.advance(partition, epoch)
        return [fetched]

    def _handle_error(self, partition: TopicPartition, error_code: int) -> list[Fetched]:
        is_retriable = RefusedError(error_code).is_retriable or error_code == ErrorCode.UNKNOWN_TOPIC_OR_PARTITION
        if error_code == ErrorCode.KAFKA_STORAGE_ERROR:
            self._on_wait(f"waiting for {partition}: {RefusedError(error_code)}")
        if is_retriable or partition in self._followed:
            self._forget([partition])
            return []
        return [self._failure(partition, error_code)]
