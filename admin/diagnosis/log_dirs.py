"""Collects the brokers' log directories and the sizes of partitions. Also detects topics that the user has no
permission to describe.

It reads the responses topic by topic. Building a key for each replica, as `client.log_dirs` does, would take several
times as long in a cluster with many partitions.
"""

from __future__ import annotations

from admin.diagnosis.broker_clients import BrokerClients
from admin.diagnosis.snapshot import Broker, LogDir, Snapshot
from client.client import Client
from client.errors import check, name_of
from client.topics import find_hidden_topics
from common.quantities import pluralize
from protocol.messages.describe_log_dirs import DescribeLogDirsRequest, DescribeLogDirsResponse

Result = DescribeLogDirsResponse.DescribeLogDirsResult


def collect_log_dirs(clients: BrokerClients, snapshot: Snapshot, part: str) -> None:
    found = clients.ask_each(part, _ask)
    topics = {topic.name: topic for topic in snapshot.topics}
    unlisted = set()
    for broker in snapshot.brokers:
        for result in found.get(broker.id, ()):
            broker.log_dirs.append(_read_directory(result))
            for stored in result.topics:
                sizes = {
                    each.partition_index: each.partition_size for each in stored.partitions if not each.is_future_key
                }
                if stored.name in topics:
                    for partition in topics[stored.name].partitions:
                        if partition.number in sizes and sizes[partition.number] > partition.size_bytes:
                            partition.size_bytes = sizes[partition.number]
                elif sizes:
                    unlisted.add(stored.name)
    if hidden := clients.ask_any(lambda client: find_hidden_topics(client, unlisted)):
        snapshot.unknown[pluralize(len(hidden), "topic")] = "this user lacks the permission to describe"


def _ask(client: Client, broker: Broker) -> list[Result]:
    response = client.ask(DescribeLogDirsRequest(topics=None), DescribeLogDirsResponse, broker.id)
    check(response.error_code, operation="describe")
    return response.results


def _read_directory(result: Result) -> LogDir:
    return LogDir(
        path=result.log_dir,
        error=name_of(result.error_code) if result.error_code else "",
        total_bytes=max(result.total_bytes, -1),
        usable_bytes=max(result.usable_bytes, -1),
        is_cordoned=result.is_cordoned,
    )
