"""Reads the state needed to plan replica moves. Uses Kafka's admin API, and so works with any cluster."""

from __future__ import annotations

import math
from collections import defaultdict
from collections.abc import Collection, Iterable, Mapping
from typing import NamedTuple

from admin.balance.layout import Broker, Layout, LogDir, Move, Moves, Partition, is_on_full_disk
from client.broker_hosts import ask_hosts
from client.client import Client
from client.cluster import brokers
from client.log_dirs import Directory, describe_log_dirs
from client.reassignments import Reassignment, reassignments
from client.topics import everything
from protocol.ids import TopicPartition


class Observation(NamedTuple):
    layout: Layout
    """The current placement of replicas, with each moving partition shown at its destination.

    Moving and leaderless partitions are marked `is_pinned`, so that a plan leaves them alone.
    """
    running: Moves
    """The moves in progress, including the ones of other tools."""
    out_of_sync: set[TopicPartition]
    """The partitions with an out-of-sync replica. A replica on a full disk does not count as out of sync."""
    hidden_topics: set[str]
    """The topics that have replicas on the brokers' disks, but are missing from the Metadata response.

    Either the user has no permission to describe these topics, or they were just deleted.
    """

    @property
    def alive(self) -> set[int]:
        return {broker for broker, each in self.layout.brokers.items() if each.is_alive}


def observe(client: Client, max_disk_usage: float) -> Observation:
    """Reads the cluster's replica placement, disk usage and running moves.

    `max_disk_usage` is the share of a disk that a plan may fill. Raises ClientError.
    """
    return client.retry(lambda: _observe(client, max_disk_usage))


def _observe(client: Client, max_disk_usage: float) -> Observation:
    # A reassignment that starts or ends during these requests shows in one of the two lists.
    moving = reassignments(client)
    view, topics = everything(client)
    moving |= reassignments(client)
    directories = all_directories(client, view.nodes)
    running = running_moves(moving, directories)
    sizes = largest_sizes(directories)
    paths: defaultdict[TopicPartition, dict[int, str]] = defaultdict(dict)
    of_broker: defaultdict[int, dict[str, LogDir]] = defaultdict(dict)
    for each in directories:
        of_broker[each.broker][each.path] = _log_dir(each, sizes, max_disk_usage)
        for name in each.sizes:
            paths[name][each.broker] = each.path

    nodes = {each.broker_id: Broker(each.rack, {}, is_alive=False) for each in brokers(client)}
    nodes |= {each.id: Broker(each.rack, of_broker[each.id]) for each in view.nodes.values()}
    hosts = ask_hosts(client)
    nodes = {broker: each._replace(host=hosts.get(broker)) for broker, each in nodes.items()}
    partitions: dict[TopicPartition, Partition] = {}
    layout = Layout(nodes, partitions)
    out_of_sync = set()
    for topic in topics:
        for found in topic.partitions:
            name = TopicPartition(topic.name, found.number)
            replicas = running[name].after if name in moving else found.replicas
            partitions[name] = Partition(
                replicas,
                {broker: path for broker, path in paths[name].items() if broker in replicas},
                sizes.get(name, 0),
                found.leader,
                is_pinned=name in running or found.leader is None,
            )
            if any(each not in found.isr and not is_on_full_disk(layout, each, paths[name]) for each in replicas):
                out_of_sync.add(name)
    hidden = {name.topic for name in sizes} - {topic.name for topic in topics}
    return Observation(layout, running, out_of_sync, hidden)


def _log_dir(directory: Directory, sizes: Mapping[TopicPartition, int], max_disk_usage: float) -> LogDir:
    free = free_bytes(directory, max_disk_usage)
    if directory.is_full:
        # A plan counts each replica with the size of the largest, which these have not reached.
        free = min(free, -1) - sum(sizes[name] - size for name, size in directory.sizes.items())
    return LogDir(free, directory.is_cordoned, bool(directory.error), directory.is_full)


def all_directories(
    client: Client, nodes: Iterable[int], partitions: Collection[TopicPartition] | None = None
) -> list[Directory]:
    """Describes the log directories of the given brokers. Raises ClientError unless all of them respond."""
    directories, failures = describe_log_dirs(client, sorted(nodes), partitions)
    if failures:
        raise next(iter(failures.values()))
    return directories


def free_bytes(directory: Directory, max_disk_usage: float) -> float:
    """Returns how many more bytes a log directory can store before its disk's usage reaches `max_disk_usage`."""
    if directory.total_bytes is None or directory.usable_bytes is None:
        return math.inf
    return directory.usable_bytes - int(directory.total_bytes * (1 - max_disk_usage))


def largest_sizes(directories: Iterable[Directory]) -> dict[TopicPartition, int]:
    """Returns the size of each partition's largest replica."""
    sizes: dict[TopicPartition, int] = {}
    for directory in directories:
        for partition, size in directory.sizes.items():
            sizes[partition] = max(size, sizes.get(partition, 0))
    return sizes


def running_moves(moving: Mapping[TopicPartition, Reassignment], directories: Collection[Directory]) -> Moves:
    """Returns the moves in progress, both between brokers and between a broker's log directories.

    For a move between brokers, `Move.before` and `Move.after` are the partition's old and new replica lists. For a move
    only between log directories, the two lists are equal. For example, both are `[2]` if only broker 2 is moving its
    replica to another directory.
    """
    sizes = largest_sizes(directories)
    moves = {
        partition: Move(
            [broker for broker in each.replicas if broker not in each.adding],
            [broker for broker in each.replicas if broker not in each.removing],
            sizes.get(partition, 0),
        )
        for partition, each in moving.items()
    }
    for directory in directories:
        for partition in directory.future_sizes:
            move = moves.get(partition, Move([], [], sizes.get(partition, 0)))
            if partition not in moving:
                move = move._replace(before=[*move.before, directory.broker], after=[*move.after, directory.broker])
            moves[partition] = move._replace(directories={**move.directories, directory.broker: directory.path})
    return moves
