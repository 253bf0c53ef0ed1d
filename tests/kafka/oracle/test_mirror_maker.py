"""Follows "From a managed cluster" of docs/start/migrate.md, from Apache Kafka to the manual's three nodes.

Only addresses are replaced, and connect-mirror-maker.sh by the class that it starts.
"""

import json
import shlex
import subprocess
import textwrap
from contextlib import ExitStack, closing, contextmanager

import pytest
from confluent_kafka import TopicPartition

from tests.features.cluster.documented_site import NODE_FILES, Site, run
from tests.support.apache_kafka import running_kafka
from tests.support.kafka_peer import EARLIER, java_command, logger_jar
from tests.support.librdkafka import admin, cluster_of, create_topic, group_consumer, producer
from tests.support.manual import blocks
from tests.support.waiting import DEADLINE_S, wait_until

pytestmark = pytest.mark.long

SECTION = "start/migrate", "From a managed cluster"
TOPICS = "orders", "payments"
PARTITIONS = 3
MIRROR_DEADLINE_S = 300


@contextmanager
def running_mirror_maker(directory, command):
    script, *arguments = shlex.split(command)
    assert script == "connect-mirror-maker.sh"
    main_class = "org.apache.kafka.connect.mirror.MirrorMaker"
    line = java_command(main_class, arguments, version=EARLIER, heap="512m", first=[logger_jar()], with_programs=False)
    with (
        (directory / "mirror.log").open("w") as log,
        subprocess.Popen(line, cwd=directory, stdout=log, stderr=log) as process,
    ):
        try:
            yield
            process.terminate()
            process.wait(MIRROR_DEADLINE_S)
        finally:
            process.kill()


def write(bootstrap, word):
    """Aborted records and markers are not copied, so the offsets of the two clusters differ."""
    client = producer(bootstrap, {"transactional.id": "shop"})
    client.init_transactions(DEADLINE_S)
    for prefix, end_transaction in (("aborted", client.abort_transaction), (word, client.commit_transaction)):
        client.begin_transaction()
        for topic in TOPICS:
            for number in range(300):
                client.produce(topic, f"{prefix}-{number}", str(number), number % PARTITIONS, headers={"step": word})
        assert client.flush(DEADLINE_S) == 0
        end_transaction(DEADLINE_S)


def without_offsets(output):
    records = [json.loads(line) | {"offset": None} for line in output.splitlines()]
    return sorted(records, key=lambda record: (record["topic"], record["partition"]))


def read_as(group, bootstrap, count):
    arguments = "--read-committed", "-g", group, "-n", str(count), "-f", "%v\n"
    return set(run("consume", "orders", *arguments, "-b", bootstrap).split())


def offsets_of(group, bootstrap):
    with closing(group_consumer(bootstrap, group)) as consumer:
        partitions = [TopicPartition("orders", index) for index in range(PARTITIONS)]
        return [each.offset for each in consumer.committed(partitions, DEADLINE_S)]


def last_records(output):
    return {(record["topic"], record["partition"]): record for record in without_offsets(output)}


def test_records_are_copied_and_groups_continue_where_they_stopped(tmp_path):
    with ExitStack() as stack:
        old = stack.enter_context(running_kafka(tmp_path / "kafka")).await_broker().bootstrap
        site = Site(tmp_path, stack)
        new = site.bootstrap
        for node_id in (1, 2, 3):
            site.start(
                NODE_FILES["other-setups/setup-by-hand-2"],
                node_id,
                "--standalone" if node_id == 1 else "--no-initial-controllers",
            )
        settings, start, checks = (
            site.localize(textwrap.dedent(block)).replace("managed.example:9092", old)
            for block in blocks(*SECTION, "properties") + blocks(*SECTION, "sh")
        )
        (tmp_path / "mirror.properties").write_text(settings)
        for topic in TOPICS:
            create_topic(old, topic, PARTITIONS, {"retention.ms": "-1"})
        write(old, "before")
        read_as("billing", old, 300)
        read_as("behind", old, 300)
        old_topics = set(cluster_of(admin(old)).topics)

        def has_caught_up():
            theirs, ours, group = (run(*shlex.split(line)[1:], check=False) for line in checks.splitlines())
            lags = [each["lag"] for line in group.splitlines() for each in json.loads(line)["partitions"]]
            return last_records(theirs) == last_records(ours) and lags == [0] * PARTITIONS

        with running_mirror_maker(tmp_path, start):
            wait_until(has_caught_up, "the existing records are copied", MIRROR_DEADLINE_S)
            write(old, "during")
            read_as("billing", old, 300)
            wait_until(has_caught_up, "the checks of step 4 pass", MIRROR_DEADLINE_S)

        copied = without_offsets(site.run("consume", *TOPICS, "-e"))
        assert len(copied) == 1200
        assert copied == without_offsets(run("consume", *TOPICS, "-e", "--read-committed", "-b", old))
        assert '"value": "-1"' in site.run("config", "get", "topic", "orders", "retention.ms")
        assert set(cluster_of(admin(old)).topics) == old_topics

        assert min(offsets_of("billing", old)) > 400
        assert offsets_of("billing", new) == [200] * PARTITIONS
        assert all(0 < offset <= 100 for offset in offsets_of("behind", new))
        write(new, "after")
        assert read_as("billing", new, 300) == {f"after-{number}" for number in range(300)}
