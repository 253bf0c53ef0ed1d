"""The two ways to measure a checkout. Each returns amounts by name, of which less is better."""

import json
import os
import random
import statistics
import subprocess
import sys
import tempfile
import time
from collections import defaultdict
from contextlib import closing, suppress
from pathlib import Path

import psutil
from confluent_kafka import TopicPartition

from tests.faults.costs import month_program
from tests.support.compacted_logs import QUICK_CLEANER
from tests.support.librdkafka import admin, create_topic, group_consumer, producer, read_topics
from tests.support.node import BarnabasNode
from tests.support.tiering import QUICK_TIERING, TIERED_TOPIC
from tests.support.waiting import DEADLINE_S, NEVER_S

ROUND_S = 2
WIDE_RECORD_BYTES = 300_000
"""So large that a node sends it from the file, without a copy."""
TOPICS = {
    "events": {"segment.bytes": "1048576", "retention.bytes": "2000000"},
    "table": {"segment.bytes": "1048576", "cleanup.policy": "compact", "delete.retention.ms": "1000"},
    "tiered": {**TIERED_TOPIC, "retention.bytes": "3000000"},
}


def measure_month(workload, checkout, seed):
    """Counts the bytes that a workload of `month_program.py` writes and uploads."""
    line = [sys.executable, "-P", month_program.__file__, workload, str(seed)]
    environment = {**os.environ, "PYTHONPATH": str(checkout)}
    done = subprocess.run(line, cwd=checkout, env=environment, capture_output=True, text=True, timeout=NEVER_S)
    assert done.returncode == 0, done.stderr[-4000:]
    return json.loads(done.stdout)


def measure_processes(directory, partitions, rounds, checkout, seed):
    """Returns what a real node with a backup and tiered storage holds: the medians of the second half of the rounds."""
    directory = Path(tempfile.mkdtemp(dir=directory, prefix=f"{checkout.name}-{seed}-"))
    settings = QUICK_CLEANER | QUICK_TIERING
    for name in ("backup", "tiered"):
        (directory / name).mkdir()
        settings[f"barnabas.{name}.url"] = (directory / name).as_uri()
    node = BarnabasNode(directory, settings)
    node.checkout = checkout
    samples = defaultdict(list)
    try:
        load = _Load(node.start().bootstrap, partitions, random.Random(seed))
        for number in range(rounds):
            began_s = time.monotonic()
            load.run_round(number)
            time.sleep(max(0, began_s + ROUND_S - time.monotonic()))
            for name, amount in _sample(psutil.Process(node.pid)).items():
                samples[name].append(amount)
    finally:
        node.kill()
    return {name: statistics.median(amounts[rounds // 2 :]) for name, amounts in samples.items()}


def _sample(node):
    """The node also counts alone, because its child processes would hide its growth."""
    amounts = defaultdict(int)
    for process in [node, *node.children(recursive=True)]:
        with suppress(psutil.NoSuchProcess):
            memory, files = process.memory_info(), process.num_fds()
            for whose in ("node", "all processes") if process is node else ("all processes",):
                amounts[f"memory of {whose}"] += memory.rss
                amounts[f"address space of {whose}"] += memory.vms
                amounts[f"open files of {whose}"] += files
    return amounts


class _Load:
    def __init__(self, bootstrap, partitions, rng):
        self._bootstrap, self._partitions, self._rng = bootstrap, partitions, rng
        create_topic(bootstrap, "wide", partitions)
        for topic, settings in TOPICS.items():
            create_topic(bootstrap, topic, 1, settings)
        self._write(("wide", each, None, rng.randbytes(WIDE_RECORD_BYTES)) for each in range(partitions))

    def run_round(self, number):
        """New clients write, read, look up times and commit, and a topic comes and goes."""
        rng, bootstrap = self._rng, self._bootstrap
        values = [None if rng.random() < 0.05 else rng.randbytes(4000) for _ in range(300)]
        self._write((topic, 0, b"%d" % rng.randrange(200), value) for topic in TOPICS for value in values)
        read = read_topics(bootstrap, {"wide": self._partitions, **dict.fromkeys(TOPICS, 1)})
        assert len(read["wide"]) == self._partitions
        with closing(group_consumer(bootstrap, f"group-{number % 5}")) as consumer:
            wide = [TopicPartition("wide", each, 1) for each in range(self._partitions)]
            assert {each.offset for each in consumer.offsets_for_times(wide, DEADLINE_S)} == {0}
            consumer.commit(offsets=wide, asynchronous=False)
        create_topic(bootstrap, f"spare-{number}", 3)
        client = admin(bootstrap)
        client.delete_topics([f"spare-{number}"])[f"spare-{number}"].result(DEADLINE_S)

    def _write(self, records):
        writer = producer(self._bootstrap, {"enable.idempotence": True})
        for topic, partition, key, value in records:
            writer.produce(topic, value, key, partition)
        assert not writer.flush(DEADLINE_S)
