"""Stock clients that write to a source, and read every detail of either side."""

from contextlib import closing

from confluent_kafka import OFFSET_BEGINNING, TopicPartition

from tests.faults.client_events.application import Application
from tests.faults.client_events.libraries import LIBRARIES
from tests.support.librdkafka import group_consumer, producer
from tests.support.waiting import DEADLINE_S, Deadline, wait_until

CODECS = ("none", "gzip", "snappy", "lz4", "zstd")
SLOW_S = 300


def write_transactions(bootstrap, topic, name, *, partitions=1, count=20, codec="lz4"):
    """Commits, aborts and commits `count` records. In the topic `table`, the last transaction deletes some keys."""
    client = producer(bootstrap, {"transactional.id": "writer", "compression.type": codec})
    client.init_transactions(DEADLINE_S)
    for step in ("first", "aborted", "last"):
        client.begin_transaction()
        for number in range(count):
            is_deleted = topic == "table" and step == "last" and number % 7 == 0
            value = None if is_deleted else f"{name}-{step}-{number}"
            client.produce(topic, value, f"key-{number}", number % partitions, headers={"step": step, "none": None})
        assert client.flush(DEADLINE_S) == 0
        (client.abort_transaction if step == "aborted" else client.commit_transaction)(DEADLINE_S)


def read_details(bootstrap, topic, partitions=1, settings=None, *, offsets=None, group="reader"):
    """Returns the committed records from the start, or from `offsets`."""
    settings = {"enable.partition.eof": True, "fetch.wait.max.ms": 20, "auto.offset.reset": "error", **(settings or {})}
    found, unfinished, deadline = [], set(range(partitions)), Deadline()
    with closing(group_consumer(bootstrap, group, settings)) as consumer:
        consumer.assign([TopicPartition(topic, n, offsets[n] if offsets else OFFSET_BEGINNING) for n in unfinished])
        while unfinished:
            deadline.check(f"no end of {topic}")
            for each in consumer.consume(2000, timeout=0.05):
                if each.error() is None:
                    found.append(
                        (each.partition(), each.offset(), each.timestamp(), each.key(), each.value(), each.headers())
                    )
                else:
                    assert each.error().name() == "_PARTITION_EOF", each.error()
                    unfinished.discard(each.partition())
    return sorted(found)


def commit(bootstrap, group, topic, offsets):
    """Commits with a leader epoch that the destination has not reached."""
    with closing(group_consumer(bootstrap, group)) as consumer:
        positions = [TopicPartition(topic, number, offset, "note", 77) for number, offset in enumerate(offsets)]
        consumer.commit(offsets=positions, asynchronous=False)


def read_commits(bootstrap, group, topic, partitions=1):
    with closing(group_consumer(bootstrap, group)) as consumer:
        found = consumer.committed([TopicPartition(topic, number) for number in range(partitions)], DEADLINE_S)
    return [(each.offset, each.metadata, each.leader_epoch) for each in found]


def read_with_all_libraries(folder, bootstrap, topics, expected):
    for library in LIBRARIES:
        application = Application(library)
        application.topics = topics
        application.start(bootstrap, folder)
        try:
            wait_until(
                lambda each=application: expected <= each.read or each.ended, f"{library.name} has read all", SLOW_S
            )
            assert not application.ended, application.log_file.read_text()[-2000:]
            # kafka-go delivers every marker, on Apache Kafka too.
            assert application.read - expected <= ({"\0" * 6} if library.name == "kafka-go" else set()), library.name
        finally:
            application.kill()
