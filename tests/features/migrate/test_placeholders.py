"""What Apache Kafka's cleaner and the client libraries make of the placeholders in a copy."""

import re

import pytest

from protocol.records.batch import iter_batches
from tests.faults.client_events.libraries import LIBRARIES
from tests.features.migrate.applications import commit, read_details, read_with_all_libraries, write_transactions
from tests.features.upgrades.migrated_copies import FINISHED, PROPERTIES, find_archive
from tests.support.apache_kafka import ApacheKafka
from tests.support.archives import unpack
from tests.support.compacted_logs import QUICK_CLEANER, segments_of
from tests.support.kafka_commands import Commands, command
from tests.support.librdkafka import create_topic, produce
from tests.support.manual import blocks
from tests.support.node import BarnabasNode, running_node
from tests.support.waiting import wait_until

pytestmark = pytest.mark.long


def list_values(records):
    return sorted(each for each in records if each[3].startswith(b"key") and each[4] is not None)


def compact_with_apache_kafka(folder, data, topics):
    """Lets Kafka's cleaner run twice, because it marks a placeholder in one pass, and removes it in another."""
    kafka = ApacheKafka(folder, data=data, properties=QUICK_CLEANER | PROPERTIES)
    try:
        bootstrap = kafka.start().await_broker().bootstrap
        for topic in topics:
            latest = {each[3]: each for each in read_details(bootstrap, topic)}
            quick = "-c segment.ms=1 -c min.cleanable.dirty.ratio=0 -c delete.retention.ms=0"
            Commands(bootstrap).text(f"topic alter {topic} {quick} --yes")
            for first in (b"first pass", b"second pass"):
                produce(bootstrap, topic, [first])  # All these values have the same key.

                def is_replaced(topic=topic, first=first):
                    produce(bootstrap, topic, [b"later"])
                    return first not in [each[4] for each in read_details(bootstrap, topic)]

                wait_until(is_replaced, f"Kafka has compacted {topic}")
            assert list_values(read_details(bootstrap, topic)) == list_values(latest.values())
        assert "uncleanable" not in kafka.log_text()
    finally:
        kafka.kill()


def test_apache_kafka_compacts_copies_with_aborted_transactions_and_a_later_start(own_node, tmp_path):
    with running_node(tmp_path / "old", {"transaction.state.log.num.partitions": "1"}) as old:
        for topic in ("table", "trimmed"):
            create_topic(old.bootstrap, topic, 1, {"cleanup.policy": "compact,delete"})
            write_transactions(old.bootstrap, topic, "a")
        Commands(old.bootstrap).text("topic trim trimmed --before 9 --yes")
        Commands(own_node.bootstrap).text(f"migrate topics * --finish --force --from {old.bootstrap}")
    assert own_node.stop() == 0
    compact_with_apache_kafka(tmp_path / "kafka", own_node.data, ["table", "trimmed"])


def test_apache_kafka_compacts_a_copy_of_0_9_0_after_the_steps_of_the_manual(tmp_path):
    unpack(find_archive("3a20248"), tmp_path)
    node = BarnabasNode(tmp_path / "destination", PROPERTIES | QUICK_CLEANER)
    (block,) = blocks("start/migrate-topics", "The way back", "sh")
    alter, search = block.replace("NAME", FINISHED).splitlines()
    (pattern,) = re.findall("'(.*)'", search)

    def count_old_placeholders():
        files = segments_of(node.data, FINISHED)
        done = command(f"kafka-dump-log --files {','.join(map(str, files))}")
        # The cleaner may be replacing a segment.
        return -1 if done.code or "baseOffset" not in done.out else len(re.findall(pattern, done.out))

    try:
        commands = Commands(node.start().bootstrap)
        assert count_old_placeholders() > 0
        commands.text(alter.removeprefix("barnabas "))
        wait_until(lambda: not count_old_placeholders(), "the cleaner has seen every placeholder")
        assert node.stop() == 0
    finally:
        node.kill()
    batches = (each for path in segments_of(node.data, FINISHED) for each in iter_batches(path.read_bytes()))
    assert any(each.is_control and each.is_transactional for each in batches), "or the test would prove less"
    compact_with_apache_kafka(tmp_path / "kafka", node.data, [FINISHED])


def test_all_libraries_read_past_placeholders(own_node, tmp_path):
    with running_node(tmp_path / "old", {"transaction.state.log.num.partitions": "1"}) as old:
        create_topic(old.bootstrap, "orders")
        write_transactions(old.bootstrap, "orders", "a", codec="gzip")
        Commands(old.bootstrap).text("topic trim orders --before 25 --yes")  # The log begins with placeholders.
        for library in LIBRARIES:
            commit(old.bootstrap, library.name, "orders", [25])
        Commands(own_node.bootstrap).text(f"migrate topics orders --finish --force --from {old.bootstrap}")
    produce(own_node.bootstrap, "orders", [b"after"])
    values = {each[4].decode() for each in read_details(own_node.bootstrap, "orders")}
    assert len(values) == 21
    read_with_all_libraries(tmp_path, own_node.bootstrap, ("orders",), values)
