"""What the tests spare a library, it cannot read from Apache Kafka either."""

import pytest

from protocol.records.batch import iter_batches
from protocol.records.builder import build_batch
from protocol.records.compression import CompressionType
from protocol.records.control import EndTransactionMarker, encode_end_transaction_marker
from protocol.records.record import Record
from tests.faults.client_events.aged.known_failures import find_readable_start, needs_large_fetches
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
    ("KafkaJS", "overlapping-aborts", USUAL_FETCH_BYTES),
    ("kafka-python", "empty-marker", USUAL_FETCH_BYTES),
    ("aiokafka", "empty-marker", USUAL_FETCH_BYTES),
    ("kafka-go", "two-empty-batches", USUAL_FETCH_BYTES),
    ("kafka-go", "shortened-compressed", USUAL_FETCH_BYTES),
    ("kafka-go", "shortened", 400),
]


@pytest.fixture(scope="module")
def kafka(tmp_path_factory):
    settings = {"log.retention.ms": "-1", "offsets.topic.replication.factor": "1"}
    with running_cluster(Cluster(tmp_path_factory.mktemp("kafka"), [COMBINED], settings)) as cluster:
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
    node.is_kafka = True
    with running_behind_proxy(node) as proxied:
        wait_until(lambda: all(offset_at(node.bootstrap, each, LATEST) > 0 for each in LOGS), "Kafka serves the logs")
        yield proxied


@pytest.mark.parametrize(("library", "topic", "fetch_bytes"), FAILURES)
def test_a_library_fails_on_apache_kafka_where_the_tests_spare_it(kafka, library, topic, fetch_bytes):
    log = load_log(kafka.node, topic)
    if fetch_bytes == USUAL_FETCH_BYTES:
        assert find_readable_start(library, "read_committed", log, 0) > 0
    else:
        assert needs_large_fetches(library)

    def read(name):
        consumer = Consumer(name, f"{name}-{library}-{topic}", "read_committed", fetch_bytes, {topic: 0})
        return read_logs(kafka, [log], [consumer])

    assert not read("librdkafka"), "the log is valid"
    (problem,) = read(library)
    assert "correct records" in problem.text
