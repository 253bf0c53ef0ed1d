"""The scenarios of two nodes, in which node 2 copies from node 1. Each ends when the copy is in the ISR."""

from __future__ import annotations

from itertools import count
from typing import Final

from bench.operations.logs import build_batches, check_copies, wait_until_removed
from bench.operations.requests import (
    create_topics,
    delete_topics,
    new_producer_id,
    reassign,
    wait_for_brokers,
    wait_for_isr,
    wait_until_served,
    write,
)
from bench.operations.single_node import PROMPT_DELETION
from bench.operations.subject import Stopwatch, Subject, Turns

LEADER, BOTH = (1,), (1, 2)
COPIED_LOGS: Final = {"batches of 16 KB": (1000, 16, 1000), "single records of 200 B": (200, 1, 200)}
"""The megabytes of values, the records in a batch, and the bytes of a value."""


def replica(subject: Subject) -> Turns:
    """Adding a replica to a partition, with large batches and with single records."""
    with subject.running(2, PROMPT_DELETION) as cluster:
        leader, follower = cluster.nodes.values()
        wait_for_brokers(leader, 2)
        rows = {}
        for number, (name, (full_megabytes, records, record_bytes)) in enumerate(COPIED_LOGS.items()):
            megabytes = subject.scaled(full_megabytes)
            [partition] = ends = create_topics(leader, [f"copied-{number}"], 1)
            wait_until_served(leader, ends)
            batches, producer_id = megabytes * 1_000_000 // (records * record_bytes), new_producer_id(leader)
            write(leader, build_batches(producer_id, [partition], batches, records, record_bytes))
            rows[f"add a replica of {megabytes:,} MB, in {name}"] = partition
        while True:
            watch = Stopwatch()
            for row, partition in rows.items():
                with watch.measure(row):
                    reassign(leader, partition.topic, BOTH)
                    wait_for_isr(leader, partition.topic, BOTH)
            check_copies(leader.data, follower.data, rows.values())
            for partition in rows.values():
                reassign(leader, partition.topic, LEADER)
                wait_for_isr(leader, partition.topic, LEADER)
            wait_until_removed(follower.data, "copied-")
            yield watch.seconds


def absence(subject: Subject) -> Turns:
    """The return of a stopped node, which has missed writes to all of its partitions."""
    partitions, megabytes = subject.scaled(200), subject.scaled(500)
    with subject.running(2, PROMPT_DELETION) as cluster:
        leader, follower = cluster.nodes.values()
        wait_for_brokers(leader, 2)
        for turn in count():
            topic = f"missed-{turn}"
            ends = create_topics(leader, [topic], partitions, BOTH)
            wait_until_served(leader, ends)
            write(leader, build_batches(new_producer_id(leader), list(ends), partitions, 16, 1000))
            follower.stop()
            wait_for_isr(leader, topic, LEADER)
            batches = megabytes * 1000 // 16
            write(leader, build_batches(new_producer_id(leader), list(ends), batches, 16, 1000))
            watch = Stopwatch()
            with watch.measure(f"start and catch up on {megabytes:,} MB in {partitions:,} partitions"):
                follower.spawn()
                wait_for_isr(leader, topic, BOTH)
            check_copies(leader.data, follower.data, ends)
            delete_topics(leader, [topic])
            for node in leader, follower:
                wait_until_removed(node.data, "missed-")
            yield watch.seconds
