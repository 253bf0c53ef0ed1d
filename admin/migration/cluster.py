"""Reads the topics, offsets and records of either cluster, with requests that Kafka 1.0 already had."""

from __future__ import annotations

import time
from collections.abc import Collection, Iterator, Mapping
from contextlib import contextmanager
from functools import partial
from typing import Final

from admin.migration.activity import Bounds
from admin.migration.settings import TopicConfig
from client.client import Client
from client.configs import TOPIC, Resource, describe_configs
from client.errors import ClientError, RefusedError, UnreachableError, UnsupportedApiError
from client.offsets import leaders, list_offsets
from client.reader import LAST_VERSION_WITH_TOPIC_NAMES
from common.backoff import Backoff
from common.listing import some_of
from config.dynamic import ConfigSource
from protocol.constants import EARLIEST, LATEST, READ_COMMITTED
from protocol.errors import DecodeError, ErrorCode
from protocol.ids import TopicPartition
from protocol.messages.fetch import FetchRequest, FetchResponse
from protocol.records.batch import iter_batches
from protocol.records.fetched import Fetched

ROUND_BYTES: Final = 8 << 20
"""How much is fetched at once, from all brokers together. That keeps a link of 100 Mbit/s busy for 13 round trips of
50 ms."""
PARTITION_BYTES_MIN: Final = 1 << 20
FETCH_WAIT_MS: Final = 500
TOPICS_PER_REQUEST: Final = 200


class SourceError(ClientError):
    """A failure at the source, to which the usual advice about this cluster does not apply."""


class ProgressTimeout:
    """Pauses between attempts, and gives up once nothing has succeeded for a while."""

    def __init__(self, client: Client) -> None:
        self._client = client
        self._limit_s = 2 * client.api_timeout_s
        self.reset()

    def reset(self) -> None:
        self._since_s, self._backoff, self._has_warned = time.monotonic(), Backoff(0.05, 1.0), False

    def wait(self, problem: str) -> None:
        waited_s = time.monotonic() - self._since_s
        if waited_s >= self._limit_s:
            raise ClientError(f"No progress for {self._limit_s:g} s: {problem}")
        if waited_s >= self._limit_s / 10 and not self._has_warned:
            self._has_warned = True
            self._client.warn(f"{problem}; trying again for {self._limit_s - waited_s:.0f} s")
        self._client.pause(self._backoff.next_delay())


class Cluster:
    def __init__(self, client: Client, source_address: str | None = None) -> None:
        """`source_address` is given for the source, and appears in its errors."""
        self.client = client
        self._source_address = source_address
        self._leaders: dict[TopicPartition, int | None] = {}
        self._last_served: dict[TopicPartition, int] = {}
        self._rounds = 0

    @contextmanager
    def naming_errors(self) -> Iterator[None]:
        try:
            yield
        except ClientError as error:
            if self._source_address is None or isinstance(error, SourceError):
                raise
            text = str(error).replace("--command-config", "--from-config")
            raise SourceError(f"Cannot read the source {self._source_address}: {text}") from error

    def read_configs(self, names: Collection[str]) -> dict[str, TopicConfig]:
        """Returns the settings of those topics whose settings can be read."""
        resources, found = [Resource(TOPIC, name) for name in names], {}
        with self.naming_errors():
            for start in range(0, len(resources), TOPICS_PER_REQUEST):
                some = resources[start : start + TOPICS_PER_REQUEST]
                try:
                    described = describe_configs(self.client, some, skips_deleted=True, skips_denied=True)
                except UnsupportedApiError:
                    break
                for resource, entries in described.items():
                    values = {each.name: each.value for each in entries if each.value is not None}
                    own = {each.name for each in entries if each.config_source == ConfigSource.DYNAMIC_TOPIC}
                    found[resource.name] = TopicConfig(values, {key: values[key] for key in values if key in own})
        return found

    def list_partitions(self, topics: Collection[str]) -> list[TopicPartition]:
        with self.naming_errors():
            return sorted(leaders(self.client, topics))

    def list_offsets(self, wanted: Mapping[TopicPartition, int], isolation: int = 0) -> dict[TopicPartition, int]:
        """Looks up a time or a special timestamp in each partition, and waits for partitions without a leader."""
        found: dict[TopicPartition, int] = {}
        timeout = ProgressTimeout(self.client)
        with self.naming_errors():
            while missing := {key: place for key, place in wanted.items() if key not in found}:
                try:
                    listed = list_offsets(self.client, missing, isolation=isolation)
                except RefusedError as error:
                    if error.code != ErrorCode.UNKNOWN_TOPIC_OR_PARTITION:
                        raise
                    listed = {}  # A new leader may not know the partition yet.
                found |= {key: each.offset for key, each in listed.items()}
                if len(listed) < len(missing):
                    timeout.wait(f"{some_of(sorted(missing.keys() - listed.keys()))} has no leader, or was deleted")
        return found

    def read_bounds(self, partitions: Collection[TopicPartition]) -> dict[TopicPartition, Bounds]:
        # In the opposite order, an ordinary write between two requests would look like an open transaction.
        starts = self.list_offsets(dict.fromkeys(partitions, EARLIEST))
        ends = self.list_offsets(dict.fromkeys(partitions, LATEST))
        stable_ends = self.list_offsets(dict.fromkeys(partitions, LATEST), READ_COMMITTED)
        return {key: Bounds(starts[key], stable_ends[key], max(ends[key], stable_ends[key])) for key in partitions}

    def find_unreadable(self, topics: Collection[str]) -> set[str]:
        """Returns the topics that the login may not read. Any broker checks that before it looks at the partition."""
        request = _build_fetch({TopicPartition(name, 0): 1 << 62 for name in topics}, 1, 1, 0)
        with self.naming_errors():
            response = self.client.retry(
                lambda: self.client.ask(request, FetchResponse, newest=LAST_VERSION_WITH_TOPIC_NAMES)
            )
        denied = ErrorCode.TOPIC_AUTHORIZATION_FAILED
        return {topic.topic for topic in response.responses if any(p.error_code == denied for p in topic.partitions)}

    def group_by_leader(self, partitions: Collection[TopicPartition]) -> dict[int, list[TopicPartition]]:
        """Leaves out the partitions without a leader. Raises UnreachableError."""
        if unknown := {each.topic for each in partitions if self._leaders.get(each) is None}:
            self.client.retry(self.client.fresh_view)
            self._leaders |= leaders(self.client, unknown)
        grouped: dict[int, list[TopicPartition]] = {}
        for each in partitions:
            if (leader := self._leaders.get(each)) is not None:
                grouped.setdefault(leader, []).append(each)
        return grouped

    def forget_leader(self, partition: TopicPartition) -> None:
        self._leaders.pop(partition, None)

    def fetch(self, positions: Mapping[TopicPartition, int], partition_bytes: int | None = None) -> list[Fetched]:
        """Returns committed batches of at least one partition. Every position must be below the last stable offset.

        A result either has a whole batch, or the error OFFSET_OUT_OF_RANGE. An empty response never counts as the end
        of a log, because quotas and tiered storage cause those too.
        """
        timeout = ProgressTimeout(self.client)
        size = partition_bytes or max(ROUND_BYTES // len(positions), PARTITION_BYTES_MIN)
        with self.naming_errors():
            while True:
                # A broker serves partitions in the order of the request, until the response is full.
                ordered = sorted(positions, key=lambda each: self._last_served.get(each, 0))
                grouped = self.group_by_leader(ordered)
                requests = {
                    leader: _build_fetch(
                        {each: positions[each] for each in some}, size, ROUND_BYTES // len(grouped), FETCH_WAIT_MS
                    )
                    for leader, some in grouped.items()
                }
                problem = f"no records arrive from {some_of(f'{each} at offset {positions[each]}' for each in ordered)}"
                found: list[Fetched] = []
                for leader, outcome in self.client.map_outcomes(partial(self._ask, requests), requests).items():
                    if isinstance(outcome, FetchResponse):
                        found += self._read_response(outcome, positions)
                    elif isinstance(outcome, UnreachableError):
                        problem = str(outcome)
                        for each in grouped[leader]:
                            self.forget_leader(each)
                    else:
                        raise outcome
                if found:
                    self._rounds += 1
                    self._last_served |= {each.partition: self._rounds for each in found}
                    return found
                timeout.wait(problem)

    def _ask(self, requests: Mapping[int, FetchRequest], leader: int) -> FetchResponse:
        response = self.client.ask(requests[leader], FetchResponse, leader, newest=LAST_VERSION_WITH_TOPIC_NAMES)
        if response.error_code:
            raise UnreachableError(f"broker {leader}: {RefusedError(response.error_code)}")
        return response

    def _read_response(self, response: FetchResponse, positions: Mapping[TopicPartition, int]) -> Iterator[Fetched]:
        for topic in response.responses:
            for each in topic.partitions:
                partition = TopicPartition(topic.topic, each.partition_index)
                start = positions[partition]
                if each.error_code == ErrorCode.OFFSET_OUT_OF_RANGE:
                    yield Fetched(partition, start, error_code=each.error_code)
                elif each.error_code:
                    error = RefusedError(each.error_code, None, "read", topic=partition.topic)
                    if not error.is_retriable and each.error_code != ErrorCode.UNKNOWN_TOPIC_OR_PARTITION:
                        raise ClientError(f"{partition} at offset {start}: {error}")
                    self.forget_leader(partition)
                elif isinstance(each.records, bytes | bytearray | memoryview):
                    aborted = [(one.first_offset, one.producer_id) for one in each.aborted_transactions or ()]
                    with reporting_damage(partition):
                        has_batch = any(
                            one.next_offset > start for one in iter_batches(each.records, partial_tail=True)
                        )
                    if has_batch:
                        yield Fetched(partition, start, each.records, aborted)


@contextmanager
def reporting_damage(partition: TopicPartition) -> Iterator[None]:
    try:
        yield
    except DecodeError as error:
        raise SourceError(f"Records of {partition} are damaged: {error}. Leave the topic out with --exclude") from None


def _build_fetch(
    positions: Mapping[TopicPartition, int], partition_bytes: int, size: int, wait_ms: int
) -> FetchRequest:
    topics: list[FetchRequest.FetchTopic] = []
    for (topic, number), offset in positions.items():
        if not topics or topics[-1].topic != topic:
            topics.append(FetchRequest.FetchTopic(topic=topic, partitions=[]))
        topics[-1].partitions.append(
            FetchRequest.FetchPartition(partition=number, fetch_offset=offset, partition_max_bytes=partition_bytes)
        )
    return FetchRequest(max_wait_ms=wait_ms, min_bytes=1, max_bytes=size, isolation_level=READ_COMMITTED, topics=topics)
