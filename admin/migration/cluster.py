"""Reads the topics, settings and offsets of either cluster, with requests that Kafka 1.0 already had."""

from __future__ import annotations

import time
from collections.abc import Collection, Iterable, Iterator, Mapping
from contextlib import contextmanager
from itertools import batched
from typing import Final

from admin.migration.activity import Bounds
from admin.migration.settings import TopicConfig
from client.client import Client
from client.configs import RESOURCES_PER_REQUEST, TOPIC, Resource, describe_configs
from client.errors import ClientError, RefusedError, UnsupportedApiError
from client.offsets import leaders, list_offsets
from client.reader import LAST_VERSION_WITH_TOPIC_NAMES
from client.topics import Topic, all_topics
from common.backoff import Backoff
from common.listing import some_of
from config.dynamic import ConfigSource
from protocol.constants import EARLIEST, LATEST, READ_COMMITTED
from protocol.errors import ErrorCode
from protocol.ids import TopicPartition, Uuid
from protocol.messages.fetch import FetchRequest, FetchResponse

CHANGE_CHECK_S: Final = 2.0
"""After how long a wait a run checks whether it waits for a topic that is gone."""
_OWN_SOURCES: Final = (ConfigSource.DYNAMIC_TOPIC, ConfigSource.GROUP)


class TopicChangedError(ClientError):
    """A topic is no longer what the run's plan assumes, for example because another run has finished it."""


class SourceError(ClientError):
    """A failure at the source, to which the usual advice about this cluster does not apply."""


def reword_for_source(text: str) -> str:
    return text.replace("--command-config", "--from-config")


def build_source_error(address: str, error: ClientError) -> SourceError:
    return SourceError(f"Cannot read the source {address}: {reword_for_source(str(error))}")


class ProgressTimeout:
    """Pauses between attempts, and gives up once nothing has succeeded for a while."""

    def __init__(self, client: Client) -> None:
        self._client = client
        self._limit_s = 2 * client.api_timeout_s
        self.reset()

    def reset(self) -> None:
        self._since_s, self._backoff, self._has_warned = time.monotonic(), Backoff(0.05, 1.0), False

    def extend(self) -> None:
        """Begins the wait again, but keeps the length of the pauses."""
        self._since_s = time.monotonic()

    @property
    def waited_s(self) -> float:
        return time.monotonic() - self._since_s

    def wait(self, problem: str) -> None:
        waited_s = self.waited_s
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
        self.topic_ids: dict[str, Uuid] = {}
        """The topics that the run's plan is about."""

    @contextmanager
    def naming_errors(self) -> Iterator[None]:
        try:
            yield
        except ClientError as error:
            if self._source_address is None or isinstance(error, SourceError | TopicChangedError):
                raise
            raise build_source_error(self._source_address, error) from error

    def list_topics(self) -> dict[str, Topic]:
        with self.naming_errors():
            return {each.name: each for each in all_topics(self.client)}

    def require_same_topics(self, names: Iterable[str]) -> None:
        """Raises TopicChangedError if one of the plan's topics was deleted, even if it exists again."""
        ids = {name: each.id for name, each in self.list_topics().items()}
        if gone := sorted(name for name in names if name in self.topic_ids and ids.get(name) != self.topic_ids[name]):
            place = "here" if self._source_address is None else "at the source"
            raise TopicChangedError(f"{some_of(gone)} was deleted {place} meanwhile")

    def wait(self, timeout: ProgressTimeout, problem: str, partitions: Iterable[TopicPartition]) -> None:
        """Pauses before another attempt at the partitions. Raises TopicChangedError if waiting cannot help."""
        if timeout.waited_s >= CHANGE_CHECK_S:
            self.require_same_topics({each.topic for each in partitions})
        timeout.wait(problem)

    def read_configs(self, names: Collection[str]) -> dict[str, TopicConfig]:
        """Returns the settings of those topics whose settings can be read."""
        with self.naming_errors():
            try:
                return read_configs(self.client, TOPIC, names)
            except UnsupportedApiError:
                return {}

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
                    unlisted = sorted(missing.keys() - listed.keys())
                    self.wait(timeout, f"{some_of(unlisted)} has no leader", unlisted)
        return found

    def read_bounds(self, partitions: Collection[TopicPartition]) -> dict[TopicPartition, Bounds]:
        # In the opposite order, an ordinary write between two requests would look like an open transaction.
        starts = self.list_offsets(dict.fromkeys(partitions, EARLIEST))
        ends = self.list_offsets(dict.fromkeys(partitions, LATEST))
        stable_ends = self.list_offsets(dict.fromkeys(partitions, LATEST), READ_COMMITTED)
        return {key: Bounds(starts[key], stable_ends[key], max(ends[key], stable_ends[key])) for key in partitions}

    def find_unreadable(self, topics: Collection[str]) -> set[str]:
        """Returns the topics that the login may not read. Any broker checks that before it looks at the partition."""
        request = build_fetch({TopicPartition(name, 0): (1 << 62, 1) for name in topics}, 1, 0)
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


def read_configs(client: Client, resource_type: int, names: Collection[str]) -> dict[str, TopicConfig]:
    """Returns the settings of those topics or groups that exist, and whose settings the login may read."""
    resources, found = [Resource(resource_type, name) for name in names], {}
    for some in batched(resources, RESOURCES_PER_REQUEST, strict=False):
        for resource, entries in describe_configs(client, some, skips_deleted=True, skips_denied=True).items():
            values = {each.name: each.value for each in entries if each.value is not None}
            own = {each.name for each in entries if each.config_source in _OWN_SOURCES}
            found[resource.name] = TopicConfig(values, {key: values[key] for key in values if key in own})
    return found


def build_fetch(reads: Mapping[TopicPartition, tuple[int, int]], size: int, wait_ms: int) -> FetchRequest:
    """`reads` has the offset and the size for each partition."""
    topics: list[FetchRequest.FetchTopic] = []
    for (topic, number), (offset, partition_bytes) in reads.items():
        if not topics or topics[-1].topic != topic:
            topics.append(FetchRequest.FetchTopic(topic=topic, partitions=[]))
        topics[-1].partitions.append(
            FetchRequest.FetchPartition(partition=number, fetch_offset=offset, partition_max_bytes=partition_bytes)
        )
    return FetchRequest(max_wait_ms=wait_ms, min_bytes=1, max_bytes=size, isolation_level=READ_COMMITTED, topics=topics)
