"""A running cluster of Apache Kafka is rolled to Barnabas and back: node by node, on the same directories, with the
same property files, under load. It has Kafka's default features. A queue and a Streams application with the streams
protocol work all the while, so leaders of one program write their share state to coordinators of the other."""

from __future__ import annotations

import random
from collections.abc import Callable, Iterator
from contextlib import closing, contextmanager
from pathlib import Path

import pytest
from confluent_kafka.admin import AdminClient
from confluent_kafka.cimpl import NewTopic

from tests.kafka.ecosystem import queues, streams
from tests.kafka.ecosystem.brokers import broker_settings
from tests.kafka.ecosystem.checks import check_counts, check_pairs
from tests.kafka.ecosystem.faults import DEADLINE_S, Faults
from tests.kafka.ecosystem.reader import Reader
from tests.support.apache_kafka import ApacheKafka
from tests.support.kafka_cluster import KafkaCluster, running_kafka_cluster
from tests.support.kafka_peer import VERSION
from tests.support.launcher import BARNABAS
from tests.support.librdkafka import SynchronousProducer, cluster_of, read_all
from tests.support.long_runs import say
from tests.support.seeds import SEED
from tests.support.waiting import wait_until
from tests.support.workload import RecordedLoad, assert_nothing_lost_or_duplicated, read_values

TOPIC, PARTITIONS = "orders", 3
PROPERTIES = {
    **broker_settings(),
    "offsets.topic.num.partitions": "3",
    "metrics.port": "-1",
    # JVMs that start on a busy machine miss the usual deadlines.
    "controller.quorum.fetch.timeout.ms": "6000",
    "controller.quorum.election.timeout.ms": "3000",
    "broker.session.timeout.ms": "18000",
    "log.cleaner.dedupe.buffer.size": "8388608",
}
STREAMS = {"group.protocol": "streams", "producer.transaction.timeout.ms": "120000", "commit.interval.ms": "1000"}


def start_barnabas(node: ApacheKafka) -> None:
    """Replaces Apache Kafka. `node` keeps working, because it only manages a process."""
    node.spawn(command=[*BARNABAS, "serve", str(node.properties_file), "--no-environment", "--no-durable"])
    node.await_ready()


def is_whole(admin: AdminClient) -> bool:
    metadata = cluster_of(admin)
    partitions = [each for topic in metadata.topics.values() for each in topic.partitions.values()]
    return len(metadata.brokers) == 3 and all(len(each.isrs) == 3 and each.leader >= 0 for each in partitions)


@pytest.mark.long
@pytest.mark.timeout(1800)
def test_a_running_cluster_is_rolled_to_barnabas_and_back(tmp_path: Path) -> None:
    cluster = KafkaCluster(tmp_path, PROPERTIES, heap="384m")
    with running_kafka_cluster(cluster):
        admin = AdminClient({"bootstrap.servers": cluster.bootstrap, "log_level": 2})
        admin.create_topics([NewTopic(TOPIC, PARTITIONS)])[TOPIC].result(DEADLINE_S)
        load = RecordedLoad(
            cluster.bootstrap, TOPIC, PARTITIONS, burst=20, pause_s=0.05, producer_class=SynchronousProducer, acks="all"
        ).start()
        programs: list[Callable[[ApacheKafka], object]] = [start_barnabas, ApacheKafka.start]
        with groups_at_work(tmp_path, cluster) as until_they_go_on:
            for program in programs:
                for node in cluster.nodes:
                    node.stop()
                    program(node)
                    wait_until(lambda: is_whole(admin), "all replicas are in sync again", DEADLINE_S)
                    until_they_go_on()
        load.finish()
        assert load.failures == [] and load.acknowledged
        assert_nothing_lost_or_duplicated(load, read_values(cluster.bootstrap, TOPIC, PARTITIONS))


@contextmanager
def groups_at_work(directory: Path, cluster: KafkaCluster) -> Iterator[Callable[[], None]]:
    """Runs a queue and a Streams application, and checks their results at the end. Yields a function that waits for
    both to make progress."""
    bootstrap, draw, nodes = cluster.bootstrap, random.Random(SEED), {node.node_id: node for node in cluster.nodes}
    streams.create_topics(bootstrap)
    with (
        streams.application(directory, bootstrap, VERSION, STREAMS, processes=1) as programs,
        queues.working_queue(directory, bootstrap, SynchronousProducer) as queue,
        closing(Reader(bootstrap, streams.OUTPUTS)) as reader,
    ):
        source = streams.Input(bootstrap, draw, lines_a_second=5, producer_class=SynchronousProducer).start()
        of_streams = Faults(nodes, programs, streams.APPLICATION, reader.count, draw)
        of_queue = Faults(nodes, queue.workers, queues.GROUP, queue.count, draw)

        def until_they_go_on() -> None:
            of_streams.until_more()
            of_queue.until_more(300)

        until_they_go_on()
        yield until_they_go_on
        source.finish()
        say(queue.finish())
        of_streams.until_results(source.results)
    check_counts(read_all(bootstrap, "counts", streams.OUTPUTS["counts"], "read_committed"), source.words)
    check_pairs(read_all(bootstrap, "pairs", streams.OUTPUTS["pairs"], "read_committed"), source.pairs)
    say(f"{source.results} results of Kafka Streams, each once")
