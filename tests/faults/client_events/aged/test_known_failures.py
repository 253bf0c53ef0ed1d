"""What the tests spare a library, it cannot read from Apache Kafka either."""

import pytest

from protocol.records.builder import build_batch
from protocol.records.control import EndTransactionMarker, encode_end_transaction_marker
from protocol.records.record import Record
from tests.faults.client_events.aged.known_failures import find_readable_start
from tests.faults.client_events.aged.readers import USUAL_FETCH_BYTES, Consumer, read_logs, running_behind_proxy
from tests.faults.client_events.aged.stored import load_log
from tests.support.cluster import COMBINED, Cluster, running_cluster
from tests.support.compacted_logs import segments_of
from tests.support.librdkafka import create_topic
from tests.support.tiering import LATEST, offset_at
from tests.support.waiting import wait_until

pytestmark = [pytest.mark.long, pytest.mark.xdist_group("aged")]


def build_data(offset, **fields):
    return build_batch([Record(offset, 1, b"key", b"value")], partition_leader_epoch=0, **fields)


def build_empty(offset, **fields):
    return build_batch((), base_offset=offset, last_offset=offset, max_timestamp=1, partition_leader_epoch=0, **fields)


def transactional(producer_id):
    return {"producer_id": producer_id, "producer_epoch": 0, "is_transactional": True}


def build_abort(offset, producer_id):
    record = Record(offset, 1, *encode_end_transaction_marker(EndTransactionMarker(False, 0)))
    return build_batch([record], partition_leader_epoch=0, is_control=True, **transactional(producer_id))


LOGS = {
    "overlapping-aborts": [
        build_data(0, base_sequence=0, **transactional(7)),
        build_data(1, base_sequence=0, **transactional(8)),
        build_abort(2, 8),
        build_abort(3, 7),
        build_data(4),
    ],
    "two-empty-batches": [build_data(0), build_empty(1), build_empty(2), build_data(3)],
    "empty-marker": [build_data(0), build_empty(1, is_control=True, **transactional(7)), build_data(2)],
}
FAILURES = [
    ("KafkaJS", "overlapping-aborts"),
    ("kafka-go", "two-empty-batches"),
    ("kafka-python", "empty-marker"),
    ("aiokafka", "empty-marker"),
]


@pytest.fixture(scope="module")
def kafka(tmp_path_factory):
    settings = {"log.retention.ms": "-1", "offsets.topic.replication.factor": "1"}
    with running_cluster(Cluster(tmp_path_factory.mktemp("kafka"), [COMBINED], settings)) as cluster:
        (node,) = cluster.brokers
        for topic in LOGS:
            create_topic(node.bootstrap, topic)
        node.stop()
    for topic, batches in LOGS.items():
        (segment,) = segments_of(node.data, topic)
        for each in segment.parent.glob("0*"):
            each.unlink()
        segment.write_bytes(b"".join(batches))
    node.is_kafka = True
    with running_behind_proxy(node) as proxied:
        wait_until(lambda: all(offset_at(node.bootstrap, each, LATEST) > 0 for each in LOGS), "Kafka serves the logs")
        yield proxied


@pytest.mark.parametrize(("library", "topic"), FAILURES)
def test_a_library_fails_on_apache_kafka_where_the_tests_spare_it(kafka, library, topic):
    log = load_log(kafka.node, topic)
    assert find_readable_start(library, "read_committed", log, 0) > 0

    def read(name):
        consumer = Consumer(name, f"{name}-{library}-{topic}", "read_committed", USUAL_FETCH_BYTES, {topic: 0})
        return read_logs(kafka, [log], [consumer])

    assert not read("librdkafka"), "the log is valid"
    (problem,) = read(library)
    assert "correct records" in problem.text
