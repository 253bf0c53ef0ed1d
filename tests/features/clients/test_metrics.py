"""The metrics page of a real node after real work: it has every metric of the table, with the right values."""

from __future__ import annotations

import logging
import time
from collections import defaultdict
from collections.abc import Iterator
from pathlib import Path

import pytest
from confluent_kafka import Consumer, KafkaException, Producer
from confluent_kafka.admin import AdminClient
from confluent_kafka.cimpl import NewTopic

from broker.metadata.image import ConfigResourceType
from broker.web.metrics.aliases import USUAL, metric_aliases
from broker.web.metrics.table import METRICS
from client.addresses import Address
from client.client import Client
from client.configs import Resource, alter_configs
from client.quotas import alter_quotas
from config.authorizer import ALLOW_EVERYONE, CLASS, STANDARD
from protocol.messages.api_versions import ApiVersionsRequest, ApiVersionsResponse
from protocol.messages.create_topics import CreateTopicsRequest, CreateTopicsResponse
from protocol.messages.fetch import FetchRequest, FetchResponse
from tests.support.certificates import Authority
from tests.support.metrics_page import PageSample, samples_of, scrape
from tests.support.needs import needs_linux
from tests.support.node import BarnabasNode, running_node
from tests.support.queues import PATIENT, holding, new_queue
from tests.support.waiting import DEADLINE_S, Deadline
from tests.support.wire import ask, produce

RECORDS = 60
NO_FIGURES = "other systems tell less of processes and disks"


@pytest.fixture(scope="module")
def worked(tmp_path_factory: pytest.TempPathFactory) -> Iterator[tuple[BarnabasNode, Consumer]]:
    """A node with a topic of three partitions, and a member of a group that has read two thirds of it."""
    settings = {"log.flush.interval.messages": "5", CLASS: STANDARD, ALLOW_EVERYONE: "true", **PATIENT}
    settings["barnabas.backup.url"] = tmp_path_factory.mktemp("backup").as_uri()
    settings["barnabas.tiered.url"] = tmp_path_factory.mktemp("tiered").as_uri()
    settings["rlmm.config.remote.log.metadata.topic.num.partitions"] = "1"
    settings["listeners"] = "PLAINTEXT://127.0.0.1:0,SSL://127.0.0.1:0,CONTROLLER://127.0.0.1:0"
    settings |= Authority().identity()
    cluster_file = tmp_path_factory.mktemp("apply") / "cluster.yaml"
    cluster_file.write_text("topics: {}\n")
    settings["barnabas.apply.file"] = str(cluster_file)
    with running_node(tmp_path_factory.mktemp("metrics"), settings) as node, client_of(node) as client:
        admin = AdminClient({"bootstrap.servers": node.bootstrap})
        admin.create_topics([NewTopic("orders", 3, 1)])["orders"].result(DEADLINE_S)
        hold_back(node, admin)
        producer = Producer({"bootstrap.servers": node.bootstrap})
        for number in range(RECORDS):
            producer.produce("orders", b"x" * 100, partition=number % 3)
        assert producer.flush(DEADLINE_S) == 0
        consumer = Consumer(
            {
                "bootstrap.servers": node.bootstrap,
                "group.id": "shop",
                "auto.offset.reset": "earliest",
                "enable.auto.commit": False,
            }
        )
        consumer.subscribe(["orders"])
        seen = 0
        while seen < RECORDS:
            message = consumer.poll(DEADLINE_S)
            assert message is not None and message.error() is None
            seen += 1
            offset = message.offset()
            assert offset is not None
            if offset < RECORDS // 3 * 2 // 3:
                consumer.commit(message=message, asynchronous=False)
        new_queue(client, "workers", "held")
        holding(client, "workers", "held", 1)
        yield node, consumer
        consumer.close()


def hold_back(node: BarnabasNode, admin: AdminClient) -> None:
    """Makes a client exceed each of its quotas. It uses the client id of the raw requests."""
    quotas = {"producer_byte_rate": 1000.0, "consumer_byte_rate": 1.0, "request_percentage": 1e-4}
    with client_of(node) as client:
        alter_quotas(client, {"client-id": "test"}, {**quotas, "controller_mutation_rate": 0.01})
    admin.create_topics([NewTopic("held", 1, 1, config={"remote.storage.enable": "true"})])["held"].result(DEADLINE_S)
    assert produce(node.bootstrap, "held", bytes(20_000)) == 0
    partition = FetchRequest.FetchPartition(partition=0, partition_max_bytes=1000)
    topics = [FetchRequest.FetchTopic(topic="held", partitions=[partition])]
    fetched = ask(node.bootstrap, FetchRequest(max_bytes=1000, session_epoch=-1, topics=topics), 12, FetchResponse)
    assert fetched.throttle_time_ms > 1000 and fetched.responses == []
    assert ask(node.bootstrap, ApiVersionsRequest(), 2, ApiVersionsResponse).throttle_time_ms == 1000
    for name in ("one", "too-many"):
        topic = CreateTopicsRequest.CreatableTopic(name=name, num_partitions=1, replication_factor=1)
        ask(node.bootstrap, CreateTopicsRequest(topics=[topic], timeout_ms=10_000), 7, CreateTopicsResponse)


def client_of(node: BarnabasNode) -> Client:
    return Client([Address("127.0.0.1", node.port)])


def page(node: BarnabasNode) -> list[PageSample]:
    return samples_of(scrape(node.metrics_port))


def values(samples: list[PageSample], name: str, **labels: str) -> list[float]:
    return [each.value for each in samples if each.name == name and labels.items() <= each.labels.items()]


def test_every_row_of_the_table_is_on_the_page_with_its_type_and_labels(
    worked: tuple[BarnabasNode, Consumer],
) -> None:
    needs_linux(NO_FIGURES)
    node, _ = worked
    labels: defaultdict[str, set[tuple[str, ...]]] = defaultdict(set)
    types: dict[str, str] = {}
    deadline = Deadline()
    # A single node has no peers. tests/faults/impaired/test_commands.py reads that metric.
    expected_names = set(METRICS) - {"barnabas_peer_unreachable_seconds"}
    while expected_names - set(types) and not deadline.has_passed:
        for each in page(node):
            name = each.family + "_total" if each.type == "counter" else each.family
            types[name] = "untyped" if each.type == "unknown" else each.type
            labels[name].add(tuple(sorted(label for label in each.labels if label != "le")))
        time.sleep(0.1)
    assert sorted(expected_names - set(types)) == [], "these are never told"
    further = {each.name: each.type for names in metric_aliases(USUAL).values() for each in names}
    assert {name: kind for name, kind in types.items() if name not in METRICS} == further
    for metric in map(METRICS.get, expected_names):
        assert types[metric.name] == metric.type, metric.name
        expected = {tuple(sorted(metric.labels))}
        assert labels[metric.name] == (expected | {()} if metric.all_topics else expected), metric.name


def test_topic_and_partition_metrics_are_right(worked: tuple[BarnabasNode, Consumer]) -> None:
    node, _ = worked
    samples = page(node)
    topics = "kafka_server_brokertopicmetrics_"
    assert values(samples, f"{topics}messagesin_total", topic="orders") == [RECORDS]
    (bytes_in,) = values(samples, f"{topics}bytesin_total", topic="orders")
    assert bytes_in > RECORDS * 100
    assert values(samples, f"{topics}bytesout_total", topic="orders") == [bytes_in], "read once, as it was written"
    assert sum(values(samples, "kafka_log_log_size", topic="orders")) == bytes_in
    assert values(samples, "kafka_log_log_logendoffset", topic="orders") == [RECORDS / 3] * 3
    assert values(samples, "kafka_topic_partition_current_offset", topic="orders") == [RECORDS / 3] * 3
    assert values(samples, "kafka_topic_partitions", topic="orders") == [3]
    all_topics = [each for each in samples if each.name == f"{topics}messagesin_total"]
    total = sum(each.value for each in all_topics if each.labels)
    assert [each.value for each in all_topics if not each.labels] == [total]


def test_group_lag_metrics_are_right(worked: tuple[BarnabasNode, Consumer]) -> None:
    node, _ = worked
    samples = page(node)
    of_group = {"consumergroup": "shop", "topic": "orders"}
    committed = RECORDS // 3 * 2 // 3
    assert values(samples, "kafka_consumergroup_current_offset", **of_group) == [committed] * 3
    assert values(samples, "kafka_consumergroup_lag", **of_group) == [RECORDS // 3 - committed] * 3
    assert values(samples, "kafka_consumergroup_lag_sum", **of_group) == [RECORDS - 3 * committed]
    assert values(samples, "kafka_consumergroup_current_offset_sum", **of_group) == [3 * committed]
    assert values(samples, "kafka_consumergroup_members", consumergroup="shop") == [1]
    assert values(samples, "kafka_coordinator_group_groupmetadatamanager_numgroupsstable") == [1]


def test_requests_and_errors_are_counted(worked: tuple[BarnabasNode, Consumer]) -> None:
    node, _ = worked
    before = page(node)
    admin = AdminClient({"bootstrap.servers": node.bootstrap})
    for _ in range(3):
        with pytest.raises(KafkaException):
            admin.delete_topics(["not-there"])["not-there"].result(DEADLINE_S)
    after = page(node)

    def grown(name: str, **labels: str) -> float:
        return sum(values(after, name, **labels)) - sum(values(before, name, **labels))

    assert grown("kafka_network_requestmetrics_requests_total", request="DeleteTopics") == 3
    assert grown("kafka_network_requestmetrics_errors_total", request="DeleteTopics") == 3
    unknown = {"request": "DeleteTopics", "error": "UNKNOWN_TOPIC_OR_PARTITION"}
    assert grown("kafka_network_requestmetrics_errors_total", **unknown) == 3
    assert grown("kafka_network_requestmetrics_totaltimems_count", request="DeleteTopics") == 3
    assert grown("barnabas_request_duration_seconds_count", request="DeleteTopics") == 3
    assert grown("barnabas_request_duration_seconds_bucket", request="DeleteTopics", le="+Inf") == 3
    assert grown("barnabas_request_exceptions_total") == 0
    fetches = sum(values(after, "kafka_network_requestmetrics_requests_total", request="Fetch"))
    consumers = sum(values(after, "kafka_network_requestmetrics_requests_total", request="FetchConsumer"))
    assert fetches == consumers > 0, "nobody follows"


def test_process_and_connection_metrics_are_right(worked: tuple[BarnabasNode, Consumer]) -> None:
    needs_linux(NO_FIGURES)
    node, _ = worked
    samples = page(node)
    (started_s,) = values(samples, "process_start_time_seconds")
    assert 0 < time.time() - started_s < 3600
    assert values(samples, "process_resident_memory_bytes")[0] > 10_000_000
    assert values(samples, "process_open_fds")[0] > 10
    software = {"clientSoftwareName": "confluent-kafka-python", "listener": "PLAINTEXT"}
    connections = "kafka_server_socket_server_metrics_"
    assert sum(values(samples, f"{connections}connections_software", **software)) > 0
    (opened,) = values(samples, f"{connections}connection_creation_total", listener="PLAINTEXT")
    (closed,) = values(samples, f"{connections}connection_close_total", listener="PLAINTEXT")
    assert values(samples, f"{connections}connection_count", listener="PLAINTEXT") == [opened - closed]
    assert 0 <= values(samples, "kafka_server_kafkarequesthandlerpool_requesthandleravgidle_percent")[0] <= 1


def test_librdkafka_logs_nothing_about_telemetry(worked: tuple[BarnabasNode, Consumer]) -> None:
    """librdkafka asks which metrics to push, and logs this only if there are any."""
    node, _ = worked
    told: list[str] = []
    logger = logging.Logger("librdkafka")
    logger.addFilter(lambda record: bool(told.append(record.getMessage())))  # type: ignore[func-returns-value]
    name, labels = "kafka_network_requestmetrics_requests_total", {"request": "GetTelemetrySubscriptions"}
    before = values(page(node), name, **labels)
    client = AdminClient({"bootstrap.servers": node.bootstrap, "logger": logger})  # type: ignore[dict-item]
    client.list_topics(timeout=DEADLINE_S)
    deadline = Deadline()
    while values(page(node), name, **labels) == before:
        deadline.check()
        client.poll(0.05)
    client.poll(0.1)
    assert told == []


def test_a_topic_that_is_deleted_leaves_the_page_and_stays_in_the_total(tmp_path: Path) -> None:
    with running_node(tmp_path / "node") as node:
        producer = Producer({"bootstrap.servers": node.bootstrap})
        for _ in range(7):
            producer.produce("gone", b"x")
        assert producer.flush(DEADLINE_S) == 0
        admin = AdminClient({"bootstrap.servers": node.bootstrap})
        admin.delete_topics(["gone"])["gone"].result(DEADLINE_S)
        samples = page(node)
        assert [each for each in samples if each.labels.get("topic") == "gone"] == []
        assert values(samples, "kafka_server_brokertopicmetrics_messagesin_total") == [7]


def test_clients_push_metrics_once_there_is_a_subscription(tmp_path: Path) -> None:
    with running_node(tmp_path / "node") as node:
        settings = {"metrics": "org.apache.kafka.producer.", "interval.ms": "200", "match": "client_id=push.*"}
        with client_of(node) as client:
            alter_configs(client, Resource(ConfigResourceType.CLIENT_METRICS, "producers"), settings)
        producer = Producer({"bootstrap.servers": node.bootstrap, "client.id": 'pusher "1"'})
        deadline = Deadline()
        pushed: list[PageSample] = []
        while not pushed and not deadline.has_passed:
            producer.produce("t", b"x")
            producer.poll(0.1)
            pushed = [each for each in page(node) if each.name.startswith("kafka_client_producer_")]
        assert pushed
        assert {each.labels["client_id"] for each in pushed} == {'pusher "1"'}
        assert producer.flush(DEADLINE_S) == 0
