"""The questions before a deletion need only Kafka's own requests, and Apache Kafka deletes no more than they say."""

import json
import time

import pytest

from client.addresses import parse_addresses
from client.client import Client
from client.offsets import offsets_at
from client.produce import write_record
from protocol.constants import EARLIEST
from protocol.ids import TopicPartition
from protocol.records.record import Record
from tests.support.apache_kafka import running_kafka
from tests.support.lines import run_line
from tests.support.waiting import wait_until

pytestmark = pytest.mark.long

ORDERS = TopicPartition("orders", 0)
DAY_MS = 86_400_000
PROPERTIES = {
    "log.retention.hours": "240",
    "log.retention.check.interval.ms": "500",
    "log.initial.task.delay.ms": "0",
    "offsets.topic.num.partitions": "1",
    "share.coordinator.state.topic.num.partitions": "1",
    "share.coordinator.state.topic.replication.factor": "1",
    "share.coordinator.state.topic.min.isr": "1",
}
BEHIND = ["The queue jobs has not finished up to 20 of them.", "billing has not read 5 of them."]


def test_the_questions_work_against_apache_kafka(tmp_path):
    with running_kafka(tmp_path, PROPERTIES) as kafka, Client(parse_addresses(kafka.bootstrap)) as client:

        def run(line):
            done = run_line(line, kafka.bootstrap)
            assert done.code == 0, done
            return done.out

        def predict(line):
            return json.loads(run(f"{line} --dry-run"))["sentences"]

        def older(age):
            return [f"This deletes about 30 records of orders that are older than {age}.", *BEHIND]

        run("topic create orders -c retention.ms=90d")
        wait_until(lambda: "orders" in run("topic list"), "the broker knows the topic")
        for age_ms in [30 * DAY_MS] * 30 + [0] * 10:  # The new records begin a segment, because of segment.ms.
            record = Record(0, int(time.time() * 1000) - age_ms, b"key", b"value")
            client.retry(lambda record=record: write_record(client, ORDERS, record))
        run("group seek billing -t orders --to 25 -y")
        run("group seek jobs --share -t orders --to 10 -y")

        assert predict("config set topic orders retention.ms=6h") == older("6 hours")
        assert predict("config unset topic orders retention.ms") == older("10 days")
        assert predict("config set cluster log.retention.ms=1d") == ["This deletes no records now."]
        assert "exceed the limit of 1 KB" in predict("config set topic orders retention.bytes=1KB")[0]
        assert "up to 40 records of orders" in predict("config set cluster log.cleanup.policy=compact")[0]
        assert predict("topic trim orders --before 1d") == ["This deletes 30 records of orders.", *BEHIND]
        first, *_, last = predict("topic delete orders")
        assert first == "This deletes the topic orders with 40 records." and "can create a deleted topic" in last

        refused = run_line("config unset topic orders retention.ms", kafka.bootstrap)
        assert refused.code == 1 and older("10 days")[0] in refused.errors and "confirm with --yes" in refused.errors
        run("config unset topic orders retention.ms -y")
        assert wait_until(lambda: offsets_at(client, [ORDERS], EARLIEST)[ORDERS], "retention has run") == 30
