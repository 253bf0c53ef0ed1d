"""Apache Kafka starts beside the stored bounds of commits and of removed tombstones, which mislead no later start."""

import os
import shutil
from itertools import count

import pytest

from protocol.extensions.files import COMMITTED_METADATA_END, REMOVED_TOMBSTONES, TIME_SERIES
from tests.support.apache_kafka import ApacheKafka
from tests.support.kafka_commands import Commands
from tests.support.librdkafka import create_topic, produce, producer, read_all
from tests.support.node import running_node
from tests.support.waiting import wait_until

pytestmark = pytest.mark.extended

COMPACTED = {
    "cleanup.policy": "compact",
    "segment.ms": "1",
    "delete.retention.ms": "1",
    "min.cleanable.dirty.ratio": "0",
}


def test_kafka_runs_in_between_and_cuts_the_metadata_log(tmp_path):
    with running_node(tmp_path / "node", {"log.cleaner.backoff.ms": "100"}) as node:
        create_topic(node.bootstrap, "table", config=COMPACTED)
        client = producer(node.bootstrap)

        def has_removed_tombstone():
            client.produce("table", None, str(next(keys)))
            client.flush()
            return (node.data / REMOVED_TOMBSTONES).exists()

        keys = count()
        wait_until(has_removed_tombstone)
        wait_until((node.data / TIME_SERIES).exists)
        segment = max(node.data.glob("__cluster_metadata-0/*.log"))
        size = segment.stat().st_size
        Commands(node.bootstrap).text("topic create forgotten -p 200")
        assert node.stop() == 0
        assert segment.with_name(COMMITTED_METADATA_END).exists()
        os.truncate(segment, size + 5)
        for folder in node.data.glob("forgotten-*"):
            shutil.rmtree(folder)

        kafka = ApacheKafka(tmp_path / "kafka", data=node.data)
        try:
            kafka.start().await_broker()
            create_topic(kafka.bootstrap, "later")
            produce(kafka.bootstrap, "later", [b"value"])
            kafka.stop()
        finally:
            kafka.kill()

        node.check_files()
        node.start()
        assert [each.value for each in read_all(node.bootstrap, "later")] == [b"value"]
