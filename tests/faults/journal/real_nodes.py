"""Real nodes that sync through a journal, and a producer that remembers what they have acknowledged."""

import os
from contextlib import ExitStack, closing, contextmanager, suppress

import psutil
from confluent_kafka import Consumer, KafkaError, Producer, TopicPartition

from protocol.extensions.files import JOURNAL_FOLDER
from storage.files import DiskFiles
from storage.journal.preview import preview_journal
from tests.support.cluster import COMBINED, Cluster, running_cluster
from tests.support.disk_images import mounted_image
from tests.support.waiting import DEADLINE_S, wait_until

DISK_BYTES = 1200 << 20


@contextmanager
def nodes_on_images(directory, kind="ext4", size=1, settings=None, *, has_two_directories=False):
    """Yields the running cluster, and each node's disk."""
    replication = {f"{each}.replication.factor": str(size) for each in ("default", "offsets.topic")}
    common = {"log.flush.interval.messages": "1", "min.insync.replicas": str(min(size, 2))}
    cluster = Cluster(directory, [COMBINED] * size, replication | common | (settings or {}))
    with ExitStack() as stack:
        disks = [stack.enter_context(mounted_image(node.data, kind, DISK_BYTES)) for node in cluster.brokers]
        for node in cluster.brokers if has_two_directories else ():
            node.extra["log.dirs"] = f"{node.data}/first,{node.data}/second"
        yield stack.enter_context(running_cluster(cluster)), disks


def cut_power(cluster, disks):
    # A node's child, such as its compactor, would keep writing and keep the disk busy for a moment.
    running = [psutil.Process(node.pid) for node in cluster.brokers if node.process is not None]
    children = [child for each in running for child in each.children(recursive=True)]
    for each in (*running, *children):
        with suppress(psutil.NoSuchProcess):
            each.kill()
    cluster.kill()
    wait_until(lambda: not any(map(_is_alive, children)), "the nodes' children have ended")
    for disk in disks:
        disk.cut_power()


def _is_alive(process):
    try:
        return process.status() != psutil.STATUS_ZOMBIE or process.num_threads() > 1
    except psutil.NoSuchProcess:
        return False


def count_incomplete_segments(log_dir):
    preview = preview_journal(DiskFiles(), str(log_dir))
    return 0 if preview is None else len(preview.missing_runs)


class Writer:
    def __init__(self, bootstrap):
        self.acknowledged = {}
        """The key and the value at each (topic, partition, offset)."""
        self._bootstrap = bootstrap
        self._producer = None

    def send(self, topic, partition, value, key=None):
        if self._producer is None:
            settings = {"bootstrap.servers": self._bootstrap, "enable.idempotence": True, "log_level": 0}
            self._producer = Producer(settings | {"linger.ms": 0})
        self._producer.produce(topic, value, key, partition, on_delivery=self._remember)
        self._producer.poll(0)

    def _remember(self, error, record):
        if not error and record.offset() is not None and record.offset() >= 0:
            self.acknowledged[record.topic(), record.partition(), record.offset()] = record.key(), record.value()

    def flush(self, timeout_s=DEADLINE_S):
        return self._producer.flush(timeout_s)

    def close(self):
        if self._producer is not None:
            self._producer.poll(0)
            self._producer.purge()
            self._producer.flush(DEADLINE_S)
            self._producer = None

    def write_until_journaled(self, node, topic, partitions):
        """Ends with a record in each partition that no flush has synced."""

        def is_journaled():
            for partition in range(partitions):
                self.send(topic, partition, value := os.urandom(100))
            assert self.flush() == 0
            return any(value in file.read_bytes() for file in (node.data / JOURNAL_FOLDER).glob("*"))

        wait_until(is_journaled)
        is_journaled()
        self.close()


def read_all(bootstrap, topic, partitions):
    """Returns the key and the value at each (topic, partition, offset)."""
    settings = {"bootstrap.servers": bootstrap, "group.id": "reader", "enable.auto.commit": False, "log_level": 0}
    found, unfinished = {}, set(range(partitions))
    with closing(Consumer(settings | {"enable.partition.eof": True, "check.crcs": True})) as consumer:
        consumer.assign([TopicPartition(topic, each, -2) for each in unfinished])
        while unfinished:
            record = consumer.poll(DEADLINE_S)
            assert record is not None, f"{topic} has no end in {unfinished}"
            if record.error() is None:
                found[topic, record.partition(), record.offset()] = record.key(), record.value()
            elif record.error().code() == KafkaError._PARTITION_EOF:
                unfinished.discard(record.partition())
    return found


def wait_for_records(bootstrap, topic, partitions, acknowledged):
    """A restarted partition's high watermark returns only with its first sync, so an early read may end too soon."""
    expected = {place: record for place, record in acknowledged.items() if place[0] == topic}
    assert expected
    wait_until(lambda: expected.items() <= read_all(bootstrap, topic, partitions).items())
