"""What the tests spare a library, it cannot read from Apache Kafka either."""

import pytest

from protocol.records.batch import iter_batches
from protocol.records.builder import build_batch
from protocol.records.compression import CompressionType
from protocol.records.control import EndTransactionMarker, encode_end_transaction_marker
from protocol.records.record import Record
from tests.faults.client_events.aged.known_failures import find_readable_start
from tests.faults.client_events.aged.readers import USUAL_FETCH_BYTES, Consumer, read_logs, running_behind_proxy
from tests.faults.client_events.aged.stored import load_log
from tests.support.cluster import COMBINED, Cluster, running_cluster
from tests.support.librdkafka import create_topic
from tests.support.tiering import LATEST, offset_at
from tests.support.waiting import wait_until

pytestmark = [pytest.mark.long, pytest.mark.xdist_group("aged")]


def build_data(offset, value=b"value", **fields):
    return build_batch([Record(offset, 1, b"key", value)], partition_leader_epoch=0, **fields)


def build_empty(offset, **fields):
    return build_batch((), base_offset=offset, last_offset=offset, max_timestamp=1, partition_leader_epoch=0, **fields)


def transactional(producer_id):
    return {"producer_id": producer_id, "producer_epoch": 0, "is_transactional": True}


def build_abort(offset, producer_id):
    record = Record(offset, 1, *encode_end_transaction_marker(EndTransactionMarker(False, 0)))
    return build_batch([record], partition_leader_epoch=0, is_control=True, **transactional(producer_id))


LOGS = {
    "overlapping-aborts": [
        [
            build_data(0, base_sequence=0, **transactional(7)),
            build_data(1, base_sequence=0, **transactional(8)),
            build_abort(2, 8),
            build_abort(3, 7),
            build_data(4),
        ]
    ],
    "two-empty-batches": [[build_data(0), build_empty(1), build_empty(2), build_data(3)]],
    "empty-marker": [[build_data(0), build_empty(1, is_control=True, **transactional(7)), build_data(2)]],
    "shortened-compressed": [[build_data(0, last_offset=1, compression=CompressionType.GZIP)], [build_data(2)]],
    "shortened": [[build_data(0, last_offset=1), build_data(2, bytes(1000))]],
}
"""The batches of each segment."""
FAILURES = [
    ("KafkaJS", "overlapping-aborts"),
    ("kafka-python", "empty-marker"),
    ("aiokafka", "empty-marker"),
    ("kafka-go", "two-empty-batches"),
]


@pytest.fixture(scope="module")
def kafka(tmp_path_factory):
    yield from serve_logs(tmp_path_factory.mktemp("kafka"), is_kafka=True)


@pytest.fixture(scope="module")
def barnabas(tmp_path_factory):
    yield from serve_logs(tmp_path_factory.mktemp("barnabas"), is_kafka=False)


def serve_logs(directory, is_kafka):
    settings = {"log.retention.ms": "-1", "offsets.topic.replication.factor": "1"}
    with running_cluster(Cluster(directory, [COMBINED], settings)) as cluster:
        (node,) = cluster.brokers
        for topic in LOGS:
            create_topic(node.bootstrap, topic)
        node.stop()
    for topic, segments in LOGS.items():
        folder = node.data / f"{topic}-0"
        for each in folder.glob("0*"):
            each.unlink()
        for data in map(b"".join, segments):
            (folder / f"{next(iter_batches(data)).base_offset:020}.log").write_bytes(data)
    node.is_kafka = is_kafka
    with running_behind_proxy(node) as proxied:
        wait_until(lambda: all(offset_at(node.bootstrap, each, LATEST) > 0 for each in LOGS), "the logs are served")
        yield proxied


def read(proxied, library, topic, fetch_bytes=USUAL_FETCH_BYTES):
    consumer = Consumer(library, f"{library}-{topic}", "read_committed", fetch_bytes, {topic: 0})
    return read_logs(proxied, [load_log(proxied.node, topic)], [consumer])


@pytest.mark.parametrize(("library", "topic"), FAILURES)
def test_a_library_fails_on_apache_kafka_where_the_tests_spare_it(kafka, library, topic):
    assert find_readable_start(library, "read_committed", load_log(kafka.node, topic), 0) > 0
    assert not read(kafka, "librdkafka", topic), "the log is valid"
    (problem,) = read(kafka, library, topic)
    assert "correct records" in problem.text


@pytest.mark.parametrize(("topic", "fetch_bytes"), [("shortened-compressed", USUAL_FETCH_BYTES), ("shortened", 400)])
def test_kafka_go_gets_past_a_batch_without_its_last_record_only_here(kafka, barnabas, topic, fetch_bytes):
    assert not read(barnabas, "kafka-go", topic, fetch_bytes)
    (problem,) = read(kafka, "kafka-go", topic, fetch_bytes)
    assert "correct records" in problem.text
