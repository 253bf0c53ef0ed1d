"""The scenarios of one node: topics, starts and compaction."""

from __future__ import annotations

import random
from functools import lru_cache
from itertools import count
from pathlib import Path
from typing import Final, NamedTuple

from bench.operations.logs import build_batches, check_offsets, now_ms, wait_until_removed
from bench.operations.requests import (
    create_topics,
    delete_topics,
    new_producer_id,
    set_topic_config,
    wait_until_served,
    write,
)
from bench.operations.subject import Stopwatch, Subject, Turns
from protocol.records.builder import build_batch
from protocol.records.record import Record
from tests.support.waiting import poll

PROMPT_DELETION: Final = {"log.initial.task.delay.ms": "0", "log.segment.delete.delay.ms": "2000"}
"""Lets a round wait for the deletion of its files, which would otherwise disturb another server's round."""
HOUR_MS: Final = 3_600_000
CODECS: Final = {"uncompressed": 0, "lz4": 3}
KEYED_BATCH_RECORDS: Final = 100


def topics(subject: Subject) -> Turns:
    """Creating topics one by one and at once, and deleting them."""
    size = subject.scaled(200)
    with subject.running(1, PROMPT_DELETION) as cluster:
        node = cluster.nodes[1]
        for turn in count():
            watch = Stopwatch()
            small, large = ([f"topic-{turn}-{kind}{number}" for number in range(size)] for kind in "ab")
            with watch.measure(f"create {size:,} topics, one by one"):
                wait_until_served(node, {each: 0 for name in small for each in create_topics(node, [name], 1)})
            with watch.measure(f"create {10 * size:,} partitions at once"):
                wait_until_served(node, create_topics(node, large, 10))
            with watch.measure(f"delete {11 * size:,} partitions"):
                delete_topics(node, small + large)
                wait_until_removed(node.data, "topic-", may_be_renamed=True)
            wait_until_removed(node.data, "topic-")
            yield watch.seconds


def restarts(subject: Subject) -> Turns:
    """A stop, a start, and a start after a kill, with thousands of partitions."""
    with subject.running(1) as cluster:
        node = cluster.nodes[1]
        ends = create_topics(node, [f"topic-{number}" for number in range(subject.scaled(400))], 10)
        wait_until_served(node, ends)
        active = list(ends)[::4]

        def write_to_active() -> None:
            ends.update(write(node, build_batches(new_producer_id(node), active, len(active), 10, 100)))

        while True:
            watch = Stopwatch()
            write_to_active()
            with watch.measure(f"stop with {len(ends):,} partitions"):
                node.stop()
            with watch.measure(f"start with {len(ends):,} partitions"):
                node.spawn()
                wait_until_served(node, ends)
            write_to_active()
            node.kill()
            with watch.measure(f"start after a crash, with {len(ends):,} partitions"):
                node.spawn()
                wait_until_served(node, ends)
            yield watch.seconds


def recovery(subject: Subject) -> Turns:
    """A start after a kill, with large active segments."""
    megabytes = subject.scaled(2000)
    with subject.running(1) as cluster:
        node = cluster.nodes[1]
        ends = create_topics(node, ["large"], 12)
        wait_until_served(node, ends)
        batches = megabytes * 1000 // 8
        while True:
            ends.update(write(node, build_batches(new_producer_id(node), list(ends), batches, 8, 1000)))
            batches = len(ends)  # Later rounds only need something to have changed since the last start.
            node.kill()
            watch = Stopwatch()
            with watch.measure(f"start after a crash, with {megabytes:,} MB to check"):
                node.spawn()
                wait_until_served(node, ends)
            yield watch.seconds


class KeyedLog(NamedTuple):
    batches: list[bytes]
    """The last one is much newer than the others, so that it rolls the segment and all others can be compacted."""
    surviving_offsets: list[int]


@lru_cache(maxsize=len(CODECS))
def build_keyed_log(batch_count: int, codec: int) -> KeyedLog:
    """Draws the keys from a third as many as there are records. All servers and rounds share the result."""
    rng, old_ms, records = random.Random(0), now_ms() - 2 * HOUR_MS, batch_count * KEYED_BATCH_RECORDS
    values = [rng.randbytes(25).hex().encode() * 2 for _ in range(1000)]
    batches, latest = [], {}
    for base in range(0, records, KEYED_BATCH_RECORDS):
        keys = [b"%d" % rng.randrange(records // 3) for _ in range(KEYED_BATCH_RECORDS)]
        latest.update(zip(keys, count(base)))
        content = [Record(delta, old_ms, key, rng.choice(values)) for delta, key in enumerate(keys)]
        batches.append(build_batch(content, compression=codec))
    batches.append(build_batch([Record(0, now_ms(), b"last", b"")]))
    return KeyedLog(batches, [*sorted(latest.values()), records])


def compaction(subject: Subject) -> Turns:
    """Compacting a log in which most records are outdated, with and without compression."""
    batch_count = subject.scaled(30_000)
    records = batch_count * KEYED_BATCH_RECORDS
    # A pass leaves out a segment that is still being synced. With the default ratio, no second pass would follow.
    config = {"segment.bytes": str(32 << 20), "segment.ms": str(HOUR_MS), "min.cleanable.dirty.ratio": "0.01"}
    with subject.running(1, {**PROMPT_DELETION, "log.cleaner.backoff.ms": "20"}) as cluster:
        node = cluster.nodes[1]
        checkpoint = node.data / "cleaner-offset-checkpoint"
        for turn in count():
            watch = Stopwatch()
            for name, codec in CODECS.items():
                log, topic = build_keyed_log(batch_count, codec), f"keyed-{turn}-{name}"
                [partition] = ends = create_topics(node, [topic], 1, config=config)
                wait_until_served(node, ends)
                write(node, ((partition, batch) for batch in log.batches))
                with watch.measure(f"compact {records:,} records, {name}"):
                    set_topic_config(node, topic, "cleanup.policy", "compact")
                    _wait_for_line(checkpoint, f"{topic} 0 {records}")
                check_offsets(node.data, partition, log.surviving_offsets)
                delete_topics(node, [topic])
            wait_until_removed(node.data, "keyed-")
            yield watch.seconds


def _wait_for_line(file: Path, line: str) -> None:
    poll(lambda: file.read_text().splitlines() if file.exists() else [], lambda lines: line in lines, f"{file}: {line}")
