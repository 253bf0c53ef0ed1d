"""Finds the failed tasks of Kafka Connect, which stay failed until somebody restarts them.

Workers write the state of each task to their status topic, under the key `status-task-CONNECTOR-NUMBER`. Only the
workers know which topic that is, so every compacted topic with `status` in its name is tried. The topic outlives its
workers, so a state counts only while the worker that wrote it is a member of a Connect group.

An exception's message can contain passwords. So only the class of the exception leaves this module.
"""

from __future__ import annotations

import re
from collections.abc import Collection, Iterable
from contextlib import suppress
from functools import partial
from typing import Final, NamedTuple
from urllib.parse import urlsplit

import msgspec

from admin.diagnosis.broker_clients import BrokerClients
from admin.diagnosis.snapshot import FailedTask, Snapshot, Topic
from client.client import Client
from client.compacted_topics import ask_compacted
from client.errors import ClientError, check
from client.offsets import offsets_at
from client.permissions import has_topic_permission
from client.range_reader import RangeReader
from client.reader import FetchConfig
from common.listing import some_of
from protocol.acls import Operation
from protocol.constants import EARLIEST, LATEST
from protocol.ids import TopicPartition
from protocol.messages.describe_groups import DescribeGroupsRequest, DescribeGroupsResponse
from protocol.records.record import Record

TOPICS_MAX: Final = 50
BYTES_MAX: Final = 32 << 20
"""The most that is read from one status topic."""
READ_TIMEOUT_S: Final = 3.0
_FETCH: Final = FetchConfig(max_wait_ms=0, partition_bytes=256 << 10, prefetches=False)
_STATUS_PREFIX: Final = b"status-"
_TASK_KEY: Final = re.compile(rb"status-task-(.+)-(\d{1,9})", re.DOTALL)
_EXCEPTION_CLASS: Final = re.compile(r"((?:[a-z_]\w*\.)+[A-Z][\w$]*)(?::|\r?\n|$)", re.ASCII)


class _Status(msgspec.Struct):
    state: str
    worker_id: str
    trace: str | None = None


class _Failure(NamedTuple):
    connector: str
    task: int
    worker: str
    exception: str


class _TooLargeError(Exception):
    """A status topic has more than BYTES_MAX, so the latest states are unknown."""


def collect_failed_tasks(clients: BrokerClients, snapshot: Snapshot) -> None:
    """Does nothing unless the snapshot lists a Connect group with members."""
    if not snapshot.connect_groups:
        return
    named = [each for each in snapshot.topics if "status" in each.name.lower()]
    likeliest = sorted(named, key=lambda each: "connect" not in each.name.lower())[:TOPICS_MAX]
    readable, denied = clients.ask_any(partial(_check_access, topics=likeliest))
    responding = {each.id for each in clients.responding}
    failures: list[_Failure] = []
    status_topics_count = 0
    for topic in readable:
        try:
            if any(each.leader not in responding for each in topic.partitions):
                raise ClientError("a partition has no leader that responds")
            found = clients.ask_any(partial(_read_failures, topic=topic))
        except _TooLargeError:
            snapshot.connect_unchecked = f"the topic {topic.name} has more than {BYTES_MAX >> 20} MiB"
            found = []
        except ClientError as error:
            snapshot.unknown[f"tasks of Kafka Connect in {topic.name}"] = str(error)
            found = []
        if found is not None:
            status_topics_count += 1
            failures += found
    if denied and status_topics_count < len(snapshot.connect_groups):
        snapshot.connect_unchecked = f"this login may not read {some_of(denied)}"
    elif not status_topics_count:
        snapshot.connect_unchecked = "no compacted topic with `status` in its name has the states of tasks"
    if failures:
        workers = clients.ask_any(partial(_find_workers, groups=snapshot.connect_groups))
        snapshot.failed_tasks = [
            FailedTask(group=workers[each.worker], connector=each.connector, task=each.task, exception=each.exception)
            for each in sorted(failures)
            if each.worker in workers
        ]


def _check_access(client: Client, topics: Collection[Topic]) -> tuple[list[Topic], list[str]]:
    """Returns the compacted topics that the login may read, and the names of those that it may not check."""
    compacted = ask_compacted(client, [each.name for each in topics])
    readable, denied = [], []
    for topic in topics:
        if topic.name not in compacted:
            denied.append(topic.name)
        elif not compacted[topic.name]:
            continue
        elif has_topic_permission(client, topic.name, Operation.READ) is False:
            denied.append(topic.name)
        else:
            readable.append(topic)
    return readable, denied


def _read_failures(client: Client, topic: Topic) -> list[_Failure] | None:
    """Returns the tasks whose latest state is FAILED, or None if the topic belongs to another application."""
    partitions = [TopicPartition(topic.name, each.number) for each in topic.partitions]
    starts, ends = (offsets_at(client, partitions, place) for place in (EARLIEST, LATEST))
    ranges = {each: range(starts[each], ends[each]) for each in partitions}
    failures: dict[tuple[str, int], _Failure] = {}
    with_states: set[TopicPartition] = set()
    size = 0
    with RangeReader(client, _FETCH, READ_TIMEOUT_S) as reader:
        for part in reader.read(ranges):
            records = list(part.records())
            if any((each.key or b"").startswith(_STATUS_PREFIX) for each in records):
                with_states.add(part.partition)
            elif records and part.partition not in with_states:
                reader.drop(part.partition)
                continue
            size += len(part.fetched.data)
            if size > BYTES_MAX:
                raise _TooLargeError
            _apply_states(records, failures)
    is_empty = not any(ranges.values())
    return list(failures.values()) if with_states or (is_empty and "connect" in topic.name.lower()) else None


def _apply_states(records: Iterable[Record], failures: dict[tuple[str, int], _Failure]) -> None:
    for record in records:
        key = _TASK_KEY.fullmatch(record.key or b"")
        if key is None:
            continue
        task = key[1].decode(errors="replace"), int(key[2])
        if record.value is None:
            failures.pop(task, None)
            continue
        try:
            status = msgspec.json.decode(record.value, type=_Status)
        except ValueError:
            continue  # Connect ignores such a record too.
        if status.state == "FAILED":
            exception = _EXCEPTION_CLASS.match(status.trace or "")
            failures[task] = _Failure(*task, status.worker_id, exception[1] if exception else "")
        else:
            failures.pop(task, None)


def _find_workers(client: Client, groups: Iterable[str]) -> dict[str, str]:
    """Returns the group of each worker, under every id that the worker may have."""

    def describe(group: str) -> DescribeGroupsResponse.DescribedGroup:
        request = DescribeGroupsRequest(groups=[group])
        (found,) = client.ask_at(client.coordinator(group).address, request, DescribeGroupsResponse).groups
        check(found.error_code, found.error_message, "describe", group=group)
        return found

    workers = {}
    for group in groups:
        for member in client.retry(partial(describe, group)).members:
            # The default client id has the worker's id too. It stays visible during a rebalance, unlike the metadata.
            workers[member.client_id.removeprefix("connect-")] = group
            with suppress(ValueError):
                workers[_parse_worker_id(member.member_metadata)] = group
    workers.pop("", None)
    return workers


def _parse_worker_id(metadata: bytes) -> str:
    """Returns the host and port of a worker's URL, which follows the version in all of Connect's protocols."""
    length = int.from_bytes(metadata[2:4])
    return urlsplit(metadata[4 : 4 + length].decode()).netloc
